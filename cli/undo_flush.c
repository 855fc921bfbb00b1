#include "cli/undo_flush.h"

#include "cli/backup/key_writer.h"
#include "cli/common/member_list.h"
#include "config/address.h"
#include "node/io/process.h"
#include "quorum/record/key.h"
#include "quorum/snapshot/flush_reader.h"
#include "ring/slot.h"

#include <hiredis/hiredis.h>
#include <inttypes.h>
#include <stdio.h>
#include <time.h>

enum {
    TIMEOUT_MS = 20000,
    SWEEP_WAIT_MS = 200,
    KEEP_ALIVE_MS = 2000,
    DISK_WAIT_MS = 2000, /* A node measures its free space at least this often. */
    TEXT_SIZE = 64,
};

enum part_state { PART_WAITING, PART_RESTORED, PART_RELEASED };

struct member {
    char host[128];
    int port;
    struct redis_client *client; /* NULL after a failure. */
};

struct undo {
    struct target target;
    struct member *members;
    unsigned members_count;
    bool has_failed_member;
    struct flush_reader reader;
    const struct listed_flush *flush;

    struct loader *loader;
    struct value_reader values; /* Its context is the writer. */
    struct converter *converter;
    uint64_t keep_alive_ms; /* When the members are next told that the undo is running. */
    uint32_t lacking_count; /* The partitions that could not be read completely. */
};

/* -- The members. */

static void add_member(struct undo *undo, const char *host, int port)
{
    struct redis_client_options options = undo->target.options;

    undo->members = mem_resize(undo->members, (undo->members_count + 1) * sizeof(struct member));
    struct member *member = &undo->members[undo->members_count++];
    snprintf(member->host, sizeof(member->host), "%s", host);
    member->port = port;
    options.timeout_ms = TIMEOUT_MS;
    member->client = redis_client_connect(host, port, &options);
}

/* Connect to the members in `nodes`, or to all if it is NULL. Return false after printing an error.
 */
