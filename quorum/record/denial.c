/* quorum/record/denial.c - decides whether a version that a replica lacks was replaced or lost. */
#include "quorum/record/denial.h"

#include "base/mutant.h"
#include "quorum/record/convergent.h"
#include "quorum/record/replicas.h"
#include "quorum/record/sibling.h"

/* -- What can have replaced a version. */

/* What a held version says about the absence of another one. */
enum explanation {
    EXPLAINS_NOTHING,
    EXPLAINS_POSSIBLY,  /* Its write may have listed the other version as replaced. */
    EXPLAINS_CERTAINLY, /* No record holds both. */
};

static enum explanation explains_counter(const struct version *held, const struct version *counter)
{
    bool certain = false, possible = false;

    if (held->kind == VERSION_COUNTER) { /* Only the issuing node replaces a counter. */
        bool same_node = dot_issuer(held->dot) == dot_issuer(counter->dot);
        if (held->dot.actor == counter->dot.actor) {
            certain = held->dot.counter > counter->dot.counter || MUTANT(earlier_sum_explains);
        } else {
            certain = same_node && MUTANT(new_actor_hides_lost_counter);
            possible = same_node && (held->flags & VERSION_COMPACTED) != 0;
        }
    } else if (held->kind == VERSION_COUNTER_TTL) { /* It ends what its predecessor hid. */
        certain = counter_ttl_floor(held) > counter->timestamp || MUTANT(ttl_hides_lost_counter);
        possible = held->payload_absent;
    } else {
        certain = held->timestamp > counter->timestamp;
        possible = held->timestamp == counter->timestamp && held->kind != VERSION_VALUE;
    }
    if (certain) {
        return EXPLAINS_CERTAINLY;
    }
    if (possible) {
        return EXPLAINS_POSSIBLY;
    }
    return EXPLAINS_NOTHING;
}

static enum explanation explains(const struct version *held, const struct version *version)
{
    bool is_causal = (version->flags & VERSION_CAUSAL) != 0;
    bool outranks = version_compare_rank(held, version) > 0, certain;

    if (held->kind == VERSION_CONVERGENT || version->kind == VERSION_CONVERGENT) {
        certain = convergent_supersedes(held, version);
    } else if (version->kind == VERSION_COUNTER) {
        return explains_counter(held, version);
    } else if (held->kind == VERSION_COUNTER || held->kind == VERSION_COUNTER_TTL) {
        certain = held->kind == version->kind && outranks;
    } else if (version_removes(held, version) || held->kind == VERSION_TTL_MARK) {
        certain = version_removes(held, version);
    } else if (version->kind == VERSION_TTL_MARK) { /* It goes with its value. */
        return held->timestamp > version->timestamp || (outranks && version_deletes(held))
                   ? EXPLAINS_POSSIBLY
                   : EXPLAINS_NOTHING;
    } else if ((is_causal || version_has_floor(held)) && version->kind == VERSION_VALUE) {
        /* A write outranks the siblings that it replaces. */
        return outranks ? EXPLAINS_POSSIBLY : EXPLAINS_NOTHING;
    } else {
        certain = is_causal || outranks;
    }
    return certain ? EXPLAINS_CERTAINLY : EXPLAINS_NOTHING;
}

/* For example, n2 has applied the write of A, but `copy`, its record, does not list A. If A is a
 * plain value and n2 holds a value or tombstone that outranks it, that explains the absence. If n2
 * holds nothing, A may be lost. If A is a sibling and n2 holds the later sibling B, then B may have
 * replaced A. That explanation fails if `holder` shows that n1 has applied B and still holds A. */
bool version_may_be_lost(const struct version *version, const struct message_key *copy,
                         bool may_lack, const struct dotset *holder)
{
    /* A sibling explains nothing here: it may have arrived after the other one was lost. */
    bool unreliable = may_lack && (version->flags & VERSION_CAUSAL) != 0;

    for (uint32_t i = 0; i < copy->versions_count; i++) {
        const struct version *held = &copy->versions[i];
        bool is_applied =
            holder != NULL && dotset_has(holder, held->dot) && !MUTANT(applied_version_explains);
        enum explanation needed = is_applied ? EXPLAINS_CERTAINLY : EXPLAINS_POSSIBLY;
        if (dot_equal(held->dot, version->dot) ||
            (explains(held, version) >= needed && !unreliable)) {
            return false;
        }
    }
    for (uint32_t i = 0; i < copy->residual_count; i++) {
        if (dot_equal(copy->residual[i], version->dot)) {
            return false;
        }
    }
    return !MUTANT(silent_loss_as_delete);
}

