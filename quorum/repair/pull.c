/* quorum/repair/pull.c - writes that were missed: who asks, and what is joined of the answer.
 *
 * A clock that covers dots we lack for longer than a grace period means missed writes: we send our
 * clock, the other lists the keys of its log that we lack, each once however often it was written
 * (DottedDB, section 4.2: anti-entropy). So many questions are open at a time that a returned
 * member is healed fast, and so few while clients' requests are in flight that these come first.
 */
#include "quorum/repair/pull.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/deferred.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/repair/exchange.h"
#include "quorum/replica/lost_record.h"
#include "quorum/transfer/catchup.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/status.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/vnodes.h"

enum {
    PULL_GRACE_MS = 1500,    /* In-flight deltas and acks have arrived by then. */
    PULLS_OPEN_MAX = 32,     /* Questions without a last answer: at most so many times the next. */
    PULLS_OPEN_BUSY_MAX = 8, /* While clients' requests are in flight. */
    BUSY_REQUESTS = 64,      /* So many of them. */
    PULL_TIMEOUT_MS = 3000,
};

/* -- Asking. */

/* Nobody who is there and knows what we lack has it in its log, or can show what became of it: only
 * a full sync helps, and until it has ended this vnode counts in no quorum. */
static void begin_transfer_if_needed(struct anti_entropy *anti_entropy, uint16_t index)
{
    struct env *env = anti_entropy->env;
    struct vnode *partition = &anti_entropy->vnodes->partitions[index];
    struct pull_state *pull = &anti_entropy->pulls[index];
    unsigned count;
    const uint16_t *replicas = replicas_of(env, index, &count);

    uint32_t unable = pull->truncated_by | pull->unverified;

    if (vnode_is_syncing(anti_entropy->vnodes, index)) {
        return;
    }
    for (unsigned i = 0; i < count; i++) {
        bool knows = replicas[i] != env->options.self && partition->report_valid[i] &&
                     member_is_live(env, replicas[i]) &&
                     !dotset_covers(&partition->clock, &partition->reports[i]);
        if (knows && (unable >> i & 1) == 0) {
            return;
        }
    }
    catchup_begin(anti_entropy->transfers, index, unable);
}

void pull_update_lag(struct anti_entropy *anti_entropy, uint16_t index)
{
    struct env *env = anti_entropy->env;
    struct vnode *partition = &anti_entropy->vnodes->partitions[index];
    struct pull_state *pull = &anti_entropy->pulls[index];
    unsigned count;
    const uint16_t *replicas = replicas_of(env, index, &count);
    bool lacks = false;

    for (unsigned i = 0; i < count; i++) {
        if (replicas[i] == env->options.self || !partition->report_valid[i]) {
            continue;
        }
        if (dotset_covers(&partition->clock, &partition->reports[i])) {
            pull->missing_since_ns[i] = 0;
            pull->truncated_by &= ~(1U << i);
            continue;
        }
        lacks = true;
        if (pull->missing_since_ns[i] == 0) {
            pull->missing_since_ns[i] = env->now.ns;
        }
    }
    pull->unverified = lacks ? pull->unverified : 0;
}

static void send_pull(struct anti_entropy *anti_entropy, uint16_t index, uint16_t replica)
{
    struct message_clock clock = {.partition = index,
                                  .clock = anti_entropy->vnodes->partitions[index].clock};
    struct message message = {.type = MESSAGE_PULL, .partition = index, .pull.clock = &clock};

    /* The next part of an answer may be asked for after its question was given up. */
    anti_entropy->pulls_open += anti_entropy->pulls[index].requested_ns == 0;
    anti_entropy->pulls[index].requested_ns = anti_entropy->env->now.ns;
    send_message(anti_entropy->env, replica, &message);
}

/* Ask an owner whose clock covers dots that we have been lacking for longer than the grace period.
 */
static void pull_partition(struct anti_entropy *anti_entropy, uint16_t index)
{
    struct env *env = anti_entropy->env;
    struct vnode *partition = &anti_entropy->vnodes->partitions[index];
    struct pull_state *pull = &anti_entropy->pulls[index];
    unsigned count;
    const uint16_t *replicas = replicas_of(env, index, &count);

    if (replica_index(env, index, env->options.self) < 0 ||
        vnode_is_untrusted(anti_entropy->vnodes, index) ||
        handoff_is_joining(anti_entropy->vnodes, index)) { /* Nearly everything is missing. */
        return;
    }
    for (unsigned step = 0; step < count; step++) {
        /* Another one each time: the first may be unable to read what it should list. */
        unsigned i = (unsigned)((step + anti_entropy->vnodes->round) % count);
        uint64_t since_ns = pull->missing_since_ns[i];
        if (since_ns == 0 || env->now.ns - since_ns < (uint64_t)PULL_GRACE_MS * 1000000 ||
            !member_is_live(env, replicas[i]) ||
            dotset_covers(&partition->clock, &partition->reports[i])) {
            continue;
        }
        if ((pull->truncated_by >> i & 1) != 0) {
            begin_transfer_if_needed(anti_entropy, index);
            continue; /* It has nothing that it could list: another may have. */
        }
        send_pull(anti_entropy, index, replicas[i]);
        return;
    }
}

