#include "cli/prepare_upgrade.h"

#include "cli/common/target.h"
#include "config/address.h"
#include "node/io/process.h"
#include "quorum/record/key.h"
#include "quorum/record/object.h"
#include "ring/slot.h"

#include <hiredis/hiredis.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NAME "prepare-upgrade"

enum {
    POLL_MS = 200,
    PAUSE_MS = 30000, /* Each look at a member renews its pause for this long. */
    STOP_MS = 30000,  /* The longest wait for the members to close their ports. */
    WAIT_S_DEFAULT = 120,
    REPORT_S = 5,             /* Between two lines that say what is awaited. */
    DECISIONS_DATABASE = 255, /* In the first slot of each partition. */
};

struct peer {
    char host[128];
    struct target target;
    struct redis_client *redis;
    const char *name, *id;
    uint64_t batches; /* Its committed transactions, at the last look. */
    bool is_paused;
};

struct preparation {
    struct target target;
    struct arena arena;
    const char *status; /* RF.STATUS JSON of the first node. */
    struct peer *peers;
    size_t count;
};

/* In ascending order of severity. */
enum progress { QUIET, BUSY, FAILED };

/* A field of INFO that must be 0, and what it means if it is not. */
struct condition {
    const char *field, *text;
};

static const struct condition CONDITIONS[] = {
    {"txn_in_flight", "is running transactions"},
    {"txn_intents", "has open transactions"},
    {"page_gc_pending", "is deleting the pages of collections"},
    {"hints_pending", "has hints to deliver"},
    {"partitions_behind", "is catching up"},
};

static volatile sig_atomic_t is_interrupted;

static void on_signal(int number)
{
    (void)number;
    is_interrupted = 1;
}

/* -- Replies. */

/* Copy the string in `reply` to `out`, with a NUL after it, and free the reply. Return false after
 * printing an error. */
static bool take_reply(const struct peer *peer, redisReply *reply, struct arena *arena,
                       struct bytes *out)
{
    bool is_ok = reply != NULL && reply->type != REDIS_REPLY_ERROR && reply->str != NULL;

    if (is_ok) {
        *out = (struct bytes){arena_copy(arena, reply->str, (size_t)reply->len + 1),
                              (size_t)reply->len};
    } else {
        (void)flags_refuse(NAME, "%s:%d: %s", peer->target.host, peer->target.port,
                           reply == NULL        ? redis_client_error(peer->redis)
                           : reply->str != NULL ? reply->str
                                                : "an unexpected reply");
    }
    freeReplyObject(reply);
    return is_ok;
}

/* Return the reply to a command without a '%', or NULL after printing an error. */
static const char *ask(const struct peer *peer, const char *command, struct arena *arena)
{
    struct bytes text;

    return take_reply(peer, redis_client_command(peer->redis, command), arena, &text)
               ? (const char *)text.data
               : NULL;
}

/* Return the text between the first `prefix` and the next quote or line end, or "". */
static const char *text_after(const char *text, const char *prefix, struct arena *arena)
{
    const char *at = strstr(text, prefix);

    at = at != NULL ? at + strlen(prefix) : "";
    return arena_printf(arena, "%.*s", (int)strcspn(at, "\"\r\n"), at);
}

static uint64_t number_of(const char *info, const char *field, struct arena *arena)
{
    return strtoull(text_after(info, arena_printf(arena, "\n%s:", field), arena), NULL, 10);
}

/* -- The members. */

/* Return the next member in the status, which is the only kind of object with an id, or NULL. */
static const char *next_member(const char *at)
{
    return strstr(at + 1, "\"id\":\"");
}

static bool add_peer(struct preparation *it, const char *address)
{
    struct peer *peer = &it->peers[it->count];
    uint16_t port;

    if (!address_parse(address, peer->host, &port)) {
        return false;
    }
    peer->target = it->target;
    peer->target.host = peer->host;
    peer->target.port = port;
    it->count++;
    return true;
}

static bool add_advertised(struct preparation *it, const char *member)
{
    const char *own = text_after(member, "\"peer\":\"", &it->arena);
    struct peer *peer = &it->peers[it->count];
    uint16_t port;

    if (!add_peer(it, text_after(member, "\"client\":\"", &it->arena)) &&
        !add_peer(it, text_after(member, "\"cluster_client\":\"", &it->arena))) {
        return false;
    }
    return !address_is_wildcard(peer->host) || address_parse(own, peer->host, &port);
}

