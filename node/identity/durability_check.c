#include "node/identity/durability_check.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "keyspace/membership.h"
#include "keyspace/recovery.h"
#include "quorum/record/object.h"

#include <stdio.h>
#include <string.h>

enum { COMMIT_RECORD_SIZE = 16 };

/* -- Comparing the store with its marker. */

static bool belong_together(const struct commit_marker *store, const struct commit_marker *marker)
{
    bool same_ids = memcmp(store->node_id, marker->node_id, sizeof(store->node_id)) == 0 &&
                    memcmp(store->cluster_id, marker->cluster_id, sizeof(store->cluster_id)) == 0;

    return strcmp(store->name, marker->name) == 0 &&
           (same_ids || !store->bootstrapped || !marker->bootstrapped);
}

enum durability_result durability_compare(const struct commit_marker *store,
                                          const struct commit_marker *marker, char *reason,
                                          size_t size)
{
    bool is_empty = store->name[0] == '\0';

    ASSERT(size > 0);
    reason[0] = '\0';
    if (MUTANT(commit_marker_ignored) || (is_empty && (marker == NULL || !marker->bootstrapped))) {
        return is_empty ? DURABILITY_NEW : DURABILITY_INTACT;
    }
    if (marker == NULL) {
        if (!store->bootstrapped || store->commit == 0) {
            return DURABILITY_INTACT; /* Nothing was acknowledged, or the store predates markers. */
        }
        (void)snprintf(reason, size, "the commit marker file is missing or damaged");
        return DURABILITY_DATA_LOST;
    }
    if (is_empty) {
        (void)snprintf(reason, size, "the store is empty, %llu commits are missing",
                       (unsigned long long)marker->commit);
        return marker->recovered ? DURABILITY_ACCEPTED : DURABILITY_DATA_LOST;
    }
    if (!belong_together(store, marker)) {
        (void)snprintf(reason, size,
                       "the store belongs to node '%s', and the commit marker to a different node "
                       "named '%s'",
                       store->name, marker->name);
        return DURABILITY_MISMATCH;
    }
    if (marker->recovered) {
        return DURABILITY_ACCEPTED;
    }
    if (store->commit < marker->commit) {
        (void)snprintf(
            reason, size,
            "the store ends at commit %llu, and the last %llu synced commits are missing",
            (unsigned long long)store->commit,
            (unsigned long long)(marker->commit - store->commit));
        return DURABILITY_DATA_LOST;
    }
    if ((marker->bootstrapped && !store->bootstrapped) || store->epoch < marker->epoch ||
        store->boot < marker->boot ||
        (store->commit == marker->commit && store->hash != marker->hash)) {
        (void)snprintf(reason, size, "the store does not match its commit marker file");
        return DURABILITY_DATA_LOST;
    }
    return DURABILITY_INTACT;
}

/* -- Commits. */

void durability_update_marker(struct durability *durability)
{
    const struct identity *identity = durability->identity;
    struct commit_marker *marker = &durability->marker;
    bool has_cluster = identity_has_cluster(identity);

    ASSERT(identity->has_node_id);
    memcpy(marker->node_id, identity->node_id, NODE_ID_SIZE);
    marker->boot = identity->boot;
    /* An empty store beside a member's marker still belongs to that member's cluster. */
    marker->bootstrapped = has_cluster || (durability->has_found && durability->found.bootstrapped);
    memcpy(marker->cluster_id,
           !has_cluster && durability->has_found ? durability->found.cluster_id
                                                 : identity->cluster_id,
           sizeof(marker->cluster_id));
}

