/* quorum/anti_entropy/pull.c - anti-entropy: requests the writes that this node has missed, and
 * merges the responses.
 *
 * If a replica reports dots that this node still lacks after a grace period, the node has missed
 * writes. It sends its dot set, and the replica responds with the keys of the missing dots from its
 * dot log, each key once (DottedDB, section 4.2). Many pulls are open at a time so that a returning
 * node catches up quickly, but fewer while clients keep the node busy. A long catch-up is
 * also limited to a share of the time (env/throttle.h). */
#include "quorum/anti_entropy/pull.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/anti_entropy/exchange.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/deferred.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/record/denial.h"
#include "quorum/replica/lost_record.h"
#include "quorum/transfer/catch_up.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/range_tombstone.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/vnodes.h"

enum {
    PULL_GRACE_MS = 1500,    /* Writes that were in flight have arrived by then. */
    OVERDUE_MS = 3000,       /* A pull has repaired a small loss by then. */
    PULLS_OPEN_MAX = 32,     /* The pulls that may await their last response. */
    PULLS_OPEN_BUSY_MAX = 8, /* The limit while the node is busy. */
    BUSY_REQUESTS = 64,      /* The node is busy with this many requests in flight. */
    PULL_TIMEOUT_MS = 3000,
    ANY_REGION_ROUNDS = 11,  /* A prime above N, so that the rotation reaches every replica. */
    PACED_WRITES_MIN = 4096, /* A node that lacks fewer writes ignores the throttle. */
    LOGGED_BUCKETS = 1024,
    PRELOAD_BYTES_MAX = 1024 * 1024,
};

/* -- Requests. */

/* Begin a partition transfer if no live replica that has the missing dots can supply their writes.
 * If only their logs are too short, the vnode keeps counting toward quorums. If a write has left no
 * trace, some replica may have lost data, and the vnode counts toward none until the transfer ends.
 */
static void begin_transfer_if_needed(struct anti_entropy *anti_entropy, uint16_t index)
{
    struct env *env = anti_entropy->env;
    struct vnode *partition = &anti_entropy->vnodes->partitions[index];
    struct pull_state *pull = &anti_entropy->pulls[index];
    unsigned count;
    const uint16_t *replicas = replicas_of(env, index, &count);

    ASSERT(env->replicas[index].self >= 0);
    uint32_t unable = pull->truncated_by | pull->unverified;
    bool is_suspect = pull->unverified != 0;

    if (vnode_is_excluded(anti_entropy->vnodes, index) ||
        handoff_is_joining(anti_entropy->vnodes, index) ||
        (vnode_is_behind(anti_entropy->vnodes, index) && !is_suspect)) {
        return;
    }
    for (unsigned i = 0; i < count; i++) {
        bool has_missing = replicas[i] != env->options.self && partition->report_valid[i] &&
                           member_is_live(env, replicas[i]) &&
                           !dotset_covers(&partition->vector, &partition->reports[i]);
        if (has_missing && !mask_has(unable, i)) {
            return;
        }
    }
    env->stats.anti_entropy_unverified += is_suspect;
    catch_up_begin(anti_entropy->transfers, index,
                   is_suspect ? &KIND_SUSPECT_CATCH_UP : &KIND_CATCH_UP, unable);
}

/* Begin to await the dots of the present reports, unless earlier ones are still missing. */
static void update_awaited(struct anti_entropy *anti_entropy, uint16_t index, bool lacks)
{
    const struct replica_list *replicas = &anti_entropy->env->replicas[index];
    const struct vnode *partition = &anti_entropy->vnodes->partitions[index];
    struct pull_state *pull = &anti_entropy->pulls[index];

    if (lacks && pull->awaited_ns != 0 && !dotset_covers(&partition->vector, &pull->awaited)) {
        return;
    }
    dotset_release(&pull->awaited);
    dotset_init(&pull->awaited);
    pull->awaited_ns = lacks ? anti_entropy->env->now.ns : 0;
    for (unsigned i = 0; lacks && i < replicas->count; i++) {
        if ((int)i != replicas->self && partition->report_valid[i]) {
            dotset_join(&pull->awaited, &partition->reports[i]);
        }
    }
}

bool pull_is_overdue(const struct anti_entropy *anti_entropy, uint16_t index)
{
    uint64_t since_ns = anti_entropy->pulls[index].awaited_ns;

    return since_ns != 0 && anti_entropy->env->now.ns - since_ns >= OVERDUE_MS * NS_PER_MS &&
           !handoff_is_joining(anti_entropy->vnodes, index) &&
           !vnode_is_excluded(anti_entropy->vnodes, index);
}

