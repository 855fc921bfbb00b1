/* cli/backup/settings.c - the settings that CONFIG SET has made, in a backup and in a restore. */
#include "cli/backup/settings.h"

#include "base/arena.h"
#include "base/escape.h"
#include "cli/bulk/capacity.h"
#include "cli/bulk/loader.h"
#include "config/cluster_settings.h"
#include "config/options.h"

#include <hiredis/hiredis.h>
#include <stdio.h>

enum { PAIRS_MAX = 64 /* Of one CONFIG SET. */, ERROR_SIZE = 4096 };

#define PLAIN_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._,-"

/* Return the option with this name if it is a setting of the cluster, and otherwise NULL. */
static const char *key_of(struct bytes name)
{
    for (unsigned i = 0; i < options_count(); i++) {
        if (options_setting(i) == SET_FOR_CLUSTER && bytes_equal(name, bytes_of(options_key(i)))) {
            return options_key(i);
        }
    }
    return NULL;
}

bool settings_has(struct bytes name)
{
    return key_of(name) != NULL;
}

void settings_put(const redisReply *reply, struct buf *out)
{
    for (size_t i = 0; i + 1 < reply->elements; i += 2) {
        const struct bytes name = redis_reply_bytes(reply->element[i]);
        const struct bytes value = redis_reply_bytes(reply->element[i + 1]);
        if (settings_has(name)) {
            cluster_settings_set(out, name, &value);
        }
    }
}

/* Give an option a value. Return that in its usual form, or NULL if it is invalid, or unfit for a
 * command line that the operator may copy. */
static const char *set_option(struct options *options, const char *key, struct bytes value,
                              struct arena *arena)
{
    const char *text = arena_printf(arena, "%.*s", (int)MIN(value.size, (size_t)OPTIONS_TEXT_MAX),
                                    value.size > 0 ? (const char *)value.data : "");
    struct buf error = arena_buf(arena, ERROR_SIZE);

    if (strspn(text, PLAIN_CHARACTERS " $") != value.size ||
        options_set(options, key, text, &error) != OK) {
        return NULL;
    }
    return arena_printf(arena, "%s", options_get(options, key, arena));
}

bool settings_read(struct loader *loader, struct options *target)
{
    const struct bytes argv[] = {BYTES_LITERAL("CONFIG"), BYTES_LITERAL("GET"), BYTES_LITERAL("*")};
    const struct capacity *capacity = loader_capacity(loader);
    redisReply *reply = loader_read(loader, 0, argv, ARRAY_COUNT(argv));
    bool is_read = reply != NULL && reply->type == REDIS_REPLY_ARRAY;
    struct arena arena;

    options_init(target);
    target->maxmemory = capacity->max_bytes;
    for (unsigned i = 0; i < OPTIONS_DATABASES_COUNT; i++) {
        target->databases[i].maxmemory = capacity->databases[i].max_bytes;
    }
    arena_init(&arena, 4096);
    for (size_t i = 0; is_read && i + 1 < reply->elements; i += 2) {
        const char *key = key_of(redis_reply_bytes(reply->element[i]));
        arena_reset(&arena);
        if (key != NULL) {
            (void)set_option(target, key, redis_reply_bytes(reply->element[i + 1]), &arena);
        }
    }
    arena_release(&arena);
    freeReplyObject(reply);
    return is_read;
}

/* Set the options of `list` in `*wanted`. Print those that change, and put their names and values
 * in `words`, which has room for all options. Return the number of words. */
static uint32_t find_differences(struct bytes list, struct options *wanted, struct bytes *words,
                                 struct arena *arena)
{
    uint32_t count = 0;

    for (unsigned i = 0; i < options_count(); i++) {
        const char *key = options_key(i);
        struct bytes stored;
        if (options_setting(i) != SET_FOR_CLUSTER ||
            !cluster_settings_find(list, bytes_of(key), &stored)) {
            continue;
        }
        const char *present = arena_printf(arena, "%s", options_get(wanted, key, arena));
        const char *value = set_option(wanted, key, stored, arena);
        if (value == NULL) {
            printf("The snapshot's value of the setting %s is invalid, and is ignored.\n", key);
        } else if (strcmp(value, present) != 0) {
            const char *quote =
                value[0] == '\0' || value[strspn(value, PLAIN_CHARACTERS)] != '\0' ? "'" : "";
            printf("%s    CONFIG SET %s %s%s%s\n",
                   count == 0 ? "These settings of the snapshot differ from the cluster's:\n" : "",
                   key, quote, escape_text(arena, bytes_of(value), ESCAPE_NAME, "'"), quote);
            words[count++] = bytes_of(key);
            words[count++] = bytes_of(value);
        }
    }
    return count;
}

/* If maxmemory were set before its policy, the old policy could evict keys in between. The settings
 * therefore share one command, up to PAIRS_MAX. */
static bool apply(struct loader *loader, const struct bytes *words, uint32_t count)
{
    struct bytes argv[2 + 2 * PAIRS_MAX] = {BYTES_LITERAL("CONFIG"), BYTES_LITERAL("SET")};

    for (uint32_t at = 0; at < count; at += 2 * PAIRS_MAX) {
        uint32_t taken = MIN(count - at, 2U * PAIRS_MAX);
        memcpy(argv + 2, words + at, taken * sizeof(*words));
        freeReplyObject(loader_require(loader, 0, argv, 2 + taken));
    }
    return loader_tick(loader);
}

bool settings_restore(struct loader *loader, struct bytes list, enum settings_action action,
                      struct options *target)
{
    struct arena arena;

    arena_init(&arena, 4096);
    struct options *wanted =
        action == SETTINGS_SHOW ? arena_copy(&arena, target, sizeof(*target)) : target;
    struct bytes *words = ARENA_ARRAY(&arena, struct bytes, 2 * options_count());
    uint32_t count = find_differences(list, wanted, words, &arena);
    bool is_running = action != SETTINGS_APPLY || apply(loader, words, count);
    if (count > 0 && is_running) {
        printf("%s\n", action == SETTINGS_APPLY  ? "They were applied."
                       : action == SETTINGS_PLAN ? "They would be applied."
                                                 : "They are not applied. Run these commands, or "
                                                   "the restore with `--no-keys --settings`.");
    }
    (void)fflush(stdout);
    arena_release(&arena);
    return is_running;
}
