#include "cli/undo_flush.h"

#include "base/hash.h"
#include "base/map.h"
#include "cli/backup/key_writer.h"
#include "cli/backup/survey.h"
#include "client/clock.h"
#include "client/target.h"
#include "keyspace/undo/flush_reader.h"
#include "quorum/record/key.h"
#include "ring/host.h"
#include "ring/slot.h"

#include <hiredis/hiredis.h>
#include <inttypes.h>
#include <stdio.h>
#include <time.h>

enum {
    TIMEOUT_MS = 20000,
    WARNING_TIMEOUT_MS = 2000, /* The member that is being removed may hang. */
    NAMED_KEYS_MAX = 100,
    EXISTING_MAX =
        1 << 20, /* With so many existing keys, the next part waits for the comparison. */
    ANY_DATABASE = KEY_DATABASE_ALL,
    SWEEP_WAIT_MS = 200,
    KEEP_ALIVE_MS = 2000,
    DISK_WAIT_MS = 2000, /* A node measures its free space at least this often. */
    TEXT_SIZE = 64,
};

enum part_state { PART_WAITING, PART_WRITTEN, PART_COMPARED, PART_RELEASED };

struct undo {
    struct target target;
    uint64_t database, into; /* Or ANY_DATABASE. */
    bool names_all_keys;
    /* If the flushes are only examined for a warning: the names of the members that will go. */
    const char *const *leaving;
    size_t leaving_count;

    struct cluster_client cluster;
    bool has_failed_member;
    struct flush_reader reader;
    const struct listed_flush *flush;

    struct loader *loader;
    struct key_writer *writer;
    struct survey *survey; /* NULL unless existing keys are being compared. */
    struct value_reader values;
    struct converter *converter;
    struct arena arena;     /* Of one value. */
    uint64_t keep_alive_ms; /* When the members are next told that the undo is running. */
    uint8_t *states;        /* For each part, its enum part_state. */
    uint64_t sent_count;
    struct map existing;            /* The hashes of the kept keys that await the comparison. */
    bool has_existing[SLOTS_COUNT]; /* By partition: it has some of those keys. */
    bool is_lacking[SLOTS_COUNT];   /* By partition: it could not be read completely. */
    uint32_t lacking_count;
    bool is_overtaken[SLOTS_COUNT]; /* By partition: see FLUSH_READ_OVERTAKEN. */
    bool has_overtaken;
    uint64_t different_count;     /* The keys that exist with another value. */
    unsigned different_databases; /* Bit i: database i has some of them. */
    unsigned flushed_databases;   /* Bit i: database i is known to have had keys. */
};

/* -- The members. */

/* Connect to the members in `nodes`, or to all if it is NULL. Return false after printing an error.
 */
static bool connect_members(struct undo *undo, const char *nodes)
{
    bool is_listed =
        nodes != NULL ? cluster_client_add_nodes(&undo->cluster, nodes, "undo-flush")
                      : target_list_members(&undo->target, true /* is_cluster */, &undo->cluster);

    if (is_listed) {
        undo->cluster.options = undo->target.options;
        undo->cluster.options.timeout_ms = undo->leaving != NULL ? WARNING_TIMEOUT_MS : TIMEOUT_MS;
        cluster_client_connect(&undo->cluster);
    }
    return is_listed;
}

static void undo_free(struct undo *undo)
{
    cluster_client_release(&undo->cluster);
    mem_free(undo);
}

static void io_send(void *context, unsigned source, const struct kept_request *request)
{
    static const struct {
        const char *name;
        size_t arguments_count;
    } COMMANDS[] = {[KEPT_LIST] = {"LIST", 3},
                    [KEPT_SCAN] = {"SCAN", 6},
                    [KEPT_DISCARD] = {"DISCARD", 2},
                    [KEPT_RELEASE] = {"RELEASE", 4}};
    struct redis_client *client = ((struct undo *)context)->cluster.members[source].client;
    char partition[TEXT_SIZE], number[TEXT_SIZE];

    snprintf(partition, sizeof(partition), "%" PRIu32, request->partition);
    snprintf(number, sizeof(number), "%" PRIu64, request->number);
    const struct bytes arguments[] = {BYTES_LITERAL("RF.FLUSHED"),
                                      bytes_of(COMMANDS[request->action].name),
                                      bytes_of(partition),
                                      bytes_of(number),
                                      request->from,
                                      request->to};
    if (client != NULL) {
        redis_client_append(client, COMMANDS[request->action].arguments_count, arguments);
    }
}

