/* cli/backup/restore_users.c - gives a cluster the users of a snapshot. */
#include "cli/backup/restore_users.h"

#include "base/escape.h"
#include "base/hash.h"
#include "base/map.h"
#include "client/flags.h"

#include <hiredis/hiredis.h>
#include <stdio.h>

enum { RULES_PER_COMMAND = 1000, NAME_SHOWN_MAX = 200 };

struct users {
    struct loader *loader;
    const struct restore_users_options *options;
    /* Sets of the hashes of users' names, and of their whole lines. */
    struct map present, latest;
    bool is_listed; /* The cluster has told its users. */
    struct arena arena;
    uint64_t written_count;
};

bool restore_parse_mode(const char *subcommand, const char *flag, const char *text,
                        enum restore_mode *mode)
{
    static const char *const NAMES[] = {
        [RESTORE_NONE] = "none", [RESTORE_MISSING] = "missing", [RESTORE_REPLACE] = "replace"};

    for (unsigned i = RESTORE_NONE; text != NULL && i < ARRAY_COUNT(NAMES); i++) {
        if (strcmp(text, NAMES[i]) == 0) {
            *mode = i;
            return true;
        }
    }
    return text == NULL ||
           flags_refuse(subcommand, "%s needs none, missing or replace, not '%s'", flag, text);
}

const char *restore_printable(struct bytes name, struct arena *arena)
{
    name.size = MIN(name.size, (size_t)NAME_SHOWN_MAX);
    return escape_text(arena, name, ESCAPE_NAME, "");
}

/* Return the bytes of `*rest` before the first `separator`, and remove them and the separator. */
static struct bytes take_until(struct bytes *rest, char separator)
{
    const uint8_t *end = memchr(rest->data, separator, rest->size);
    const struct bytes taken = {rest->data, end == NULL ? rest->size : (size_t)(end - rest->data)};
    size_t size = taken.size + (end != NULL);

    *rest = (struct bytes){rest->data + size, rest->size - size};
    return taken;
}

/* Take the next rule of a user. A selector is one rule, because a pattern in it can end with a
 * parenthesis. The selectors come last, and nothing else begins with a parenthesis. */
static struct bytes take_rule(struct bytes *rest)
{
    struct bytes rule = take_until(rest, ' ');

    while (rule.size > 0 && rule.data[0] == '(' && rest->size > 0 && rest->data[0] != '(') {
        rule.size += 1 + take_until(rest, ' ').size;
    }
    return rule;
}

/* Replace a user's rules, with several commands if ACL SETUSER does not accept that many. The user
 * is off until the last one. Return the last reply, or NULL if the loader has stopped. */
static redisReply *set_user(struct users *users, struct bytes name, struct bytes rules)
{
    /* The users may be close to their size limit, so "reset", which adds a flag, is spelled out. */
    struct bytes resets = BYTES_LITERAL("off resetpass resetkeys resetchannels clearselectors "
                                        "max-requests-per-second=0 max-connections=0");
    struct bytes *argv = ARENA_ARRAY(&users->arena, struct bytes, RULES_PER_COMMAND + 1);
    const struct bytes on_or_off = take_rule(&rules);
    redisReply *reply = NULL;

    argv[0] = BYTES_LITERAL("ACL");
    argv[1] = BYTES_LITERAL("SETUSER");
    argv[2] = name;
    do {
        uint32_t argc = 3;
        while (argc < RULES_PER_COMMAND && resets.size + rules.size > 0) {
            argv[argc++] = take_rule(resets.size > 0 ? &resets : &rules);
        }
        if (rules.size == 0) {
            argv[argc++] = on_or_off;
        }
        freeReplyObject(reply);
        reply = loader_call(users->loader, 0, argv, argc);
    } while (rules.size > 0 && reply != NULL && reply->type != REDIS_REPLY_ERROR);
    return reply;
}

/* Return the name in a line of RF.USERS, and leave the rules. */
static struct bytes take_name(struct bytes *line)
{
    (void)take_until(line, ' ');
    return take_until(line, ' ');
}

static void add_line(struct map *set, struct bytes line)
{
    (void)map_set(set, hash_xxh3(line), set);
    (void)map_set(set, hash_xxh3(take_name(&line)), set);
}

static bool has(const struct map *set, struct bytes name_or_line)
{
    return map_get(set, hash_xxh3(name_or_line)) != NULL;
}