uint64_t pull_update_lag(struct anti_entropy *anti_entropy, uint16_t index)
{
    struct env *env = anti_entropy->env;
    struct vnode *partition = &anti_entropy->vnodes->partitions[index];
    struct pull_state *pull = &anti_entropy->pulls[index];
    unsigned count;
    const uint16_t *replicas = replicas_of(env, index, &count);
    bool lacks = false;
    uint64_t missing = 0;

    ASSERT(count <= VNODE_REPLICAS_MAX);
    /* A dot set shrinks only when its reports are discarded, so it keeps covering the same ones. */
    if (!partition->lags && !partition->has_new_report &&
        (pull->truncated_by | pull->unverified | pull->doubted) == 0) {
        return 0;
    }
    for (unsigned i = 0; i < count; i++) {
        if (replicas[i] == env->options.self || !partition->report_valid[i]) {
            continue;
        }
        if (dotset_covers(&partition->vector, &partition->reports[i])) {
            pull->missing_since_ns[i] = 0;
            mask_remove(&pull->truncated_by, i);
            continue;
        }
        lacks = true;
        missing = MAX(missing, dotset_missing_count(&partition->reports[i], &partition->vector));
        if (pull->missing_since_ns[i] == 0) {
            pull->missing_since_ns[i] = env->now.ns;
        }
    }
    if (!lacks) {
        pull->unverified = 0;
        pull->doubted = 0;
    }
    update_awaited(anti_entropy, index, lacks);
    vnode_set_lags(partition, lacks);
    return missing;
}

static bool is_paced(const struct anti_entropy *anti_entropy)
{
    return anti_entropy->missing >= PACED_WRITES_MIN;
}

/* Return true if a request may be sent now. Otherwise pull_request is called again later. */
static bool may_pull(struct anti_entropy *anti_entropy)
{
    struct env *env = anti_entropy->env;
    uint64_t retry_ns;

    if (!disk_space_here(env, false) || env->members[env->options.self].is_withdrawn ||
        env->write_stall == WRITE_STALL_STOPPED) {
        return false;
    }
    if (!is_paced(anti_entropy) || throttle_permits(env, &anti_entropy->stream, &retry_ns)) {
        return true;
    }
    timer_set_by(env->background, &anti_entropy->pull_timer, retry_ns);
    return false;
}

/* Return true unless the vnode is being rebuilt, deleted or filled. A rebuild that has begun with a
 * fill is an exception, because its dot set describes its records. */
static bool may_apply_pulls(const struct vnodes *vnodes, uint16_t index)
{
    return !vnode_is_filling(vnodes, index) &&
           (!vnode_is_untrusted(vnodes, index) || vnode_follows_fill(vnodes, index));
}

/* Return false if the vnode is no replica, or a transfer is copying the whole partition. */
static bool takes_pulls(const struct anti_entropy *anti_entropy, uint16_t index)
{
    const struct vnodes *vnodes = anti_entropy->vnodes;

    return anti_entropy->env->replicas[index].self >= 0 && may_apply_pulls(vnodes, index) &&
           (!handoff_is_joining(vnodes, index) || vnode_follows_fill(vnodes, index));
}

static void set_paused(struct anti_entropy *anti_entropy, struct pull_state *pull, bool is_paused)
{
    anti_entropy->pulls_paused -= pull->is_paused;
    anti_entropy->pulls_paused += is_paused;
    pull->is_paused = is_paused;
}

/* Open a pull, or restart its timeout. A continuation may be requested after it has timed out. */
static void pull_open(struct anti_entropy *anti_entropy, struct pull_state *pull)
{
    anti_entropy->pulls_open += pull->requested_ns == 0;
    pull->requested_ns = anti_entropy->env->now.ns;
}

static void pull_close(struct anti_entropy *anti_entropy, struct pull_state *pull)
{
    ASSERT(pull->requested_ns != 0);
    ASSERT(anti_entropy->pulls_open > 0);
    set_paused(anti_entropy, pull, false);
    pull->requested_ns = 0;
    anti_entropy->pulls_open--;
}

static void send_pull(struct anti_entropy *anti_entropy, uint16_t index, uint16_t replica)
{
    struct message_vector vector = {.partition = index,
                                    .vector = anti_entropy->vnodes->partitions[index].vector};
    struct message message = {.type = MESSAGE_PULL, .partition = index, .pull.vector = &vector};

    ASSERT(may_apply_pulls(anti_entropy->vnodes, index));
    set_paused(anti_entropy, &anti_entropy->pulls[index], false);
    pull_open(anti_entropy, &anti_entropy->pulls[index]);
    anti_entropy->pulls[index].arrived_ns = 0;
    anti_entropy->pulls[index].is_second_opinion = anti_entropy->pulls[index].doubted != 0;
    if (is_paced(anti_entropy)) {
        throttle_begin(anti_entropy->env, &anti_entropy->stream);
        message.pull.units_max = throttle_step_lookups(anti_entropy->env, UINT32_MAX);
    }
    send_message(anti_entropy->env, replica, &message);
}

/* Return true if this vnode has lacked dots of `replica` for longer than the grace period. */
static bool is_overdue(const struct env *env, const struct pull_state *pull, unsigned replica)
{
    uint64_t since_ns = pull->missing_since_ns[replica];

    return since_ns != 0 && env->now.ns - since_ns >= PULL_GRACE_MS * NS_PER_MS;
}

