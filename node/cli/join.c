/* node/cli/join.c - ask, wait, ask again. */
#include "node/cli/join.h"

#include "node/cli/status.h"
#include "node/config/secret.h"
#include "node/io/ballast.h"
#include "node/io/config_file.h"
#include "node/io/server.h"
#include "ring/change_request.h"

#include <hiredis/hiredis.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum {
    TIMEOUT_S = 3,
    AGAIN_MS = 100,
    RETRY_MS = 500, /* Nobody answers. */
    WORDS_EVERY = 20,
    CONTACTS_MAX = 16,
};

/* Whom to ask: the members that the operator named, and those that they told of. */
struct contacts {
    char addresses[CONTACTS_MAX][OPTIONS_TEXT_MAX];
    unsigned count, turn;
};

static void sleep_ms(long ms)
{
    const struct timespec time = {.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000};
    (void)nanosleep(&time, NULL);
}

/* NULL, with words in `words`, when nobody answers there or the password is wrong. */
static redisContext *connect_to(const char *host, int port, const char *password, char *words,
                                size_t size)
{
    const struct timeval timeout = {.tv_sec = TIMEOUT_S};
    redisContext *redis = status_dial(host, port, TIMEOUT_S);

    if (redis == NULL || redis->err != 0) {
        snprintf(words, size, "%s", redis == NULL ? "out of memory" : redis->errstr);
        redisFree(redis);
        return NULL;
    }
    redisSetTimeout(redis, timeout);
    if (password != NULL && password[0] != '\0') {
        redisReply *reply = status_log_in(redis, password);
        bool is_ok = reply != NULL && reply->type != REDIS_REPLY_ERROR;
        snprintf(words, size, "%s", reply == NULL ? status_why_silent(redis) : reply->str);
        freeReplyObject(reply);
        if (!is_ok) {
            redisFree(redis);
            return NULL;
        }
    }
    return redis;
}

/* Whether to ask again after this reply of a member. */
static bool is_passing(const redisReply *reply)
{
    return reply == NULL || reply->type == REDIS_REPLY_NIL ||
           (reply->type == REDIS_REPLY_ERROR &&
            (strncmp(reply->str, "LOADING", 7) == 0 || strncmp(reply->str, "TRYAGAIN", 8) == 0));
}

/* Write the proof that this node knows the secret, for a request to join at `address`. */
static void sign_join(const struct options *options, const char *address,
                      char proof[SECRET_JOIN_PROOF_SIZE + 1])
{
    struct change_request join = {.kind = CHANGE_JOIN, .member.ring.weight = options->weight};
    struct configured_member *member = &join.member;

    (void)snprintf(member->ring.name, sizeof(member->ring.name), "%.63s", options->node_name);
    (void)snprintf(member->ring.rack, sizeof(member->ring.rack), "%.63s", options->rack);
    (void)snprintf(member->address, sizeof(member->address), "%.127s", address);
    (void)snprintf(join.replaces, sizeof(join.replaces), "%.63s", options->replace);
    secret_sign_join(options, SECRET_OWN, &join, proof);
}

static redisReply *ask_to_join(redisContext *redis, const struct options *options, bool plans)
{
    const char *words[9] = {"RF.JOIN", options->node_name,
                            options->advertise_peer[0] != '\0' ? options->advertise_peer
                                                               : options->peer_listen,
                            options->rack};
    char weight[16], room[24], proof[SECRET_JOIN_PROOF_SIZE + 1];
    int count = 5;

    if (redis == NULL) {
        return NULL;
    }
    (void)snprintf(weight, sizeof(weight), "%u", options->weight);
    words[4] = weight;
    if (options->replace[0] != '\0') {
        words[count++] = "REPLACE";
        words[count++] = options->replace;
    }
    if (plans) {
        uint64_t bytes = options_share_room(options, spare_room(options));
        (void)snprintf(room, sizeof(room), "%llu",
                       (unsigned long long)MAX(MIN(bytes, (uint64_t)INT64_MAX), (uint64_t)1));
        words[count++] = "PLAN";
        words[count++] = room; /* On the disk of data-dir, if it is to be there. */
    } else {
        sign_join(options, words[2], proof);
        words[count++] = "PROOF";
        words[count++] = proof;
    }
    return redisCommandArgv(redis, count, words, NULL);
}

