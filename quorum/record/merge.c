/* quorum/record/merge.c - merges the read responses for one key into the versions that count. */
#include "quorum/record/merge.h"

#include "base/mutant.h"
#include "quorum/record/convergent.h"
#include "quorum/record/replicas.h"

const struct version *merged_winner(const struct merged *merged, int64_t wall_ms)
{
    return object_winner(&merged->object, wall_ms);
}

enum dot_status response_status(const struct response *response, struct dot dot, bool *reported)
{
    *reported = true;
    for (uint32_t i = 0; i < response->versions_count; i++) {
        if (dot_equal(response->versions[i].dot, dot)) {
            return DOT_HELD;
        }
    }
    for (uint32_t i = 0; i < response->asked_count; i++) {
        if (dot_equal(response->asked[i], dot)) {
            return response->statuses.size == 0 ? DOT_HELD
                                                : (enum dot_status)response->statuses.data[i];
        }
    }
    *reported = false;
    return DOT_UNKNOWN;
}

static void held_add(struct merged *out, struct dot dot)
{
    for (uint32_t i = 0; i < out->held_count; i++) {
        if (dot_equal(out->held[i], dot)) {
            return;
        }
    }
    out->held[out->held_count++] = dot;
}

static void candidate_add(struct object *object, const struct version *version)
{
    ASSERT(object->versions_count < object->versions_capacity);
    if (object_find(object, version->dot) == NULL) {
        object->versions[object->versions_count++] = *version;
    }
}

static void gather_response(const struct response *response, struct merged *out)
{
    bool reported = false;

    for (uint32_t i = 0; i < response->versions_count; i++) {
        candidate_add(&out->object, &response->versions[i]);
        held_add(out, response->versions[i].dot);
    }
    for (uint32_t i = 0; i < response->earlier_count; i++) {
        if (response_status(response, response->earlier[i].dot, &reported) == DOT_HELD) {
            candidate_add(&out->object, &response->earlier[i]);
        }
    }
    for (uint32_t i = 0; i < response->asked_count; i++) {
        if (response_status(response, response->asked[i], &reported) == DOT_HELD) {
            held_add(out, response->asked[i]);
        }
    }
}

/* Collect the versions and dots that any replica holds. */
static void gather(const struct object *own, const struct response *responses, unsigned count,
                   struct arena *arena, struct merged *out)
{
    uint32_t versions = own->versions_count, dots = own->versions_count;

    for (unsigned i = 0; i < count; i++) {
        versions += responses[i].versions_count + responses[i].earlier_count;
        dots += responses[i].versions_count + responses[i].asked_count;
    }
    out->object.versions = ARENA_ARRAY(arena, struct version, versions + 1);
    out->object.versions_capacity = versions + 1;
    out->held = ARENA_ARRAY(arena, struct dot, dots + 1);
    out->obsolete = ARENA_ARRAY(arena, struct dot, versions + 1);
    for (uint32_t i = 0; i < own->versions_count; i++) {
        candidate_add(&out->object, &own->versions[i]);
        held_add(out, own->versions[i].dot);
    }
    for (unsigned i = 0; i < count; i++) {
        if (responses[i].answered) {
            gather_response(&responses[i], out);
        }
    }
    ASSERT(out->held_count <= dots);
    ASSERT(out->object.versions_count <= versions);
    for (uint32_t i = 0; i < out->object.versions_count; i++) {
        out->timestamp_max = MAX(out->timestamp_max, out->object.versions[i].timestamp);
    }
}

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
    return certain ? EXPLAINS_CERTAINLY : possible ? EXPLAINS_POSSIBLY : EXPLAINS_NOTHING;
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
    } else if (is_causal && version->kind == VERSION_VALUE) {
        /* A write outranks the siblings that it replaces. */
        return outranks ? EXPLAINS_POSSIBLY : EXPLAINS_NOTHING;
    } else {
        certain = is_causal || outranks;
    }
    return certain ? EXPLAINS_CERTAINLY : EXPLAINS_NOTHING;
}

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

/* -- Denials. A replica denies a version if it covers the dot and does not hold the version. */

/* What one replica has of the key. */
struct copy {
    struct object held;
    const struct dotset *vector; /* NULL if it was not sent. */
    bool may_lack;               /* The replica may have silently lost versions. */
    bool has_unapplied;          /* See object_has_unapplied. */
};

/* The inputs of a merge. Copy i is that of response i, and the coordinator's comes last. */
struct evidence {
    const struct merge_own *own;
    const struct response *responses;
    unsigned count; /* Of the responses. */
    const struct copy *copies;
};

/* Add those of `versions` to `held` that the replica of `response` holds. */
static void add_held(struct object *held, const struct response *response,
                     const struct version *versions, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        bool reported = false;
        if (response_status(response, versions[i].dot, &reported) == DOT_HELD) {
            candidate_add(held, &versions[i]);
        }
    }
}

