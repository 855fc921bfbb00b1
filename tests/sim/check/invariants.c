#include "tests/sim/check/invariants.h"

#include "base/hash.h"
#include "keyspace/keyspace.h"
#include "keyspace/maintenance.h"
#include "keyspace/membership.h"
#include "keyspace/modules.h"
#include "keyspace/stats.h"
#include "keyspace/undo/kept_flush.h"
#include "quorum/record/key.h"
#include "quorum/record/object.h"
#include "quorum/vnode/dotlog.h"
#include "tests/lib/fakes/memory.h"
#include "tests/sim/check/backups.h"
#include "tests/sim/check/drops.h"
#include "tests/sim/check/due.h"
#include "tests/sim/check/fallbacks.h"
#include "tests/sim/check/pages.h"
#include "tests/sim/check/scans.h"
#include "tests/sim/check/tombstones.h"
#include "tests/sim/faults/net_partition.h"
#include "tests/sim/sim.h"
#include "tests/sim/world/state.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { ACTOR_RANDOM_BITS = 44 };

void invariants_init(struct sim *sim)
{
    memset(&sim->invariants, 0, sizeof(sim->invariants));
    map_init(&sim->invariants.dots);
    map_init(&sim->invariants.keys);
    map_init(&sim->invariants.issued);
    map_init(&sim->invariants.asked);
    tombstones_init(sim);
    arena_init(&sim->invariants.arena, 16 * 1024);
    arena_init(&sim->invariants.scratch, 16 * 1024);
}

void invariants_release(struct sim *sim)
{
    map_release(&sim->invariants.dots);
    map_release(&sim->invariants.keys);
    map_release(&sim->invariants.issued);
    map_release(&sim->invariants.asked);
    tombstones_release(sim);
    mem_free(sim->invariants.causal_dots);
    arena_release(&sim->invariants.arena);
    arena_release(&sim->invariants.scratch);
}

unsigned invariants_partition(const struct sim *sim, struct bytes key)
{
    return key_slot(key) * sim->swarm.partitions / SLOTS_COUNT;
}

const struct sim_dot *invariants_causal_dot(const struct sim *sim, uint64_t value)
{
    return value < sim->invariants.causal_dots_count ? sim->invariants.causal_dots[value] : NULL;
}

/* Return whether `version` is the tombstone of an expired counter, which reuses the timestamp of
 * the version that it ends. */
static bool is_expired_counter(const struct sim *sim, uint64_t key_hash,
                               const struct version *version)
{
    const struct sim_dot *dot = map_get(&sim->invariants.keys, key_hash);
    while (dot != NULL && dot->timestamp != version->timestamp) {
        dot = dot->next_of_key;
    }
    return dot != NULL && version->kind == VERSION_TOMBSTONE;
}

/* Record the dot of a value that RF.SET has written, or in check/mixed.h a SET. Other payloads,
 * such as pages and cursors, are binary and can look like any value id. */
static void note_causal(struct sim *sim, struct bytes key, const struct version *version,
                        const struct sim_dot *dot)
{
    struct sim_invariants *invariants = &sim->invariants;
    bool is_wanted = (version->flags & VERSION_CAUSAL) != 0 || sim->swarm.mixes_writes;
    if (version->kind != VERSION_VALUE || !is_wanted || key_is_internal(key)) {
        return;
    }
    uint64_t value = workload_value_id(sim, version->payload);
    if (sim->swarm.mixes_writes && (value == 0 || invariants_causal_dot(sim, value) != NULL)) {
        return; /* A TTL update or a RENAME has written the value again. */
    }
    if (value >= invariants->causal_dots_count) {
        uint64_t count = MAX((uint64_t)256, 2 * value);
        invariants->causal_dots = mem_resize(invariants->causal_dots, count * sizeof(dot));
        memset(invariants->causal_dots + invariants->causal_dots_count, 0,
               (count - invariants->causal_dots_count) * sizeof(dot));
        invariants->causal_dots_count = count;
    }
    invariants->causal_dots[value] = dot;
}

