#include "node/cli/recover.h"

#include "node/cli/status.h"
#include "node/io/commit_marker.h"
#include "node/io/format.h"
#include "storage/rocks.h"

#include <hiredis/hiredis.h>
#include <stdio.h>
#include <string.h>

struct recover {
    const char *directory; /* Of a node that has lost data; NULL: members are lost. */
    const char *host;
    int port;
    bool is_accepted, is_plan;
    struct commit_marker store; /* What the store says; no name: nothing. */
    char problem[512];          /* Why the store cannot be opened. */
};

static bool recover_parse(struct recover *recover, int count, char **arguments)
{
    for (int i = 0; i < count; i++) {
        const char *value = i + 1 < count ? arguments[i + 1] : "";
        uint64_t port;
        if (strcmp(arguments[i], "--i-accept-data-loss") == 0) {
            recover->is_accepted = true;
            continue;
        }
        if (strcmp(arguments[i], "--plan") == 0) {
            recover->is_plan = true;
            continue;
        }
        if (strcmp(arguments[i], "--data-dir") == 0 && value[0] != '\0') {
            recover->directory = value;
        } else if (strcmp(arguments[i], "-h") == 0 && value[0] != '\0') {
            recover->host = value;
        } else if (strcmp(arguments[i], "-p") == 0 && options_digits(value, strlen(value), &port) &&
                   port >= 1 && port <= UINT16_MAX) {
            recover->port = (int)port;
        } else {
            fprintf(stderr, "ringfort recover: '%s' is not understood; see ringfort help recover\n",
                    arguments[i]);
            return false;
        }
        i++;
    }
    recover->is_accepted = recover->is_accepted && !recover->is_plan;
    if (recover->directory != NULL && strlen(recover->directory) >= OPTIONS_TEXT_MAX) {
        fprintf(stderr, "ringfort recover: the name of the directory is too long\n");
        return false;
    }
    return true;
}

/* -- Members that are lost. */

static int recover_members(const struct recover *recover)
{
    redisContext *redis = status_connect("recover", recover->host, recover->port);
    const char *words[] = {"RF.RECOVER", "I-ACCEPT-DATA-LOSS"};

    if (redis == NULL) {
        return 1;
    }
    redisReply *reply = redisCommandArgv(redis, recover->is_accepted ? 2 : 1, words, NULL);
    bool is_ok = reply != NULL && reply->type == REDIS_REPLY_STRING;
    bool all_there = is_ok && strncmp(reply->str, "lost: nobody\n", 13) == 0;
    if (!is_ok) {
        fprintf(stderr, "ringfort recover: %s:%d: %s\n", recover->host, recover->port,
                reply == NULL || reply->str == NULL ? status_why_silent(redis) : reply->str);
    } else if (all_there) { /* They were put back from a backup, say. */
        printf("%s", reply->str);
        if (recover->is_accepted) {
            printf("They agree on changes again, and compare all copies: see ringfort status.\n");
        } else {
            printf("Nothing was changed. To have them agree on changes again, and give up nobody:\n"
                   "ringfort recover -h %s -p %d --i-accept-data-loss\n",
                   recover->host, recover->port);
        }
    } else if (recover->is_accepted) {
        printf(
            "%sThose that are left go on without the lost ones, and make the missing copies anew:\n"
            "ringfort status shows how far that is.\n",
            reply->str);
    } else {
        printf(
            "%sNothing was changed. The lost ones would be turned away for good, with all that "
            "only\n"
            "they have, even if they run somewhere that this node does not reach. If no other of\n"
            "them can be started again: ringfort recover -h %s -p %d --i-accept-data-loss\n",
            reply->str, recover->host, recover->port);
    }
    freeReplyObject(reply);
    redisFree(redis);
    return is_ok ? 0 : 1;
}

/* -- A node that has lost data. */

/* Read one name of the meta family into `out`. Return false when it is not there. */
static bool meta(struct storage *storage, struct bytes name, struct buf *out)
{
    buf_clear(out);
    return storage_get(storage, STORAGE_META, name, STORAGE_TIER_ALL, out) == OK;
}

