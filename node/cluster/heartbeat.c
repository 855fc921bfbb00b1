#include "node/cluster/heartbeat.h"

#include "base/pack.h"
#include "quorum/membership.h"

enum { PING_INTERVAL_MAX_MS = 1000 };

enum ping_field {
    PING_COMMIT = 1,
    PING_STORED = 2,
    PING_REPORTS = 3,
    PING_EVENTS = 4,
    PING_USED_MB = 5,
    PING_AVAILABLE_MB = 6, /* Absent if the sender cannot know. */
    PING_ACTOR_GC = 7,
    PING_TRANSFER_ETA_S = 8,
    PING_BACKUP_MS = 9,
};

enum pong_field {
    PONG_ESTABLISHED_RUNS = 2,
    PONG_WALL_MS = 3,
    PONG_HELD_RUNS = 4,
    PONG_MONOTONIC_NS = 5,
};

static void pack_field(struct buf *out, uint64_t key, uint64_t value)
{
    pack_u64(out, key);
    pack_u64(out, value);
}

/* -- Sending. */

void heartbeat_ping(struct heartbeat *heartbeat, struct connection *connection)
{
    uint32_t events = heartbeat->env->options.notify_events;
    uint64_t available = capacity_available_bytes(heartbeat->capacity, heartbeat->members->self);
    uint64_t backup_ms = last_backup_wall_ms(heartbeat->last_backup);
    bool has_capacity = available != UINT64_MAX;
    bool has_progress = heartbeat->topology->latest.number > 1;
    struct buf body;

    ASSERT(connection->state >= CONNECTION_ESTABLISHED);
    buf_init(&body, SIZE_MAX);
    pack_map(&body, 1U + (events != 0) + (backup_ms != 0) + (has_capacity ? 2U : 0U) +
                        (has_progress ? 4U : 0U));
    pack_field(&body, PING_COMMIT, durability_reported_commit(heartbeat->durability));
    if (events != 0) {
        pack_field(&body, PING_EVENTS, events);
    }
    if (backup_ms != 0) {
        pack_field(&body, PING_BACKUP_MS, backup_ms);
    }
    if (has_capacity) {
        pack_field(&body, PING_USED_MB, capacity_used_bytes(heartbeat->capacity) >> 20);
        pack_field(&body, PING_AVAILABLE_MB, available >> 20);
    }
    if (has_progress) {
        pack_field(&body, PING_STORED, heartbeat->topology->stored);
        pack_u64(&body, PING_REPORTS);
        pack_bin(&body, buf_bytes(&heartbeat->progress->own_reports));
        pack_field(&body, PING_ACTOR_GC, actor_gc_state(heartbeat->actor_gc));
        pack_field(&body, PING_TRANSFER_ETA_S, quorum_transfers_eta_s(heartbeat->env->quorum));
    }
    link_send_request(heartbeat->links, connection, WIRE_PING, heartbeat->env->now.ns,
                      buf_bytes(&body));
    buf_release(&body);
}

void heartbeat_ping_all(struct heartbeat *heartbeat)
{
    for (uint16_t i = 0; i < heartbeat->members->count; i++) {
        if (heartbeat->links->peers[i].connection != NULL) {
            heartbeat_ping(heartbeat, heartbeat->links->peers[i].connection);
        }
    }
}

void heartbeat_on_tick(struct heartbeat *heartbeat, struct connection *connection)
{
    const struct node_env *env = heartbeat->env;
    uint64_t *pinged_ns = &heartbeat->peers[connection->member].pinged_ns;
    uint64_t idle_ms = node_env_since_ms(env, MIN(connection->sent_ns, connection->received_ns));
    uint64_t since_ping_ms = node_env_since_ms(env, *pinged_ns);
    /* After a pause, only the answer to a new PING shows that the peer's messages are current. */
    bool was_paused = *pinged_ns < heartbeat->links->resumed_ns;

    ASSERT(connection->state == CONNECTION_ESTABLISHED);
    if (MIN(idle_ms, since_ping_ms) >= link_ping_interval_ms(heartbeat->links) ||
        since_ping_ms >= PING_INTERVAL_MAX_MS || was_paused) {
        *pinged_ns = env->now.ns;
        heartbeat_ping(heartbeat, connection);
    }
}

void heartbeat_announce_changes(struct heartbeat *heartbeat)
{
    uint32_t events = heartbeat->env->options.notify_events; /* CONFIG SET may have changed it. */

    if (node_env_take(heartbeat->env, DIRTY_HEARTBEAT) || events != heartbeat->announced_events) {
        heartbeat->announced_events = events;
        heartbeat_ping_all(heartbeat);
    }
}

static void send_pong(struct heartbeat *heartbeat, struct connection *connection, uint64_t request)
{
    struct buf body;

    buf_init(&body, SIZE_MAX);
    pack_map(&body, 4);
    pack_field(&body, PONG_WALL_MS, (uint64_t)heartbeat->clock_skew->own_ms);
    pack_field(&body, PONG_MONOTONIC_NS, heartbeat->env->now.ns);
    pack_u64(&body, PONG_ESTABLISHED_RUNS);
    duplicate_put_runs(heartbeat->duplicates, CONNECTION_ESTABLISHED, &body);
    pack_u64(&body, PONG_HELD_RUNS);
    duplicate_put_runs(heartbeat->duplicates, CONNECTION_HELD, &body);
    link_send_request(heartbeat->links, connection, WIRE_PONG, request, buf_bytes(&body));
    buf_release(&body);
}

