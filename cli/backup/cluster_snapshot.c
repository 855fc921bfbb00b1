#include "cli/backup/cluster_snapshot.h"

#include "cli/backup/settings.h"
#include "client/clock.h"
#include "client/cluster_client.h"
#include "client/flags.h"
#include "client/interrupt.h"
#include "client/retry.h"
#include "ring/slot.h"

#include <hiredis/hiredis.h>
#include <poll.h>
#include <stdio.h>

enum {
    TAKE_TIMEOUT_MS = 3000,  /* A member that is silent for this long is left out. */
    READ_TIMEOUT_MS = 20000, /* The longest silence at the first contact, and while reading. */
    RETRY_MS = 250,
    KEEPALIVE_MS = 5000,
    STRICT_ATTEMPTS = 3, /* In these first attempts, every member must keep its barrier. */
    HOLDS_MAX = 1024,    /* The partitions of one command. */
};

struct cluster_snapshot {
    struct cluster_snapshot_options options;
    struct progress *progress;
    /* The usable members are the sources, and are numbered by their indexes. Their `unanswered` has
     * an enum snapshot_action for each request. */
    struct cluster_client cluster;
    struct snapshot_sources sources;
    struct snapshot_reader reader; /* Zeroed until a snapshot is taken. */
    uint64_t keepalive_ms;
    bool has_given_up; /* A request has reached the limit of its retries, and none has succeeded. */
};

PRINTF_LIKE(2, 3) static void report(struct cluster_snapshot *snapshot, const char *format, ...)
{
    va_list arguments;

    progress_clear(snapshot->progress);
    va_start(arguments, format);
    flags_vrefuse(snapshot->options.subcommand, format, arguments);
    va_end(arguments);
}

/* -- Connections. */

/* The requests of one backup share the limit, so that it does not wait for each of them in turn. */
static struct retry begin_retries(const struct cluster_snapshot *snapshot)
{
    return retry_begin(RETRY_MS, snapshot->has_given_up ? 0 : retry_limit_ms());
}

static bool is_interrupted(const struct cluster_snapshot *snapshot)
{
    return interrupt_is_requested() && !snapshot->options.ignores_interrupt;
}

/* Return the next reply if it has `type`; the caller frees it. Otherwise exclude the member. */
static redisReply *member_read(struct cluster_snapshot *snapshot, struct cluster_member *member,
                               int type)
{
    return cluster_client_check(&snapshot->cluster, member, redis_client_read_reply(member->client),
                                type);
}

/* Discard the outstanding replies. The next read reports a failure. */
static void member_drain(struct cluster_member *member)
{
    for (; member->unanswered.size > 0; member->unanswered.size--) {
        freeReplyObject(redis_client_read_reply(member->client));
    }
}

static void member_send(struct cluster_member *member, const struct snapshot_request *request)
{
    static const struct {
        const char *name;
        size_t arguments_count;
    } COMMANDS[] = {[SNAPSHOT_CREATE] = {"CREATE", 2},
                    [SNAPSHOT_RESUME] = {"RESUME", 2},
                    [SNAPSHOT_SCAN] = {"SCAN", 5},
                    [SNAPSHOT_GET] = {"GET", 3},
                    [SNAPSHOT_LOG] = {"LOG", 5}};
    const struct bytes arguments[] = {BYTES_LITERAL("RF.SNAPSHOT"),
                                      bytes_of(COMMANDS[request->action].name), request->key,
                                      request->end, request->options};

    redis_client_append(member->client, COMMANDS[request->action].arguments_count, arguments);
}

/* -- Finding the members. */

/* If a member hung during CREATE, the barriers of the others would expire while the client waits
 * for it. All members are therefore asked beforehand, including those that the replies add. */
static void probe_all(struct cluster_snapshot *snapshot)
{
    for (unsigned first = 0; first < snapshot->cluster.count;) {
        first = cluster_client_probe(&snapshot->cluster, first, TAKE_TIMEOUT_MS);
    }
}