bool version_is_persistent(const struct version *version)
{
    return version->kind == VERSION_CONVERGENT ||
           (version->expiry_ms == 0 &&
            (version->kind == VERSION_VALUE || version->kind == VERSION_COUNTER));
}

/* -- The evidence. */

/* What one replica has of the key. */
struct denial_copy {
    struct object held;
    const struct dotset *vector; /* NULL if it was not sent. */
    bool may_lack;               /* The replica may have silently lost versions. */
    bool has_unapplied;          /* See object_has_unapplied. */
};

/* Add those of `versions` to `held` that the replica of `response` holds. */
static void add_held(struct object *held, const struct response *response,
                     const struct version *versions, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        bool reported = false;
        if (response_status(response, versions[i].dot, &reported) == DOT_HELD &&
            object_find(held, versions[i].dot) == NULL) {
            ASSERT(held->versions_count < held->versions_capacity);
            held->versions[held->versions_count++] = versions[i];
        }
    }
}

struct denial_evidence denial_gather_evidence(const struct merge_own *own,
                                              const struct response *responses, unsigned count,
                                              const struct object *all, struct arena *arena)
{
    struct denial_copy *copies = arena_alloc_zero(arena, (count + 1) * sizeof(*copies));

    for (unsigned i = 0; i < count; i++) {
        if (!responses[i].answered) {
            continue;
        }
        struct object *held = &copies[i].held;
        held->versions_capacity = all->versions_count + own->listed_count;
        held->versions = ARENA_ARRAY(arena, struct version, held->versions_capacity);
        add_held(held, &responses[i], all->versions, all->versions_count);
        add_held(held, &responses[i], own->listed, own->listed_count);
        copies[i].vector = responses[i].vector;
        copies[i].may_lack = responses[i].may_lack;
        copies[i].has_unapplied = responses[i].has_unapplied;
    }
    copies[count] = (struct denial_copy){*own->object, own->applied, own->may_lack,
                                         object_has_unapplied(own->object, own->applied)};
    return (struct denial_evidence){own, responses, count, copies};
}

/* -- One denial. */

static bool denies(const struct denial_evidence *evidence, unsigned index,
                   const struct version *version)
{
    const struct merge_own *own = evidence->own;
    struct dot dot = version->dot;
    bool reported = false;

    if (index == evidence->count) {
        return object_find(own->object, dot) == NULL &&
               object_covers(own->object, own->vector, dot);
    }
    const struct response *response = &evidence->responses[index];
    if (!response->answered) {
        return false;
    }
    enum dot_status status = response_status(response, dot, &reported);
    if (reported) {
        return status == DOT_OBSOLETE;
    }
    if (response->covered != NULL && response_must_report(version)) {
        return dotset_has(response->covered, dot);
    }
    return own->arbitrates && response->vector != NULL && dotset_has(response->vector, dot);
}

/* Return true if the replica has applied `version`, and version_may_be_lost holds for its copy. */
static bool may_have_lost(const struct denial_copy *copy, const struct version *version,
                          const struct dotset *holder)
{
    const struct message_key listed = {.versions = copy->held.versions,
                                       .versions_count = copy->held.versions_count};

    return copy->vector != NULL && dotset_has(copy->vector, version->dot) &&
           version_may_be_lost(version, &listed, copy->may_lack, holder);
}

/* Return true if the version affects what clients read, so that its return would be an error. */
static bool is_effective(const struct merge_own *own, const struct version *version)
{
    if (version->kind == VERSION_VALUE) {
        return !version_is_gone(version, own->wall_ms);
    }
    return version->kind == VERSION_COUNTER || version->kind == VERSION_COUNTER_TTL ||
           version->kind == VERSION_CONVERGENT;
}