/* List all members, including the routers, whose clients can write too. */
static bool list_peers(struct preparation *it, const char *nodes)
{
    char address[OPTIONS_TEXT_MAX];
    size_t count = 0;

    for (const char *at = next_member(it->status); at != NULL; at = next_member(at)) {
        count++;
    }
    it->peers = arena_alloc_zero(&it->arena, (count + 1) * sizeof(*it->peers));
    if (nodes != NULL) {
        while (it->count < count && address_list_next(&nodes, address) && add_peer(it, address)) {
        }
        return (it->count == count && nodes[0] == '\0') ||
               flags_refuse(NAME, "--nodes needs one HOST:PORT for each of the %zu members", count);
    }
    if (count == 1) { /* The given address is known to work. */
        it->peers[it->count++].target = it->target;
        return true;
    }
    for (const char *at = next_member(it->status); at != NULL; at = next_member(at)) {
        if (!add_advertised(it, at)) {
            return flags_refuse(NAME, "the client address of a member is unknown: start all "
                                      "members, or give their addresses with --nodes");
        }
    }
    return count > 0 || flags_refuse(NAME, "the node lists no members");
}

/* Return false after printing why a member keeps the cluster from being prepared. */
static bool check_health(const struct peer *peer, const char *info, struct arena *arena)
{
    const char *version = text_after(info, "\nringfort_version:", arena);

    if (strncmp(version, "1.", 2) != 0) {
        return flags_refuse(NAME, "%s runs version %s; only a cluster of version 1.0 needs this",
                            peer->name, version);
    }
    if (number_of(info, "ready", arena) == 0 ||
        number_of(info, "members_live", arena) != number_of(info, "members", arena)) {
        return flags_refuse(NAME,
                            "%s is not ready or does not reach all members: start every member, "
                            "or remove those that are lost; see ringfort status",
                            peer->name);
    }
    return number_of(info, "partitions_moving", arena) + number_of(info, "copies_left", arena) ==
               0 ||
           flags_refuse(NAME, "a membership change is in progress: let it finish, or cancel it");
}

/* An advertised address can lead to another node from here, which must not be stopped. */
static bool connect_peer(struct preparation *it, struct peer *peer)
{
    peer->redis = target_connect(&peer->target);
    if (peer->redis == NULL) {
        return flags_refuse(NAME, "every member must be running; --nodes replaces their addresses");
    }
    const char *info = ask(peer, "INFO everything", &it->arena);
    if (info == NULL) {
        return false;
    }
    peer->name = text_after(info, "\nnode_name:", &it->arena);
    peer->id = text_after(info, "\nnode_id:", &it->arena);
    bool is_new = strstr(it->status, arena_printf(&it->arena, "\"id\":\"%s\"", peer->id)) != NULL;
    for (const struct peer *other = it->peers; other < peer; other++) {
        is_new = is_new && strcmp(other->id, peer->id) != 0;
    }
    if (!is_new) {
        return flags_refuse(NAME,
                            "%s:%d does not lead to a further member of this cluster: give the "
                            "address of each member with --nodes",
                            peer->target.host, peer->target.port);
    }
    return check_health(peer, info, &it->arena);
}

static bool connect_peers(struct preparation *it, const char *nodes)
{
    struct peer first = {.target = it->target, .redis = target_connect(&it->target)};

    it->status = first.redis != NULL ? ask(&first, "RF.STATUS JSON", &it->arena) : NULL;
    redis_client_free(first.redis);
    bool is_ok = it->status != NULL && list_peers(it, nodes);
    for (size_t i = 0; i < it->count && is_ok; i++) {
        is_ok = connect_peer(it, &it->peers[i]);
    }
    return is_ok;
}

/* -- Decisions. */

/* Queue a scan from `from` to the end of its slot. */
static void queue_scan(const struct peer *peer, struct bytes from)
{
    uint8_t end[2];

    be16_set(end, (uint16_t)(be16_at(from.data) + 1));
    redis_client_append(
        peer->redis, 4,
        (struct bytes[]){
            BYTES_LITERAL("RF.SNAPSHOT"), BYTES_LITERAL("SCAN"), from, {end, sizeof(end)}});
}