static bool find_members(struct cluster_snapshot *snapshot)
{
    const struct cluster_snapshot_options *options = &snapshot->options;
    struct cluster_client *cluster = &snapshot->cluster;

    cluster->options = options->client;
    if (options->nodes != NULL) {
        return cluster_client_add_nodes(cluster, options->nodes, options->subcommand);
    }
    (void)cluster_client_add(cluster, "node", options->host, options->port);
    for (struct retry retry = begin_retries(snapshot); retry_next(&retry);) {
        (void)cluster_client_probe(cluster, 0, READ_TIMEOUT_MS);
        if (cluster->members[0].is_usable || is_interrupted(snapshot) ||
            !redis_error_is_temporary(cluster->members[0].problem)) {
            break;
        }
    }
    if (!cluster->members[0].is_usable) {
        report(snapshot, "%s:%d: %s", options->host, options->port, cluster->members[0].problem);
    }
    return cluster->members[0].is_usable;
}

struct cluster_snapshot *cluster_snapshot_new(const struct cluster_snapshot_options *options,
                                              struct progress *progress)
{
    struct cluster_snapshot *snapshot = mem_alloc_zero(1, sizeof(*snapshot));

    snapshot->options = *options;
    snapshot->progress = progress;
    if (!find_members(snapshot)) {
        cluster_snapshot_free(snapshot);
        return NULL;
    }
    return snapshot;
}

static void forget_snapshot(struct cluster_snapshot *snapshot)
{
    if (snapshot->reader.sources != NULL) {
        snapshot_reader_release(&snapshot->reader);
    }
    snapshot->reader = (struct snapshot_reader){0};
    snapshot_sources_release(&snapshot->sources);
}

void cluster_snapshot_disconnect(struct cluster_snapshot *snapshot)
{
    for (unsigned i = 0; i < snapshot->cluster.count; i++) {
        cluster_member_exclude(&snapshot->cluster.members[i], "it has not been contacted");
        cluster_member_disconnect(&snapshot->cluster.members[i]);
    }
    snapshot->cluster.is_refused = snapshot->has_given_up = false;
}

void cluster_snapshot_free(struct cluster_snapshot *snapshot)
{
    if (snapshot == NULL) {
        return;
    }
    forget_snapshot(snapshot);
    cluster_client_release(&snapshot->cluster);
    mem_free(snapshot);
}

/* -- Reading. */

static void io_send(void *context, unsigned source, const struct snapshot_request *request)
{
    struct cluster_member *member = &((struct cluster_snapshot *)context)->cluster.members[source];

    if (member->is_usable) {
        member_send(member, request);
        buf_put_u8(&member->unanswered, (uint8_t)request->action);
    }
}

/* Return the body of a reply to RF.SNAPSHOT LOG. An error ends that log, and not the snapshot. */
static struct bytes log_page_of(const redisReply *reply, struct arena *arena)
{
    bool is_page = reply->type == REDIS_REPLY_ARRAY && reply->elements == 2;
    size_t size = is_page ? reply->element[1]->len : 0;
    struct buf page = arena_buf(arena, sizeof(uint64_t) + size);

    buf_put_be64(&page, (uint64_t)(is_page ? reply->element[0]->integer : -1));
    buf_put(&page, is_page ? reply->element[1]->str : NULL, size);
    return buf_bytes(&page);
}

/* Receive a source's oldest reply. `arena` is NULL for that of RESUME. Return false after warning
 * that the source has failed. */
static bool source_read(struct cluster_snapshot *snapshot, struct cluster_member *member,
                        struct arena *arena, struct bytes *body)
{
    redisReply *reply = redis_client_read_reply(member->client);
    bool is_log = member->unanswered.data[0] == SNAPSHOT_LOG;

    buf_consume(&member->unanswered, 1);
    if (!is_log || reply == NULL) {
        reply = cluster_client_check(&snapshot->cluster, member, reply, REDIS_REPLY_STRING);
    }
    if (reply == NULL) {
        cluster_member_disconnect(member); /* Further replies may be in flight. */
        report(snapshot, "warning: lost %s (%s:%d): %s", member->name, member->host, member->port,
               member->problem);
        return false;
    }
    if (arena != NULL) {
        *body =
            is_log ? log_page_of(reply, arena) : arena_copy_bytes(arena, redis_reply_bytes(reply));
    }
    freeReplyObject(reply);
    return true;
}

/* Return true if the member is still a source after the replies to its oldest keep-alives. */
static bool skip_keepalives(struct cluster_snapshot *snapshot, struct cluster_member *member)
{
    while (member->is_usable && member->unanswered.size > 0 &&
           member->unanswered.data[0] == SNAPSHOT_RESUME) {
        (void)source_read(snapshot, member, NULL, NULL);
    }
    return member->is_usable;
}