void durability_put(struct durability *durability, int family, struct bytes key,
                    const struct bytes *value)
{
    struct node_env *env = durability->env;
    struct bytes key_copy = arena_copy_bytes(&env->step, key);

    ASSERT(family < STORAGE_FAMILIES_COUNT);
    if (value != NULL) {
        node_env_effect(env, EFFECT_DISK_PUT)->disk_put = (struct effect_disk_put){
            (enum storage_family)family, key_copy, arena_copy_bytes(&env->step, *value)};
    } else {
        node_env_effect(env, EFFECT_DISK_DELETE)->disk_delete =
            (struct effect_disk_delete){(enum storage_family)family, key_copy};
    }
    durability->hash = hash_seeded(key, durability->hash ^ ((uint64_t)family + 1) << 56);
    if (value == NULL) {
        durability->hash = ~durability->hash;
    } else { /* A data record has a checksum already, which saves a pass over a large value. */
        struct bytes hashed = family == STORAGE_DATA ? object_header(*value) : *value;
        durability->hash = hash_seeded(hashed, durability->hash);
    }
    durability->batch_is_significant |= !durability->in_insignificant_put;
}

void durability_put_insignificant(struct durability *durability, struct bytes name,
                                  struct bytes value)
{
    ASSERT(!durability->in_insignificant_put);
    durability->in_insignificant_put = true;
    keyspace_put_meta(durability->env->keyspace, name, &value); /* Calls durability_put. */
    durability->in_insignificant_put = false;
}

void durability_commit(struct durability *durability, uint64_t sequence)
{
    struct node_env *env = durability->env;
    uint8_t record[COMMIT_RECORD_SIZE];
    const struct bytes value = {record, sizeof(record)};
    uint64_t hash = durability->hash;

    ASSERT(sequence > durability->marker.commit);
    if (durability->batch_is_significant) {
        durability->significant = sequence;
    }
    durability->marker.commit = sequence;
    durability->marker.hash = hash;
    be64_set(record, sequence);
    be64_set(record + 8, hash);
    durability_put(durability, STORAGE_META, BYTES_LITERAL("commit"), &value);
    /* The record itself belongs to neither the hash nor the next batch. */
    durability->hash = hash;
    durability->batch_is_significant = false;
    struct effect *effect = node_env_effect(env, EFFECT_DISK_COMMIT);
    effect->disk_commit.sequence = sequence;
    effect->disk_commit.must_sync = keyspace_must_sync(env->keyspace, sequence);
    effect->disk_commit.is_deferred = keyspace_is_deferred(env->keyspace, sequence);
    effect->disk_commit.commit_marker =
        arena_copy(&env->step, &durability->marker, sizeof(durability->marker));
}

void durability_on_durable(struct durability *durability, uint64_t sequence)
{
    durability->durable = MAX(durability->durable, sequence);
    if (durability->is_unsynced) {
        durability_on_tick(durability); /* A single node has no tick. */
    }
}

uint64_t durability_reported_commit(const struct durability *durability)
{
    return MIN(durability->significant, durability->durable);
}

/* -- Data loss. */

static bool has_replicas(const struct durability *durability)
{
    uint8_t n, r, w;

    keyspace_effective(durability->env->keyspace, &n, &r, &w);
    return n > 1;
}

static const char *advice(const struct durability *durability)
{
    return has_replicas(durability)
               ? "The node serves nothing until it has caught up from its peers; an alert "
                 "follows if that needs an operator"
               : "The node knows of no other replica and serves nothing. Restore the lost files; "
                 "or, if other nodes had joined it, run `ringfort join` with the address of one of "
                 "them; or see `ringfort help recover`";
}