/* Record and check a dot that is stored for the first time. */
static void note_new(struct sim *sim, unsigned node, struct bytes key,
                     const struct version *version)
{
    if ((version->flags & VERSION_TRANSACTIONAL) == 0 && !key_is_internal(key)) {
        net_partition_on_write(sim, node);
    }
    /* TTL updates, increments and transactions take an earlier timestamp, so they are exempt. */
    bool own = version->dot.actor >> ACTOR_RANDOM_BITS == clone_member(sim, node) + 1 &&
               (version->flags & (VERSION_HAS_ORIGIN | VERSION_TRANSACTIONAL)) == 0 &&
               version->kind <= VERSION_VALUE;
    if (own && version->timestamp <= sim->nodes[node].applied_max &&
        !is_expired_counter(sim, hash_xxh3(key), version)) {
        sim_fail(sim, CHECK_DOT,
                 "n%u gives its write the timestamp %" PRIx64 " although it has stored %" PRIx64,
                 node + 1, version->timestamp, sim->nodes[node].applied_max);
    }
}

static uint64_t dot_name(unsigned partition, struct dot dot)
{
    const uint64_t name[3] = {partition, dot.actor, dot.counter};
    return hash_xxh3((struct bytes){(const uint8_t *)name, sizeof(name)});
}

const struct sim_dot *invariants_dot(const struct sim *sim, unsigned partition, struct dot dot)
{
    return map_get(&sim->invariants.dots, dot_name(partition, dot));
}

static void note_issued(struct sim *sim, unsigned partition, struct dot dot)
{
    uint64_t id = dot_name(partition, (struct dot){dot.actor, 0});
    uint64_t *last = map_get(&sim->invariants.issued, id);
    if (last == NULL) {
        last = arena_alloc_zero(&sim->invariants.arena, sizeof(*last));
        (void)map_set(&sim->invariants.issued, id, last);
    }
    *last = MAX(*last, dot.counter);
}

bool invariants_vector_is_true(const struct sim *sim, unsigned partition,
                               const struct dotset *vector)
{
    for (uint32_t i = 0; i < vector->count; i++) {
        const struct dotset_interval *interval = &vector->intervals[i];
        if (interval->actor == 0) {
            continue; /* This interval stands for all collected actors. */
        }
        const uint64_t *last =
            map_get(&sim->invariants.issued, dot_name(partition, (struct dot){interval->actor, 0}));
        if (last == NULL || interval->last > *last) {
            return false;
        }
    }
    return true;
}

static void check_version(struct sim *sim, unsigned node, struct bytes key,
                          const struct version *version)
{
    struct sim_invariants *invariants = &sim->invariants;
    if ((version->flags & VERSION_IMPLIED) != 0) {
        return; /* The dot belongs to a range tombstone that covers this key. */
    }
    uint64_t id = dot_name(invariants_partition(sim, key), version->dot);
    struct sim_dot now = {
        .dot = version->dot,
        .key_hash = hash_xxh3(key),
        .timestamp = version->timestamp,
        .rank = rank_of(version),
        .payload_hash = version_payload_hash(version),
        .node = node,
        .boots = sim->nodes[node].boots,
        .committed = sim->nodes[node].committed,
        .flags = version->flags,
        .is_tombstone = version->kind == VERSION_TOMBSTONE,
        /* A floor ends a TTL update as an expiry does (quorum/record/sibling.h). */
        .expires = version->expiry_ms != 0 || (sim->swarm.mixes_writes && version->revision > 0),
        .of_duplicate = clone_is_duplicated(sim, node),
    };
    struct sim_dot *first = map_get(&invariants->dots, id);
    if (first == NULL) {
        note_new(sim, node, key, version);
        first = arena_copy(&invariants->arena, &now, sizeof(now));
        note_causal(sim, key, version, first);
        note_issued(sim, invariants_partition(sim, key), version->dot);
        (void)map_set(&invariants->dots, id, first);
        first->next_of_key = map_set(&invariants->keys, first->key_hash, first);
        return;
    }
    first->expires |= now.expires;
    first->of_duplicate |= now.of_duplicate;
    bool same = first->key_hash == now.key_hash && first->timestamp == now.timestamp &&
                first->flags == now.flags;
    if (first->is_tombstone != now.is_tombstone) {
        same = same && first->expires; /* An expired version becomes a tombstone. */
        if (!now.is_tombstone) {
            first->payload_hash = now.payload_hash;
            first->is_tombstone = false;
        }
    } else if (version->kind != VERSION_CONVERGENT) { /* A delete trims such a version. */
        same = same && first->payload_hash == now.payload_hash;
    }
    if (!same) {
        sim_fail(sim, CHECK_DOT,
                 "dot (%" PRIx64 ", %" PRIu64
                 ") of partition %u identifies different writes on n%u and n%u",
                 version->dot.actor, version->dot.counter, invariants_partition(sim, key),
                 first->node + 1, node + 1);
    }
}