/* Return the live replicas whose dots this vnode has lacked for longer than the grace period. In
 * most rounds, other regions are left out if this one can supply some dots. */
static uint32_t overdue_sources(const struct anti_entropy *anti_entropy, uint16_t index)
{
    const struct env *env = anti_entropy->env;
    const struct vnode *partition = &anti_entropy->vnodes->partitions[index];
    const struct pull_state *pull = &anti_entropy->pulls[index];
    const struct replica_list *replicas = &env->replicas[index];
    uint32_t sources = 0;

    for (unsigned i = 0; i < replicas->count; i++) {
        if (is_overdue(env, pull, i) && member_is_live(env, replicas->members[i]) &&
            !dotset_covers(&partition->vector, &partition->reports[i])) {
            mask_add(&sources, i);
        }
    }
    /* A replica whose log is too short is never asked, so it cannot give a second opinion. */
    if (!pull->is_second_opinion && (sources & ~(pull->doubted | pull->truncated_by)) != 0) {
        sources &= ~pull->doubted;
    }
    bool stays = (sources & replicas->local & ~(pull->truncated_by | pull->unverified)) != 0 &&
                 anti_entropy->vnodes->round % ANY_REGION_ROUNDS != 0;
    return stays ? sources & replicas->local : sources;
}

/* Pull from one of those replicas. */
static void pull_partition(struct anti_entropy *anti_entropy, uint16_t index)
{
    struct pull_state *pull = &anti_entropy->pulls[index];
    unsigned count;
    const uint16_t *replicas = replicas_of(anti_entropy->env, index, &count);
    uint32_t sources = overdue_sources(anti_entropy, index);

    ASSERT(pull->requested_ns == 0);
    if (sources == 0 || !takes_pulls(anti_entropy, index)) {
        return;
    }
    for (unsigned step = 0; step < count; step++) {
        /* Rotate through the replicas, because one may be unable to read the records. */
        unsigned i = (unsigned)((step + anti_entropy->vnodes->round) % count);
        if (!mask_has(sources, i)) {
            continue;
        }
        if (mask_has(pull->truncated_by, i)) {
            begin_transfer_if_needed(anti_entropy, index);
            continue; /* Another replica's log may still have the writes. */
        }
        send_pull(anti_entropy, index, replicas[i]);
        return;
    }
}

/* Return true if a pull is in flight. A pull that has timed out is closed. */
static bool is_open(struct anti_entropy *anti_entropy, struct pull_state *pull)
{
    uint64_t timeout_ns = PULL_TIMEOUT_MS * NS_PER_MS;

    if (pull->requested_ns != 0 && !pull->is_paused &&
        anti_entropy->env->now.ns - pull->requested_ns >= timeout_ns) {
        pull_close(anti_entropy, pull);
    }
    return pull->requested_ns != 0;
}

void pull_on_transit(struct anti_entropy *anti_entropy, uint16_t index)
{
    if (index < anti_entropy->env->options.partitions_count &&
        anti_entropy->pulls[index].requested_ns != 0) {
        anti_entropy->pulls[index].requested_ns = anti_entropy->env->now.ns;
    }
}

/* Ask `source` for more. A pull that has to wait stays open, so that few partitions are in progress
 * at a time: each has gaps in its dot set, and log entries in the memory of its source. */
static void pull_continue(struct anti_entropy *anti_entropy, uint16_t index, uint16_t source)
{
    struct pull_state *pull = &anti_entropy->pulls[index];

    if (may_pull(anti_entropy)) {
        send_pull(anti_entropy, index, source);
        return;
    }
    pull_open(anti_entropy, pull);
    set_paused(anti_entropy, pull, true);
    pull->source = source;
}

static void resume_paused(struct anti_entropy *anti_entropy)
{
    struct env *env = anti_entropy->env;

    for (uint32_t p = 0; p < env->options.partitions_count && anti_entropy->pulls_paused > 0; p++) {
        struct pull_state *pull = &anti_entropy->pulls[p];
        if (!pull->is_paused) {
            continue;
        }
        if (takes_pulls(anti_entropy, (uint16_t)p) &&
            replica_index(env, (uint16_t)p, pull->source) >= 0 &&
            member_is_live(env, pull->source)) {
            pull_continue(anti_entropy, (uint16_t)p, pull->source);
        } else {
            pull_close(anti_entropy, pull);
        }
    }
}