void cluster_snapshot_keep_alive(struct cluster_snapshot *snapshot)
{
    if (snapshot->reader.sources == NULL || clock_now_ms() < snapshot->keepalive_ms) {
        return;
    }
    for (unsigned i = 0; i < snapshot->cluster.count; i++) {
        struct cluster_member *member = &snapshot->cluster.members[i];
        if (!skip_keepalives(snapshot, member)) {
            continue;
        }
        io_send(snapshot, i, &(struct snapshot_request){.action = SNAPSHOT_RESUME});
        /* While the visitor blocks, unread replies can fill the socket, and the member then
         * executes no further request. Receiving them lets the keep-alive through. */
        for (bool goes_on = true; goes_on;) {
            struct pollfd ready = redis_client_pollfd(member->client);
            goes_on = poll(&ready, 1, 0) > 0 && redis_client_transfer(member->client);
        }
    }
    snapshot->keepalive_ms = clock_now_ms() + KEEPALIVE_MS;
}

static bool io_receive(void *context, unsigned source, struct arena *arena, struct bytes *body)
{
    struct cluster_snapshot *snapshot = context;
    struct cluster_member *member = &snapshot->cluster.members[source];

    cluster_snapshot_keep_alive(snapshot);
    cluster_client_flush(&snapshot->cluster);
    return skip_keepalives(snapshot, member) && source_read(snapshot, member, arena, body);
}

void cluster_snapshot_print_failure(struct cluster_snapshot *snapshot, const char *consequence)
{
    const struct snapshot_reader *reader = cluster_snapshot_reader(snapshot);
    uint32_t partitions_count = reader->sources->partitions_count;
    unsigned first = slot_partition_first(reader->failed_partition, partitions_count);
    unsigned last = slot_partition_first(reader->failed_partition + 1U, partitions_count) - 1U;

    if (reader->failure == SNAPSHOT_FAILURE_CORRUPT) {
        report(snapshot,
               "too few replicas can read a record in slots %u-%u; run `ringfort "
               "repair --slots %u-%u` on them",
               first, last, first, last);
    } else if (reader->failure == SNAPSHOT_FAILURE_QUORUM) {
        report(snapshot, "too few replicas of slots %u-%u remain; %s", first, last, consequence);
    }
}

bool cluster_snapshot_read(struct cluster_snapshot *snapshot, const struct bytes *cursors,
                           struct snapshot_changes_visitor visitor)
{
    bool is_ok = snapshot_reader_read(cluster_snapshot_reader(snapshot), cursors, visitor);

    if (!is_ok) {
        cluster_snapshot_print_failure(snapshot, "this snapshot cannot be finished");
    }
    return is_ok;
}

struct snapshot_reader *cluster_snapshot_reader(struct cluster_snapshot *snapshot)
{
    ASSERT(snapshot->reader.sources != NULL);
    return &snapshot->reader;
}

/* -- Taking the snapshot. */

static void send_to_sources(struct cluster_snapshot *snapshot, enum snapshot_action action)
{
    for (unsigned i = 0; i < snapshot->cluster.count; i++) {
        if (snapshot->cluster.members[i].is_usable) {
            member_send(&snapshot->cluster.members[i],
                        &(struct snapshot_request){.action = action});
        }
    }
    cluster_client_flush(&snapshot->cluster);
}