static bool io_receive(void *context, unsigned source, struct arena *arena, struct bytes *body)
{
    struct undo *undo = context;
    struct cluster_member *member = &undo->cluster.members[source];

    if (member->client == NULL) {
        return false;
    }
    cluster_client_flush(&undo->cluster);
    redisReply *reply = redis_client_read_reply(member->client);
    reply = cluster_client_check(&undo->cluster, member, reply, REDIS_REPLY_STRING);
    if (reply != NULL) {
        *body = arena_copy_bytes(arena, redis_reply_bytes(reply));
    } else if (undo->leaving != NULL) {
        cluster_member_disconnect(member);
    } else {
        if (undo->loader != NULL) {
            progress_clear(loader_progress(undo->loader));
        }
        (void)flags_refuse("undo-flush", "warning: continuing without %s:%d: %s", member->host,
                           member->port, member->problem);
        cluster_member_disconnect(member);
        undo->has_failed_member = true;
    }
    freeReplyObject(reply);
    return member->client != NULL;
}

/* -- Listing and discarding. */

static const char *command_of(const struct listed_flush *flush, char out[TEXT_SIZE])
{
    snprintf(out, TEXT_SIZE, flush->database == KEY_DATABASE_ALL ? "FLUSHALL" : "FLUSHDB %u",
             flush->database);
    return out;
}

static const char *time_of(int64_t wall_ms, char out[TEXT_SIZE])
{
    time_t seconds = (time_t)(wall_ms / 1000);
    struct tm parts;

    strftime(out, TEXT_SIZE, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&seconds, &parts));
    return out;
}

static bool is_incomplete(const struct listed_flush *flush)
{
    return flush->lacking_count > 0 || flush->may_lack_parts;
}

static bool may_have_deleted(const struct listed_flush *flush)
{
    return flush->keys_count > 0 || is_incomplete(flush);
}

/* Return when a transaction has last flushed a selected database, in Unix ms, or 0. */
static int64_t transaction_ms(const struct undo *undo)
{
    int64_t latest_ms = 0;

    for (unsigned i = 0; i < QUORUM_DATABASES; i++) {
        if (undo->database == ANY_DATABASE || undo->database == i) {
            latest_ms = MAX(latest_ms, undo->reader.transaction_ms[i]);
        }
    }
    return latest_ms;
}

static void report_transaction(int64_t wall_ms)
{
    char time[TEXT_SIZE];

    (void)flags_refuse("undo-flush",
                       "a flush in a script, after WATCH, or in a MULTI with other data commands "
                       "has deleted keys at %s. Such a flush is not kept, so only a backup has "
                       "those keys; see `ringfort help restore`",
                       time_of(wall_ms, time));
}

/* Of the flushes that are no longer kept, only the newest has a row. */
static void list(const struct undo *undo)
{
    char command[TEXT_SIZE], time[TEXT_SIZE];
    unsigned gone_count = 0;

    printf("%-8s  %-20s  %-10s  %12s  %14s\n", "ID", "TIME", "COMMAND", "KEYS", "BYTES KEPT");
    for (uint32_t i = 0; i < undo->reader.flushes_count; i++) {
        const struct listed_flush *flush = &undo->reader.flushes[i];
        if (!may_have_deleted(flush) || (!flush->is_kept && gone_count++ > 0)) {
            continue;
        }
        printf("%08" PRIx32 "  %-20s  %-10s  ", flush->id, time_of(flush->wall_ms, time),
               command_of(flush, command));
        if (flush->is_kept) {
            printf("%12" PRIu64 "  %14" PRIu64 "%s\n", flush->keys_count, flush->stored_size,
                   is_incomplete(flush) ? "  incomplete: more keys may have been deleted" : "");
        } else {
            printf("%12s  %14d  incomplete: no copy was found\n", "?", 0);
        }
    }
    fflush(stdout);
    if (gone_count > 1) {
        (void)flags_refuse("undo-flush", "no copy was found of %u earlier flushes", gone_count - 1);
    }
    if (transaction_ms(undo) != 0) {
        report_transaction(transaction_ms(undo));
    }
}