void pull_request(struct anti_entropy *anti_entropy)
{
    struct env *env = anti_entropy->env;
    uint32_t partitions = env->options.partitions_count;
    bool busy = env->requests_in_flight >= BUSY_REQUESTS;
    uint32_t open_max = busy ? PULLS_OPEN_BUSY_MAX : PULLS_OPEN_MAX;

    /* Lost pulls may occupy all slots, so close those that have timed out. */
    bool full = anti_entropy->pulls_open >= open_max && !MUTANT(lost_exchange_not_retried);
    for (uint32_t p = 0; p < partitions && full; p++) {
        (void)is_open(anti_entropy, &anti_entropy->pulls[p]);
    }
    for (uint32_t i = 0;
         i < partitions && anti_entropy->pulls_open < open_max && may_pull(anti_entropy); i++) {
        uint32_t p = anti_entropy->pull_cursor;
        anti_entropy->pull_cursor = (p + 1) % partitions;
        if (!is_open(anti_entropy, &anti_entropy->pulls[p])) {
            pull_partition(anti_entropy, (uint16_t)p);
        }
    }
    resume_paused(anti_entropy);
}

/* Close a pull after its last response, and start another. */
static void pull_end(struct anti_entropy *anti_entropy, struct pull_state *pull)
{
    if (pull->requested_ns != 0) {
        pull_close(anti_entropy, pull);
        pull_request(anti_entropy);
    }
}

/* -- Responses. */

/* The logged dots of a response, chained by the hash of their keys. A link is an index + 1. */
struct logged_index {
    uint32_t first[LOGGED_BUCKETS];
    uint32_t *next;
};

static uint32_t bucket_of(const struct env *env, struct bytes key)
{
    return (uint32_t)(hash_seeded(key, env->options.hash_seed) % LOGGED_BUCKETS);
}

static const struct logged_index *index_logged(struct env *env, const struct message *response)
{
    struct logged_index *index = arena_alloc_zero(&env->step, sizeof(*index));

    index->next = ARENA_ARRAY(&env->step, uint32_t, response->pull_response.logged_count);
    for (uint32_t i = response->pull_response.logged_count; i > 0; i--) {
        uint32_t *first = &index->first[bucket_of(env, response->pull_response.logged[i - 1].key)];
        index->next[i - 1] = *first;
        *first = i;
    }
    return index;
}

/* Return true if the response omits a value that the vnode has not applied, because the vnode has
 * lost writes since the request. */
static bool omits_unknown_value(const struct vnode *partition, const struct message *response)
{
    for (uint32_t i = 0; i < response->pull_response.keys_count; i++) {
        const struct message_key *key = &response->pull_response.keys[i];
        for (uint32_t j = 0; j < key->versions_count; j++) {
            if (key->versions[j].payload_absent &&
                !dotset_has(&partition->vector, key->versions[j].dot)) {
                return true;
            }
        }
    }
    return false;
}

/* Add the dot of a write whose effect has been merged into `object`. The dots that it has replaced
 * may come in a later response, or from a stale replica, so they are residual until then. */
static void add_dot(struct anti_entropy *anti_entropy, uint16_t index,
                    const struct message_logged *write, struct object *object)
{
    struct vnode *partition = &anti_entropy->vnodes->partitions[index];

    ASSERT(partition_of_key(anti_entropy->env, write->key) == index);
    if (!vnode_add_dot(anti_entropy->vnodes, index, write->dot, write->key, write->replaced,
                       write->replaced_count)) {
        return;
    }
    vnode_recheck_tombstones(partition);
    for (uint32_t i = 0; i < write->replaced_count; i++) {
        /* The merge has already decided about the versions that the record held. */
        if (object_find(object, write->replaced[i]) == NULL) {
            object_drop(object, write->replaced[i], &anti_entropy->env->step);
        }
    }
}

/* Return true if the sender's disk may have lost a part of this key (compare health_may_lack). */
static bool may_lack(const struct message *response, const struct message_key *key)
{
    const struct version *only = key->versions;

    return response->pull_response.may_lack && !MUTANT(suspect_replica_trusted) &&
           (key->versions_count != 1 || only->kind > VERSION_VALUE ||
            (only->flags & VERSION_CAUSAL) != 0);
}

/* Return true if the sender's disk may have lost a successor of the key's only version: its log has
 * a new write to the key, other than that version and the earlier writes of the same actor. */
static bool may_lack_successor(const struct vnode *partition, const struct message *response,
                               const struct logged_index *index, uint32_t first,
                               const struct message_key *key)
{
    if (!response->pull_response.may_lack || key->versions_count != 1 ||
        MUTANT(suspect_replica_trusted)) {
        return false;
    }
    struct dot held = key->versions[0].dot;
    for (uint32_t i = first; i != 0; i = index->next[i - 1]) {
        const struct message_logged *logged = &response->pull_response.logged[i - 1];
        if (bytes_equal(logged->key, key->key) && !dotset_has(&partition->vector, logged->dot) &&
            (logged->dot.actor != held.actor || logged->dot.counter > held.counter)) {
            return true;
        }
    }
    return false;
}

/* Return true if the sender has nothing for a key of which this node holds siblings. Either they
 * were replaced and then deleted, or the sender has silently lost the record. */