/* Record the dots that a node issued in a log segment. A one-phase MSET write that is superseded on
 * its coordinator appears only in the log. */
static void note_logged(struct sim *sim, unsigned node, struct bytes segment)
{
    struct reader in = reader_of(segment);
    while (reader_left(&in) > 0 && !in.failed) {
        unsigned partition = reader_be16(&in);
        struct dot dot;
        bool is_entry = dotlog_read_item(&in, &dot).size > 0 && !in.failed;
        if (is_entry && dot.actor >> ACTOR_RANDOM_BITS == clone_member(sim, node) + 1) {
            note_issued(sim, partition, dot);
        }
    }
}

/* Add one trace line per version of a record that `node` stores or deletes. */
static void trace_record(struct sim *sim, unsigned node, struct bytes key,
                         const struct object *object)
{
    struct key_parts parts = {0};
    if (!sim->trace.on || key_decode(key, &parts) != OK) {
        return;
    }
    struct bytes name = parts.user;
    uint16_t hash = (uint16_t)hash_xxh3(key);
    trace_line(&sim->trace, sim->now_ns, "n%u record %.*s/%04x: %u versions", node + 1,
               (int)name.size, (const char *)name.data, hash, object->versions_count);
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        trace_line(&sim->trace, sim->now_ns,
                   "n%u record %.*s/%04x:   dot %" PRIx64 ".%" PRIu64 " rank %" PRIx64 "+%" PRIu64
                   " kind %u flags %x value %" PRIu64 " size %zu",
                   node + 1, (int)name.size, (const char *)name.data, hash, version->dot.actor,
                   version->dot.counter, version->timestamp, version->revision, version->kind,
                   version->flags, workload_value_id(sim, version->payload), version->payload.size);
    }
}

void invariants_on_put(struct sim *sim, unsigned node, const struct effect_disk_put *effect)
{
    struct object object;
    if (effect->family == STORAGE_LOG && effect->key.data[0] != LOG_ARCHIVE_PREFIX) {
        note_logged(sim, node, effect->value);
        backups_on_logged(sim, effect->value);
    }
    if (effect->family == STORAGE_HINT && bytes_compare(effect->key, kept_entries_begin()) < 0) {
        hints_on_put(sim, node, effect);
    }
    if (effect->family == STORAGE_META && effect->key.size == 3 && effect->key.data[0] == 'c') {
        sim->invariants.checkpointed |= 1U << node;
    }
    if (effect->family != STORAGE_DATA || !key_has_slot(effect->key)) {
        return;
    }
    drops_on_put(sim, node, effect->key);
    arena_reset(&sim->invariants.scratch);
    enum err err =
        object_decode_metadata(effect->value, effect->key, &sim->invariants.scratch, &object);
    if (err != OK) {
        sim_fail(sim, CHECK_DOT, "n%u stores a record that cannot be decoded: %s", node + 1,
                 err_text(err));
        return;
    }
    trace_record(sim, node, effect->key, &object);
    uint64_t *applied_max = &sim->nodes[node].applied_max;
    for (uint32_t i = 0; i < object.versions_count; i++) {
        check_version(sim, node, effect->key, &object.versions[i]);
        *applied_max = MAX(*applied_max, object.versions[i].timestamp);
    }
    sim->invariants.timestamp_max = MAX(sim->invariants.timestamp_max, *applied_max);
    tombstones_on_change(sim, node, effect->key, &object);
}

void invariants_on_commit(struct sim *sim, unsigned node)
{
    if ((sim->invariants.checkpointed >> node & 1) == 0) {
        return;
    }
    sim->invariants.checkpointed &= ~(1U << node);
    for (unsigned key = 0; key < sim->workload.keys_count; key++) {
        if (sim->workload.keys[key].class == KEY_CAUSAL) {
            causal_check_replica(sim, node, key);
        }
    }
}