static int discard(struct undo *undo)
{
    struct arena arena;
    struct bytes body;
    unsigned count = 0;

    arena_init(&arena, 1024);
    for (unsigned i = 0; i < undo->cluster.count; i++) {
        io_send(undo, i, &(struct kept_request){.action = KEPT_DISCARD});
        count += io_receive(undo, i, &arena, &body);
    }
    arena_release(&arena);
    printf("%u of %u nodes have given up their flushed keys.\n", count, undo->cluster.count);
    return count == undo->cluster.count ? 0 : 1;
}

/* Return the flush with this id, or if that is NULL, the latest one that may have deleted a key.
 * Only the flushes of the selected database count. */
static const struct listed_flush *find(const struct undo *undo, const char *id)
{
    char text[TEXT_SIZE];

    for (uint32_t i = 0; i < undo->reader.flushes_count; i++) {
        const struct listed_flush *flush = &undo->reader.flushes[i];
        bool is_selected = undo->database == ANY_DATABASE || flush->database == KEY_DATABASE_ALL ||
                           flush->database == undo->database;
        snprintf(text, sizeof(text), "%08" PRIx32, flush->id);
        if (is_selected && (id != NULL ? strcmp(id, text) == 0 : may_have_deleted(flush))) {
            return flush;
        }
    }
    return NULL;
}

/* Set the flush to undo. Return false after printing an error. */
static bool choose(struct undo *undo, const char *id)
{
    const struct listed_flush *flush = undo->flush = find(undo, id);
    const char *scope = undo->database != ANY_DATABASE ? " for that database" : "";
    char command[TEXT_SIZE], time[TEXT_SIZE];

    if (id != NULL) {
        return flush != NULL ||
               flags_refuse("undo-flush", "no flush with the id '%s' is kept%s; see `--list`", id,
                            scope);
    }
    if (transaction_ms(undo) > (flush != NULL ? flush->wall_ms : 0)) {
        report_transaction(transaction_ms(undo));
        if (flush != NULL && flush->is_kept) {
            (void)flags_refuse("undo-flush",
                               "nothing was restored. To undo the earlier %s of %s instead, add "
                               "its id, `%08" PRIx32 "`",
                               command_of(flush, command), time_of(flush->wall_ms, time),
                               flush->id);
        }
        return false;
    }
    return flush != NULL ||
           flags_refuse("undo-flush",
                        "%s%s. Nodes keep a flush for flush-undo-s, and while they have the disk "
                        "space; after that, only a backup has its keys",
                        undo->has_failed_member ? "the nodes that responded keep no flushed keys"
                                                : "no flushed keys are kept",
                        scope);
}

/* -- Reading. */

static void keep_alive(struct undo *undo)
{
    if (clock_now_ms() >= undo->keep_alive_ms) {
        flush_reader_keep_alive(&undo->reader);
        undo->keep_alive_ms = clock_now_ms() + KEEP_ALIVE_MS;
    }
}

static void wait_for_members(struct undo *undo, bool lacks_room)
{
    progress_printf(loader_progress(undo->loader), "%" PRIu64 " keys are done; waiting for %s",
                    undo->sent_count,
                    lacks_room ? "disk space. If this lasts, free some or lower disk-reserve"
                               : "the nodes to set the others aside");
    clock_sleep_ms(lacks_room ? DISK_WAIT_MS : SWEEP_WAIT_MS);
    keep_alive(undo);
    flush_reader_refresh(&undo->reader);
}

static bool get_pages(void *context, const struct bytes *keys, unsigned count, struct arena *arena,
                      struct object *objects)
{
    struct undo *undo = context;

    keep_alive(undo);
    flush_reader_get_pages(&undo->reader, undo->flush, keys, count, arena, objects);
    return loader_tick(undo->loader);
}