static bool omits_siblings(const struct message_key *key, const struct object *own)
{
    bool causal = false, deleted = false;

    for (uint32_t i = 0; i < own->versions_count; i++) {
        const struct version *version = &own->versions[i];
        deleted = deleted || version->kind == VERSION_TOMBSTONE;
        /* Each replica collects a range tombstone in its own time. */
        causal = causal || ((version->flags & VERSION_CAUSAL) != 0 &&
                            version->kind != VERSION_RANGE_TOMBSTONE);
    }
    return key->versions_count == 0 && key->residual_count == 0 && causal && !deleted &&
           !MUTANT(empty_record_drops_siblings);
}

/* Return the sender's versions, plus the local versions that the sender must have lost. A version
 * that is absent without explanation was not deleted: its tombstone would have reached this node
 * before the sender collected it (record/denial.h). If the sender may have lost data (`lacks`), its
 * siblings do not prove that a local sibling was replaced. A vnode that is being rebuilt may have
 * lost that tombstone, and so cannot draw these conclusions. */
static struct object effective_versions(struct anti_entropy *anti_entropy,
                                        const struct message *response,
                                        const struct message_key *key, const struct object *own,
                                        bool lacks)
{
    struct object held = {
        .versions = ARENA_ARRAY(&anti_entropy->env->step, struct version,
                                key->versions_count + own->versions_count),
    };

    for (uint32_t i = 0; i < key->versions_count; i++) {
        struct dot dot = key->versions[i].dot;
        /* A dot that a chunk has already merged counts as applied (model/catch_up_model.py). */
        if (object_find(own, dot) != NULL ||
            !vnode_transfer_covers(anti_entropy->vnodes, response->partition, key->key, dot)) {
            held.versions[held.versions_count++] = key->versions[i];
        }
    }
    const struct message_key listed = {key->key, held.versions, held.versions_count, key->residual,
                                       key->residual_count};
    bool is_untrusted = vnode_is_untrusted(anti_entropy->vnodes, response->partition);
    for (uint32_t i = 0; i < own->versions_count; i++) {
        const struct version *version = &own->versions[i];
        bool plain = ((version->flags & VERSION_CAUSAL) == 0 || lacks) &&
                     (version->flags & VERSION_IMPLIED) == 0 && version->kind != VERSION_TOMBSTONE;
        if (plain && !is_untrusted && version_may_be_lost(version, &listed, lacks, NULL)) {
            held.versions[held.versions_count++] = *version;
        }
    }
    ASSERT(held.versions_count <= key->versions_count + own->versions_count);
    return held;
}

/* Return true if the sender has applied `dot` but shows no trace of it, and this node knows of no
 * delete. Tombstones stay until all replicas have them, so the sender may have lost the record. */
static bool is_unexplained(const struct message_key *key, const struct object *own, struct dot dot)
{
    bool explained =
        key->versions_count > 0 || key->residual_count > 0 || object_residual_has(own, dot);

    for (uint32_t i = 0; i < own->versions_count && !explained; i++) {
        explained = own->versions[i].kind == VERSION_TOMBSTONE ||
                    range_tombstone_includes(&own->versions[i], dot);
    }
    return !explained && !MUTANT(silent_loss_as_delete);
}

/* Merge one key, and add the dots that its versions and the sender's log name for it. Return false
 * if some dots were left for another replica to supply. `last_source` means that no other replica
 * is left to ask.
 *
 * For example, n1 has missed the write A of a key, and the write B that replaced it. It pulls from
 * n2, which sends the version B and the log entries of both. n1 stores B and adds both dots, so it
 * will ignore A if that arrives late. If n2 may have lost versions of the key, n1 adds neither dot.
 * The dots are then still missing when n1 pulls from n3, which sends the key again. */