void durability_begin_rebuild(struct durability *durability, uint32_t epoch, const char *reason)
{
    struct node_env *env = durability->env;

    ASSERT(env->state >= NODE_IDENTIFYING);
    if (durability->members->items[durability->members->self].ring.weight == 0) {
        /* The peers accept an older or empty data directory only under a new store epoch. */
        node_env_log(env, LOG_INFO,
                     "%s. This node is a router, so no keys are lost (store epoch %u)", reason,
                     epoch);
        keyspace_on_data_loss(env->keyspace, env->now, epoch);
        durability->marker.epoch = epoch;
        return;
    }
    durability->rebuilding = true;
    durability->is_accepted = durability->is_unsynced = false;
    durability->no_replicas = !has_replicas(durability);
    node_env_log(env, LOG_ERROR,
                 "data loss detected: %s. Acknowledged writes may be missing on this node. %s "
                 "(store epoch %u)",
                 reason, advice(durability), epoch);
    if (reason != durability->reason) {
        (void)snprintf(durability->reason, sizeof(durability->reason), "%s", reason);
    }
    node_env_mark(env, DIRTY_VIEW);
    if (durability->no_replicas) {
        return; /* The remaining files may be the only copy, so they stay unchanged. */
    }
    if (!MUTANT(data_loss_serves)) {
        keyspace_on_data_loss(env->keyspace, env->now, epoch);
    }
    durability->marker.epoch = epoch;
}

bool durability_lost_only_unsynced(const struct durability *durability, uint32_t epoch)
{
    return durability->synced_epochs.first <= epoch && epoch < durability->synced_epochs.last &&
           durability->synced_epochs.last == durability->marker.epoch;
}

/* Record that store epoch `epoch` begins with all synced commits of the one before. */
static void extend_synced_epochs(struct durability *durability, uint32_t epoch)
{
    uint8_t record[8];

    if (durability->synced_epochs.last != epoch - 1) {
        durability->synced_epochs.first = epoch - 1;
    }
    durability->synced_epochs.last = epoch;
    be32_set(record, durability->synced_epochs.first);
    be32_set(record + 4, epoch);
    node_env_put_meta(durability->env, BYTES_LITERAL(DURABILITY_SYNCED_EPOCHS_RECORD), record,
                      sizeof(record));
}

/* Begin the rebuild after a loss of unsynced commits. A router has no vnodes to rebuild. */
static void begin_merge(struct durability *durability, uint32_t epoch)
{
    struct node_env *env = durability->env;

    keyspace_on_unsynced_loss(env->keyspace, env->now, epoch);
    extend_synced_epochs(durability, epoch);
    durability->marker.epoch = epoch;
    durability->rebuilding = keyspace_has_lost_data(env->keyspace);
    durability->is_unsynced = keyspace_loss_is_unsynced(env->keyspace);
    node_env_mark(env, DIRTY_VIEW);
    node_env_log(env, LOG_WARNING,
                 "%s. The node serves once it has merged the copies of any other replicas "
                 "(store epoch %u)",
                 durability->reason, epoch);
}

/* A rebuild must read enough intact replicas to intersect every past quorum. That is impossible
 * once min(R, W) replicas of one partition are being rebuilt. A member that lacks only unsynced
 * commits also refuses and is refused, but finishes by itself, so the verdict waits for it. */
static bool is_deadlocked(const struct durability *durability)
{
    ASSERT(durability->rebuilding);
    for (uint16_t i = 0; i < durability->members->count; i++) {
        const struct link_peer *peer = &durability->links->peers[i];
        if (peer->status.rebuilding && peer->status.is_unsynced) {
            return false;
        }
    }
    return keyspace_rebuild_is_deadlocked(durability->env->keyspace);
}

void durability_on_tick(struct durability *durability)
{
    struct node_env *env = durability->env;
    bool can_rebuild = durability->rebuilding && !durability->no_replicas;
    bool deadlocked = can_rebuild && !durability->is_accepted && !durability->is_unsynced &&
                      is_deadlocked(durability);

    if (deadlocked != durability->deadlocked) {
        node_env_mark(env, DIRTY_VIEW);
    }
    if (deadlocked && !durability->deadlocked) {
        node_env_log(env, LOG_ERROR,
                     "too many nodes have lost data to rebuild from each other: restore a backup, "
                     "or see `ringfort help recover`");
    }
    durability->deadlocked = deadlocked;
    if (!can_rebuild || keyspace_rebuild_is_running(env->keyspace)) {
        return;
    }
    durability->rebuilding = durability->is_unsynced = false;
    node_env_mark(env, DIRTY_VIEW);
    if (keyspace_has_lost_data(env->keyspace)) {
        node_env_log(env, LOG_WARNING,
                     "this node serves again, but the rebuild of %u partitions needs an operator: "
                     "see `ringfort status`",
                     keyspace_lost_data_count(env->keyspace));
    } else {
        node_env_log(env, LOG_INFO,
                     "rebuild complete: all partitions have caught up, and this node serves again");
    }
}

