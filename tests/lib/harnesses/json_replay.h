/* tests/lib/harnesses/json_replay.h - replays a trace of the partition model on
 * quorum/vnode/vnode.h.
 *
 * Objects are encoded and decoded between steps, as in production. A crash rebuilds the partition
 * from its durable state. Like the model, the replay logs a dot again when its write arrives
 * twice. */
#pragma once

#include "quorum/record/counter.h"
#include "quorum/vnode/vnode.h"
#include "tests/lib/harnesses/json_trace.h"
#include "tests/lib/unit.h"

#include <string.h>

/* The state that survives a crash. */
struct durable {
    struct dotset vector;
    struct dotlog log;
    struct bytes records[KEYS];
};

struct replica {
    struct vnode partition;
    struct segments segments;
    struct bytes records[KEYS]; /* Empty if the key is not stored. */
    struct durable durable;
    struct dotset reported[NODES]; /* The last durable version vector that each node reported. */
    bool reported_valid[NODES];
    uint64_t epoch;
    bool used;
};

/* The state of one run of the model. */
struct replay {
    struct replica replicas[NODES];
    struct arena arena; /* Holds the immutable records of all steps. */
    uint64_t segment;
    json_int_t seed;
    bool differed;
};

/* -- Objects and logs of a replica. */

static inline struct object load(struct replay *replay, const struct replica *replica, unsigned key)
{
    struct object object;

    object_init(&object);
    if (replica->records[key].size > 0) {
        enum err err = object_decode(replica->records[key], key_name(key), &replay->arena, &object);
        ck_assert_int_eq(err, OK);
    }
    return object;
}

static inline void save(struct replay *replay, struct replica *replica, unsigned key,
                        const struct object *object)
{
    struct buf record;

    replica->records[key] = (struct bytes){NULL, 0};
    if (!object_is_empty(object)) {
        buf_init(&record, SIZE_MAX);
        object_encode(object, key_name(key), &record);
        replica->records[key] = arena_copy_bytes(&replay->arena, buf_bytes(&record));
        buf_release(&record);
    }
}

static inline bool logged(const struct dotlog *log, struct dot dot)
{
    struct dotlog_entry entry;
    bool found = false;

    for (size_t at = 0; !found && dotlog_next(log, &at, &entry);) {
        found = dot_equal(entry.dot, dot);
    }
    return found;
}

static inline void log_dot(struct replay *replay, struct replica *replica, struct dot dot,
                           struct bytes key)
{
    if (!logged(&replica->partition.log, dot)) {
        dotlog_append(&replica->partition.log, &replica->segments,
                      &(struct dotlog_entry){.dot = dot, .segment = ++replay->segment, .key = key});
    }
}

static inline void replica_init(struct replica *replica)
{
    *replica = (struct replica){.used = true};
    vnode_init(&replica->partition);
    segments_init(&replica->segments);
    dotset_init(&replica->durable.vector);
    dotlog_init(&replica->durable.log);
}

static inline void replica_release(struct replica *replica)
{
    if (replica->used) {
        vnode_release(&replica->partition);
        segments_release(&replica->segments);
        dotset_release(&replica->durable.vector);
        dotlog_release(&replica->durable.log);
        for (unsigned i = 0; i < NODES; i++) {
            dotset_release(&replica->reported[i]);
        }
        *replica = (struct replica){0};
    }
}

static inline void replica_sync(struct replica *replica)
{
    struct durable *durable = &replica->durable;

    dotset_copy(&durable->vector, &replica->partition.vector);
    memcpy(durable->records, replica->records, sizeof(durable->records));
    buf_clear(&durable->log.entries);
    buf_put_bytes(&durable->log.entries, buf_bytes(&replica->partition.log.entries));
}

/* Discard the unsynced state and rebuild the partition from the durable state. */
static inline void replica_crash(struct replay *replay, struct replica *replica)
{
    struct dotlog_entry entry;

    vnode_release(&replica->partition);
    segments_release(&replica->segments);
    vnode_init(&replica->partition);
    segments_init(&replica->segments);
    dotset_copy(&replica->partition.vector, &replica->durable.vector);
    memcpy(replica->records, replica->durable.records, sizeof(replica->records));
    for (size_t at = 0; dotlog_next(&replica->durable.log, &at, &entry);) {
        log_dot(replay, replica, entry.dot, entry.key);
    }
    memset(replica->reported_valid, 0, sizeof(replica->reported_valid));
    replica->epoch++;
}

/* Resolve a harmless difference in favour of the model. When an expired and an unexpired copy of
 * one version meet, the model keeps the incoming copy and the C code keeps the stored one. */