/* A question that nobody has answered in time was lost with its connection, or who was asked is
 * gone: it is given up. */
static bool is_open(struct anti_entropy *anti_entropy, struct pull_state *pull)
{
    uint64_t timeout_ns = (uint64_t)PULL_TIMEOUT_MS * 1000000;

    if (pull->requested_ns != 0 && anti_entropy->env->now.ns - pull->requested_ns >= timeout_ns) {
        pull->requested_ns = 0;
        anti_entropy->pulls_open--;
    }
    return pull->requested_ns != 0;
}

void pull_request(struct anti_entropy *anti_entropy)
{
    struct env *env = anti_entropy->env;

    if (!disk_space_here(env, false)) {
        return; /* What would come are values. */
    }
    uint32_t partitions = env->options.partitions_count;
    bool busy = env->requests_in_flight >= BUSY_REQUESTS;
    uint32_t most = busy ? PULLS_OPEN_BUSY_MAX : PULLS_OPEN_MAX;

    /* Those that were lost may be all that there is room for. */
    bool full = anti_entropy->pulls_open >= most && !MUTANT(lost_exchange_not_retried);
    for (uint32_t p = 0; p < partitions && full; p++) {
        (void)is_open(anti_entropy, &anti_entropy->pulls[p]);
    }
    for (uint32_t i = 0; i < partitions && anti_entropy->pulls_open < most; i++) {
        uint32_t p = anti_entropy->pull_cursor;
        anti_entropy->pull_cursor = (p + 1) % partitions;
        if (!is_open(anti_entropy, &anti_entropy->pulls[p])) {
            pull_partition(anti_entropy, (uint16_t)p);
        }
    }
}

/* The last answer to a question is here: another may be asked. */
static void pull_end(struct anti_entropy *anti_entropy, struct pull_state *pull)
{
    if (pull->requested_ns != 0) {
        pull->requested_ns = 0;
        anti_entropy->pulls_open--;
        ASSERT(anti_entropy->pulls_open < anti_entropy->env->options.partitions_count);
        pull_request(anti_entropy);
    }
}

/* -- Joining the answer. */

/* What the write of a dot did to its key is here. */
static void add_dot(struct anti_entropy *anti_entropy, uint16_t index, struct dot dot,
                    struct bytes key)
{
    if (vnode_add_dot(anti_entropy->vnodes, index, dot, key)) {
        vnode_recheck_tombstones(&anti_entropy->vnodes->partitions[index]);
    }
}

/* One key is joined in one step, with the dots that its versions and the sender's log name for it:
 * an answer about one key, complete in itself. */

/* The sender's disk has lost something, and it may be a part of this: health_may_lack is the same.
 */
static bool may_lack(const struct message *response, const struct message_key *key)
{
    const struct version *only = key->versions;

    return response->pull_response.may_lack && !MUTANT(suspect_replica_trusted) &&
           (key->versions_count != 1 || only->kind > VERSION_STRING ||
            (only->flags & VERSION_CAUSAL) != 0);
}

/* The sender shows nothing of a key of which we hold siblings. They have been replaced by something
 * that was deleted since; or its record has vanished, and nothing there tells. */
static bool omits_siblings(const struct message_key *key, const struct object *own)
{
    bool causal = false, deleted = false;

    for (uint32_t i = 0; i < own->versions_count; i++) {
        deleted = deleted || own->versions[i].kind == VERSION_TOMBSTONE;
        causal = causal || (own->versions[i].flags & VERSION_CAUSAL) != 0;
    }
    return key->versions_count == 0 && key->residual_count == 0 && causal && !deleted &&
           !MUTANT(empty_record_drops_siblings);
}

/* What the sender holds, and what of ours it has lost. A plain version whose absence there nothing
 * explains was ended by a tombstone that it has collected, which would be in our clock as well, and
 * here be nothing left to end: so it was not ended (record/merge.c). Nor was a sibling by another,
 * where the sender's disk may have lost something (`lacks`). Who joins full states cannot tell. */