void invariants_on_delete(struct sim *sim, unsigned node, const struct effect_disk_delete *effect)
{
    struct object object;
    if (effect->family == STORAGE_DATA && key_has_slot(effect->key)) {
        object_init(&object);
        trace_record(sim, node, effect->key, &object);
        tombstones_on_change(sim, node, effect->key, &object);
    } else if (effect->family == STORAGE_HINT &&
               bytes_compare(effect->key, kept_entries_begin()) < 0) {
        hints_on_delete(sim, node, effect);
    }
}

/* Return whether any process has needed a transfer to verify a write that left no trace. A transfer
 * adds no log entries, so other replicas may need one afterwards. */
static bool has_verified_by_transfer(struct sim *sim)
{
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        const struct node *core = sim->nodes[i].core;
        const struct keyspace *keyspace = core == NULL ? NULL : node_keyspace(core);
        if (keyspace != NULL && keyspace->env.stats.anti_entropy_unverified > 0) {
            sim->invariants.verified_by_transfer = true;
        }
    }
    return sim->invariants.verified_by_transfer;
}

void invariants_check_transfers(struct sim *sim, unsigned node)
{
    const struct node *core = sim->nodes[node].core;
    const struct keyspace *keyspace = core == NULL ? NULL : node_keyspace(core);
    if (keyspace == NULL || keyspace->env.stats.transfers_started == 0) {
        return;
    }
    /* A partition transfer is legitimate after a rebuild, which discards the log, and after actor
     * GC, when a replica from an earlier epoch may find no log that lists its missing dots. */
    bool closed = false;
    for (uint32_t p = 0; p < sim->swarm.partitions; p++) {
        closed = closed || dotset_closed(keyspace_dotset(keyspace, (uint16_t)p)) > 0;
    }
    /* Excuse: Anti-entropy may copy a whole partition in a run with short logs, lost or damaged
     * data, a clone, actor GC, a change of the replicas, or a write that only a transfer could
     * verify. */
    bool logs_whole = !sim->swarm.log_small && sim->data_losses == 0 && !damage_has_occurred(sim) &&
                      !sim->clone.made && !closed && !members_replicas_change(sim);
    if (logs_whole && !has_verified_by_transfer(sim)) {
        sim_fail(sim, CHECK_CONVERGENCE,
                 "n%u needed a partition transfer although no log was truncated", node + 1);
    }
}

void invariants_on_end(struct sim *sim, unsigned node)
{
    const struct keyspace *keyspace = node_keyspace(sim->nodes[node].core);
    if (keyspace == NULL) {
        return;
    }
    /* The node may have sent writes whose log entries never reach its disk. */
    note_logged(sim, node, buf_bytes(&keyspace->vnode.commit.segment));
    struct quorum_stats stats;
    keyspace_stats(keyspace, &stats);
    hints_on_stats(sim, node, &stats);
    fallbacks_check(sim, node);
    const struct {
        uint64_t count;
        enum mark mark;
    } REACHED[] = {
        {stats.ops_forwarded, MARK_FORWARDED},
        {stats.read_repair_started, MARK_WRITE_BACK},
        {stats.hedges_sent, MARK_HEDGE},
        {stats.replica_rejected_busy, MARK_BUSY_REFUSAL},
        {stats.outcome_no_quorum, MARK_NO_QUORUM},
        {stats.outcome_uncertain, MARK_UNCERTAIN},
        {stats.replica_writes_duplicate, MARK_WRITE_DUPLICATE},
        {stats.replica_writes_by_digest, MARK_WRITE_BY_DIGEST},
        {stats.read_repair_applied, MARK_REPAIR},
        {stats.replica_reads, MARK_REQUERY},
        {stats.anti_entropy_responses_applied, MARK_STATE_MERGED},
        {stats.log_truncated, MARK_LOG_TRUNCATED},
        {stats.log_archive_bytes_read, MARK_LOG_ARCHIVE_READ},
        {stats.tombstones_collected, MARK_TOMBSTONE_COLLECTED},
        {stats.page_gc_pages_deleted, MARK_PAGES_COLLECTED},
        {stats.versions_expired, MARK_VERSION_EXPIRED},
        {stats.cache_misses, MARK_CACHE_MISS},
        {stats.corrupt_records, MARK_CORRUPT_RECORD},
        {stats.outcome_corrupt, MARK_UNREADABLE},
        {stats.transfers_started, MARK_TRANSFER_BEGUN},
        {stats.transfers_completed, MARK_TRANSFER_ENDED},
        {stats.scrub_rebuilds_completed, MARK_CORRUPTION_REBUILT},
        {stats.transfer_batches_received, MARK_TRANSFER_CHUNK},
        {stats.transfer_batches_retried, MARK_TRANSFER_CHUNK_RETRY},
        {stats.replica_rejected_syncing, MARK_CATCH_UP_REFUSED},
        {stats.orphan_writes_resolved, MARK_ORPHAN_RESOLVED},
        {stats.counters_compacted, MARK_COUNTER_COMPACTED},
        {stats.actors_closed, MARK_ACTORS_COLLECTED},
        {stats.cleanup_keys_deleted, MARK_MOVE_DROPPED},
        {stats.older_epoch_requests, MARK_EPOCH_REFUSED},
        {stats.newer_epoch_messages, MARK_EPOCH_BEHIND},
    };
    for (size_t i = 0; i < ARRAY_COUNT(REACHED); i++) {
        sim->marks.counts[REACHED[i].mark] += REACHED[i].count;
    }
    if (stats.hedges_sent * 100 > stats.hedgeable_requests * 5 + 1000) {
        sim_fail(sim, CHECK_HEDGES, "n%u hedged %" PRIu64 " of %" PRIu64 " requests", node + 1,
                 stats.hedges_sent, stats.hedgeable_requests);
    }
    invariants_check_transfers(sim, node);
}

