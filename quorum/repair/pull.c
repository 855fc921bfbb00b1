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
    MISSING_GRACE_MS = 1500, /* In-flight deltas and acks have arrived by then. */
    MISSING_OPEN_MAX = 32,   /* Questions without a last answer: at most so many times the next. */
    MISSING_OPEN_BUSY = 8,   /* While clients' requests are in flight. */
    MISSING_BUSY = 64,       /* So many of them. */
    MISSING_TIMEOUT_MS = 3000,
};

/* -- Asking. */

/* Nobody who is there and knows what we lack has it in its log, or can show what became of it: only
 * a full sync helps, and until it has ended this vnode counts in no quorum. */
static void note_truncated(struct anti_entropy *anti_entropy, uint16_t index)
{
    struct env *env = anti_entropy->env;
    struct vnode *partition = &anti_entropy->vnodes->partitions[index];
    struct pull_state *pull = &anti_entropy->pulls[index];
    unsigned count;
    const uint16_t *owners = replicas_of(env, index, &count);

    uint32_t unable = pull->truncated_by | pull->unverified;

    if (vnode_is_syncing(anti_entropy->vnodes, index)) {
        return;
    }
    for (unsigned i = 0; i < count; i++) {
        bool knows = owners[i] != env->options.self && partition->report_valid[i] &&
                     member_is_live(env, owners[i]) &&
                     !dotset_covers(&partition->clock, &partition->reports[i]);
        if (knows && (unable >> i & 1) == 0) {
            return;
        }
    }
    catchup_begin(anti_entropy->transfers, index, unable);
}

void pull_note_lacking(struct anti_entropy *anti_entropy, uint16_t index)
{
    struct env *env = anti_entropy->env;
    struct vnode *partition = &anti_entropy->vnodes->partitions[index];
    struct pull_state *pull = &anti_entropy->pulls[index];
    unsigned count;
    const uint16_t *owners = replicas_of(env, index, &count);
    bool lacks = false;

    for (unsigned i = 0; i < count; i++) {
        if (owners[i] == env->options.self || !partition->report_valid[i]) {
            continue;
        }
        if (dotset_covers(&partition->clock, &partition->reports[i])) {
            pull->lacking_since_ns[i] = 0;
            pull->truncated_by &= ~(1U << i);
            continue;
        }
        lacks = true;
        if (pull->lacking_since_ns[i] == 0) {
            pull->lacking_since_ns[i] = env->now.ns;
        }
    }
    pull->unverified = lacks ? pull->unverified : 0;
}

static void send_missing(struct anti_entropy *anti_entropy, uint16_t index, uint16_t owner)
{
    struct message_clock clock = {.partition = index,
                                  .clock = anti_entropy->vnodes->partitions[index].clock};
    struct message message = {.type = MESSAGE_PULL, .partition = index, .pull.clock = &clock};

    /* The next part of an answer may be asked for after its question was given up. */
    anti_entropy->pulls_open += anti_entropy->pulls[index].asked_ns == 0;
    anti_entropy->pulls[index].asked_ns = anti_entropy->env->now.ns;
    send_message(anti_entropy->env, owner, &message);
}

/* Ask an owner whose clock covers dots that we have been lacking for longer than the grace period.
 */
static void ask_one(struct anti_entropy *anti_entropy, uint16_t index)
{
    struct env *env = anti_entropy->env;
    struct vnode *partition = &anti_entropy->vnodes->partitions[index];
    struct pull_state *pull = &anti_entropy->pulls[index];
    unsigned count;
    const uint16_t *owners = replicas_of(env, index, &count);

    if (replica_index(env, index, env->options.self) < 0 ||
        vnode_is_untrusted(anti_entropy->vnodes, index) ||
        handoff_is_joining(anti_entropy->vnodes, index)) { /* Nearly everything is missing. */
        return;
    }
    for (unsigned step = 0; step < count; step++) {
        /* Another one each time: the first may be unable to read what it should list. */
        unsigned i = (unsigned)((step + anti_entropy->vnodes->round) % count);
        uint64_t since_ns = pull->lacking_since_ns[i];
        if (since_ns == 0 || env->now.ns - since_ns < (uint64_t)MISSING_GRACE_MS * 1000000 ||
            !member_is_live(env, owners[i]) ||
            dotset_covers(&partition->clock, &partition->reports[i])) {
            continue;
        }
        if ((pull->truncated_by >> i & 1) != 0) {
            note_truncated(anti_entropy, index);
            continue; /* It has nothing that it could list: another may have. */
        }
        send_missing(anti_entropy, index, owners[i]);
        return;
    }
}

/* A question that nobody has answered in time was lost with its connection, or who was asked is
 * gone: it is given up. */
static bool is_open(struct anti_entropy *anti_entropy, struct pull_state *pull)
{
    uint64_t timeout_ns = (uint64_t)MISSING_TIMEOUT_MS * 1000000;

    if (pull->asked_ns != 0 && anti_entropy->env->now.ns - pull->asked_ns >= timeout_ns) {
        pull->asked_ns = 0;
        anti_entropy->pulls_open--;
    }
    return pull->asked_ns != 0;
}