/* Return true if `holder` has lost a version of `denier` that is later than `version`. Whatever
 * deleted the later version would have deleted this one too, so the holder's record is wrong. */
static bool holder_is_outdated(const struct merge_own *own, const struct denial_copy *holder,
                               const struct denial_copy *denier, const struct version *version)
{
    for (uint32_t i = 0; i < denier->held.versions_count; i++) {
        const struct version *later = &denier->held.versions[i];
        if (later->timestamp > version->timestamp && is_effective(own, later) &&
            !version_has_floor(later) && may_have_lost(holder, later, NULL)) {
            return (version->flags & VERSION_CAUSAL) == 0 && !MUTANT(outdated_holder_believed);
        }
    }
    return false;
}

/* Return true if `version` supersedes one that `denier` holds, whose record is therefore wrong. */
static bool denier_is_outdated(const struct merge_own *own, const struct denial_copy *denier,
                               const struct version *version)
{
    for (uint32_t i = 0; i < denier->held.versions_count; i++) {
        const struct version *held = &denier->held.versions[i];
        if (is_effective(own, held) && explains(version, held) == EXPLAINS_CERTAINLY) {
            return true;
        }
    }
    return false;
}

enum denial {
    DENIAL_REFUTED,     /* A holder has applied all of the denier's writes: one record is wrong. */
    DENIAL_UNCONFIRMED, /* The replica may have lost its record. */
    DENIAL_PLAUSIBLE,   /* The version is obsolete, unless a second holder contradicts. */
    DENIAL_TRUSTED,     /* The version is obsolete. */
};

/* Decide whether to trust a replica that reports `version` as replaced. The replica should hold the
 * replacing write or a successor, unless that was a tombstone and has been collected; in that case
 * no replica that has applied the same writes still holds the version. A holder that has applied
 * the supposed replacement contradicts it, but may only have missed a write between the two. See
 * model/silent_loss_model.py.
 *
 * For example, n1 holds A, and n2 has applied the write of A but denies it:
 *
 *     n2 holds                       n1 has applied           The denial is
 *     a plain value that outranks A  anything                 trusted
 *     nothing                        every write that n2 has  refuted
 *     nothing                        not all of those         unconfirmed
 *     B, a later sibling of A        B, but not all of those  plausible
 *
 * In the last row, a write that n1 has missed may have replaced A before B was written. */
static enum denial weigh_denial(const struct denial_evidence *evidence,
                                const struct denial_copy *denier, const struct version *version)
{
    unsigned contradictions = 0;
    bool refuted = false;

    ASSERT(object_find(&denier->held, version->dot) == NULL);
    for (unsigned i = 0; i <= evidence->count; i++) {
        const struct denial_copy *holder = &evidence->copies[i];
        /* The holder keeps a sibling beside a later one if it has missed a write between them. */
        bool may_be_behind = holder->has_unapplied && (version->flags & VERSION_CAUSAL) != 0;
        if (object_find(&holder->held, version->dot) != NULL &&
            may_have_lost(denier, version, may_be_behind ? NULL : holder->vector) &&
            !holder_is_outdated(evidence->own, holder, denier, version)) {
            contradictions++;
            refuted = refuted ||
                      (holder->vector != NULL && dotset_covers(holder->vector, denier->vector));
        }
    }
    if (contradictions == 0) {
        return DENIAL_TRUSTED;
    }
    if (refuted) {
        return DENIAL_REFUTED;
    }
    return contradictions > 1 || may_have_lost(denier, version, NULL) ? DENIAL_UNCONFIRMED
                                                                      : DENIAL_PLAUSIBLE;
}

/* -- All denials of a version. */

/* What the replicas say about one version. In the masks, bit i stands for copy i. */
struct votes {
    unsigned holders;
    uint64_t denials[DENIAL_TRUSTED + 1]; /* By enum denial. */
    uint64_t sound;                       /* The deniers whose records show no sign of damage. */
    uint64_t unexplained; /* The deniers that hold nothing which could have replaced it. */
};