bool invariants_may_be_fatal(const struct sim *sim, unsigned node)
{
    /* Excuse: A node may stop with a fatal error after a read of its disk has failed. */
    return sim->nodes[node].reads_failed;
}

/* Checks that all replicas of each partition have converged. */

enum {
    PARTITIONS_MAX = 64,
    SCAN_BYTES_MAX = 256 << 20,
    SCAN_ENTRIES_MAX = 1 << 20,
};

/* Return whether the replicas of `partition` are ready and have equal version vectors. If not,
 * describe the problem in `detail`. Bit i of `*replicas` is set if node i is a replica. */
static bool clocks_agree(struct sim *sim, unsigned partition, unsigned *replicas, char *detail,
                         size_t size)
{
    const struct dotset *first = NULL;
    unsigned first_node = 0;
    *replicas = 0;
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        if (member_has_left(sim, i)) {
            continue;
        }
        const struct node *core = sim->nodes[i].core;
        const struct keyspace *keyspace = core == NULL ? NULL : node_keyspace(core);
        if (keyspace == NULL) {
            (void)snprintf(detail, size, "n%u is not serving", i + 1);
            return false;
        }
        if (keyspace_transfer_reason(keyspace, (uint16_t)partition) != TRANSFER_NONE) {
            (void)snprintf(detail, size, "partition %u is still catching up on n%u", partition,
                           i + 1);
            return false;
        }
        const struct dotset *vector = keyspace_dotset(keyspace, (uint16_t)partition);
        const struct replica_sets *now = keyspace_replica_sets(keyspace, (uint16_t)partition);
        if (vector == NULL || vector->count == 0 || replica_set_index(&now->new, (uint16_t)i) < 0) {
            continue; /* A former replica may keep its version vector. */
        }
        *replicas |= 1U << i;
        /* The checker learns of some dots only from the log segment, at the end of the batch. */
        bool has_open_batch = sim->nodes[i].turn_open && sim->nodes[i].turn_writes;
        if (!has_open_batch && !invariants_vector_is_true(sim, partition, vector)) {
            sim_fail(sim, CHECK_UNISSUED_DOT,
                     "the version vector of partition %u on n%u has unissued dots", partition,
                     i + 1);
        }
        if (first != NULL && !dotset_equal(first, vector)) {
            (void)snprintf(detail, size, "version vectors of partition %u differ on n%u and n%u",
                           partition, first_node + 1, i + 1);
            return false;
        }
        first = vector;
        first_node = i;
    }
    unsigned wanted = MIN(sim->swarm.shape.n, sim->swarm.shape.nodes - sim->swarm.leavers +
                                                  (sim->members.returned != 0));
    if (replica_moves_enabled(sim)) {
        wanted = replica_moves_count(sim, partition);
    }
    if (first != NULL && (unsigned)__builtin_popcount(*replicas) != wanted) {
        (void)snprintf(detail, size,
                       "partition %u is stored on nodes %x (bit mask), expected %u nodes",
                       partition, *replicas, wanted);
        return false;
    }
    return true;
}