void pull_request(struct anti_entropy *anti_entropy)
{
    struct env *env = anti_entropy->env;

    if (!disk_space_here(env, false)) {
        return; /* What would come are values. */
    }
    uint32_t partitions = env->options.partitions_count;
    bool busy = env->requests_in_flight >= MISSING_BUSY;
    uint32_t most = busy ? MISSING_OPEN_BUSY : MISSING_OPEN_MAX;

    /* Those that were lost may be all that there is room for. */
    bool full = anti_entropy->pulls_open >= most && !MUTANT(lost_exchange_not_retried);
    for (uint32_t p = 0; p < partitions && full; p++) {
        (void)is_open(anti_entropy, &anti_entropy->pulls[p]);
    }
    for (uint32_t i = 0; i < partitions && anti_entropy->pulls_open < most; i++) {
        uint32_t p = anti_entropy->pull_cursor;
        anti_entropy->pull_cursor = (p + 1) % partitions;
        if (!is_open(anti_entropy, &anti_entropy->pulls[p])) {
            ask_one(anti_entropy, (uint16_t)p);
        }
    }
}

/* The last answer to a question is here: another may be asked. */
static void answered(struct anti_entropy *anti_entropy, struct pull_state *pull)
{
    if (pull->asked_ns != 0) {
        pull->asked_ns = 0;
        anti_entropy->pulls_open--;
        ASSERT(anti_entropy->pulls_open < anti_entropy->env->options.partitions_count);
        pull_request(anti_entropy);
    }
}

/* -- Joining the answer. */

/* What the write of a dot did to its key is here. */
static void note_dot(struct anti_entropy *anti_entropy, uint16_t index, struct dot dot,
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
static bool may_lack(const struct message *state, const struct message_key *key)
{
    const struct version *only = key->versions;

    return state->pull_response.may_lack && !MUTANT(suspect_replica_trusted) &&
           (key->versions_count != 1 || only->kind > VERSION_STRING ||
            (only->flags & VERSION_CAUSAL) != 0);
}

/* The sender shows nothing of a key of which we hold siblings. They have been replaced by something
 * that was deleted since; or its record has vanished, and nothing there tells. */
static bool is_silent(const struct message_key *key, const struct object *own)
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
static struct object held_there(struct anti_entropy *anti_entropy, const struct message *state,
                                const struct message_key *key, const struct object *own, bool lacks)
{
    struct object held = {
        .versions = ARENA_ARRAY(&anti_entropy->env->step, struct version,
                                key->versions_count + own->versions_count),
    };

    for (; held.versions_count < key->versions_count; held.versions_count++) {
        held.versions[held.versions_count] = key->versions[held.versions_count];
    }
    const struct object listed = held;
    bool joins = vnode_is_syncing(anti_entropy->vnodes, state->partition);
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
        if ((range_tombstones || (plain && !gone && !joins)) &&
            object_find(&listed, version->dot) == NULL) {
            held.versions[held.versions_count++] = *version;
        }
    }
    return held;
}

/* The sender has applied the write of `dot` and shows nothing of it. It was deleted, and then we
 * would know of that, since tombstones go once all owners have them; or its record has vanished. */
static bool is_doubtful(const struct message_key *key, const struct object *own, struct dot dot)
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
static bool join_key(struct anti_entropy *anti_entropy, const struct message *state,
                     const uint64_t *hashes, const struct message_key *key,
                     const struct object *before, bool sure)
{
    struct env *env = anti_entropy->env;
    struct vnode *partition = &anti_entropy->vnodes->partitions[state->partition];
    struct object object = object_clone(before, &env->step);
    uint64_t hash = hash_xxh3(key->key);
    /* Siblings whose absence there says nothing may have been replaced by what is there: had we its
     * dots in our clock, nobody would tell us. */
    bool silent = !sure && is_silent(key, before);
    bool lacks = silent || (!sure && may_lack(state, key)), whole = !lacks;

    for (uint32_t i = 0; i < key->versions_count; i++) {
        hlc_observe(env, key->versions[i].timestamp);
    }
    lost_record_on_versions(anti_entropy->health, state->partition, before, key->versions,
                            key->versions_count);
    const struct object held =
        held_there(anti_entropy, state, key, before, silent || may_lack(state, key));
    vnode_join_key(partition, &object, &state->pull_response.clock->clock, held.versions,
                   held.versions_count, key->residual, key->residual_count, &env->step);
    for (uint32_t i = 0; i < key->versions_count; i++) {
        /* One whose delta the sender has not applied is of unknown ancestry. */
        bool implied = (key->versions[i].flags & VERSION_IMPLIED) != 0;
        if (!lacks && !implied &&
            dotset_has(&state->pull_response.clock->clock, key->versions[i].dot)) {
            note_dot(anti_entropy, state->partition, key->versions[i].dot, key->key);
        }
    }
    for (uint32_t i = 0; i < state->pull_response.logged_count; i++) {
        const struct message_logged *logged = &state->pull_response.logged[i];
        if (hashes[i] != hash || !bytes_equal(logged->key, key->key)) {
            continue;
        }
        if (lacks || (!sure && is_doubtful(key, before, logged->dot))) {
            whole = false;
        } else {
            note_dot(anti_entropy, state->partition, logged->dot, key->key);
        }
    }
    object_prune_residual(&object, &partition->clock);
    store_save(anti_entropy->store, key->key, &object, before);
    return whole;
}