/* Make one attempt. Return false if the barrier of some member has expired too early. */
static bool attempt(struct cluster_snapshot *snapshot)
{
    bool is_in_time = true;

    probe_all(snapshot);
    redisReply **descriptions = mem_alloc_zero(snapshot->cluster.count, sizeof(*descriptions));
    forget_snapshot(snapshot);
    snapshot_sources_init(&snapshot->sources, snapshot->cluster.count);
    send_to_sources(snapshot, SNAPSHOT_CREATE);
    for (unsigned i = 0; i < snapshot->cluster.count; i++) {
        if (snapshot->cluster.members[i].is_usable) {
            descriptions[i] =
                member_read(snapshot, &snapshot->cluster.members[i], REDIS_REPLY_STRING);
        }
    }
    send_to_sources(snapshot, SNAPSHOT_RESUME);
    for (unsigned i = 0; i < snapshot->cluster.count; i++) {
        struct cluster_member *member = &snapshot->cluster.members[i];
        if (descriptions[i] == NULL) {
            continue;
        }
        const struct bytes description = redis_reply_bytes(descriptions[i]);
        redisReply *resumed = member_read(snapshot, member, REDIS_REPLY_STRING);
        const char *problem =
            resumed == NULL ? NULL : snapshot_sources_add(&snapshot->sources, i, description);
        if (resumed == NULL && redis_error_has_code(member->problem, "TRYAGAIN")) {
            problem = "the members took longer than a quarter of request-timeout-ms to respond";
            is_in_time = false;
        }
        if (problem != NULL) {
            cluster_member_exclude(member, problem);
        }
        freeReplyObject(resumed);
        freeReplyObject(descriptions[i]);
    }
    mem_free(descriptions);
    return is_in_time;
}

static void print_excluded(struct cluster_snapshot *snapshot, const char *prefix)
{
    for (unsigned i = 0; i < snapshot->cluster.count; i++) {
        const struct cluster_member *member = &snapshot->cluster.members[i];
        if (!member->is_usable) {
            report(snapshot, "%s %s (%s:%d): %s", prefix, member->name, member->host, member->port,
                   member->problem);
        }
    }
}

static void begin_reading(struct cluster_snapshot *snapshot)
{
    print_excluded(snapshot, "warning: continuing without");
    for (unsigned i = 0; i < snapshot->cluster.count; i++) {
        if (snapshot->cluster.members[i].is_usable) {
            redis_client_set_timeout(snapshot->cluster.members[i].client, READ_TIMEOUT_MS);
            snapshot->sources.round_trips_us[i] = snapshot->cluster.members[i].round_trip_us;
        } else {
            cluster_member_disconnect(&snapshot->cluster.members[i]);
        }
    }
    snapshot->keepalive_ms = clock_now_ms() + KEEPALIVE_MS;
    snapshot_reader_init(&snapshot->reader, &snapshot->sources,
                         (struct snapshot_io){snapshot, io_send, io_receive});
}

bool cluster_snapshot_take(struct cluster_snapshot *snapshot)
{
    for (struct retry retry = begin_retries(snapshot); retry_next(&retry);) {
        bool is_in_time = attempt(snapshot);
        if (snapshot_sources_are_complete(&snapshot->sources) &&
            (is_in_time || retry.attempts >= STRICT_ATTEMPTS || retry.is_last)) {
            snapshot->has_given_up = false;
            begin_reading(snapshot);
            return true;
        }
        if (snapshot->cluster.is_refused && is_in_time) {
            break;
        }
        if (is_interrupted(snapshot)) {
            return false;
        }
        progress_printf(snapshot->progress, "waiting for a quorum of every partition");
    }
    print_excluded(snapshot, "cannot use");
    report(snapshot, "some partitions have too few available replicas, so acknowledged writes "
                     "could be missing; see `ringfort status`");
    return false;
}

/* -- Holds. */

static struct cluster_member *nearest_source(struct cluster_snapshot *snapshot)
{
    struct cluster_member *nearest = NULL;

    for (unsigned i = 0; i < snapshot->cluster.count; i++) {
        struct cluster_member *member = &snapshot->cluster.members[i];
        if (member->is_usable &&
            (nearest == NULL || member->round_trip_us < nearest->round_trip_us)) {
            nearest = member;
        }
    }
    return nearest;
}

static struct cluster_member *reach_source(struct cluster_snapshot *snapshot)
{
    if (nearest_source(snapshot) == NULL) {
        probe_all(snapshot);
    }
    return nearest_source(snapshot);
}

/* Send a command that is safe to repeat until some member replies with a status, or the last one
 * refuses it for good. */