static bool visit(void *context, struct bytes key, const struct object *object)
{
    struct undo *undo = context;

    progress_update(loader_progress(undo->loader),
                    undo->writer != NULL   ? "restoring"
                    : undo->survey != NULL ? "comparing the keys that exist"
                                           : "looking for the databases",
                    undo->sent_count, undo->sent_count,
                    MAX(undo->flush->keys_count, undo->sent_count));
    keep_alive(undo);
    return converter_put(undo->converter, key, object);
}

static uint16_t partition_of_part(const struct undo *undo, uint32_t index)
{
    return flush_reader_partition(&undo->reader, undo->flush->first_part + index);
}

/* Pass the keys of one of the flush's parts to `wants` and `take`. Return false if the loader has
 * stopped. */
static bool read_part(struct undo *undo, uint32_t index)
{
    enum flush_read result = flush_reader_scan(&undo->reader, undo->flush->first_part + index,
                                               (struct flush_visitor){visit, undo});
    bool *is_lacking = &undo->is_lacking[partition_of_part(undo, index)];

    if (result == FLUSH_READ_LACKING && !*is_lacking) {
        *is_lacking = true;
        undo->lacking_count++;
    } else if (result == FLUSH_READ_OVERTAKEN) {
        undo->is_overtaken[partition_of_part(undo, index)] = undo->has_overtaken = true;
    }
    return result != FLUSH_READ_STOPPED;
}

static unsigned destination_of(const struct undo *undo, uint64_t database)
{
    return (unsigned)(undo->into != ANY_DATABASE ? undo->into : database);
}

/* Without a writer or a comparison, the keys are read only for their databases. */
static bool wants(void *context, uint64_t database, struct bytes key)
{
    struct undo *undo = context;

    undo->flushed_databases |= 1U << database;
    if (undo->database != ANY_DATABASE && undo->database != database) {
        return false;
    }
    return undo->writer != NULL ||
           map_get(&undo->existing, hash_seeded(key, destination_of(undo, database))) != NULL;
}

static bool take(void *context, const struct value *value)
{
    struct undo *undo = context;
    unsigned database = destination_of(undo, value->records->database);

    arena_reset(&undo->arena);
    struct rdb_record *records =
        arena_copy(&undo->arena, value->records, value->count * sizeof(*records));
    for (uint32_t i = 0; i < value->count; i++) {
        records[i].database = database;
    }
    const struct value moved = {records, value->count, value->is_causal};
    if (undo->survey != NULL) {
        return survey_take(undo->survey, &moved);
    }
    undo->sent_count++;
    return key_writer_take(undo->writer, &moved);
}

static unsigned lowest_of(unsigned databases)
{
    return (unsigned)__builtin_ctz(databases);
}

/* --into takes the keys of one database. Return false after printing an error if a FLUSHALL has
 * deleted keys in several, and none is selected. */
static bool check_one_database(struct undo *undo)
{
    if (undo->into == ANY_DATABASE || undo->database != ANY_DATABASE ||
        undo->flush->database != KEY_DATABASE_ALL) {
        return true;
    }
    for (uint32_t i = 0; i < undo->flush->parts_count; i++) {
        while (flush_reader_must_wait(&undo->reader, undo->flush->first_part + i)) {
            wait_for_members(undo, false /* lacks_room */);
        }
        if (!read_part(undo, i)) {
            return false;
        }
        unsigned others = undo->flushed_databases & (undo->flushed_databases - 1);
        if (others != 0) {
            loader_stop(undo->loader,
                        "the flush has deleted keys in several databases, so nothing was restored; "
                        "select one, as with `--db %u` or `--db %u`",
                        lowest_of(undo->flushed_databases), lowest_of(others));
            return false;
        }
    }
    return true;
}

/* -- Keys that exist. */

static void on_kept(void *context, unsigned database, struct bytes key)
{
    struct undo *undo = context;

    (void)map_set(&undo->existing, hash_seeded(key, database), undo);
    undo->has_existing[slot_partition(slot_of(key), undo->reader.partitions_count)] = true;
}