/* One hash per partition over the records of a node. */
struct contents {
    uint64_t hashes[PARTITIONS_MAX];
};

static uint64_t hash_version(uint64_t before, struct bytes key, const struct version *version)
{
    const uint64_t parts[6] = {before,
                               hash_xxh3(key),
                               version->dot.actor,
                               version->dot.counter,
                               version->timestamp,
                               hash_xxh3(version->payload)};
    return hash_xxh3((struct bytes){(const uint8_t *)parts, sizeof(parts)});
}

/* Return whether the replicas need not agree on `version`, because some may have deleted it. */
static bool may_be_deleted(struct sim *sim, struct bytes key, const struct version *version)
{
    const struct anomaly anomaly = {.kinds = ANOMALY_EXPIRED_COPY,
                                    .subject = subject_of_record(sim, key),
                                    .expiry_ms = version->expiry_ms};

    return version->expiry_ms != 0 && excuses_allow(sim, &anomaly);
}

/* Return whether some replica holds a version of `key` that may have expired only on the others.
 * They then differ until it expires there too, and a residual orphan is not resolved before. */
static bool expiry_is_disputed(struct sim *sim, struct bytes key)
{
    bool expires = false;
    struct buf record;
    struct object object;

    buf_init(&record, SIZE_MAX);
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        buf_clear(&record);
        bool holds = node_is_up(sim, i) &&
                     storage_get(sim->nodes[i].storage, STORAGE_DATA, key, STORAGE_TIER_ALL,
                                 &record) == OK &&
                     object_decode_metadata(buf_bytes(&record), key, &sim->invariants.scratch,
                                            &object) == OK;
        for (uint32_t j = 0; holds && j < object.versions_count; j++) {
            expires = expires || may_be_deleted(sim, key, &object.versions[j]);
        }
    }
    buf_release(&record);
    return expires;
}

/* Return whether no metadata refers to the separate payload under `key`, although the disk has lost
 * no record of its slot. */
static bool is_leaked(struct sim *sim, unsigned node, struct bytes key)
{
    struct bytes owner = memory_record_key_of(key, &sim->invariants.scratch);
    struct buf record;

    buf_init(&record, SIZE_MAX);
    bool is_used = storage_get(sim->nodes[node].storage, STORAGE_DATA, owner, STORAGE_TIER_ALL,
                               &record) == OK &&
                   object_is_metadata(buf_bytes(&record));
    buf_release(&record);
    /* Excuse: A separate payload may stay without its metadata if the disk has lost a record of its
     * slot. */
    return !is_used && (sim->damage.lost_slots[key_slot(owner)] >> node & 1) == 0;
}

/* Hash the records of `node`. Return false, with a message in `detail`, if the node stores
 * something that should be gone. */
static bool contents_of(struct sim *sim, unsigned node, struct contents *out, char *detail,
                        size_t size)
{
    struct storage_entry *entries = NULL;
    size_t count = 0;
    bool more = false;
    struct storage_range range = {
        .family = STORAGE_DATA, .entries_max = SCAN_ENTRIES_MAX, .bytes_max = SCAN_BYTES_MAX};
    struct arena *scratch = &sim->invariants.scratch;
    arena_reset(scratch);
    enum err err = storage_scan(sim->nodes[node].storage, &range, scratch, &entries, &count, &more);
    ASSERT(err == OK);
    ASSERT(!more);
    memset(out, 0, sizeof(*out));
    if (state_has_attempts(sim, node)) {
        (void)snprintf(detail, size, "n%u still knows of a transaction", node + 1);
        return false;
    }
    for (; count > 0 && !key_has_slot(entries[count - 1].key); count--) {
        if (is_leaked(sim, node, entries[count - 1].key)) {
            (void)snprintf(detail, size, "n%u holds a payload without its metadata", node + 1);
            return false;
        }
    }
    for (size_t i = 0; i < count; i++) {
        struct object object;
        struct bytes key = entries[i].key;
        unsigned partition = invariants_partition(sim, key);
        ASSERT(partition < PARTITIONS_MAX);
        err = object_decode(entries[i].value, key, scratch, &object);
        if (err != OK) {
            (void)snprintf(detail, size, "n%u holds a corrupt record", node + 1);
            return false;
        }
        const struct dotset *vector =
            keyspace_dotset(node_keyspace(sim->nodes[node].core), (uint16_t)partition);
        for (uint32_t j = 0; j < object.residual_count; j++) {
            if (!dotset_has(vector, object.residual[j]) && !expiry_is_disputed(sim, key)) {
                (void)snprintf(detail, size, "n%u has a residual dot of %.*s that never arrived",
                               node + 1, (int)MIN(key.size, (size_t)40),
                               (const char *)key.data + 8);
                return false;
            }
        }
        for (uint32_t j = 0; j < object.versions_count; j++) {
            uint8_t kind = object.versions[j].kind;
            if (!dotset_has(vector, object.versions[j].dot)) {
                (void)snprintf(detail, size, "n%u has an orphaned write of %.*s", node + 1,
                               (int)MIN(key.size - 8, (size_t)40), (const char *)key.data + 8);
                return false;
            }
            if (kind == VERSION_TOMBSTONE || kind == VERSION_RANGE_TOMBSTONE) {
                (void)snprintf(detail, size, "n%u still holds a tombstone of %.*s", node + 1,
                               (int)MIN(key.size - 8, (size_t)40), (const char *)key.data + 8);
                return false;
            }
            if (!may_be_deleted(sim, key, &object.versions[j])) {
                out->hashes[partition] =
                    hash_version(out->hashes[partition], key, &object.versions[j]);
            }
        }
    }
    return true;
}