/* -- Startup. */

void durability_start(struct durability *durability, const struct event_start *event)
{
    struct commit_marker *marker = &durability->marker;

    ASSERT(durability->env->state == NODE_LOADING_META);
    durability->has_found = event->commit_marker != NULL;
    if (durability->has_found) {
        durability->found = *event->commit_marker;
    }
    if (event->last_commit != NULL) {
        durability->previous = *event->last_commit;
    }
    (void)snprintf(marker->name, sizeof(marker->name), "%s", durability->env->options.node_name);
    marker->unsynced = durability->env->options.sync != SYNC_ALWAYS;
    if (event->boot_id != NULL) {
        memcpy(marker->boot_id, event->boot_id, sizeof(marker->boot_id));
    }
}

enum err durability_load(struct durability *durability, struct bytes record)
{
    ASSERT(durability->env->state == NODE_LOADING_META);
    if (record.size != COMMIT_RECORD_SIZE) {
        return ERR_MALFORMED;
    }
    durability->store.commit = be64_at(record.data);
    durability->store.hash = be64_at(record.data + 8);
    return OK;
}

void durability_load_synced_epochs(struct durability *durability, struct bytes record)
{
    if (record.size == 8) {
        durability->synced_epochs.first = be32_at(record.data);
        durability->synced_epochs.last = be32_at(record.data + 4);
    }
}

void durability_on_unreadable_log(struct durability *durability)
{
    ASSERT(durability->env->state == NODE_LOADING_LOG);
    durability->is_log_unreadable = true;
}

static bool store_ends_with(const struct durability *durability, struct commit_id id)
{
    bool same = id.commit == durability->store.commit && id.hash == durability->store.hash;

    return id.commit != 0 && (same || MUTANT(shared_marker_ignored));
}

bool durability_lost_nothing(const struct durability *durability)
{
    return store_ends_with(durability, durability->previous.closed);
}

/* Return true if the store has a write that the previous process did not live to note in shared
 * memory. A store beyond its last closed commit was written elsewhere, so the page is outdated. */
static bool store_has_unnoted_write(const struct durability *durability, struct commit_id written)
{
    return written.commit != 0 && durability->store.commit > written.commit &&
           durability->store.commit <= durability->previous.closed.commit &&
           !MUTANT(unnoted_write_rebuilds);
}

/* Return true if the previous process acknowledged unsynced commits, and nothing proves that they
 * have all reached the store. */
static bool may_lack_unsynced_commits(const struct durability *durability)
{
    const struct commit_id written = durability->previous.written;

    return durability->has_found && durability->found.unsynced && durability->store.bootstrapped &&
           !store_ends_with(durability, written) && !store_has_unnoted_write(durability, written);
}

/* Complete `store` with the loaded identity. */
static void describe_store(struct durability *durability)
{
    const struct identity *identity = durability->identity;
    struct commit_marker *store = &durability->store;

    if (identity->has_node_id) {
        memcpy(store->node_id, identity->node_id, NODE_ID_SIZE);
        (void)snprintf(store->name, sizeof(store->name), "%s", durability->env->options.node_name);
    }
    store->bootstrapped = identity->phase >= PHASE_STORED;
    memcpy(store->cluster_id, identity->cluster_id, sizeof(store->cluster_id));
    store->boot = identity->boot;
    store->epoch = keyspace_store_epoch(durability->env->keyspace, durability->members->self);
}