static void contacts_init(struct contacts *contacts, const struct options *options)
{
    const char *list = options->join;

    *contacts = (struct contacts){0};
    while (contacts->count < CONTACTS_MAX &&
           options_address_next(&list, contacts->addresses[contacts->count])) {
        contacts->count++;
    }
    ASSERT(contacts->count >
           0); /* As node/config/options.c, or node/cluster/rejoin.c, has seen to. */
}

/* The members' plain clients' addresses, as RF.STATUS JSON has them. What there is stays when it
 * does not answer. */
static void learn_contacts(redisContext *redis, const struct options *options,
                           struct contacts *contacts)
{
    static const char NAME[] = "\"client\":\"";
    redisReply *reply = redis == NULL ? NULL : redisCommand(redis, "RF.STATUS JSON");
    bool is_told = reply != NULL && reply->type == REDIS_REPLY_STRING;
    const char *at = is_told ? strstr(reply->str, NAME) : NULL;

    if (at != NULL) {
        unsigned turn = contacts->turn;
        contacts_init(contacts, options);
        contacts->turn = turn;
    }
    for (; at != NULL && contacts->count < CONTACTS_MAX; at = strstr(at, NAME)) {
        at += sizeof(NAME) - 1;
        int size = (int)strcspn(at, "\"");
        char *address = contacts->addresses[contacts->count];
        char host[128];
        uint16_t port;
        snprintf(address, OPTIONS_TEXT_MAX, "%.*s", size, at);
        contacts->count += options_address(address, host, &port);
    }
    freeReplyObject(reply);
}

/* Ask the member whose turn it is. NULL, with words, when it does not answer: the next one has its
 * turn. */
static redisReply *ask_contact(const struct options *options, struct contacts *contacts,
                               bool learns, char *words, size_t size)
{
    char host[128];
    uint16_t port = 0;
    bool is_address = options_address(contacts->addresses[contacts->turn], host, &port);

    ASSERT(is_address);
    redisContext *redis = connect_to(host, port, options->requirepass, words, size);
    if (learns) {
        learn_contacts(redis, options, contacts);
        contacts->turn %= contacts->count;
    }
    redisReply *reply = ask_to_join(redis, options, false /* plans */);
    if (reply == NULL && redis != NULL) {
        snprintf(words, size, "%s", status_why_silent(redis));
    }
    redisFree(redis);
    if (reply == NULL) {
        contacts->turn = (contacts->turn + 1) % contacts->count;
    }
    return reply;
}

/* What is still to be waited for. */
static const char *still(const redisReply *reply, const char *words)
{
    return reply == NULL        ? words
           : reply->str != NULL ? reply->str
                                : "the members have not agreed yet; `ringfort status` of one says "
                                  "whether they can";
}

bool join_cluster(struct log *log, const struct options *options, struct buf *configuration)
{
    struct contacts contacts;
    char words[256] = "";
    bool taken = false, again = true;

    contacts_init(&contacts, options);
    log_line(log, LOG_INFO, "asking %s to take this node in as '%s'", options->join,
             options->node_name);
    for (unsigned tries = 0; again; tries++) {
        const char *address = contacts.addresses[contacts.turn];
        bool is_time = tries % WORDS_EVERY == WORDS_EVERY - 1;
        redisReply *reply =
            ask_contact(options, &contacts, tries % WORDS_EVERY == 0, words, sizeof(words));
        taken = reply != NULL && reply->type == REDIS_REPLY_STRING;
        again = !taken && is_passing(reply);
        if (taken) {
            buf_put(configuration, reply->str, (size_t)reply->len);
        } else if (!again) {
            log_line(log, LOG_ERROR, "%s does not take this node in: %s", address,
                     reply->str == NULL ? "it answers with something else" : reply->str);
        } else if (is_time || (reply == NULL && tries + 1 == contacts.count)) {
            log_line(log, LOG_WARNING, "still waiting for %s to take this node in: %s", address,
                     still(reply, words));
        }
        if (again) {
            sleep_ms(reply != NULL ? AGAIN_MS : RETRY_MS);
        }
        freeReplyObject(reply);
    }
    return taken;
}