static struct evidence evidence_of(const struct merge_own *own, const struct response *responses,
                                   unsigned count, const struct object *all, struct arena *arena)
{
    struct copy *copies = arena_alloc_zero(arena, (count + 1) * sizeof(*copies));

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
    copies[count] = (struct copy){*own->object, own->applied, own->may_lack,
                                  object_has_unapplied(own->object, own->applied)};
    return (struct evidence){own, responses, count, copies};
}

/* Return true if every response must report on `version`. Counters and convergent collections are
 * exempt, because a replica that has ended one returns the version that ended it. */
static bool needs_reports(const struct version *version)
{
    return version->kind != VERSION_COUNTER && version->kind != VERSION_CONVERGENT &&
           !MUTANT(pairwise);
}

static bool denies(const struct evidence *evidence, unsigned index, const struct version *version)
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
    if (response->covered != NULL && needs_reports(version)) {
        return dotset_has(response->covered, dot);
    }
    return own->arbitrates && response->vector != NULL && dotset_has(response->vector, dot);
}

/* Return true if the replica has applied `version`, and version_may_be_lost holds for its copy. */
static bool may_have_lost(const struct copy *copy, const struct version *version,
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
static bool holder_is_outdated(const struct merge_own *own, const struct copy *holder,
                               const struct copy *denier, const struct version *version)
{
    for (uint32_t i = 0; i < denier->held.versions_count; i++) {
        const struct version *later = &denier->held.versions[i];
        if (later->timestamp > version->timestamp && is_effective(own, later) &&
            may_have_lost(holder, later, NULL)) {
            return (version->flags & VERSION_CAUSAL) == 0 && !MUTANT(outdated_holder_believed);
        }
    }
    return false;
}

/* Return true if `version` supersedes one that `denier` holds, whose record is therefore wrong. */
static bool denier_is_outdated(const struct merge_own *own, const struct copy *denier,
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
 * model/silent_loss_model.py. */
static enum denial weigh_denial(const struct evidence *evidence, const struct copy *denier,
                                const struct version *version)
{
    unsigned contradictions = 0;
    bool refuted = false;

    ASSERT(object_find(&denier->held, version->dot) == NULL);
    for (unsigned i = 0; i <= evidence->count; i++) {
        const struct copy *holder = &evidence->copies[i];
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

/* What the replicas say about one version. In the masks, bit i stands for copy i. */
struct votes {
    unsigned holders;
    uint64_t denials[DENIAL_TRUSTED + 1]; /* By enum denial. */
    uint64_t sound;                       /* The deniers whose records show no sign of damage. */
    uint64_t unexplained; /* The deniers that hold nothing which could have replaced it. */
};

static struct votes count_votes(const struct evidence *evidence, const struct version *version)
{
    struct votes votes = {0};

    for (unsigned i = 0; i <= evidence->count && votes.denials[DENIAL_TRUSTED] == 0; i++) {
        const struct copy *copy = &evidence->copies[i];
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
static void blame_deniers(const struct evidence *evidence, const struct version *version,
                          const struct votes *votes, struct merged *out)
{
    uint64_t own = 1ULL << evidence->count;
    uint64_t refuted = votes->denials[DENIAL_REFUTED];
    uint64_t unconfirmed = votes->denials[DENIAL_UNCONFIRMED];
    uint64_t lost = version_is_persistent(version) ? refuted : 0;

    lost &= votes->holders > 1 ? UINT64_MAX : votes->unexplained;
    out->falsely_denied = out->falsely_denied || refuted != 0;
    out->own_loss_detected = out->own_loss_detected || (lost & own) != 0;
    out->loss_detected = out->loss_detected || (lost & ~own) != 0;
    out->own_unverified = out->own_unverified || (unconfirmed & own) != 0;
    for (unsigned i = 0; i < evidence->count; i++) {
        out->unverified |= (uint32_t)((unconfirmed >> i & 1) && !evidence->responses[i].left_out)
                           << i;
    }
}

enum fate {
    FATE_KEPT,
    FATE_OBSOLETE,
    /* The version is left out, but not removed. The majority can be wrong, because a replica that
     * has missed a write can take its dot from one that has lost it. The scrub decides. */
    FATE_OUTVOTED,
};

/* Weigh the denials of `version`, and record in `out` what they say about the replicas. A record
 * that has lost a version cannot be told from an outdated one that still has it, so the majority
 * decides, and a tie keeps the version. */
static enum fate judge(const struct evidence *evidence, const struct version *version,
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
        out->disputed = out->disputed || (may_dispute && against <= votes.holders);
        return FATE_OBSOLETE;
    }
    if (against > votes.holders) {
        /* A transaction acts on the repaired record, so a plain value cannot stay in it. */
        if (version->kind == VERSION_VALUE && (version->flags & VERSION_CAUSAL) == 0) {
            return FATE_OBSOLETE;
        }
        bool is_own = object_find(own->object, version->dot) != NULL;
        out->own_outvoted = out->own_outvoted || is_own;
        out->loss_detected = out->loss_detected || !is_own;
        return FATE_OUTVOTED;
    }
    out->disputed = out->disputed || ((votes.denials[DENIAL_REFUTED] & votes.sound) != 0 &&
                                      against == votes.holders);
    blame_deniers(evidence, version, &votes, out);
    return FATE_KEPT;
}

/* -- The merge. */

/* Return the mask of the responses that must report on `version`, and do not. */
static uint32_t unreported_by(const struct response *responses, unsigned count,
                              const struct version *version)
{
    struct dot dot = version->dot;
    uint32_t unreported = 0;

    if (!needs_reports(version)) {
        return 0;
    }
    for (unsigned i = 0; i < count; i++) {
        bool reported = true;
        if (responses[i].answered && !responses[i].left_out && responses[i].covered == NULL) {
            (void)response_status(&responses[i], dot, &reported);
        }
        unreported |= (uint32_t)!reported << i;
    }
    return unreported;
}

bool response_is_same(const struct object *own, const struct response *response)
{
    if (response->versions_count > 0 || response->asked_count != own->versions_count) {
        return false;
    }
    for (uint32_t i = 0; i < response->asked_count; i++) {
        bool held = response->statuses.size == 0 || response->statuses.data[i] == DOT_HELD;
        if (!held || !dot_equal(response->asked[i], own->versions[i].dot)) {
            return false;
        }
    }
    return true;
}

/* Return true if a replica without suspected losses has applied every write in `vector`. */
static bool is_vouched_for(const struct merge_own *own, const struct response *responses,
                           unsigned count, const struct dotset *vector)
{
    bool vouched = !own->may_lack && dotset_covers(own->applied, vector);

    for (unsigned i = 0; i < count && !vouched; i++) {
        const struct response *response = &responses[i];
        vouched = response->answered && !response->may_lack && response->vector != NULL &&
                  dotset_covers(response->vector, vector);
    }
    return vouched;
}

/* Mark the replicas that may have lost records. Such a replica must not count toward R, because it
 * may lack a write that it acknowledged. */
static void mark_unverified(const struct merge_own *own, const struct response *responses,
                            unsigned count, struct merged *out)
{
    out->own_unverified = own->may_lack;
    for (unsigned i = 0; i < count; i++) {
        const struct response *response = &responses[i];
        if (response->answered && response->may_lack && !response->left_out) {
            bool vouched =
                response->vector != NULL && is_vouched_for(own, responses, count, response->vector);
            out->vouched |= (uint32_t)vouched << i;
            out->unverified |= (uint32_t)!vouched << i;
        }
    }
    ASSERT((out->vouched & out->unverified) == 0);
}

void merge_read_responses(const struct merge_own *own, const struct response *responses,
                          unsigned count, struct arena *arena, struct merged *out)
{
    const struct object *object = own->object;

    ASSERT(count <= 32);
    *out = (struct merged){.same = true};
    mark_unverified(own, responses, count, out);
    for (unsigned i = 0; i < count; i++) {
        if (responses[i].answered && !responses[i].left_out &&
            !response_is_same(object, &responses[i])) {
            out->same = false;
        }
    }
    if (out->same) { /* The common case: all replicas agree. */
        out->object = *object;
        out->object.residual = NULL;
        out->object.residual_count = out->object.residual_capacity = 0;
        out->held = ARENA_ARRAY(arena, struct dot, object->versions_count);
        for (uint32_t i = 0; i < object->versions_count; i++) {
            out->held[out->held_count++] = object->versions[i].dot;
            out->timestamp_max = MAX(out->timestamp_max, object->versions[i].timestamp);
        }
        return;
    }
    gather(object, responses, count, arena, out);
    const struct object all = object_clone(&out->object, arena);
    const struct evidence evidence = evidence_of(own, responses, count, &all, arena);
    uint32_t kept = 0, unreported_any = 0, unreported_shown = 0;
    for (uint32_t i = 0; i < all.versions_count; i++) {
        const struct version *version = &all.versions[i];
        enum fate fate = judge(&evidence, version, out);
        if (fate != FATE_KEPT) {
            /* For an implied tombstone, see object_drop. */
            if (fate == FATE_OBSOLETE && (version->flags & VERSION_IMPLIED) == 0) {
                out->obsolete[out->obsolete_count++] = version->dot;
            }
            continue; /* One trusted denial suffices, so no replica is asked again. */
        }
        unreported_any |= unreported_by(responses, count, version);
        out->object.versions[kept++] = *version;
    }
    out->object.versions_count = kept;
    object_rank(&out->object, arena);
    for (uint32_t i = 0; i < out->object.versions_count; i++) {
        unreported_shown |= unreported_by(responses, count, &out->object.versions[i]);
    }
    out->requery = unreported_shown != 0 ? unreported_any : 0;
    for (uint32_t i = 0; i < out->object.residual_count; i++) {
        out->obsolete[out->obsolete_count++] = out->object.residual[i];
    }
    ASSERT(out->object.versions_count <= all.versions_count);
    ASSERT(out->obsolete_count <= all.versions_count);
}