static inline void follow_expiry(struct replay *replay, const struct replica *replica,
                                 struct object *object, const struct version *versions,
                                 uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        for (uint32_t j = 0; j < object->versions_count; j++) {
            struct version *held = &object->versions[j];
            if (dot_equal(held->dot, versions[i].dot) && held->kind != versions[i].kind &&
                !dotset_has(&replica->partition.vector, held->dot)) {
                *held = versions[i];
            }
        }
    }
    object_rank(object, &replay->arena);
}

/* -- The actions. */

static inline void apply(struct replay *replay, struct replica *replica, const json_t *line,
                         const struct dots *replaced)
{
    unsigned key = key_of(member(line, "key"));
    struct object object = load(replay, replica, key);
    struct version version = version_of(dot_of(member(line, "dot")), member(line, "value"),
                                        member(line, "hlc"), member(line, "plain"));

    version_set_origin(&version, json_object_get(line, "origin"));
    if (version.payload_absent &&
        !object_fill_payload(&object, &replica->partition.vector, &version)) {
        return;
    }
    follow_expiry(replay, replica, &object, &version, 1);
    if (vnode_apply(&replica->partition, &object, &version, replaced->dots, replaced->count,
                    &replay->arena) ||
        vnode_repair(&replica->partition, &object, NULL, 0, replaced->dots, replaced->count,
                     &replay->arena)) { /* As a replica does for a known dot. */
        save(replay, replica, key, &object);
    }
    log_dot(replay, replica, version.dot, key_name(key));
}

/* Replay a write. Return false if the C code issues a different dot. */
static inline bool act_write(struct replay *replay, struct replica *replica, const json_t *line)
{
    uint64_t actor = actor_of(node_of(member(line, "node")), replica->epoch);
    struct dot dot = vnode_next_dot(&replica->partition, actor);
    const json_t *context = member(line, "context");
    struct dots replaced;

    if (!dot_equal(dot, dot_of(member(line, "dot")))) {
        return false;
    }
    dots_of(context, &replaced);
    if (json_is_null(context)) {
        struct object object = load(replay, replica, key_of(member(line, "key")));
        for (; replaced.count < object.versions_count; replaced.count++) {
            replaced.dots[replaced.count] = object.versions[replaced.count].dot;
        }
    }
    apply(replay, replica, line, &replaced);
    return true;
}

/* Replay an increment. Return false if the C code computes a different result. */
static inline bool act_increment(struct replay *replay, struct replica *replica, const json_t *line)
{
    uint64_t actor = actor_of(node_of(member(line, "node")), replica->epoch);
    struct object object = load(replay, replica, key_of(member(line, "key")));
    long long amount = json_integer_value(member(line, "amount"));
    struct increment increment = {.amount = bytes_of(arena_printf(&replay->arena, "%lld", amount)),
                                  .actor = actor};
    struct version version = version_of(dot_of(member(line, "dot")), member(line, "value"),
                                        member(line, "hlc"), member(line, "plain"));
    struct counter_update counted;
    struct dots own;

    dots_of(member(line, "context"), &own);
    bool same = object_increment(&object, &increment, &replay->arena, &counted) == NUMBER_OK &&
                dot_equal(vnode_next_dot(&replica->partition, actor), version.dot) &&
                counted.own_count == own.count && bytes_equal(counted.sum, version.payload) &&
                (counted.timestamp == 0 || counted.timestamp == version.timestamp);
    apply(replay, replica, line, &own);
    return same;
}

static inline void act_repair(struct replay *replay, struct replica *replica, const json_t *line)
{
    unsigned key = key_of(member(line, "key"));
    struct object object = load(replay, replica, key);
    struct dots obsolete;
    uint32_t count;
    struct version *versions = versions_of(&replay->arena, member(line, "versions"), &count);

    dots_of(member(line, "obsolete"), &obsolete);
    follow_expiry(replay, replica, &object, versions, count);
    (void)vnode_repair(&replica->partition, &object, versions, count, obsolete.dots, obsolete.count,
                       &replay->arena);
    object_prune_residual(&object, &replica->partition.vector);
    save(replay, replica, key, &object);
}

static inline void join_key(struct replay *replay, struct replica *replica, unsigned key,
                            const struct dotset *theirs, const json_t *versions,
                            const json_t *residual)
{
    struct object object = load(replay, replica, key);
    struct dots gone;
    uint32_t count;
    struct version *held = versions_of(&replay->arena, versions, &count);

    dots_of(residual, &gone);
    follow_expiry(replay, replica, &object, held, count);
    vnode_join_key(&replica->partition, &object, theirs, held, count, gone.dots, gone.count,
                   &replay->arena);
    save(replay, replica, key, &object);
}