static struct bytes read_field(struct reader *in)
{
    return reader_bytes(in, reader_varint(in));
}

/* Return whether the rest of a batch has only deleted decisions. A record with a promise cannot be
 * decoded by this release. */
static bool has_only_tombstones(struct reader *in, struct arena *arena)
{
    bool is_deleted = true;

    while (is_deleted && !in->failed && reader_left(in) > 0) {
        struct bytes key = read_field(in), record = read_field(in);
        struct object object;
        is_deleted = !in->failed && object_decode(record, key, arena, &object) == OK;
        for (uint32_t i = 0; is_deleted && i < object.versions_count; i++) {
            is_deleted = version_deletes(&object.versions[i]);
        }
    }
    return is_deleted && !in->failed;
}

static enum progress look_for_decisions(const struct peer *peer, uint32_t partitions_count,
                                        struct arena *arena)
{
    enum progress progress = QUIET;

    if (ask(peer, "RF.SNAPSHOT CREATE", arena) == NULL ||
        ask(peer, "RF.SNAPSHOT RESUME", arena) == NULL) {
        return FAILED;
    }
    for (uint32_t p = 0; p < partitions_count; p++) {
        uint8_t from[3] = {[2] = DECISIONS_DATABASE};
        be16_set(from, slot_partition_first(p, partitions_count));
        queue_scan(peer, (struct bytes){from, sizeof(from)});
    }
    for (uint32_t left = partitions_count; left > 0; left--) {
        struct bytes batch;
        if (!take_reply(peer, redis_client_read_reply(peer->redis), arena, &batch)) {
            return FAILED;
        }
        struct reader in = reader_of(batch);
        struct bytes next = read_field(&in);
        progress = has_only_tombstones(&in, arena) ? progress : BUSY;
        if (progress == QUIET && next.size >= sizeof(uint16_t)) {
            queue_scan(peer, next);
            left++;
        }
    }
    return progress;
}

/* -- Waiting. */

/* Renew the pause of a member, and find out whether it is quiet. If not, `*why` is a constant. */
static enum progress look_at(struct peer *peer, bool scans, struct arena *arena, const char **why)
{
    peer->is_paused = true;
    const char *info = ask(peer, arena_printf(arena, "CLIENT PAUSE %d WRITE", PAUSE_MS), arena);
    info = info != NULL ? ask(peer, "INFO everything", arena) : NULL;
    if (info == NULL || !check_health(peer, info, arena)) {
        return FAILED;
    }
    uint64_t before = peer->batches, partitions_count = number_of(info, "partitions", arena);
    peer->batches = number_of(info, "txn_batches", arena);
    *why = peer->batches != before ? CONDITIONS[0].text : NULL;
    for (size_t i = 0; i < ARRAY_COUNT(CONDITIONS); i++) {
        *why = number_of(info, CONDITIONS[i].field, arena) > 0 ? CONDITIONS[i].text : *why;
    }
    if (*why != NULL || !scans) {
        return *why != NULL ? BUSY : QUIET;
    }
    if (partitions_count > SLOTS_COUNT) {
        (void)flags_refuse(NAME, "%s reports too many partitions", peer->name);
        return FAILED;
    }
    *why = "still stores the decisions of transactions";
    return look_for_decisions(peer, (uint32_t)partitions_count, arena);
}

/* Look at every member. With BUSY, `reason` says which one is busy and why. */
static enum progress look_at_all(struct preparation *it, bool scans, char *reason, size_t size)
{
    enum progress progress = QUIET;

    for (size_t i = 0; i < it->count && progress != FAILED; i++) {
        const char *why = NULL;
        struct arena arena;
        arena_init(&arena, 64 * 1024);
        enum progress own = look_at(&it->peers[i], scans && progress == QUIET, &arena, &why);
        arena_release(&arena);
        if (own == BUSY) {
            (void)snprintf(reason, size, "%s %s", it->peers[i].name, why);
        }
        progress = MAX(progress, own);
    }
    return progress;
}

/* The members are not seen at one instant, so the pass that reads the decisions lies between two
 * that find no transaction. */