static bool merge_key(struct anti_entropy *anti_entropy, const struct message *response,
                      const struct logged_index *index, const struct message_key *key,
                      const struct object *before, bool last_source)
{
    struct env *env = anti_entropy->env;
    struct vnode *partition = &anti_entropy->vnodes->partitions[response->partition];
    struct object object = object_clone(before, &env->step);
    uint32_t first = index->first[bucket_of(env, key->key)];
    /* If the sender may have lost versions, add none of its dots. With those dots in the dot set,
     * no other replica would send the key. */
    bool omitted = !last_source && omits_siblings(key, before);
    bool lacks =
        omitted || (!last_source && (may_lack(response, key) ||
                                     may_lack_successor(partition, response, index, first, key)));
    bool merged_all = !lacks;

    ASSERT(partition_of_key(env, key->key) == response->partition);
    for (uint32_t i = 0; i < key->versions_count; i++) {
        hlc_observe(env, key->versions[i].timestamp);
    }
    lost_record_on_versions(anti_entropy->health, response->partition, before, key->versions,
                            key->versions_count);
    const struct object held =
        effective_versions(anti_entropy, response, key, before, omitted || may_lack(response, key));
    vnode_join_key(partition, &object, &response->pull_response.vector->vector, held.versions,
                   held.versions_count, key->residual, key->residual_count, &env->step);
    if (!MUTANT(undo_vector_saved_late)) {
        undo_on_versions(&anti_entropy->store->undo, key->key, &object);
    }
    for (uint32_t i = first; i != 0; i = index->next[i - 1]) {
        const struct message_logged *logged = &response->pull_response.logged[i - 1];
        if (!bytes_equal(logged->key, key->key)) {
            continue;
        }
        /* A log entry omits the replaced dots that precede it in the log. After one dot is left
         * out, the later ones must therefore be left out too. */
        merged_all = merged_all && (last_source || !is_unexplained(key, before, logged->dot));
        if (merged_all) {
            add_dot(anti_entropy, response->partition, logged, &object);
        }
    }
    /* A version may be ahead of the log entries in an incomplete response, and so may the siblings
     * that it has replaced. With its dot but without theirs, this vnode would accept them later.
     * For the same reason its dot follows theirs in this vnode's log. */
    if (response->pull_response.complete) {
        for (uint32_t i = 0; i < key->versions_count; i++) {
            /* A version whose write the sender has not applied is of unknown ancestry. */
            bool implied = (key->versions[i].flags & VERSION_IMPLIED) != 0;
            if (!lacks && !implied &&
                dotset_has(&response->pull_response.vector->vector, key->versions[i].dot)) {
                const struct message_logged write = {.dot = key->versions[i].dot, .key = key->key};
                add_dot(anti_entropy, response->partition, &write, &object);
            }
        }
    }
    vnode_prune_residual(partition, &object);
    store_save(anti_entropy->store, key->key, &object, before);
    return merged_all;
}

/* -- Outdated records.
 *
 * A disk can return an earlier state of a record. With the dots of the later writes in its dot set,
 * this vnode would accept them from no other replica, and would confirm that they were replaced.
 * Concurrent writes leave the same signs, so a doubtful key is merely left to the next response,
 * which comes from another replica. */

/* Return true if the write of `version` can have replaced that of another actor. */
static bool replaces_others(const struct version *version)
{
    return version->kind != VERSION_COUNTER || (version->flags & VERSION_COMPACTED) != 0;
}

/* Return true if the sender has logged a write to the key that nothing later in its record accounts
 * for. `first` begins the key's chain in `index`.
 *
 * For example, n1 pulls from n2, whose log has the write B of a key. If the record that n2 sends
 * holds B, or a later write, all is well. If it holds only the earlier version A, then the disk of
 * n2 may have returned an outdated record, and the result is true. */
static bool omits_logged_write(const struct vnode *partition, const struct message *response,
                               const struct logged_index *index, uint32_t first,
                               const struct message_key *key, const struct object *own)
{
    unsigned unlogged = 0; /* The new versions that come after all entries of the response. */
    bool omits = false;

    for (uint32_t i = 0; i < key->versions_count; i++) {
        const struct version *version = &key->versions[i];
        if ((version->flags & VERSION_IMPLIED) != 0) {
            return false;
        }
        unlogged += replaces_others(version) && !dotset_has(&partition->vector, version->dot);
    }
    for (uint32_t i = first; i != 0; i = index->next[i - 1]) {
        const struct message_logged *logged = &response->pull_response.logged[i - 1];
        if (!bytes_equal(logged->key, key->key) || dotset_has(&partition->vector, logged->dot)) {
            continue;
        }
        const struct version *held = NULL;
        /* The record has this write, or a later one of its actor. A collection that has arrived
         * here without replacing the write need not include it. */
        bool is_shown = false;
        for (uint32_t j = 0; j < key->versions_count; j++) {
            struct dot dot = key->versions[j].dot;
            if (dot_equal(dot, logged->dot)) {
                held = &key->versions[j];
            }
            is_shown |= dot.actor == logged->dot.actor && dot.counter >= logged->dot.counter &&
                        (key->versions[j].kind != VERSION_CONVERGENT ||
                         !dotset_has(&partition->vector, dot));
        }
        if (held != NULL ? replaces_others(held) : object_residual_has(own, logged->dot)) {
            unlogged -= held != NULL && unlogged > 0;
            omits = false;
        } else {
            omits = omits || !is_shown;
        }
    }
    return omits && unlogged == 0;
}

/* Return true if the sender lacks `sibling`, and holds an earlier version that is obsolete here. */
static bool holds_predecessor(const struct vnode *partition, const struct message_key *key,
                              const struct object *own, const struct version *sibling)
{
    bool found = false;

    for (uint32_t i = 0; i < key->versions_count; i++) {
        const struct version *version = &key->versions[i];
        if (dot_equal(version->dot, sibling->dot)) {
            return false;
        }
        found = found || (version_compare_rank(version, sibling) < 0 &&
                          dotset_has(&partition->vector, version->dot) &&
                          object_find(own, version->dot) == NULL);
    }
    return found;
}

/* Return true if the sender lacks a local sibling although none of the versions that it has since
 * got outranks it, or although it still has an earlier version that was replaced here. */