/* -- The verbs. */

/* Print the text, or the error. Return the exit status. */
static int print_plan(const char *verb, redisContext *redis, redisReply *reply, const char *words)
{
    bool is_plan = reply != NULL && reply->type == REDIS_REPLY_STRING;

    if (is_plan) {
        fwrite(reply->str, 1, (size_t)reply->len, stdout);
    } else {
        fprintf(stderr, "ringfort %s: %s\n", verb,
                reply != NULL && reply->str != NULL ? reply->str
                : redis == NULL                     ? words
                                                    : status_why_silent(redis));
    }
    freeReplyObject(reply);
    redisFree(redis);
    return is_plan ? 0 : 1;
}

static int join_plan(const struct options *options)
{
    struct contacts contacts;
    char host[128], words[256] = "";
    uint16_t port = 0;
    redisContext *redis = NULL;

    if (options->join[0] == '\0') {
        return 2;
    }
    contacts_init(&contacts, options);
    for (unsigned i = 0; i < contacts.count && redis == NULL; i++) {
        bool is_address = options_address(contacts.addresses[i], host, &port);
        ASSERT(is_address);
        redis = connect_to(host, port, options->requirepass, words, sizeof(words));
    }
    redisReply *reply = ask_to_join(redis, options, true /* plans */);
    return print_plan("join", redis, reply, words);
}

/* All but --plan are options of the node. */
static int plan_main(int count, char **arguments)
{
    struct options *options = mem_alloc(sizeof(*options));
    struct buf words;

    buf_init(&words, 4096);
    options_init(options);
    enum err err = config_arguments(options, count, arguments, &words);
    if (err == OK) {
        err = config_finish(options, &words);
    }
    spare_fit(options);
    int status = err == OK ? join_plan(options) : 2;
    fprintf(stderr, "%.*s%s", (int)words.size, (const char *)words.data,
            words.size > 0 ? "\n" : "");
    buf_release(&words);
    mem_free(options);
    return status;
}

/* Run the node, or with --plan tell what that would come to. */
static int join_with(int count, char **arguments)
{
    char **all = mem_alloc_zero((size_t)count + 1, sizeof(*all));
    int all_count = 0;

    for (int i = 0; i < count; i++) {
        if (strcmp(arguments[i], "--plan") != 0) {
            all[all_count++] = arguments[i];
        }
    }
    int status = all_count < count ? plan_main(all_count, all) : server_main(all_count, all);
    mem_free(all);
    return status;
}

/* Put `words` before what follows the first `taken` arguments. */
static int join_as(char **words, int words_count, int count, char **arguments, int taken)
{
    char **all = mem_alloc_zero((size_t)(words_count + count), sizeof(*all));

    memcpy(all, words, (size_t)words_count * sizeof(*all));
    memcpy(all + words_count, arguments + taken, (size_t)(count - taken) * sizeof(*all));
    int status = join_with(words_count + count - taken, all);
    mem_free(all);
    return status;
}

static bool has_words(int count, char **arguments, int wanted)
{
    for (int i = 0; i < wanted; i++) {
        if (i >= count || arguments[i][0] == '-') {
            return false;
        }
    }
    return true;
}

int join_main(int count, char **arguments)
{
    char option[] = "--join";

    if (!has_words(count, arguments, 1)) {
        fprintf(stderr, "ringfort join: which cluster? Name the plain client port of a member: "
                        "ringfort join HOST:PORT --node-name n4 ...\n");
        return 2;
    }
    char *words[] = {option, arguments[0]};
    return join_as(words, ARRAY_COUNT(words), count, arguments, 1);
}

int replace_main(int count, char **arguments)
{
    char replace[] = "--replace", name[] = "--node-name", join[] = "--join";

    if (!has_words(count, arguments, 3)) {
        fprintf(stderr,
                "ringfort replace: whom, by whom, and where? Name a member, the new node and "
                "the plain client port of any member: ringfort replace n2 n5 HOST:PORT ...\n");
        return 2;
    }
    char *words[] = {replace, arguments[0], name, arguments[1], join, arguments[2]};
    return join_as(words, ARRAY_COUNT(words), count, arguments, 3);
}