static void read_store(struct recover *recover, struct storage *storage)
{
    struct commit_marker *store = &recover->store;
    struct buf value;

    buf_init(&value, 64 * 1024);
    if (meta(storage, BYTES_LITERAL("name"), &value) && value.size < sizeof(store->name)) {
        memcpy(store->name, value.data, value.size);
    }
    if (meta(storage, BYTES_LITERAL("node"), &value) && value.size == sizeof(store->node_id)) {
        memcpy(store->node_id, value.data, value.size);
    }
    if (meta(storage, BYTES_LITERAL("cluster"), &value) && value.size > 16) {
        memcpy(store->cluster_id, value.data, 16);
        store->bootstrapped = true;
    }
    if (meta(storage, BYTES_LITERAL("boot"), &value) && value.size == 8) {
        store->boot = be64_at(value.data);
    }
    if (meta(storage, BYTES_LITERAL("commit"), &value) && value.size >= 16) {
        store->commit = be64_at(value.data);
        store->hash = be64_at(value.data + 8);
    }
    buf_release(&value);
}

/* Return false after words: the node runs, or nothing can be done. */
static bool open_store(struct recover *recover)
{
    char path[OPTIONS_TEXT_MAX + 16];
    struct storage *storage = NULL;
    struct buf words;

    snprintf(path, sizeof(path), "%s/store", recover->directory);
    const struct rocks_options rocks = {.directory = path, .cache_bytes = 1 << 20, .sync = true};
    buf_init(&words, ROCKS_MESSAGE_SIZE_MIN);
    enum err err = rocks_open(&rocks, &storage, &words);
    if (err == OK) {
        err = format_check(storage, recover->directory, &words);
        read_store(recover, storage);
        storage_close(storage);
    }
    if (err != OK) {
        snprintf(recover->problem, sizeof(recover->problem), "%.*s", (int)words.size,
                 (const char *)words.data);
    }
    buf_release(&words);
    if (err != OK && err != ERR_CORRUPT && err != ERR_NOT_FOUND) {
        fprintf(stderr, "ringfort recover: %s\n", recover->problem);
        return false;
    }
    return true;
}

static void explain(const struct recover *recover, const struct commit_marker *commit_marker)
{
    const struct commit_marker *store = &recover->store;

    printf("%s\n", recover->directory);
    if (commit_marker != NULL) {
        printf("  anchor: node %s, commit %llu was durable\n", commit_marker->name,
               (unsigned long long)commit_marker->commit);
    } else {
        printf("  anchor: missing or damaged\n");
    }
    if (store->name[0] != '\0') {
        printf("  store:  node %s, ends at commit %llu\n", store->name,
               (unsigned long long)store->commit);
    } else {
        printf("  store:  %s\n", recover->problem[0] != '\0' ? recover->problem : "empty");
    }
}

/* Write the mark. Return 0 or errno. */
static int accept_loss(struct anchor_file *file, struct commit_marker *commit_marker)
{
    commit_marker->recovered = true;
    int error = anchor_write(file, commit_marker);
    return error != 0 ? error : anchor_sync(file, 0);
}

static int recover_run(struct recover *recover)
{
    struct anchor_file file;
    struct commit_marker commit_marker;
    bool is_found = false;

    if (!open_store(recover)) {
        return 1;
    }
    int error = anchor_open(&file, recover->directory, &commit_marker, &is_found);
    if (error != 0) {
        fprintf(stderr, "ringfort recover: %s/anchor cannot be used: %s\n", recover->directory,
                strerror(error));
        return 1;
    }
    explain(recover, is_found ? &commit_marker : NULL);
    int status = 1;
    if (!is_found && recover->store.name[0] == '\0') {
        fprintf(stderr,
                "ringfort recover: neither store nor anchor can be read, so it is not known "
                "whose directory this is\n");
    } else if (!recover->is_accepted) {
        printf("Nothing was changed. Acknowledged writes that are missing here would be lost for\n"
               "good, and deleted keys could be back. If no peer can fill this node again and no\n"
               "file can be put back: ringfort recover --data-dir %s --i-accept-data-loss\n",
               recover->directory);
    } else {
        struct commit_marker *from = is_found ? &commit_marker : &recover->store;
        error = accept_loss(&file, from);
        status = error != 0;
        if (error != 0) {
            fprintf(stderr, "ringfort recover: %s/anchor cannot be written: %s\n",
                    recover->directory, strerror(error));
        } else {
            printf("Marked: the next start takes what is there as the truth.\n");
        }
    }
    anchor_close(&file);
    return status;
}

int recover_main(int count, char **arguments)
{
    struct recover recover = {.host = "127.0.0.1", .port = STATUS_PORT};

    if (!recover_parse(&recover, count, arguments)) {
        return 2;
    }
    return recover.directory == NULL ? recover_members(&recover) : recover_run(&recover);
}