static bool omits_own_sibling(const struct vnode *partition, const struct message *response,
                              const struct message_key *key, const struct object *own)
{
    for (uint32_t i = 0; i < own->versions_count; i++) {
        const struct version *version = &own->versions[i];
        if (version->kind == VERSION_VALUE && (version->flags & VERSION_CAUSAL) != 0 &&
            dotset_has(&response->pull_response.vector->vector, version->dot) &&
            (version_may_be_lost(version, key, false /* may_lack */, &partition->vector) ||
             holds_predecessor(partition, key, own, version))) {
            return true;
        }
    }
    return false;
}

/* Return true if a live replica besides the sender has reported all writes to the key that the
 * response shows. */
static bool has_other_source(const struct anti_entropy *anti_entropy, int sender,
                             const struct message *response, const struct message_key *key)
{
    const struct vnode *partition = &anti_entropy->vnodes->partitions[response->partition];
    const struct replica_list *replicas = &anti_entropy->env->replicas[response->partition];
    uint32_t unable =
        anti_entropy->pulls[response->partition].truncated_by | mask_of((unsigned)sender);
    bool found = false;

    for (unsigned i = 0; i < replicas->count && !found; i++) {
        found = !mask_has(unable, i) && partition->report_valid[i] &&
                member_is_live(anti_entropy->env, replicas->members[i]);
        for (uint32_t j = 0; j < key->versions_count && found; j++) {
            found = dotset_has(&partition->reports[i], key->versions[j].dot);
        }
        for (uint32_t j = 0; j < response->pull_response.logged_count && found; j++) {
            const struct message_logged *logged = &response->pull_response.logged[j];
            found = !bytes_equal(logged->key, key->key) ||
                    dotset_has(&partition->reports[i], logged->dot);
        }
    }
    return found;
}

/* Return true if the sender's record may be outdated, and another replica can be asked instead. */
static bool is_doubtful(const struct anti_entropy *anti_entropy, int sender,
                        const struct message *response, const struct logged_index *index,
                        const struct message_key *key, const struct object *own)
{
    const struct vnode *partition = &anti_entropy->vnodes->partitions[response->partition];
    uint32_t first = index->first[bucket_of(anti_entropy->env, key->key)];

    /* merge_key has the rules for an empty record. */
    return key->versions_count > 0 && !anti_entropy->pulls[response->partition].is_second_opinion &&
           (omits_logged_write(partition, response, index, first, key, own) ||
            omits_own_sibling(partition, response, key, own)) &&
           has_other_source(anti_entropy, sender, response, key) &&
           !MUTANT(outdated_sender_believed);
}

/* -- Merging a response. */

/* Return true if all other replicas have already failed to explain a missing write. */
static bool is_last_source(const struct anti_entropy *anti_entropy, uint16_t index, int replica)
{
    const struct env *env = anti_entropy->env;
    unsigned count;
    int self = replica_index(env, index, env->options.self);

    ASSERT(self >= 0);
    ASSERT(replica >= 0);
    (void)replicas_of(env, index, &count);
    uint32_t tried = anti_entropy->pulls[index].unverified | mask_of((unsigned)replica) |
                     mask_of((unsigned)self) | env->replicas[index].lost;
    return (unsigned)__builtin_popcount(tried) == count;
}

/* Return true if every other replica is live and has reported its dot set. */
static bool all_have_reported(const struct anti_entropy *anti_entropy, uint16_t index)
{
    const struct env *env = anti_entropy->env;
    unsigned count;
    const uint16_t *replicas = replicas_of(env, index, &count);

    for (unsigned i = 0; i < count; i++) {
        if (replicas[i] != env->options.self && !replica_is_lost(env, index, i) &&
            (!member_is_live(env, replicas[i]) ||
             !anti_entropy->vnodes->partitions[index].report_valid[i])) {
            return false;
        }
    }
    return true;
}

/* Return true if the sender has dots that this vnode still lacks. A response may be stale, for
 * example after waiting for a disk read. */
static bool has_new_dots(const struct vnode *partition, const struct message *response)
{
    return !dotset_covers(&partition->vector, &response->pull_response.vector->vector);
}

/* Continue with the rest of a response whose first key cannot be read locally. */
static void skip_unreadable(struct anti_entropy *anti_entropy, uint16_t from,
                            const struct message *response)
{
    struct message rest = *response;

    ASSERT(response->pull_response.keys_count > 0);
    rest.pull_response.keys++;
    rest.pull_response.keys_count--;
    pull_on_response(anti_entropy, from, &rest);
}

static void on_load(void *context, const struct load_waiter *waiter, struct bytes key, enum err err)
{
    struct anti_entropy *anti_entropy = context;

    (void)key;
    if (err == OK) {
        dispatch_again(anti_entropy->env, waiter->from, waiter->message);
    } else {
        anti_entropy->env->stats.outcome_corrupt++;
        skip_unreadable(anti_entropy, waiter->from, waiter->message);
    }
}