void invariants_explain(struct sim *sim)
{
    struct buf text;
    buf_init(&text, SIZE_MAX);
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        struct storage_entry *entries = NULL;
        size_t count = 0;
        bool more = false;
        struct storage_range range = {
            .family = STORAGE_DATA, .entries_max = SCAN_ENTRIES_MAX, .bytes_max = SCAN_BYTES_MAX};
        arena_reset(&sim->invariants.scratch);
        if (!node_is_up(sim, i)) { /* The node has left or failed to start. */
            continue;
        }
        if (storage_scan(sim->nodes[i].storage, &range, &sim->invariants.scratch, &entries, &count,
                         &more) != OK) {
            continue;
        }
        for (size_t j = 0; j < count; j++) {
            struct object object;
            struct key_parts parts = {0};
            if (key_decode(entries[j].key, &parts) != OK ||
                object_decode(entries[j].value, entries[j].key, &sim->invariants.scratch,
                              &object) != OK) {
                continue;
            }
            for (uint32_t k = 0; k < object.versions_count; k++) {
                const struct version *version = &object.versions[k];
                buf_printf(&text,
                           "   n%u partition %u %.*s: dot %" PRIx64 " %" PRIu64 " at %" PRIx64
                           " kind %u flags %u expiry %" PRId64 " residual %u, %.*s\n",
                           i + 1, invariants_partition(sim, entries[j].key), (int)parts.user.size,
                           (const char *)parts.user.data, version->dot.actor, version->dot.counter,
                           version->timestamp, version->kind, version->flags, version->expiry_ms,
                           object.residual_count, (int)MIN(version->payload.size, (size_t)16),
                           (const char *)version->payload.data);
            }
        }
    }
    sim_explain(sim, (const char *)text.data, text.size);
    buf_release(&text);
}

/* Return whether all dot logs are empty, as they must be once all replicas have every write. */
static bool logs_are_empty(const struct sim *sim, char *detail, size_t detail_size)
{
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        struct quorum_stats stats;
        if (member_has_left(sim, i)) {
            continue;
        }
        keyspace_stats(node_keyspace(sim->nodes[i].core), &stats);
        if (stats.log_entries > 0) {
            (void)snprintf(detail, detail_size, "the log of n%u still has %" PRIu64 " dots", i + 1,
                           stats.log_entries);
            return false;
        }
    }
    return true;
}

/* Return whether each node that has rebuilt a replica has found damage on its own disk. Only a
 * silent loss may need the other replicas to be found, or a replaced sibling that the node has
 * accepted while too many of them were damaged. */