static struct votes count_votes(const struct denial_evidence *evidence,
                                const struct version *version)
{
    struct votes votes = {0};

    for (unsigned i = 0; i <= evidence->count && votes.denials[DENIAL_TRUSTED] == 0; i++) {
        const struct denial_copy *copy = &evidence->copies[i];
        votes.holders += object_find(&copy->held, version->dot) != NULL;
        if (denies(evidence, i, version)) {
            votes.denials[weigh_denial(evidence, copy, version)] |= 1ULL << i;
            bool is_sound = !copy->may_lack && !denier_is_outdated(evidence->own, copy, version);
            votes.sound |= (uint64_t)is_sound << i;
            votes.unexplained |= (uint64_t)may_have_lost(copy, version, NULL) << i;
        }
    }
    return votes;
}

/* Record in `out` what follows for the replicas that deny a version which is kept. */
static void blame_deniers(const struct denial_evidence *evidence, const struct version *version,
                          const struct votes *votes, struct merged *out)
{
    uint64_t own = 1ULL << evidence->count;
    uint64_t refuted = votes->denials[DENIAL_REFUTED];
    uint64_t unconfirmed = votes->denials[DENIAL_UNCONFIRMED];
    uint64_t lost = 0;

    if (version_is_persistent(version)) {
        /* A single holder proves a loss only if nothing that the denier holds explains its denial.
         */
        lost = votes->holders > 1 ? refuted : refuted & votes->unexplained;
    }
    if (refuted != 0) {
        out->falsely_denied = true;
    }
    if ((lost & own) != 0) {
        out->own_loss_detected = true;
    }
    if ((lost & ~own) != 0) {
        out->loss_detected = true;
    }
    if ((unconfirmed & own) != 0) {
        out->own_unverified = true;
    }
    for (unsigned i = 0; i < evidence->count; i++) {
        if ((unconfirmed >> i & 1) != 0 && !evidence->responses[i].left_out) {
            mask_add(&out->unverified, i);
        }
    }
}

/* A record that has lost a version cannot be told from an outdated one that still has it, so the
 * majority decides, and a tie keeps the version.
 *
 * For example, n1 holds the value A, which has no TTL. n2 holds nothing, although it has applied
 * the write of A, and n1 has applied every write that n2 has. That is one holder against one
 * denier, so A is kept and marked as disputed, and the round asks n3. If n3 holds A too, n2 has
 * lost data. If n3 denies A as n2 does, the two outvote n1, and A is obsolete. */
enum fate denial_judge(const struct denial_evidence *evidence, const struct version *version,
                       struct merged *out)
{
    const struct merge_own *own = evidence->own;
    const struct votes votes = count_votes(evidence, version);
    bool has_effect = is_effective(own, version);
    bool is_gone = version_is_gone(version, own->wall_ms) && !has_effect;
    bool may_dispute = has_effect && !MUTANT(dispute_not_settled);
    unsigned against = may_dispute ? (unsigned)__builtin_popcountll(votes.sound) : 0;

    /* Two unconfirmed denials confirm each other. One suffices for a version without a value. */
    if (votes.denials[DENIAL_TRUSTED] != 0 ||
        __builtin_popcountll(votes.denials[DENIAL_UNCONFIRMED]) > (is_gone ? 0 : 1)) {
        return FATE_OBSOLETE;
    }
    if (votes.denials[DENIAL_PLAUSIBLE] != 0) {
        if (may_dispute && against <= votes.holders) {
            out->disputed = true;
        }
        return FATE_OBSOLETE;
    }
    if (against > votes.holders) {
        /* A transaction acts on the repaired record, so a plain value cannot stay in it. */
        if (version->kind == VERSION_VALUE && (version->flags & VERSION_CAUSAL) == 0) {
            return FATE_OBSOLETE;
        }
        if (object_find(own->object, version->dot) != NULL) {
            out->own_outvoted = true;
        } else {
            out->loss_detected = true;
        }
        return FATE_OUTVOTED;
    }
    if ((votes.denials[DENIAL_REFUTED] & votes.sound) != 0 && against == votes.holders) {
        out->disputed = true;
    }
    blame_deniers(evidence, version, &votes, out);
    return FATE_KEPT;
}