static void list_present(struct users *users)
{
    const struct bytes list[] = {BYTES_LITERAL("ACL"), BYTES_LITERAL("LIST")};
    redisReply *reply = loader_read(users->loader, 0, &BYTES_LITERAL("RF.USERS"), 1);

    if (reply != NULL && reply->type == REDIS_REPLY_ERROR) {
        freeReplyObject(reply);
        reply = loader_read(users->loader, 0, list, ARRAY_COUNT(list));
    }
    users->is_listed = reply != NULL && reply->type == REDIS_REPLY_ARRAY;
    for (size_t i = 0; users->is_listed && i < reply->elements; i++) {
        const redisReply *line = reply->element[i];
        if (line->type == REDIS_REPLY_STRING) {
            add_line(&users->present, redis_reply_bytes(line));
        }
    }
    freeReplyObject(reply);
}

/* Return why a user that the cluster does not have in this form is left alone, or NULL. */
static const char *reason_to_skip(const struct users *users, struct bytes name, struct bytes line)
{
    const struct restore_users_options *options = users->options;

    if (bytes_equal(name, BYTES_LITERAL("default")) ||
        (options->own_name != NULL && bytes_equal(name, bytes_of(options->own_name)))) {
        return options->is_backup
                   ? "keeps its present rules; `ringfort backup --users` shows those of the backup"
                   : "keeps its present rules";
    }
    if (options->mode == RESTORE_REPLACE) {
        return NULL;
    }
    if (has(&users->present, name)) {
        return "keeps its present rules; `--no-keys --users replace` restores the old ones";
    }
    if (options->mode == RESTORE_MISSING) {
        return NULL;
    }
    if (options->is_in_use) {
        return "is left out, because only keys are restored; `--no-keys --users missing` creates "
               "it with its old passwords";
    }
    if (options->is_same_cluster) {
        return "is not created, because it was deleted after the snapshot; "
               "`--no-keys --users missing` creates it with its old passwords";
    }
    if (has(&users->latest, line)) {
        return NULL;
    }
    return has(&users->latest, name)
               ? "is not created, because its rules were changed after the snapshot; "
                 "`--no-keys --users missing --at latest` creates it with the latest ones"
               : "is not created, because the latest snapshot lacks it or cannot be read; "
                 "`--no-keys --users missing` creates it with its old passwords";
}

static void restore_user(struct users *users, struct bytes line)
{
    struct bytes rules = line;
    const struct bytes name = take_name(&rules);
    const char *shown = restore_printable(name, &users->arena);
    const char *reason = reason_to_skip(users, name, line);
    bool is_plan = users->options->is_plan;

    if (has(&users->present, line) && !bytes_equal(name, BYTES_LITERAL("default"))) {
        return;
    }
    if (users->options->is_in_use && users->options->mode == RESTORE_DEFAULT &&
        (!users->is_listed || has(&users->present, name))) {
        return;
    }
    if (!users->is_listed && !bytes_equal(name, BYTES_LITERAL("default")) &&
        users->options->mode != RESTORE_REPLACE) {
        if (is_plan) {
            printf("The snapshot has the user %s; ACL LIST is needed to tell more.\n", shown);
        } else {
            loader_report(users->loader,
                          "user %s: without permission for ACL LIST, it is unknown whether it "
                          "exists; `--users none` leaves the users out",
                          shown);
        }
        return;
    }
    if (reason != NULL) {
        printf("The user %s %s.\n", shown, reason);
        return;
    }
    redisReply *reply = is_plan ? NULL : set_user(users, name, rules);
    if (reply != NULL && reply->type == REDIS_REPLY_ERROR) {
        loader_report(users->loader, "user %s: %s", shown, reply->str);
    } else if (reply != NULL || is_plan) {
        printf("The user %s %s %s.\n", shown, is_plan ? "would be" : "was",
               has(&users->present, name) ? "replaced" : "created");
        (void)fflush(stdout); /* If this run is killed, the next one will not name the user. */
        users->written_count++;
    }
    freeReplyObject(reply);
}

uint64_t restore_users(struct loader *loader, const struct restore_users_options *options)
{
    struct users users = {.loader = loader, .options = options};

    if (options->mode == RESTORE_NONE) {
        return 0;
    }
    map_init(&users.present);
    map_init(&users.latest);
    arena_init(&users.arena, 4096);
    list_present(&users);
    for (struct bytes rest = options->latest_users; rest.size > 0;) {
        add_line(&users.latest, take_until(&rest, '\n'));
    }
    for (struct bytes rest = options->users; rest.size > 0 && loader_tick(loader);) {
        arena_reset(&users.arena);
        restore_user(&users, take_until(&rest, '\n'));
    }
    arena_release(&users.arena);
    map_release(&users.latest);
    map_release(&users.present);
    return users.written_count;
}