static void on_different(void *context, unsigned database, struct bytes key)
{
    struct undo *undo = context;

    undo->different_databases |= 1U << database;
    if (undo->different_count++ < NAMED_KEYS_MAX || undo->names_all_keys) {
        loader_warn_key(undo->loader, database, key, "not restored: it exists with another value");
    }
}

/* A key that exists is not missing if it has the flushed value, as after an interrupted undo. The
 * parts with such keys are read again, so that no values wait in memory. */
static bool compare_existing(struct undo *undo)
{
    bool is_ok = true;

    undo->survey =
        survey_new(undo->loader, SURVEY_EXACT, &(struct survey_listener){on_different, undo});
    for (uint32_t i = 0; i < undo->flush->parts_count && is_ok; i++) {
        if (undo->states[i] == PART_WRITTEN && undo->has_existing[partition_of_part(undo, i)]) {
            is_ok = read_part(undo, i);
        }
        if (undo->states[i] == PART_WRITTEN) {
            undo->states[i] = PART_COMPARED;
        }
    }
    is_ok &= loader_flush(undo->loader);
    survey_free(undo->survey);
    undo->survey = NULL;
    map_release(&undo->existing);
    map_init(&undo->existing);
    memset(undo->has_existing, 0, sizeof(undo->has_existing));
    return is_ok;
}

/* -- Restoring. */

/* Wait for the writes so far. Return false if the loader has stopped. */
static bool finish_writes(struct undo *undo)
{
    struct key_writer_counts counts;
    bool is_ok = key_writer_finish(undo->writer, &counts);

    undo->writer = NULL;
    return is_ok && compare_existing(undo);
}

static bool is_complete(const struct undo *undo)
{
    return undo->lacking_count == 0 && undo->different_count == 0 &&
           undo->values.corrupt_keys == 0 && undo->values.omissions.siblings_count == 0 &&
           loader_failures_count(undo->loader) == 0;
}

/* The restored keys need disk space, and a node that runs short of it gives up the rest. So let the
 * members delete the parts that are done, unless they may be needed again. */
static void release_restored(struct undo *undo)
{
    bool has_all_databases =
        undo->database == ANY_DATABASE || undo->database == undo->flush->database;

    for (uint32_t i = 0; i < undo->flush->parts_count; i++) {
        if (undo->states[i] == PART_COMPARED && has_all_databases && is_complete(undo) &&
            !undo->is_overtaken[partition_of_part(undo, i)]) {
            flush_reader_release_part(&undo->reader, undo->flush->first_part + i);
            undo->states[i] = PART_RELEASED;
        }
    }
}

/* Restore the parts that can be read and have room, and then wait if any are `left`. */
static bool restore_some(struct undo *undo, uint32_t *left)
{
    bool lacks_room = false, is_ok = true;
    uint32_t i = 0;

    undo->writer = key_writer_new(undo->loader, false /* is_target_empty */);
    for (; i < undo->flush->parts_count && is_ok && undo->existing.count < EXISTING_MAX; i++) {
        uint32_t part = undo->flush->first_part + i;
        if (undo->states[i] != PART_WAITING || flush_reader_must_wait(&undo->reader, part)) {
            continue;
        }
        if (!flush_reader_take_room(&undo->reader, part)) {
            lacks_room = true;
            continue;
        }
        is_ok = read_part(undo, i);
        undo->states[i] = PART_WRITTEN;
        (*left)--;
    }
    is_ok = finish_writes(undo) && is_ok;
    if (is_ok && lacks_room) {
        release_restored(undo);
    }
    if (is_ok && *left > 0 && i == undo->flush->parts_count) {
        wait_for_members(undo, lacks_room);
    }
    return is_ok;
}

static bool restore_parts(struct undo *undo)
{
    bool is_ok = true;

    for (uint32_t left = undo->flush->parts_count; is_ok && left > 0;) {
        is_ok = restore_some(undo, &left);
    }
    return is_ok;
}

/* -- The result. */