bool durability_check(struct durability *durability)
{
    struct node_env *env = durability->env;
    struct identity *identity = durability->identity;
    const struct commit_marker *store = &durability->store;
    const struct commit_marker *found = durability->has_found ? &durability->found : NULL;

    ASSERT(env->state == NODE_LOADING_HINTS);
    describe_store(durability);
    durability->result =
        durability_compare(store, found, durability->reason, sizeof(durability->reason));
    if (durability->result == DURABILITY_INTACT && may_lack_unsynced_commits(durability)) {
        durability->result = DURABILITY_UNSYNCED;
        (void)snprintf(durability->reason, sizeof(durability->reason),
                       "the machine or container stopped while sync was interval or os, so the "
                       "last plain writes may be missing");
    } else if (durability->result == DURABILITY_INTACT && durability->is_log_unreadable) {
        durability->result = DURABILITY_UNSYNCED;
        (void)snprintf(durability->reason, sizeof(durability->reason),
                       "a corrupt file hides a part of the dot log, but no record is lost");
    }
    if (found != NULL && strcmp(found->name, env->options.node_name) != 0) {
        node_env_fatal(env,
                       "the data directory %s belongs to node '%s', but this node is '%s': give "
                       "each node its own data-dir, or use the original node-name",
                       env->options.data_dir, found->name, env->options.node_name);
        return false;
    }
    if (durability->result == DURABILITY_MISMATCH) {
        node_env_fatal(env,
                       "the data directory %s mixes the files of two nodes: %s. Restore the "
                       "matching files, or delete %s/store to rebuild this node from its peers",
                       env->options.data_dir, durability->reason, env->options.data_dir);
        return false;
    }
    if (found != NULL) {
        /* A store that predates the bootstrap may hold a provisional node id. */
        if (!identity->has_node_id || (found->bootstrapped && !store->bootstrapped)) {
            identity_set_node_id(identity, found->node_id);
        }
        identity_raise_boot(identity, found->boot);
    }
    durability->hash = store->hash;
    keyspace_recover_sequence(env->keyspace, MAX(store->commit, found != NULL ? found->commit : 0));
    durability->durable = keyspace_sequence(env->keyspace) - 1;
    durability->significant = store->commit;
    return true;
}

void durability_apply_result(struct durability *durability)
{
    struct node_env *env = durability->env;
    uint16_t self = durability->members->self;
    uint32_t epoch = keyspace_store_epoch(env->keyspace, self);

    ASSERT(env->state == NODE_IDENTIFYING);
    ASSERT(durability->result != DURABILITY_MISMATCH);
    durability_update_marker(durability);
    if (durability->has_found) {
        epoch = MAX(epoch, durability->found.epoch);
    }
    durability->marker.epoch = epoch;
    if (durability->result == DURABILITY_DATA_LOST) {
        durability_begin_rebuild(durability, epoch + 1, durability->reason);
    } else if (durability->result == DURABILITY_UNSYNCED) {
        begin_merge(durability, epoch + 1);
    } else if (durability->result == DURABILITY_ACCEPTED) {
        keyspace_accept_loss(env->keyspace, env->now);
        keyspace_on_store_epoch(env->keyspace, env->now, self, epoch + 1);
        durability->marker.epoch = epoch + 1;
        durability->is_accepted = true;
        durability->rebuilding = keyspace_has_lost_data(env->keyspace);
        (void)snprintf(durability->reason, sizeof(durability->reason),
                       "the node is merging what the other replicas have left");
        node_env_log(env, LOG_WARNING,
                     "recover: an operator has accepted the data loss, so this data directory is "
                     "treated as complete (store epoch %u)",
                     epoch + 1);
    } else if (keyspace_has_lost_data(env->keyspace)) {
        durability->rebuilding = true;
        durability->is_unsynced = keyspace_loss_is_unsynced(env->keyspace);
        (void)snprintf(durability->reason, sizeof(durability->reason),
                       "a rebuild was in progress when the node stopped");
        node_env_log(env, LOG_WARNING, "still rebuilding: %s. %s", durability->reason,
                     advice(durability));
    }
}