static bool command_any(struct cluster_snapshot *snapshot, size_t count,
                        const struct bytes *arguments)
{
    char problem[256] = "no member is available";

    for (struct retry retry = begin_retries(snapshot); retry_next(&retry);) {
        struct cluster_member *member = reach_source(snapshot);
        bool is_final = false;
        if (member != NULL) {
            member_drain(member);
            redis_client_set_timeout(member->client, READ_TIMEOUT_MS);
            redis_client_append(member->client, count, arguments);
            freeReplyObject(member_read(snapshot, member, REDIS_REPLY_STATUS));
            if (member->is_usable) {
                snapshot->has_given_up = false;
                return true;
            }
            snprintf(problem, sizeof(problem), "%s", member->problem);
            is_final = member->client != NULL && !redis_error_is_temporary(problem) &&
                       nearest_source(snapshot) == NULL;
        }
        snapshot->has_given_up = retry.is_last;
        if (is_final || (member == NULL && snapshot->cluster.is_refused) ||
            is_interrupted(snapshot)) {
            break;
        }
        progress_printf(snapshot->progress, "waiting for the cluster: %s", problem);
    }
    report(snapshot, "RF.SNAPSHOT %.*s has failed: %s", (int)arguments[1].size, arguments[1].data,
           problem);
    return false;
}

bool cluster_snapshot_hold(struct cluster_snapshot *snapshot, const char *name,
                           const struct bytes *cursors)
{
    enum { FIXED = 3 };
    uint32_t partitions_count = snapshot->sources.partitions_count;
    struct bytes arguments[FIXED + 2 * HOLDS_MAX] = {BYTES_LITERAL("RF.SNAPSHOT"),
                                                     BYTES_LITERAL("HOLD"), bytes_of(name)};
    bool is_ok = true;
    struct arena arena;
    size_t count = FIXED;

    if (cursors == NULL) {
        return command_any(snapshot, FIXED, arguments);
    }
    arena_init(&arena, 4096);
    for (uint32_t p = 0; p < partitions_count && is_ok; p++) {
        if (cursors[p].size > 0) {
            arguments[count++] = bytes_of(arena_printf(&arena, "%u", p));
            arguments[count++] = snapshot_cursor_vector(cursors[p]);
        }
        if (count == ARRAY_COUNT(arguments) || (count > FIXED && p + 1 == partitions_count)) {
            is_ok = command_any(snapshot, count, arguments);
            count = FIXED;
        }
    }
    arena_release(&arena);
    return is_ok;
}

bool cluster_snapshot_release_hold(struct cluster_snapshot *snapshot, const char *name)
{
    const struct bytes arguments[] = {BYTES_LITERAL("RF.SNAPSHOT"), BYTES_LITERAL("RELEASE"),
                                      bytes_of(name)};

    return command_any(snapshot, ARRAY_COUNT(arguments), arguments);
}

/* -- Users, settings and counts. */

/* Send a command to the sources in turn, the nearest first, until one replies with the hiredis
 * `type`. Return that reply, or else the last one or NULL; the caller frees it. An error reply does
 * not exclude a member. */
static redisReply *ask_sources(struct cluster_snapshot *snapshot, const char *command, int type)
{
    const struct cluster_client *cluster = &snapshot->cluster;
    const struct cluster_member *nearest = nearest_source(snapshot);
    redisReply *last = NULL;

    for (unsigned i = 0; nearest != NULL && i < cluster->count; i++) {
        struct cluster_member *member =
            &cluster->members[((size_t)(nearest - cluster->members) + i) % cluster->count];
        if (!member->is_usable) {
            continue;
        }
        member_drain(member);
        redisReply *reply = redis_client_command(member->client, command);
        if (reply == NULL) {
            (void)cluster_client_check(&snapshot->cluster, member, NULL, type);
            continue;
        }
        freeReplyObject(last);
        last = reply;
        if (reply->type == type) {
            break;
        }
    }
    return last;
}

bool cluster_snapshot_list_users(struct cluster_snapshot *snapshot, struct buf *out)
{
    redisReply *reply = ask_sources(snapshot, "RF.USERS", REDIS_REPLY_ARRAY);

    if (redis_reply_has_code(reply, "NOPERM")) {
        report(snapshot, "without permission for RF.USERS, the limits of users are left out");
        freeReplyObject(reply);
        reply = ask_sources(snapshot, "ACL LIST", REDIS_REPLY_ARRAY);
    }
    bool is_list = reply != NULL && reply->type == REDIS_REPLY_ARRAY;
    for (size_t i = 0; is_list && i < reply->elements; i++) {
        buf_put_bytes(out, redis_reply_bytes(reply->element[i]));
        buf_put_u8(out, '\n');
    }
    if (!is_list) {
        report(snapshot, "cannot list the users: %s",
               reply != NULL ? redis_reply_problem(reply, NULL) : "no member is available");
    }
    freeReplyObject(reply);
    return is_list;
}