/* -- Receiving. */

void heartbeat_on_ping(struct heartbeat *heartbeat, struct connection *connection,
                       const struct frame *frame)
{
    struct unpack in = unpack_of(frame->body, &heartbeat->env->step);
    uint32_t fields = frame->body.size > 0 ? unpack_map(&in) : 0;
    uint64_t values[PING_BACKUP_MS + 1] = {[PING_AVAILABLE_MB] = UINT64_MAX >> 20};
    uint16_t member = connection->member;

    ASSERT(frame->type == WIRE_PING);
    ASSERT(connection->state == CONNECTION_ESTABLISHED);
    for (uint32_t i = 0; i < fields && !in.failed; i++) {
        uint64_t field = unpack_u64(&in);
        struct bytes reports = {NULL, 0};
        if (field == PING_REPORTS) {
            reports = unpack_bin(&in);
        } else if (field >= PING_COMMIT && field < ARRAY_COUNT(values)) {
            values[field] = unpack_u64(&in);
        } else {
            unpack_skip(&in);
        }
        if (in.failed) {
            break;
        }
        if (field == PING_COMMIT) {
            peer_record_on_commit(heartbeat->records, member, values[field]);
        } else if (field == PING_STORED) {
            progress_on_stored(heartbeat->progress, member, values[field]);
        } else if (field == PING_REPORTS) {
            progress_on_reports(heartbeat->progress, member, reports);
        } else if (field == PING_ACTOR_GC) {
            actor_gc_on_state(heartbeat->actor_gc, member, values[field]);
        } else if (field == PING_TRANSFER_ETA_S) {
            progress_on_eta(heartbeat->progress, member, values[field]);
        } else if (field == PING_BACKUP_MS) {
            (void)last_backup_learn(heartbeat->last_backup, values[field]);
        }
    }
    /* An empty PING only carries the flags. In any other, an absent field has its default value. */
    if (fields > 0 && !in.failed) {
        heartbeat->peers[member].keyspace_events = (uint32_t)values[PING_EVENTS];
        capacity_on_report(heartbeat->capacity, member, values[PING_USED_MB],
                           values[PING_AVAILABLE_MB]);
    }
    send_pong(heartbeat, connection, frame->request);
}

void heartbeat_on_pong(struct heartbeat *heartbeat, struct connection *connection,
                       const struct frame *frame)
{
    struct node_env *env = heartbeat->env;
    struct unpack in = unpack_of(frame->body, &env->step);
    uint32_t fields = frame->body.size > 0 ? unpack_map(&in) : 0;
    uint64_t sent_ns = MIN(frame->request, env->now.ns);
    uint16_t member = connection->member;

    ASSERT(frame->type == WIRE_PONG);
    link_on_pong(heartbeat->links, member, sent_ns);
    duplicate_on_pong(heartbeat->duplicates, connection, sent_ns);
    for (uint32_t i = 0; i < fields && !in.failed; i++) {
        uint64_t field = unpack_u64(&in);
        if (field == PONG_WALL_MS) {
            uint64_t wall_ms = unpack_u64(&in);
            if (!in.failed && wall_ms <= INT64_MAX / 4) {
                clock_skew_on_pong(heartbeat->clock_skew, member, sent_ns, (int64_t)wall_ms);
            }
        } else if (field == PONG_MONOTONIC_NS) {
            uint64_t clock_ns = unpack_u64(&in);
            if (!in.failed) {
                quorum_observe_member_clock(env->quorum, env->now, member, sent_ns, clock_ns);
            }
        } else if (field == PONG_ESTABLISHED_RUNS) {
            duplicate_on_runs(heartbeat->duplicates, CONNECTION_ESTABLISHED, sent_ns, &in);
        } else if (field == PONG_HELD_RUNS) {
            duplicate_on_runs(heartbeat->duplicates, CONNECTION_HELD, sent_ns, &in);
        } else {
            unpack_skip(&in);
        }
    }
    duplicate_refuse_known(heartbeat->duplicates);
}

void heartbeat_forget_member(struct heartbeat *heartbeat, uint16_t member)
{
    ASSERT(member_table_is_peer(heartbeat->members, member));
    heartbeat->peers[member].keyspace_events = 0;
    actor_gc_on_state(heartbeat->actor_gc, member, 0);
    capacity_on_report(heartbeat->capacity, member, 0, 0);
    clock_skew_forget_member(heartbeat->clock_skew, member);
}

uint32_t heartbeat_keyspace_events(const struct heartbeat *heartbeat)
{
    uint32_t events = 0;

    for (uint16_t i = 0; i < heartbeat->members->count; i++) {
        events |= heartbeat->links->peers[i].live ? heartbeat->peers[i].keyspace_events : 0;
    }
    return events;
}