/* Print `text`, and the slots of the partitions that are set in `is_named`. */
static void report_slots(const struct undo *undo, const char *text, const bool *is_named)
{
    uint32_t count = undo->reader.partitions_count;
    const char *separator = "";

    fprintf(stderr, "ringfort undo-flush: %s: slots ", text);
    for (uint32_t first = 0, end; first < count; first = end + 1) {
        for (end = first; end < count && is_named[end];) {
            end++;
        }
        if (end > first) {
            fprintf(stderr, "%s%u-%u", separator, (unsigned)slot_partition_first(first, count),
                    (unsigned)slot_partition_first(end, count) - 1U);
            separator = ", ";
        }
    }
    fputc('\n', stderr);
}

static void report_partitions(const struct undo *undo)
{
    char text[4 * TEXT_SIZE];

    if (undo->lacking_count > 0) {
        snprintf(text, sizeof(text), "the keys of %" PRIu32 " partitions are missing, because %s",
                 undo->lacking_count,
                 undo->flush->is_kept ? "too few of their replicas have kept the flush"
                                      : "no flushed keys are kept for them");
        report_slots(undo, text, undo->is_lacking);
    }
    if (undo->flush->may_lack_parts) {
        bool is_unknown[SLOTS_COUNT];
        memset(is_unknown, true, sizeof(is_unknown));
        for (uint32_t i = 0; i < undo->flush->parts_count; i++) {
            is_unknown[partition_of_part(undo, i)] = false;
        }
        report_slots(undo,
                     "keys may be missing, because no node can tell whether these partitions were "
                     "empty at the flush",
                     is_unknown);
    }
    (void)flags_refuse("undo-flush",
                       "if a member is down, start it and repeat the command. Otherwise only a "
                       "backup has those keys: run `ringfort restore --keep` with a snapshot from "
                       "before the flush");
}

/* Return the highest empty database below `end` with the consistency of `like`, or -1. */
static int find_empty_database(const struct undo *undo, int end, unsigned like)
{
    for (int database = end - 1; database >= 0; database--) {
        if (loader_is_quorum_database(undo->loader, (uint64_t)database) !=
            loader_is_quorum_database(undo->loader, like)) {
            continue;
        }
        redisReply *size = loader_read(undo->loader, (unsigned)database,
                                       (struct bytes[]){BYTES_LITERAL("DBSIZE")}, 1);
        bool is_empty = size != NULL && size->type == REDIS_REPLY_INTEGER && size->integer == 0;
        freeReplyObject(size);
        if (is_empty) {
            return database;
        }
    }
    return -1;
}

static void report_different(const struct undo *undo)
{
    int end = QUORUM_DATABASES;

    (void)flags_refuse("undo-flush",
                       "%" PRIu64 " keys were not restored, because they exist with other values%s",
                       undo->different_count,
                       undo->different_count > NAMED_KEYS_MAX && !undo->names_all_keys
                           ? "; `--verbose` names all of them"
                           : "");
    for (unsigned database = 0; database < QUORUM_DATABASES; database++) {
        if ((undo->different_databases >> database & 1) == 0) {
            continue;
        }
        unsigned flushed = undo->into == ANY_DATABASE       ? database
                           : undo->database != ANY_DATABASE ? (unsigned)undo->database
                                                            : lowest_of(undo->flushed_databases);
        char into[TEXT_SIZE] = "N";
        int empty = find_empty_database(undo, end, flushed);
        if (empty >= 0) {
            snprintf(into, sizeof(into), "%d", end = empty);
        }
        (void)flags_refuse("undo-flush",
                           "to get the flushed values of database %u into an empty one, repeat "
                           "the command with `--db %u --into %s %08" PRIx32 "`",
                           flushed, flushed, into, undo->flush->id);
    }
}

