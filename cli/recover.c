#include "cli/recover.h"

#include "client/redis_client.h"
#include "client/target.h"
#include "node/io/commit_marker.h"
#include "node/io/datadir.h"
#include "storage/rocks.h"

#include <errno.h>
#include <grp.h>
#include <hiredis/hiredis.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct recover {
    const char *directory; /* The argument of --data-dir; NULL to recover from lost members. */
    struct target target;
    bool is_accepted, is_plan;
    /* What the store records; the name is empty if it records nothing. */
    struct commit_marker store;
    char cluster_name[64]; /* Empty if the store records none. */
    char problem[512];     /* Why the store cannot be opened. */
};

static bool recover_parse(struct recover *recover, int count, char **arguments)
{
    const struct flag flags[] = {{"--i-accept-data-loss", .is_set = &recover->is_accepted},
                                 {"--plan", .is_set = &recover->is_plan},
                                 {"--data-dir", .text = &recover->directory},
                                 {0}};

    if (!target_parse(&recover->target, &(struct syntax){"recover", .flags = flags}, &count,
                      arguments)) {
        return false;
    }
    recover->is_accepted = recover->is_accepted && !recover->is_plan;
    return recover->directory == NULL || strlen(recover->directory) < OPTIONS_TEXT_MAX ||
           flags_refuse("recover", "the name of the directory is too long");
}

/* --- Lost members ----------------------------------------------------------------------------- */

static int recover_members(const struct recover *recover)
{
    struct redis_client *redis = target_connect(&recover->target);
    const char *command[] = {"RF.RECOVER", "I-ACCEPT-DATA-LOSS"};

    if (redis == NULL) {
        return 1;
    }
    redisReply *reply = redis_client_command_argv(redis, recover->is_accepted ? 2 : 1, command);
    reply = target_expect(&recover->target, redis, reply, REDIS_REPLY_STRING);
    redis_client_free(redis);
    if (reply == NULL) {
        return 1;
    }
    /* No member is lost, for example, after a restore from a backup. */
    if (bytes_starts_with(redis_reply_bytes(reply), BYTES_LITERAL("lost: none\n"))) {
        printf("%s", reply->str);
        if (recover->is_accepted) {
            printf("The members can agree on changes again and are comparing all replicas; see "
                   "ringfort status.\n");
        } else {
            printf("Nothing was changed. To let the members agree on changes again, without "
                   "removing any:\n"
                   "ringfort recover -h %s -p %d --i-accept-data-loss\n",
                   recover->target.host, recover->target.port);
        }
    } else if (recover->is_accepted) {
        printf("%sThe surviving members continue without the lost ones and restore the missing "
               "replicas.\n"
               "ringfort status shows the progress.\n",
               reply->str);
    } else {
        printf("%sNothing was changed. Recovery permanently rejects the lost members, even if they "
               "are still\n"
               "running out of this node's reach, and loses all data that only they have. If none "
               "of them\n"
               "can be started again, run: ringfort recover -h %s -p %d --i-accept-data-loss\n",
               reply->str, recover->target.host, recover->target.port);
    }
    freeReplyObject(reply);
    return 0;
}

/* --- A node that has lost data ---------------------------------------------------------------- */

static const char CONSEQUENCES[] =
    "If W replicas have lost synced data or are absent, the last transactions may be applied in\n"
    "part, and a collection that they changed may be corrupt. `ringfort export` names such keys,\n"
    "and DEL removes them.\n"
    "The node first merges what the other members have left, so start all of them.\n"
    "A member that is down at that time may have the better copy. It must not return with its\n"
    "data directory, or its old writes can replace newer ones: move that directory aside.\n";

/* Read a record of the meta column family into `out`. Return false if that fails. */
static bool read_meta(struct storage *storage, struct bytes name, struct buf *out)
{
    buf_clear(out);
    return storage_get(storage, STORAGE_META, name, STORAGE_TIER_ALL, out) == OK;
}

static void read_store(struct recover *recover, struct storage *storage)
{
    struct commit_marker *store = &recover->store;
    struct buf value;

    buf_init(&value, 64 * 1024);
    if (read_meta(storage, BYTES_LITERAL("name"), &value) && value.size < sizeof(store->name)) {
        memcpy(store->name, value.data, value.size);
    }
    if (read_meta(storage, BYTES_LITERAL("cluster-name"), &value) &&
        value.size < sizeof(recover->cluster_name)) {
        memcpy(recover->cluster_name, value.data, value.size);
    }
    if (read_meta(storage, BYTES_LITERAL("node"), &value) && value.size == sizeof(store->node_id)) {
        memcpy(store->node_id, value.data, value.size);
    }
    if (read_meta(storage, BYTES_LITERAL("cluster"), &value) && value.size > 16) {
        memcpy(store->cluster_id, value.data, 16);
        store->bootstrapped = true;
    }
    if (read_meta(storage, BYTES_LITERAL("boot"), &value) && value.size == 8) {
        store->boot = be64_at(value.data);
    }
    if (read_meta(storage, BYTES_LITERAL("commit"), &value) && value.size >= 16) {
        store->commit = be64_at(value.data);
        store->hash = be64_at(value.data + 8);
    }
    buf_release(&value);
}

/* Read the identity and last commit of the store, which may be corrupt or missing. Return false
 * after printing an error if the store is in use or has an unsupported format. */