static bool connect_members(struct undo *undo, const char *nodes)
{
    struct member_list list;

    for (const char *rest = nodes; rest != NULL && (rest == nodes || *rest != '\0');) {
        char address[OPTIONS_TEXT_MAX], host[128];
        uint16_t port;
        if (!address_list_next(&rest, address) || !address_parse(address, host, &port)) {
            return flags_refuse("undo-flush", "--nodes needs HOST:PORT,HOST:PORT..., not '%s'",
                                nodes);
        }
        add_member(undo, host, port);
    }
    if (nodes != NULL || !member_list_fetch(&list, &undo->target, true /* is_cluster */)) {
        return nodes != NULL;
    }
    for (size_t i = 0; i < list.count; i++) {
        add_member(undo, list.targets[i].host, list.targets[i].port);
    }
    member_list_release(&list);
    return true;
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
    struct redis_client *client = ((struct undo *)context)->members[source].client;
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
    struct member *member = &undo->members[source];

    if (member->client == NULL) {
        return false;
    }
    for (unsigned i = 0; i < undo->members_count; i++) { /* The members work in parallel. */
        bool is_sent =
            undo->members[i].client == NULL || redis_client_flush(undo->members[i].client);
        MAYBE(is_sent); /* The next read reports a failure. */
    }
    redisReply *reply = redis_client_read_reply(member->client);
    if (reply != NULL && reply->type == REDIS_REPLY_STRING) {
        *body = arena_copy_bytes(arena, (struct bytes){(const uint8_t *)reply->str, reply->len});
    } else {
        if (undo->loader != NULL) {
            progress_clear(loader_progress(undo->loader));
        }
        (void)flags_refuse("undo-flush", "warning: continuing without %s:%d: %s", member->host,
                           member->port,
                           reply == NULL                      ? redis_client_error(member->client)
                           : reply->type == REDIS_REPLY_ERROR ? reply->str
                                                              : "unexpected reply");
        redis_client_free(member->client);
        member->client = NULL;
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

static const char *time_of(const struct listed_flush *flush, char out[TEXT_SIZE])
{
    time_t seconds = (time_t)(flush->wall_ms / 1000);
    struct tm parts;

    strftime(out, TEXT_SIZE, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&seconds, &parts));
    return out;
}

static void list(const struct flush_reader *reader)
{
    char command[TEXT_SIZE], time[TEXT_SIZE];

    printf("%-8s  %-20s  %-10s  %12s  %14s\n", "ID", "TIME", "COMMAND", "KEYS", "BYTES KEPT");
    for (uint32_t i = 0; i < reader->flushes_count; i++) {
        const struct listed_flush *flush = &reader->flushes[i];
        if (flush->keys_count > 0) {
            printf("%08" PRIx32 "  %-20s  %-10s  %12" PRIu64 "  %14" PRIu64 "%s\n", flush->id,
                   time_of(flush, time), command_of(flush, command), flush->keys_count,
                   flush->stored_size,
                   flush->lacking_count > 0 || flush->may_lack_parts ? "  incomplete" : "");
        }
    }
}

static int discard(struct undo *undo)
{
    struct arena arena;
    struct bytes body;
    unsigned count = 0;

    arena_init(&arena, 1024);
    for (unsigned i = 0; i < undo->members_count; i++) {
        io_send(undo, i, &(struct kept_request){.action = KEPT_DISCARD});
        count += io_receive(undo, i, &arena, &body);
    }
    arena_release(&arena);
    printf("%u of %u nodes have given up their flushed keys.\n", count, undo->members_count);
    return count == undo->members_count ? 0 : 1;
}

/* Return the flush with this id, or if that is NULL, the latest one that has deleted a key. Return
 * NULL after printing an error. */
static const struct listed_flush *choose(const struct undo *undo, const char *id)
{
    char text[TEXT_SIZE];

    for (uint32_t i = 0; i < undo->reader.flushes_count; i++) {
        const struct listed_flush *flush = &undo->reader.flushes[i];
        snprintf(text, sizeof(text), "%08" PRIx32, flush->id);
        if (id != NULL ? strcmp(id, text) == 0 : flush->keys_count > 0) {
            return flush;
        }
    }
    if (id != NULL) {
        (void)flags_refuse("undo-flush", "no flush with the id '%s' is kept; see --list", id);
    } else {
        (void)flags_refuse("undo-flush",
                           "%s; nodes keep a flush for flush-undo-s, and while they have the disk "
                           "space",
                           undo->has_failed_member ? "the nodes that responded keep no flushed keys"
                                                   : "no flushed keys are kept");
    }
    return NULL;
}

/* -- Restoring. */

static void keep_alive(struct undo *undo)
{
    if (progress_now_ms() >= undo->keep_alive_ms) {
        flush_reader_keep_alive(&undo->reader);
        undo->keep_alive_ms = progress_now_ms() + KEEP_ALIVE_MS;
    }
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

    progress_update(loader_progress(undo->loader), "restoring", undo->values.keys,
                    undo->values.keys, MAX(undo->flush->keys_count, undo->values.keys));
    keep_alive(undo);
    return converter_put(undo->converter, key, object);
}

/* Wait for the writes so far. Return false if the loader has stopped. */
static bool finish_writes(struct undo *undo)
{
    struct key_writer_counts counts;
    bool is_ok = key_writer_finish(undo->values.context, &counts);

    undo->values.context = NULL;
    return is_ok;
}

static bool restore_part(struct undo *undo, uint32_t part)
{
    uint32_t partitions_count = undo->reader.partitions_count;
    uint16_t partition = flush_reader_partition(&undo->reader, part);
    enum flush_read result =
        flush_reader_scan(&undo->reader, part, (struct flush_visitor){visit, undo});

    if (result == FLUSH_READ_LACKING && undo->lacking_count++ == 0) {
        progress_clear(loader_progress(undo->loader));
        (void)flags_refuse("undo-flush",
                           "slots %u-%u: too few replicas have kept the flushed keys to tell which "
                           "values were current",
                           (unsigned)slot_partition_first(partition, partitions_count),
                           (unsigned)slot_partition_first(partition + 1U, partitions_count) - 1U);
    }
    return result != FLUSH_READ_STOPPED;
}

static bool is_complete(const struct undo *undo)
{
    return undo->lacking_count + undo->values.corrupt_keys + loader_failures_count(undo->loader) ==
           0;
}

/* The restored keys need disk space, and a node that runs short of it gives up the rest. So let the
 * members delete the parts that are done, unless they may be needed again. */
static bool release_restored(struct undo *undo, uint8_t *states)
{
    if (!finish_writes(undo)) {
        return false;
    }
    undo->values.context = key_writer_new(undo->loader);
    for (uint32_t i = 0; i < undo->flush->parts_count && is_complete(undo); i++) {
        if (states[i] == PART_RESTORED) {
            flush_reader_release_part(&undo->reader, undo->flush->first_part + i);
            states[i] = PART_RELEASED;
        }
    }
    return true;
}

/* Restore the parts that can be read and have room, and then wait if any are `left`. */
static bool restore_some(struct undo *undo, uint8_t *states, uint32_t *left)
{
    struct progress *progress = loader_progress(undo->loader);
    bool lacks_room = false;

    for (uint32_t i = 0; i < undo->flush->parts_count; i++) {
        uint32_t part = undo->flush->first_part + i;
        if (states[i] != PART_WAITING || flush_reader_must_wait(&undo->reader, part)) {
            continue;
        }
        if (!flush_reader_take_room(&undo->reader, part)) {
            lacks_room = true;
            continue;
        }
        if (!restore_part(undo, part)) {
            return false;
        }
        states[i] = PART_RESTORED;
        (*left)--;
    }
    if (*left == 0) {
        return true;
    }
    if (!(lacks_room ? release_restored(undo, states) : loader_flush(undo->loader))) {
        return false;
    }
    progress_printf(progress, "%" PRIu64 " keys are done; waiting for %s", undo->values.keys,
                    lacks_room ? "disk space. If this lasts, free some or lower disk-reserve"
                               : "the nodes to set the others aside");
    process_sleep_ms(lacks_room ? DISK_WAIT_MS : SWEEP_WAIT_MS);
    keep_alive(undo);
    flush_reader_refresh(&undo->reader);
    return true;
}

static bool restore_parts(struct undo *undo)
{
    uint32_t left = undo->flush->parts_count;
    uint8_t *states = mem_alloc_zero(left, sizeof(*states));
    bool is_ok = true;

    undo->values.context = key_writer_new(undo->loader);
    keep_alive(undo);
    while (is_ok && left > 0) {
        is_ok = restore_some(undo, states, &left);
    }
    mem_free(states);
    return undo->values.context != NULL && finish_writes(undo) && is_ok;
}

static int report(const struct undo *undo)
{
    uint64_t kept = loader_kept_count(undo->loader);
    uint64_t others = kept + loader_failures_count(undo->loader);

    printf("Restored %" PRIu64 " keys; %" PRIu64 " existed and were left as they are.\n",
           undo->values.keys - MIN(others, undo->values.keys), kept);
    fflush(stdout);
    if (undo->lacking_count > 0) {
        (void)flags_refuse("undo-flush", "the keys of %" PRIu32 " partitions are missing",
                           undo->lacking_count);
    } else if (undo->flush->may_lack_parts) {
        (void)flags_refuse("undo-flush", "so many nodes are down or have given up this flush that "
                                         "the keys of some partitions may be missing");
    } else if (is_complete(undo)) {
        return 0;
    }
    (void)flags_refuse("undo-flush",
                       "the undo is incomplete; start any node that is down, remove the cause of "
                       "any other error, and run `ringfort undo-flush %08" PRIx32 "`",
                       undo->flush->id);
    return 3;
}

static int restore(struct undo *undo)
{
    char command[TEXT_SIZE], time[TEXT_SIZE];

    undo->loader = loader_new(&(struct loader_options){.subcommand = "undo-flush",
                                                       .host = undo->target.host,
                                                       .port = undo->target.port,
                                                       .client = &undo->target.options,
                                                       .existing = EXISTING_KEPT});
    if (undo->loader == NULL) {
        return 1;
    }
    printf("Undoing the %s of %s (%08" PRIx32 "), which deleted %" PRIu64 " keys.\n",
           command_of(undo->flush, command), time_of(undo->flush, time), undo->flush->id,
           undo->flush->keys_count);
    fflush(stdout);
    undo->values = (struct value_reader){.take = key_writer_take,
                                         .takes_extents = true,
                                         .dialect = RDB_REDIS,
                                         .progress = loader_progress(undo->loader)};
    undo->converter = converter_new(&(struct converter_options){.subcommand = "undo-flush",
                                                                .pages = {get_pages, undo},
                                                                .wall_ms = progress_unix_ms(),
                                                                .reader = &undo->values});
    bool is_done = restore_parts(undo) && loader_verify(undo->loader, NULL /* source */);
    loader_report_silent_nodes(undo->loader);
    progress_clear(loader_progress(undo->loader));
    int status = is_done ? report(undo) : 1;
    converter_free(undo->converter);
    loader_free(undo->loader);
    return status;
}

static int run(struct undo *undo, bool lists, const char *id)
{
    int status = 1;

    flush_reader_init(&undo->reader, undo->members_count,
                      (struct flush_io){undo, io_send, io_receive});
    if (id == NULL) { /* The flush that the operator has in mind may not be among those kept. */
        fprintf(stderr,
                "Note: a flush in a script, after WATCH, or in a MULTI with other data commands "
                "is not kept. Only a backup has the keys that it has deleted.\n");
    }
    if (undo->reader.partitions_count == 0) {
        (void)flags_refuse("undo-flush", "no node could be read");
    } else if (lists) {
        list(&undo->reader);
        status = 0;
    } else if ((undo->flush = choose(undo, id)) != NULL) {
        status = restore(undo);
    }
    flush_reader_release(&undo->reader);
    return status;
}

int undo_flush_main(int count, char **arguments)
{
    struct undo undo = {0};
    bool lists = false, discards = false;
    const char *nodes = NULL;
    const struct flag flags[] = {{"--list", .is_set = &lists},
                                 {"--discard", .is_set = &discards},
                                 {"--nodes", .text = &nodes},
                                 {0}};

    if (!target_parse(&undo.target, &(struct syntax){"undo-flush", flags, .operands_max = 1},
                      &count, arguments)) {
        return 2;
    }
    if (lists + discards + count > 1) {
        (void)flags_refuse("undo-flush", "give only one of --list, --discard and ID");
        return 2;
    }
    int status = !connect_members(&undo, nodes) ? 1
                 : discards                     ? discard(&undo)
                                                : run(&undo, lists, arguments[0]);
    for (unsigned i = 0; i < undo.members_count; i++) {
        redis_client_free(undo.members[i].client);
    }
    mem_free(undo.members);
    return status;
}