static int report(const struct undo *undo)
{
    uint64_t kept = loader_kept_count(undo->loader);
    uint64_t failures = loader_failures_count(undo->loader);

    printf("Restored %" PRIu64 " keys; %" PRIu64 " existed and were left as they are.\n",
           undo->sent_count - MIN(kept + failures, undo->sent_count), kept);
    fflush(stdout);
    if (undo->lacking_count > 0 || undo->flush->may_lack_parts) {
        report_partitions(undo);
    }
    if (undo->has_overtaken) {
        report_slots(undo,
                     "later writes reached some replicas before the flush did. A key that "
                     "was written again then may be missing or outdated; no other key is affected",
                     undo->is_overtaken);
    }
    if (undo->different_count > 0) {
        report_different(undo);
    }
    if (failures + undo->values.corrupt_keys > 0) {
        (void)flags_refuse("undo-flush",
                           "the undo is incomplete; remove the cause of the errors above and "
                           "repeat the command with `%08" PRIx32 "`, or restore from a backup",
                           undo->flush->id);
    }
    if (undo->values.omissions.has_marker) {
        (void)flags_refuse("undo-flush",
                           "a restore into the cluster had not finished at the flush, so keys may "
                           "be missing; repeat that restore with `--keep`");
    }
    bool may_lack_keys =
        undo->flush->may_lack_parts || undo->has_overtaken || undo->values.omissions.has_marker;
    return is_complete(undo) && !may_lack_keys ? 0 : 3;
}

static int restore(struct undo *undo)
{
    const struct listed_flush *flush = undo->flush;
    char command[TEXT_SIZE], time[TEXT_SIZE];

    undo->loader = loader_new(&(struct loader_options){.subcommand = "undo-flush",
                                                       .host = undo->target.host,
                                                       .port = undo->target.port,
                                                       .client = &undo->target.options,
                                                       .context = undo,
                                                       .existing = EXISTING_KEPT,
                                                       .on_kept = on_kept});
    if (undo->loader == NULL) {
        return 1;
    }
    printf("Undoing the %s of %s (%08" PRIx32 ")", command_of(flush, command),
           time_of(flush->wall_ms, time), flush->id);
    if (flush->is_kept) {
        printf(", which deleted %s%" PRIu64 " keys", is_incomplete(flush) ? "at least " : "",
               flush->keys_count);
    }
    printf(".\n");
    fflush(stdout);
    undo->values = (struct value_reader){.wants = wants,
                                         .take = take,
                                         .context = undo,
                                         .takes_extents = true,
                                         .dialect = RDB_REDIS,
                                         .progress = loader_progress(undo->loader)};
    undo->converter = converter_new(&(struct converter_options){.subcommand = "undo-flush",
                                                                .pages = {get_pages, undo},
                                                                .wall_ms = clock_unix_ms(),
                                                                .reader = &undo->values});
    undo->states = mem_alloc_zero(flush->parts_count, sizeof(*undo->states));
    arena_init(&undo->arena, 1024);
    keep_alive(undo);
    bool is_done = check_one_database(undo) && restore_parts(undo) &&
                   loader_verify(undo->loader, NULL /* source */);
    progress_clear(loader_progress(undo->loader));
    int status = is_done ? report(undo) : 1;
    map_release(&undo->existing);
    arena_release(&undo->arena);
    mem_free(undo->states);
    converter_free(undo->converter);
    loader_free(undo->loader);
    return status;
}

/* A user with too few permissions may list the flushes, and be refused afterwards. */
static bool has_readable_member(const struct undo *undo)
{
    for (unsigned i = 0; i < undo->cluster.count; i++) {
        if (undo->cluster.members[i].client != NULL) {
            return true;
        }
    }
    return false;
}

static int run(struct undo *undo, bool lists, const char *id)
{
    int status = 1;

    flush_reader_init(&undo->reader, undo->cluster.count,
                      (struct flush_io){undo, io_send, io_receive});
    if (undo->reader.partitions_count == 0 || (!lists && !has_readable_member(undo))) {
        (void)flags_refuse("undo-flush", "no node could be read");
    } else if (lists) {
        list(undo);
        status = 0;
    } else if (choose(undo, id)) {
        status = restore(undo);
    }
    flush_reader_release(&undo->reader);
    return status;
}