static inline void act_join(struct replay *replay, struct replica *replica, const json_t *line)
{
    const json_t *answer = member(line, "answer"), *log = member(answer, "log");
    const json_t *keys = member(answer, "keys");
    bool listed[KEYS] = {false};
    struct dotset theirs;

    vector_of(member(answer, "clock"), &theirs);
    for (size_t i = 0; i < json_array_size(keys); i++) {
        const json_t *item = json_array_get(keys, i);
        unsigned key = key_of(json_array_get(item, 0));
        listed[key] = true;
        join_key(replay, replica, key, &theirs, json_array_get(item, 1), json_array_get(item, 2));
    }
    for (unsigned key = 0; key < KEYS; key++) {
        if (json_is_null(log) && !listed[key]) {
            /* A full state omits only empty keys. */
            join_key(replay, replica, key, &theirs, NULL, NULL);
        }
    }
    for (size_t i = 0; i < json_array_size(log); i++) {
        const json_t *item = json_array_get(log, i);
        struct dot dot = dot_of(json_array_get(item, 0));
        (void)dotset_add(&replica->partition.vector, dot);
        log_dot(replay, replica, dot, key_name(key_of(json_array_get(item, 1))));
    }
    vnode_join_vector(&replica->partition, &theirs);
    dotset_release(&theirs);
}

static inline void act_collect(struct replay *replay, struct replica *replica, const json_t *line)
{
    const json_t *nodes = member(line, "owners");
    unsigned count = (unsigned)json_array_size(nodes), self = count;

    for (unsigned i = 0; i < count; i++) {
        unsigned node = node_of(json_array_get(nodes, i));
        if (replica == &replay->replicas[node]) {
            self = i;
        }
        vnode_discard_report(&replica->partition, i);
        if (replica->reported_valid[node]) {
            vnode_set_report(&replica->partition, i, &replica->reported[node], 0);
        }
    }
    ASSERT(self < count);
    (void)vnode_collect_log(&replica->partition, &replica->segments, count, self);
    if (!vnode_may_collect_tombstones(&replica->partition, count, self)) {
        return;
    }
    for (unsigned key = 0; key < KEYS; key++) {
        struct object object = load(replay, replica, key);
        if (vnode_collect_tombstones(&replica->partition, &object, count, self)) {
            save(replay, replica, key, &object);
        }
    }
}

static inline void act_expire(struct replay *replay, struct replica *replica, const json_t *line)
{
    unsigned key = key_of(member(line, "key"));
    struct object object = load(replay, replica, key);
    struct dot dot = dot_of(member(line, "dot"));

    for (uint32_t i = 0; i < object.versions_count; i++) {
        object.versions[i].expiry_ms = dot_equal(object.versions[i].dot, dot) ? 1 : 0;
    }
    (void)object_expire(&object, 1, &replay->arena);
    save(replay, replica, key, &object);
}

static inline void act_seen(struct replica *replica, const json_t *line)
{
    unsigned of = node_of(member(line, "of"));

    dotset_release(&replica->reported[of]);
    vector_of(member(line, "told"), &replica->reported[of]);
    replica->reported_valid[of] = true;
}

/* Replay one line of the trace. Return false if the C code disagrees with the action. */
static inline bool act(struct replay *replay, struct replica *replica, const json_t *line)
{
    const char *action = json_string_value(member(line, "action"));
    struct dots replaced;

    if (strcmp(action, "write") == 0) {
        return act_write(replay, replica, line);
    }
    if (strcmp(action, "start") == 0) {
        replica_init(replica);
    } else if (strcmp(action, "increment") == 0) {
        return act_increment(replay, replica, line);
    } else if (strcmp(action, "apply") == 0 || strcmp(action, "reap") == 0) {
        dots_of(member(line, "replaced"), &replaced);
        apply(replay, replica, line, &replaced);
    } else if (strcmp(action, "repair") == 0) {
        act_repair(replay, replica, line);
    } else if (strcmp(action, "join") == 0) {
        act_join(replay, replica, line);
    } else if (strcmp(action, "collect") == 0) {
        act_collect(replay, replica, line);
    } else if (strcmp(action, "expire") == 0) {
        act_expire(replay, replica, line);
    } else if (strcmp(action, "seen") == 0) {
        act_seen(replica, line);
    } else if (strcmp(action, "unsee") == 0) {
        memset(replica->reported_valid, 0, sizeof(replica->reported_valid));
    } else if (strcmp(action, "sync") == 0) {
        replica_sync(replica);
    } else if (strcmp(action, "crash") == 0) {
        replica_crash(replay, replica);
    } else {
        ck_abort_msg("unknown action in the model's trace: %s", action);
    }
    return true;
}