void cluster_snapshot_list_settings(struct cluster_snapshot *snapshot, struct buf *out)
{
    redisReply *reply = ask_sources(snapshot, "RF.CONFIG LIST", REDIS_REPLY_ARRAY);

    if (reply != NULL && reply->type == REDIS_REPLY_ARRAY) {
        settings_put(reply, out);
    } else {
        report(snapshot, "warning: the settings of CONFIG SET are left out; the user needs "
                         "`+rf.config|list`");
    }
    freeReplyObject(reply);
}

/* A count involves all members, so only one of them is asked. */
bool cluster_snapshot_count_keys(struct cluster_snapshot *snapshot, uint64_t keys[QUORUM_DATABASES])
{
    struct cluster_member *member = reach_source(snapshot);

    if (member == NULL) {
        return false;
    }
    member_drain(member);
    redis_client_set_timeout(member->client, TAKE_TIMEOUT_MS);
    redisReply *reply = redis_client_command(member->client, "RF.SNAPSHOT KEYS");
    bool is_counted = reply != NULL && reply->elements == QUORUM_DATABASES;
    for (unsigned i = 0; i < QUORUM_DATABASES && is_counted; i++) {
        keys[i] = (uint64_t)MAX(reply->element[i]->integer, 0LL);
    }
    if (reply == NULL) {
        (void)cluster_client_check(&snapshot->cluster, member, NULL, REDIS_REPLY_ARRAY);
    }
    freeReplyObject(reply);
    return is_counted;
}

/* The members share the count, so one reply suffices. */
uint64_t cluster_snapshot_damage_count(struct cluster_snapshot *snapshot, uint64_t count)
{
    char command[64];

    snprintf(command, sizeof(command), "RF.SNAPSHOT DAMAGE %llu", (unsigned long long)count);
    (void)reach_source(snapshot);
    redisReply *reply = ask_sources(snapshot, command, REDIS_REPLY_INTEGER);
    uint64_t highest = reply != NULL ? (uint64_t)reply->integer : 0;
    freeReplyObject(reply);
    return highest;
}

uint64_t cluster_snapshot_report_damage(struct cluster_snapshot *snapshot)
{
    probe_all(snapshot);
    uint64_t present = cluster_snapshot_damage_count(snapshot, 0);
    uint64_t count = cluster_snapshot_damage_count(snapshot, (present + 1) | 1);

    if (count == 0) {
        report(snapshot, "warning: no member has raised the alert for a damaged backup; that "
                         "needs permission for RF.SNAPSHOT");
    }
    return count;
}

/* -- The time of the backup. */

static bool record_on_sources(struct cluster_snapshot *snapshot, int64_t wall_ms)
{
    bool is_recorded = false;
    char digits[32];

    snprintf(digits, sizeof(digits), "%lld", (long long)wall_ms);
    const struct bytes arguments[] = {BYTES_LITERAL("RF.SNAPSHOT"), BYTES_LITERAL("COMPLETE"),
                                      bytes_of(digits)};
    for (unsigned i = 0; i < snapshot->cluster.count; i++) {
        if (snapshot->cluster.members[i].is_usable) {
            redis_client_set_timeout(snapshot->cluster.members[i].client, TAKE_TIMEOUT_MS);
            redis_client_append(snapshot->cluster.members[i].client, ARRAY_COUNT(arguments),
                                arguments);
        }
    }
    cluster_client_flush(&snapshot->cluster);
    for (unsigned i = 0; i < snapshot->cluster.count; i++) {
        struct cluster_member *member = &snapshot->cluster.members[i];
        if (member->is_usable) {
            member_drain(member);
            freeReplyObject(member_read(snapshot, member, REDIS_REPLY_STATUS));
            is_recorded |= member->is_usable;
        }
        cluster_member_disconnect(member);
    }
    return is_recorded;
}

void cluster_snapshot_record_backup(struct cluster_snapshot *snapshot, int64_t wall_ms)
{
    if (record_on_sources(snapshot, wall_ms)) {
        return;
    }
    probe_all(snapshot); /* The connections may have been idle for too long. */
    if (!record_on_sources(snapshot, wall_ms)) {
        print_excluded(snapshot, "warning: the time of the backup was not recorded on");
    }
}