/* All other owners have shown nothing of a write now: it is gone. */
static bool nobody_knows(const struct anti_entropy *anti_entropy, uint16_t index, int owner)
{
    const struct env *env = anti_entropy->env;
    unsigned count;
    int self = replica_index(env, index, env->options.self);

    (void)replicas_of(env, index, &count);
    uint32_t said = anti_entropy->pulls[index].unverified | 1U << owner | 1U << self |
                    env->replicas[index].lost;
    return (unsigned)__builtin_popcount(said) == count;
}

/* Every other owner is there, and its clock is known: no other is left to be asked later. */
static bool all_have_told(const struct anti_entropy *anti_entropy, uint16_t index)
{
    const struct env *env = anti_entropy->env;
    unsigned count;
    const uint16_t *owners = replicas_of(env, index, &count);

    for (unsigned i = 0; i < count; i++) {
        if (owners[i] != env->options.self && !replica_is_lost(env, index, i) &&
            (!member_is_live(env, owners[i]) ||
             !anti_entropy->vnodes->partitions[index].report_valid[i])) {
            return false;
        }
    }
    return true;
}

/* An answer can come late, as when it has waited for the pieces of a large value. What has come
 * from others by then is beyond doubt. */
static bool says_more(const struct vnode *partition, const struct message *state)
{
    return !dotset_covers(&partition->clock, &state->pull_response.clock->clock);
}

/* A key of it cannot be read here: go on with the others. */
static void skip_unreadable(struct anti_entropy *anti_entropy, uint16_t from,
                            const struct message *state)
{
    struct message rest = *state;

    ASSERT(state->pull_response.keys_count > 0);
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

void pull_on_response(struct anti_entropy *anti_entropy, uint16_t from, const struct message *state)
{
    struct env *env = anti_entropy->env;
    struct vnode *partition = &anti_entropy->vnodes->partitions[state->partition];
    struct pull_state *pull = &anti_entropy->pulls[state->partition];

    int owner = replica_index(env, state->partition, from);
    if (state->pull_response.clock == NULL || owner < 0 ||
        vnode_is_untrusted(anti_entropy->vnodes, state->partition) ||
        replica_index(env, state->partition, env->options.self) < 0) {
        return;
    }
    uint64_t *hashes = ARENA_ARRAY(&env->step, uint64_t, state->pull_response.logged_count);
    for (uint32_t i = 0; i < state->pull_response.logged_count; i++) {
        hashes[i] = hash_xxh3(state->pull_response.logged[i].key);
    }
    bool sure = nobody_knows(anti_entropy, state->partition, owner);
    uint64_t version = partition->clock_version;
    for (uint32_t i = 0; i < state->pull_response.keys_count; i++) {
        struct message rest = *state; /* What is left to do should this key have to be read. */
        const struct load_waiter waiter = {
            .on_load = on_load, .context = anti_entropy, .from = from, .message = &rest};
        struct object object;
        rest.pull_response.keys = &state->pull_response.keys[i];
        rest.pull_response.keys_count = state->pull_response.keys_count - i;
        if (partition_of_key(env, state->pull_response.keys[i].key) != state->partition) {
            return; /* No correct member sends this. */
        }
        if (store_load_first(anti_entropy->store, rest.pull_response.keys,
                             rest.pull_response.keys_count, waiter, &object) == LOAD_WAITING) {
            return;
        }
        if (!join_key(anti_entropy, state, hashes, &state->pull_response.keys[i], &object, sure) &&
            says_more(partition, state)) {
            pull->unverified |= 1U << owner;
        }
        rest.pull_response.keys_count = 1;
        env->stats.anti_entropy_bytes_received += message_keys_bytes(&rest);
    }
    if (MUTANT(partial_state_adds_dots)) {
        vnode_join_clock(partition, &state->pull_response.clock->clock);
    }
    env->stats.anti_entropy_responses_applied++;
    if (state->pull_response.log_truncated && state->pull_response.complete &&
        says_more(partition, state)) {
        pull->truncated_by |= 1U << owner;
        note_truncated(anti_entropy, state->partition);
    }
    bool further = partition->clock_version != version; /* Else the same would come again. */
    if (!further && (pull->unverified >> owner & 1) != 0 && says_more(partition, state) &&
        all_have_told(anti_entropy, state->partition)) {
        note_truncated(anti_entropy,
                       state->partition); /* Who is not asked lacks it, or its log does. */
    }
    if (!state->pull_response.complete && state->pull_response.keys_count > 0 && further) {
        send_missing(anti_entropy, state->partition, from);
        return;
    }
    if (pull->lacking_since_ns[owner] != 0) {
        /* All that it could list is here: what is lacking still is asked for after a grace period,
         * and not at once for ever. */
        pull->lacking_since_ns[owner] = env->now.ns;
    }
    answered(anti_entropy, pull);
}