int undo_flush_main(int count, char **arguments)
{
    struct undo *undo = mem_alloc_zero(1, sizeof(*undo));
    bool lists = false, discards = false;
    const char *nodes = NULL;
    const struct flag flags[] = {{"--list", .is_set = &lists},
                                 {"--discard", .is_set = &discards},
                                 {"--nodes", .text = &nodes},
                                 {"--db", .integer = &undo->database, .max = QUORUM_DATABASES - 1},
                                 {"--into", .integer = &undo->into, .max = QUORUM_DATABASES - 1},
                                 {"--verbose", .is_set = &undo->names_all_keys},
                                 {0}};
    int status = 2;

    undo->database = undo->into = ANY_DATABASE;
    if (target_parse(&undo->target, &(struct syntax){"undo-flush", flags, .operands_max = 1},
                     &count, arguments)) {
        bool restores = count > 0 || undo->database != ANY_DATABASE || undo->into != ANY_DATABASE;
        if (lists + discards + restores > 1) {
            (void)flags_refuse("undo-flush",
                               "give only one of --list, --discard and [--db N] [--into N] [ID]");
        } else if (!connect_members(undo, nodes)) {
            status = 1;
        } else {
            status = discards ? discard(undo) : run(undo, lists, arguments[0]);
        }
    }
    undo_free(undo);
    return status;
}

/* -- Members that go. */

static bool is_leaving(const struct undo *undo, unsigned index)
{
    for (size_t i = 0; i < undo->leaving_count; i++) {
        if (host_is_same(undo->leaving[i], undo->cluster.members[index].name)) {
            return true;
        }
    }
    return false;
}

/* Return true if a member that goes has a copy of the flush, or cannot be asked. */
static bool may_lose_copies(const struct undo *undo, const struct listed_flush *flush)
{
    for (unsigned i = 0; i < undo->cluster.count; i++) {
        if (is_leaving(undo, i) && (undo->cluster.members[i].client == NULL ||
                                    flush_reader_is_kept_by(&undo->reader, flush, i))) {
            return true;
        }
    }
    return false;
}

static void warn_of_flush(const struct listed_flush *flush, const struct flush_reader *remaining)
{
    char command[TEXT_SIZE], time[TEXT_SIZE];
    bool stays_complete = false;

    for (uint32_t i = 0; i < remaining->flushes_count; i++) {
        if (remaining->flushes[i].id == flush->id) {
            stays_complete = !is_incomplete(&remaining->flushes[i]);
        }
    }
    printf("warning: this discards kept copies of the %s of %s (%" PRIu64 " keys), and %s. To get "
           "its keys back, first run `ringfort undo-flush %08" PRIx32 "`\n",
           command_of(flush, command), time_of(flush->wall_ms, time), flush->keys_count,
           stays_complete ? "leaves enough for an undo" : "leaves too few for a complete undo",
           flush->id);
}

void undo_flush_warn_of_departure(const struct target *target, const char *const *names,
                                  size_t count)
{
    struct undo *undo = mem_alloc_zero(1, sizeof(*undo));
    const struct flush_io io = {undo, io_send, io_receive};
    struct flush_reader remaining;

    undo->target = *target;
    undo->leaving = names;
    undo->leaving_count = count;
    if (!connect_members(undo, NULL /* nodes */)) {
        undo_free(undo);
        return;
    }
    flush_reader_init(&undo->reader, undo->cluster.count, io);
    bool *is_affected = mem_alloc_zero(undo->reader.flushes_count + 1, sizeof(*is_affected));
    for (uint32_t i = 0; i < undo->reader.flushes_count; i++) {
        const struct listed_flush *flush = &undo->reader.flushes[i];
        is_affected[i] = flush->keys_count > 0 && may_lose_copies(undo, flush);
    }
    for (unsigned i = 0; i < undo->cluster.count; i++) {
        if (is_leaving(undo, i)) {
            cluster_member_disconnect(&undo->cluster.members[i]);
        }
    }
    flush_reader_init(&remaining, undo->cluster.count, io);
    for (uint32_t i = 0; i < undo->reader.flushes_count; i++) {
        if (is_affected[i]) {
            warn_of_flush(&undo->reader.flushes[i], &remaining);
        }
    }
    fflush(stdout);
    mem_free(is_affected);
    flush_reader_release(&remaining);
    flush_reader_release(&undo->reader);
    undo_free(undo);
}