static struct object effective_versions(struct anti_entropy *anti_entropy,
                                        const struct message *response,
                                        const struct message_key *key, const struct object *own,
                                        bool lacks)
{
    struct object held = {
        .versions = ARENA_ARRAY(&anti_entropy->env->step, struct version,
                                key->versions_count + own->versions_count),
    };

    for (; held.versions_count < key->versions_count; held.versions_count++) {
        held.versions[held.versions_count] = key->versions[held.versions_count];
    }
    const struct object listed = held;
    bool syncing = vnode_is_syncing(anti_entropy->vnodes, response->partition);
    for (uint32_t i = 0; i < own->versions_count; i++) {
        const struct version *version = &own->versions[i];
        bool causal = (version->flags & VERSION_CAUSAL) != 0;
        bool unreliable = causal && lacks;
        bool plain = (!causal || unreliable) && (version->flags & VERSION_IMPLIED) == 0 &&
                     version->kind != VERSION_TOMBSTONE;
        bool gone =
            (object_explains(&listed, version) && !unreliable) || MUTANT(silent_loss_as_delete);
        for (uint32_t j = 0; j < key->residual_count; j++) {
            gone = gone || dot_equal(key->residual[j], version->dot);
        }
        /* Who has stored all keys anew has forgotten the clear; here some may still need it. */
        bool range_tombstones =
            version->kind == VERSION_RANGE_TOMBSTONE && !MUTANT(range_tombstone_dropped);
        if ((range_tombstones || (plain && !gone && !syncing)) &&
            object_find(&listed, version->dot) == NULL) {
            held.versions[held.versions_count++] = *version;
        }
    }
    return held;
}

/* The sender has applied the write of `dot` and shows nothing of it. It was deleted, and then we
 * would know of that, since tombstones go once all owners have them; or its record has vanished. */
static bool is_unexplained(const struct message_key *key, const struct object *own, struct dot dot)
{
    bool explained =
        key->versions_count > 0 || key->residual_count > 0 || object_residual_has(own, dot);

    for (uint32_t i = 0; i < own->versions_count && !explained; i++) {
        explained = own->versions[i].kind == VERSION_TOMBSTONE;
    }
    return !explained && !MUTANT(silent_loss_as_delete);
}

/* Join one key. Return false when something of it was left out, which another owner may know
 * better: `sure` says that none is left to be asked. */
static bool merge_key(struct anti_entropy *anti_entropy, const struct message *response,
                      const uint64_t *hashes, const struct message_key *key,
                      const struct object *before, bool last_source)
{
    struct env *env = anti_entropy->env;
    struct vnode *partition = &anti_entropy->vnodes->partitions[response->partition];
    struct object object = object_clone(before, &env->step);
    uint64_t hash = hash_xxh3(key->key);
    /* Siblings whose absence there says nothing may have been replaced by what is there: had we its
     * dots in our clock, nobody would tell us. */
    bool omitted = !last_source && omits_siblings(key, before);
    bool lacks = omitted || (!last_source && may_lack(response, key)), merged_all = !lacks;

    for (uint32_t i = 0; i < key->versions_count; i++) {
        hlc_observe(env, key->versions[i].timestamp);
    }
    lost_record_on_versions(anti_entropy->health, response->partition, before, key->versions,
                            key->versions_count);
    const struct object held =
        effective_versions(anti_entropy, response, key, before, omitted || may_lack(response, key));
    vnode_join_key(partition, &object, &response->pull_response.clock->clock, held.versions,
                   held.versions_count, key->residual, key->residual_count, &env->step);
    for (uint32_t i = 0; i < key->versions_count; i++) {
        /* One whose delta the sender has not applied is of unknown ancestry. */
        bool implied = (key->versions[i].flags & VERSION_IMPLIED) != 0;
        if (!lacks && !implied &&
            dotset_has(&response->pull_response.clock->clock, key->versions[i].dot)) {
            add_dot(anti_entropy, response->partition, key->versions[i].dot, key->key);
        }
    }
    for (uint32_t i = 0; i < response->pull_response.logged_count; i++) {
        const struct message_logged *logged = &response->pull_response.logged[i];
        if (hashes[i] != hash || !bytes_equal(logged->key, key->key)) {
            continue;
        }
        if (lacks || (!last_source && is_unexplained(key, before, logged->dot))) {
            merged_all = false;
        } else {
            add_dot(anti_entropy, response->partition, logged->dot, key->key);
        }
    }
    object_prune_residual(&object, &partition->clock);
    store_save(anti_entropy->store, key->key, &object, before);
    return merged_all;
}