static bool open_store(struct recover *recover)
{
    char path[OPTIONS_TEXT_MAX + 16];
    struct storage *storage = NULL;
    struct buf message;

    snprintf(path, sizeof(path), "%s/store", recover->directory);
    const struct rocks_options rocks = {.directory = path, .cache_bytes = 1 << 20};
    buf_init(&message, ROCKS_MESSAGE_SIZE_MIN);
    enum err err = datadir_check_closed(recover->directory, &message);
    if (err == OK) {
        err = rocks_open(&rocks, &storage, &message);
    }
    if (err == OK) {
        err = datadir_check_format(storage, recover->directory, &message);
        read_store(recover, storage);
        storage_close(storage);
    }
    if (err != OK) {
        snprintf(recover->problem, sizeof(recover->problem), "%.*s", (int)message.size,
                 (const char *)message.data);
    }
    buf_release(&message);
    if (err != OK && err != ERR_CORRUPT && err != ERR_NOT_FOUND) {
        fprintf(stderr, "ringfort recover: %s\n", recover->problem);
        return false;
    }
    return true;
}

/* Check --cluster. Return false after printing an error. */
static bool check_cluster(const struct recover *recover)
{
    const char *expected = recover->target.options.cluster_name;

    if (expected == NULL || strcmp(expected, recover->cluster_name) == 0) {
        return true;
    }
    if (recover->cluster_name[0] == '\0') {
        return flags_refuse("recover",
                            "--cluster cannot be checked, because the store in %s is "
                            "unreadable or does not record the cluster's name",
                            recover->directory);
    }
    return flags_refuse("recover", "%s is in the cluster '%s', not in '%s'", recover->directory,
                        recover->cluster_name, expected);
}

static void explain(const struct recover *recover, const struct commit_marker *commit_marker)
{
    const struct commit_marker *store = &recover->store;

    printf("%s\n", recover->directory);
    if (commit_marker != NULL) {
        printf("  commit marker: node %s, commit %llu was durable\n", commit_marker->name,
               (unsigned long long)commit_marker->commit);
    } else {
        printf("  commit marker: missing or corrupt\n");
    }
    if (store->name[0] != '\0') {
        printf("  store:         node %s, ends at commit %llu\n", store->name,
               (unsigned long long)store->commit);
    } else {
        printf("  store:         %s\n", recover->problem[0] != '\0' ? recover->problem : "empty");
    }
}

/* Set the `recovered` flag in the commit marker file. Return 0 or an errno value. */
static int accept_loss(struct commit_marker_file *file, struct commit_marker *commit_marker)
{
    commit_marker->recovered = true;
    int error = commit_marker_write(file, commit_marker);
    return error != 0 ? error : commit_marker_sync(file, 0);
}

/* RocksDB writes when it opens a store, and follows links. Root therefore continues as the owner of
 * the store, which also leaves the new files usable for the node. Return false after printing an
 * error. */
static bool become_owner(const char *directory)
{
    char path[OPTIONS_TEXT_MAX + 16];
    struct stat status;

    snprintf(path, sizeof(path), "%s/store", directory);
    if (geteuid() != 0 || (lstat(path, &status) != 0 && stat(directory, &status) != 0) ||
        status.st_uid == 0) {
        return true;
    }
    return (setgroups(0, NULL) == 0 && setgid(status.st_gid) == 0 && setuid(status.st_uid) == 0) ||
           flags_refuse("recover", "run this as the owner of %s: %s", directory, strerror(errno));
}

static int recover_run(struct recover *recover)
{
    struct commit_marker_file file;
    struct commit_marker commit_marker;
    bool is_found = false;

    if (!become_owner(recover->directory) || !open_store(recover) || !check_cluster(recover)) {
        return 1;
    }
    int error = commit_marker_open(&file, recover->directory, &commit_marker, &is_found);
    if (error != 0) {
        fprintf(stderr, "ringfort recover: %s/commit-marker cannot be used: %s\n",
                recover->directory, strerror(error));
        return 1;
    }
    explain(recover, is_found ? &commit_marker : NULL);
    int status = 1;
    if (!is_found && recover->store.name[0] == '\0') {
        fprintf(stderr, "ringfort recover: neither the store nor the commit marker can be read, so "
                        "the node that this directory belongs to is unknown\n");
    } else if (!recover->is_accepted) {
        printf("Nothing was changed. Recovery permanently loses the acknowledged writes that no "
               "replica\nhas left, and deleted keys may reappear.\n%s"
               "If no other replica can rebuild this node and no\n"
               "backup can be restored, run: ringfort recover --data-dir %s --i-accept-data-loss\n",
               CONSEQUENCES, recover->directory);
    } else {
        struct commit_marker *from = is_found ? &commit_marker : &recover->store;
        error = accept_loss(&file, from);
        status = error != 0;
        if (error != 0) {
            fprintf(stderr, "ringfort recover: %s/commit-marker cannot be written: %s\n",
                    recover->directory, strerror(error));
        } else {
            printf("Done: the next start accepts the data in this directory as complete.\n%s",
                   CONSEQUENCES);
        }
    }
    commit_marker_close(&file);
    return status;
}

int recover_main(int count, char **arguments)
{
    struct recover recover = {0};

    if (!recover_parse(&recover, count, arguments)) {
        return 2;
    }
    return recover.directory == NULL ? recover_members(&recover) : recover_run(&recover);
}