static bool wait_until_quiet(struct preparation *it, uint64_t wait_s)
{
    uint64_t began_ms = process_now_ms();
    char reason[256] = "";

    printf("Pausing the writes of %zu members, and waiting for their transactions to end.\n",
           it->count);
    fflush(stdout);
    for (uint64_t report_s = 0; !is_interrupted;) {
        enum progress progress = QUIET;
        for (unsigned pass = 0; pass < 3 && progress == QUIET; pass++) {
            progress = look_at_all(it, pass == 1 /* scans */, reason, sizeof(reason));
        }
        if (progress != BUSY) {
            return progress == QUIET && !is_interrupted;
        }
        uint64_t waited_s = (process_now_ms() - began_ms) / 1000;
        if (waited_s >= wait_s) {
            return flags_refuse(NAME,
                                "after %llu s, %s. Stop the applications, and try again with a "
                                "longer --wait. If hash fields or large collections keep expiring, "
                                "see docs/operating/upgrade.md",
                                (unsigned long long)wait_s, reason);
        }
        if (waited_s >= report_s) {
            fprintf(stderr, "waiting, %llu of at most %llu s: %s\n", (unsigned long long)waited_s,
                    (unsigned long long)wait_s, reason);
            report_s = waited_s + REPORT_S;
        }
        process_sleep_ms(POLL_MS);
    }
    return false;
}

/* -- Stopping. */

/* A node closes the connection instead of replying to SHUTDOWN. */
static bool stop_peers(struct preparation *it)
{
    uint64_t until_ms = process_now_ms() + STOP_MS;
    bool is_ok = true;

    for (size_t i = 0; i < it->count; i++) {
        redis_client_append(it->peers[i].redis, 1, &BYTES_LITERAL("SHUTDOWN"));
        (void)!redis_client_flush(it->peers[i].redis); /* Its host may be stopping already. */
    }
    for (struct peer *peer = it->peers; peer < it->peers + it->count; peer++) {
        redisReply *reply = redis_client_read_reply(peer->redis);
        bool is_up = true;
        while (reply == NULL && (is_up = target_is_up(&peer->target)) &&
               process_now_ms() < until_ms) {
            process_sleep_ms(POLL_MS);
        }
        if (is_up) {
            is_ok = flags_refuse(NAME, "%s is still running (%s): stop it with SIGTERM", peer->name,
                                 reply != NULL && reply->str != NULL ? reply->str
                                                                     : "or it was restarted");
        }
        freeReplyObject(reply);
    }
    return is_ok;
}

/* A member that cannot be told resumes when its pause ends. */
static void resume_peers(struct preparation *it)
{
    for (size_t i = 0; i < it->count; i++) {
        if (it->peers[i].is_paused) {
            freeReplyObject(redis_client_command(it->peers[i].redis, "CLIENT UNPAUSE"));
        }
    }
    (void)flags_refuse(NAME, "no member was stopped, and the cluster keeps serving");
}

static bool stop_cluster(struct preparation *it, const char *nodes, uint64_t wait_s)
{
    /* A second signal ends the process at once. */
    const struct sigaction action = {.sa_handler = on_signal,
                                     .sa_flags = (int)(SA_RESETHAND | SA_RESTART)};

    (void)sigaction(SIGINT, &action, NULL);
    (void)sigaction(SIGTERM, &action, NULL);
    if (!connect_peers(it, nodes) || !wait_until_quiet(it, wait_s)) {
        resume_peers(it);
        return false;
    }
    if (!stop_peers(it)) {
        return false;
    }
    printf("All members have stopped. Start them with this version.\n");
    return true;
}

int prepare_upgrade_main(int count, char **arguments)
{
    const char *nodes = NULL;
    uint64_t wait_s = WAIT_S_DEFAULT;
    const struct flag flags[] = {{"--nodes", .text = &nodes},
                                 {"--wait", .integer = &wait_s, .min = 1, .max = UINT32_MAX},

                                 {0}};
    struct preparation it = {0};

    if (!target_parse(&it.target, &(struct syntax){NAME, .flags = flags}, &count, arguments)) {
        return 2;
    }
    arena_init(&it.arena, 64 * 1024);
    bool is_ok = stop_cluster(&it, nodes, wait_s);
    for (size_t i = 0; i < it.count; i++) {
        redis_client_free(it.peers[i].redis);
    }
    arena_release(&it.arena);
    return is_ok ? 0 : 1;
}