/* Continue or end a pull whose response is merged. `progressed` means that it has added dots. */
static void on_merged(struct anti_entropy *anti_entropy, uint16_t from,
                      const struct message *response, bool progressed)
{
    struct env *env = anti_entropy->env;
    const struct vnode *partition = &anti_entropy->vnodes->partitions[response->partition];
    struct pull_state *pull = &anti_entropy->pulls[response->partition];
    int replica = replica_index(env, response->partition, from);

    ASSERT(replica >= 0);
    if (is_paced(anti_entropy)) {
        throttle_charge(env, pull->arrived_ns);
        throttle_end(&anti_entropy->stream, pull->merged_bytes / 1024);
    }
    pull->arrived_ns = 0;
    pull->merged_bytes = 0;
    if (response->pull_response.log_truncated && has_new_dots(partition, response)) {
        mask_add(&pull->truncated_by, (unsigned)replica);
        begin_transfer_if_needed(anti_entropy, response->partition);
    }
    /* A push (transfer/push.h) does not wait for the grace period. Its writes may still be in
     * flight from a replica that has yet to report them. A sender that already suspects a loss
     * would refuse the transfer. Its scrub either clears it, or has its dot set discarded. */
    if (!progressed && !response->pull_response.may_lack &&
        mask_has(pull->unverified, (unsigned)replica) && is_overdue(env, pull, (unsigned)replica) &&
        has_new_dots(partition, response) && all_have_reported(anti_entropy, response->partition)) {
        /* The other replicas lack the dots, or their logs do. */
        begin_transfer_if_needed(anti_entropy, response->partition);
    }
    if (pull->is_second_opinion && response->pull_response.complete) {
        pull->doubted = 0;
    }
    if (!response->pull_response.complete && response->pull_response.keys_count > 0 && progressed &&
        (pull->doubted == 0 || pull->is_second_opinion)) {
        pull_continue(anti_entropy, response->partition, from);
        return;
    }
    if (pull->missing_since_ns[replica] != 0) {
        /* The sender has listed all that it can. Wait a grace period before pulling the rest. */
        pull->missing_since_ns[replica] = env->now.ns;
    }
    pull_end(anti_entropy, pull);
}

void pull_on_response(struct anti_entropy *anti_entropy, uint16_t from,
                      const struct message *response)
{
    struct env *env = anti_entropy->env;
    struct vnode *partition = &anti_entropy->vnodes->partitions[response->partition];
    struct pull_state *pull = &anti_entropy->pulls[response->partition];

    int replica = replica_index(env, response->partition, from);
    if (response->pull_response.vector == NULL || replica < 0 ||
        !may_apply_pulls(anti_entropy->vnodes, response->partition) ||
        replica_index(env, response->partition, env->options.self) < 0 ||
        omits_unknown_value(partition, response)) {
        return;
    }
    if (pull->arrived_ns == 0) { /* The function runs again after each disk read. */
        pull->arrived_ns = env->now.ns;
    }
    const struct logged_index *index = index_logged(env, response);
    bool last_source = is_last_source(anti_entropy, response->partition, replica);
    uint64_t version = partition->vector_version;
    for (uint32_t i = 0; i < response->pull_response.keys_count; i++) {
        /* The remainder, in case this key must be read from the disk. */
        struct message rest = *response;
        const struct load_waiter waiter = {
            .on_load = on_load, .context = anti_entropy, .from = from, .message = &rest};
        struct object object;
        uint64_t sequence;
        rest.pull_response.keys = &response->pull_response.keys[i];
        rest.pull_response.keys_count = response->pull_response.keys_count - i;
        if (partition_of_key(env, response->pull_response.keys[i].key) != response->partition) {
            return; /* No correct member sends this. */
        }
        if (!store_peek(anti_entropy->store, rest.pull_response.keys->key, &object, &sequence)) {
            preload_keys(anti_entropy->store, rest.pull_response.keys,
                         rest.pull_response.keys_count, PRELOAD_BYTES_MAX, &waiter);
            return;
        }
        const struct message_key *key = &response->pull_response.keys[i];
        if (is_doubtful(anti_entropy, replica, response, index, key, &object)) {
            mask_add(&pull->doubted, (unsigned)replica);
        } else if (!merge_key(anti_entropy, response, index, key, &object, last_source) &&
                   has_new_dots(partition, response)) {
            mask_add(&pull->unverified, (unsigned)replica);
        }
        rest.pull_response.keys_count = 1;
        uint64_t bytes = message_keys_bytes(&rest);
        env->stats.anti_entropy_bytes_received += bytes;
        pull->merged_bytes += THROTTLE_LOOKUP_UNITS * 1024 + bytes;
    }
    env->stats.anti_entropy_responses_applied++;
    /* Without progress, a continuation would return the same keys. */
    on_merged(anti_entropy, from, response, partition->vector_version != version);
}