static bool nothing_was_rebuilt(struct sim *sim, char *detail, size_t detail_size)
{
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        struct quorum_stats stats;
        if (member_has_left(sim, i)) {
            continue;
        }
        keyspace_stats(node_keyspace(sim->nodes[i].core), &stats);
        bool noticed = stats.corrupt_records > 0 || stats.scrub_slots_lost > 0;
        const struct subject rebuilt = {.key = UINT64_MAX /* none */,
                                        .partitions = sim->damage.rebuilt[i]};
        /* Excuse: The comparison of replicas may rebuild one whose disk is intact, if that replica
         * had an excuse for accepting a replaced sibling. */
        if (stats.scrub_corrupt_vnodes > 0 && !noticed && !damage_has_rebuilt_loss(sim, i) &&
            !excuses_allow_ever(sim, ANOMALY_SIBLING_ACCEPTED, rebuilt)) {
            (void)snprintf(detail, detail_size,
                           "the replica comparison on n%u found a difference without a fault",
                           i + 1);
            return false;
        }
    }
    return true;
}

/* Return whether actor GC has removed all unused actors beyond the allowed number. */
static bool clocks_are_short(const struct sim *sim, char *detail, size_t detail_size)
{
    unsigned there = 0, most = sim->swarm.actor_gc_threshold;

    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        there += !member_has_left(sim, i);
    }
    for (unsigned i = 0; i < sim->swarm.shape.nodes && most > 0 && members_agree(sim); i++) {
        unsigned actors =
            member_has_left(sim, i) ? 0 : keyspace_actors_max(node_keyspace(sim->nodes[i].core));
        if (actors > there + most) {
            (void)snprintf(detail, detail_size,
                           "version vectors on n%u have %u actors for %u nodes", i + 1, actors,
                           there);
            return false;
        }
    }
    return true;
}

/* Every node reports a quorum for every partition, whether or not it is a replica. */
static bool quorums_are_reported(const struct sim *sim, char *detail, size_t detail_size)
{
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        for (unsigned p = 0; p < sim->swarm.partitions && !member_has_left(sim, i); p++) {
            if (!keyspace_partition_reachable(node_keyspace(sim->nodes[i].core), (uint16_t)p)) {
                (void)snprintf(detail, detail_size, "n%u reports no quorum for partition %u", i + 1,
                               p);
                return false;
            }
        }
    }
    return true;
}

static bool writes_have_arrived(struct sim *sim, unsigned replicas[PARTITIONS_MAX], char *detail,
                                size_t detail_size)
{
    if (!members_settled(sim, detail, detail_size) ||
        !replica_moves_settled(sim, detail, detail_size) ||
        !hints_are_gone(sim, detail, detail_size)) {
        return false;
    }
    for (unsigned partition = 0; partition < sim->swarm.partitions; partition++) {
        if (!clocks_agree(sim, partition, &replicas[partition], detail, detail_size)) {
            return false;
        }
    }
    return true;
}

bool invariants_writes_have_arrived(struct sim *sim)
{
    unsigned replicas[PARTITIONS_MAX];
    char detail[sizeof(sim->detail)];

    return writes_have_arrived(sim, replicas, detail, sizeof(detail));
}

bool invariants_converged(struct sim *sim, char *detail, size_t detail_size)
{
    unsigned replicas[PARTITIONS_MAX];
    struct contents contents[SIM_NODES_MAX];
    if (!writes_have_arrived(sim, replicas, detail, detail_size)) {
        return false;
    }
    if (backups_are_retried(sim)) {
        (void)snprintf(detail, detail_size, "no backup is possible");
        return false;
    }
    if (scans_have_consumer(sim)) {
        (void)snprintf(detail, detail_size, "the consumer of changes has not been deleted");
        return false;
    }
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        if (!member_has_left(sim, i) && !contents_of(sim, i, &contents[i], detail, detail_size)) {
            return false;
        }
    }
    for (unsigned partition = 0; partition < sim->swarm.partitions; partition++) {
        unsigned first = (unsigned)__builtin_ctz(replicas[partition] | 1U << SIM_NODES_MAX);
        for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
            bool is_replica = (replicas[partition] >> i & 1) != 0;
            uint64_t wanted = is_replica ? contents[first].hashes[partition] : 0;
            if (!member_has_left(sim, i) && contents[i].hashes[partition] != wanted) {
                (void)snprintf(detail, detail_size, "records of partition %u differ on n%u and n%u",
                               partition, first + 1, i + 1);
                return false;
            }
        }
    }
    return pages_are_exact(sim, detail, detail_size) && logs_are_empty(sim, detail, detail_size) &&
           expiries_are_indexed(sim, detail, detail_size) &&
           nothing_was_rebuilt(sim, detail, detail_size) &&
           clocks_are_short(sim, detail, detail_size) &&
           quorums_are_reported(sim, detail, detail_size);
}