/* All other owners have shown nothing of a write now: it is gone. */
static bool is_last_source(const struct anti_entropy *anti_entropy, uint16_t index, int replica)
{
    const struct env *env = anti_entropy->env;
    unsigned count;
    int self = replica_index(env, index, env->options.self);

    (void)replicas_of(env, index, &count);
    uint32_t tried = anti_entropy->pulls[index].unverified | 1U << replica | 1U << self |
                     env->replicas[index].lost;
    return (unsigned)__builtin_popcount(tried) == count;
}

/* Every other owner is there, and its clock is known: no other is left to be asked later. */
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

/* An answer can come late, as when it has waited for the pieces of a large value. What has come
 * from others by then is beyond doubt. */
static bool has_new_dots(const struct vnode *partition, const struct message *response)
{
    return !dotset_covers(&partition->clock, &response->pull_response.clock->clock);
}

/* A key of it cannot be read here: go on with the others. */
static void skip_unreadable(struct anti_entropy *anti_entropy, uint16_t from,
                            const struct message *response)
{
    struct message rest = *response;

    ASSERT(response->pull_response.keys_count > 0);
    rest.pull_response.keys++;
    rest.pull_response.keys_count--;
    rest.pull_response.complete = true; /* It would be listed again at once. */
    rest.pull_response.log_truncated = false;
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

void pull_on_response(struct anti_entropy *anti_entropy, uint16_t from,
                      const struct message *response)
{
    struct env *env = anti_entropy->env;
    struct vnode *partition = &anti_entropy->vnodes->partitions[response->partition];
    struct pull_state *pull = &anti_entropy->pulls[response->partition];

    int replica = replica_index(env, response->partition, from);
    if (response->pull_response.clock == NULL || replica < 0 ||
        vnode_is_untrusted(anti_entropy->vnodes, response->partition) ||
        replica_index(env, response->partition, env->options.self) < 0) {
        return;
    }
    uint64_t *hashes = ARENA_ARRAY(&env->step, uint64_t, response->pull_response.logged_count);
    for (uint32_t i = 0; i < response->pull_response.logged_count; i++) {
        hashes[i] = hash_xxh3(response->pull_response.logged[i].key);
    }
    bool last_source = is_last_source(anti_entropy, response->partition, replica);
    uint64_t version = partition->clock_version;
    for (uint32_t i = 0; i < response->pull_response.keys_count; i++) {
        struct message rest = *response; /* What is left to do should this key have to be read. */
        const struct load_waiter waiter = {
            .on_load = on_load, .context = anti_entropy, .from = from, .message = &rest};
        struct object object;
        rest.pull_response.keys = &response->pull_response.keys[i];
        rest.pull_response.keys_count = response->pull_response.keys_count - i;
        if (partition_of_key(env, response->pull_response.keys[i].key) != response->partition) {
            return; /* No correct member sends this. */
        }
        if (store_load_first(anti_entropy->store, rest.pull_response.keys,
                             rest.pull_response.keys_count, waiter, &object) == LOAD_WAITING) {
            return;
        }
        if (!merge_key(anti_entropy, response, hashes, &response->pull_response.keys[i], &object,
                       last_source) &&
            has_new_dots(partition, response)) {
            pull->unverified |= 1U << replica;
        }
        rest.pull_response.keys_count = 1;
        env->stats.anti_entropy_bytes_received += message_keys_bytes(&rest);
    }
    if (MUTANT(partial_state_adds_dots)) {
        vnode_join_clock(partition, &response->pull_response.clock->clock);
    }
    env->stats.anti_entropy_responses_applied++;
    if (response->pull_response.log_truncated && response->pull_response.complete &&
        has_new_dots(partition, response)) {
        pull->truncated_by |= 1U << replica;
        begin_transfer_if_needed(anti_entropy, response->partition);
    }
    bool progressed = partition->clock_version != version; /* Else the same would come again. */
    if (!progressed && (pull->unverified >> replica & 1) != 0 &&
        has_new_dots(partition, response) && all_have_reported(anti_entropy, response->partition)) {
        begin_transfer_if_needed(
            anti_entropy, response->partition); /* Who is not asked lacks it, or its log does. */
    }
    if (!response->pull_response.complete && response->pull_response.keys_count > 0 && progressed) {
        send_pull(anti_entropy, response->partition, from);
        return;
    }
    if (pull->missing_since_ns[replica] != 0) {
        /* All that it could list is here: what is lacking still is asked for after a grace period,
         * and not at once for ever. */
        pull->missing_since_ns[replica] = env->now.ns;
    }
    pull_end(anti_entropy, pull);
}
