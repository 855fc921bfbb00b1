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
    out->lost = ARENA_ARRAY(arena, struct dot, versions + 1);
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

/* Return true if a replica holds `dot` and has applied every write in `denier`. */
static bool is_covered(const struct merge_own *own, const struct response *responses,
                       unsigned count, const struct dotset *denier, struct dot dot)
{
    bool covered = object_find(own->object, dot) != NULL && dotset_covers(own->applied, denier);

    for (unsigned i = 0; i < count && !covered; i++) {
        const struct response *response = &responses[i];
        bool reported = false;
        covered = response->answered && response->vector != NULL &&
                  response_status(response, dot, &reported) == DOT_HELD &&
                  dotset_covers(response->vector, denier);
    }
    return covered;
}

/* Return true if `held` could have replaced `version`. */
static bool explains(const struct version *held, const struct version *version)
{
    if (held->kind == VERSION_CONVERGENT || version->kind == VERSION_CONVERGENT) {
        return convergent_supersedes(held, version);
    }
    if (held->kind == VERSION_INTENT ||
        (held->kind == VERSION_PROMISE && version->kind != held->kind)) {
        return false;
    }
    if (held->kind == VERSION_COUNTER) { /* Only the issuing node replaces a counter. */
        bool compacted =
            (held->flags & VERSION_COMPACTED) != 0 || MUTANT(new_actor_hides_lost_counter);
        return version->kind == VERSION_COUNTER &&
               (held->dot.actor == version->dot.actor ||
                (compacted && dot_issuer(held->dot) == dot_issuer(version->dot)));
    }
    if (held->kind == VERSION_COUNTER_TTL) { /* It ends the counters that its predecessor hid. */
        bool ends = held->payload_absent || counter_ttl_floor(held) > version->timestamp ||
                    MUTANT(ttl_hides_lost_counter);
        return version->kind == VERSION_COUNTER_TTL ? version_compare_rank(held, version) > 0
                                                    : version->kind == VERSION_COUNTER && ends;
    }
    if (version->kind == VERSION_COUNTER) {
        return held->timestamp > version->timestamp ||
               (held->timestamp == version->timestamp && held->kind != VERSION_VALUE);
    }
    return (version->flags & VERSION_CAUSAL) != 0 || version_compare_rank(held, version) > 0;
}

bool version_may_be_lost(const struct version *version, const struct message_key *copy,
                         bool may_lack)
{
    /* A sibling explains nothing here: it may have arrived after the other one was lost. */
    bool unreliable = may_lack && (version->flags & VERSION_CAUSAL) != 0;

    for (uint32_t i = 0; i < copy->versions_count; i++) {
        const struct version *held = &copy->versions[i];
        if (dot_equal(held->dot, version->dot) || (explains(held, version) && !unreliable)) {
            return false;
        }
    }
    for (uint32_t i = 0; i < copy->residual_count; i++) {
        if (dot_equal(copy->residual[i], version->dot)) {
            return false;
        }
    }
    bool is_aborted = version->kind == VERSION_INTENT && !unreliable; /* That leaves nothing. */
    return !is_aborted && !MUTANT(silent_loss_as_delete);
}

/* A replica that covers a version's dot and does not hold the version. */
struct denier {
    const struct dotset *vector;
    const struct object *held;
    bool may_lack; /* The replica may have silently lost versions. */
};

enum denial {
    DENIAL_FALSE,       /* No write replaced the version: the replica has lost its record. */
    DENIAL_UNCONFIRMED, /* The replica may have lost its record. */
    DENIAL_TRUSTED,     /* The version is obsolete. */
};

/* Decide whether to trust a replica that reports `version` as replaced. The replica should hold the
 * replacing write or a successor, unless that was a tombstone and has been collected; in that case
 * no replica that has applied the same writes still holds the version. So the record is lost if the
 * denier holds nothing that explains the removal and a holder has applied all of the denier's
 * writes. See model/silent_loss_model.py. */
static enum denial weigh_denial(const struct merge_own *own, const struct response *responses,
                                unsigned count, const struct denier *denier,
                                const struct version *version)
{
    const struct message_key copy = {.versions = denier->held->versions,
                                     .versions_count = denier->held->versions_count};
    const struct version *top = version->kind == VERSION_INTENT ? object_top(denier->held) : NULL;

    /* A range tombstone covers the dots that its quorum knew, but it resolves no intent. */
    if (top != NULL && (top->flags & VERSION_IMPLIED) != 0 &&
        version_compare_rank(top, version) > 0 && denier->vector != NULL &&
        !dotset_has(denier->vector, version->dot)) {
        return DENIAL_FALSE;
    }

    ASSERT(object_find(denier->held, version->dot) == NULL);
    if (denier->vector == NULL || !dotset_has(denier->vector, version->dot) ||
        !version_may_be_lost(version, &copy, denier->may_lack)) {
        return DENIAL_TRUSTED;
    }
    return is_covered(own, responses, count, denier->vector, version->dot) ? DENIAL_FALSE
                                                                           : DENIAL_UNCONFIRMED;
}

/* Return the versions of `all` that `response` holds. */
static struct object held_of(const struct object *all, const struct response *response,
                             struct arena *arena)
{
    struct object held = {.versions = ARENA_ARRAY(arena, struct version, all->versions_count)};

    for (uint32_t i = 0; i < all->versions_count; i++) {
        bool reported = false;
        if (response_status(response, all->versions[i].dot, &reported) == DOT_HELD) {
            held.versions[held.versions_count++] = all->versions[i];
        }
    }
    return held;
}

bool version_is_persistent(const struct version *version)
{
    return version->kind == VERSION_CONVERGENT ||
           (version->expiry_ms == 0 &&
            (version->kind == VERSION_VALUE || version->kind == VERSION_COUNTER));
}

/* Return true if a trusted denial makes `version` obsolete. Record untrusted denials in `out`. */
static bool is_obsolete(const struct merge_own *own, const struct response *responses,
                        unsigned count, const struct object *all, const struct version *version,
                        struct arena *arena, struct merged *out)
{
    struct dot dot = version->dot;
    unsigned unconfirmed = 0;
    uint32_t unverified = 0;
    bool own_unverified = false;

    if (object_find(own->object, dot) == NULL && object_covers(own->object, own->vector, dot)) {
        const struct denier self = {own->applied, own->object, own->may_lack};
        enum denial denial = weigh_denial(own, responses, count, &self, version);
        if (denial == DENIAL_TRUSTED) {
            return true;
        }
        own_unverified = denial == DENIAL_UNCONFIRMED;
        out->falsely_denied = out->falsely_denied || denial == DENIAL_FALSE;
        out->own_loss_detected =
            out->own_loss_detected || (denial == DENIAL_FALSE && version_is_persistent(version));
        unconfirmed += own_unverified;
    }
    for (unsigned i = 0; i < count; i++) {
        const struct response *response = &responses[i];
        bool reported = false;
        enum dot_status status =
            response->answered ? response_status(response, dot, &reported) : DOT_HELD;
        if (status != DOT_OBSOLETE) {
            continue;
        }
        const struct object held = held_of(all, response, arena);
        const struct denier denier = {response->vector, &held, response->may_lack};
        enum denial denial = weigh_denial(own, responses, count, &denier, version);
        if (denial == DENIAL_TRUSTED) {
            return true;
        }
        out->falsely_denied = out->falsely_denied || denial == DENIAL_FALSE;
        out->loss_detected =
            out->loss_detected || (denial == DENIAL_FALSE && version_is_persistent(version));
        unconfirmed += denial == DENIAL_UNCONFIRMED;
        unverified |= (uint32_t)(denial == DENIAL_UNCONFIRMED && !response->left_out) << i;
    }
    if (unconfirmed > 1 ||
        (version_is_gone(version, own->wall_ms) && !version_is_persistent(version))) {
        /* Two denials confirm each other. One suffices for a version without a value. */
        return unconfirmed > 0;
    }
    ASSERT(replica_count(unverified) + own_unverified <= 1);
    out->unverified |= unverified;
    out->own_unverified = out->own_unverified || own_unverified;
    return false;
}

/* Return the mask of the responses that do not mention `version`. Counters and convergent
 * collections are exempt: a replica that has ended one returns the version that ended it, and a
 * busy key would otherwise be queried forever. */
static uint32_t unreported_by(const struct response *responses, unsigned count,
                              const struct version *version)
{
    struct dot dot = version->dot;
    uint32_t unreported = 0;

    if (version->kind == VERSION_COUNTER || version->kind == VERSION_INTENT ||
        version->kind == VERSION_CONVERGENT) {
        return 0;
    }

    for (unsigned i = 0; i < count; i++) {
        bool reported = true;
        if (responses[i].answered && !responses[i].left_out && !MUTANT(pairwise)) {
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
    uint32_t kept = 0, unreported_any = 0, unreported_shown = 0;
    for (uint32_t i = 0; i < all.versions_count; i++) {
        const struct version *version = &all.versions[i];
        if (is_obsolete(own, responses, count, &all, version, arena, out)) {
            if ((version->flags & VERSION_IMPLIED) == 0) { /* See object_drop. */
                out->lost[out->lost_count++] = version->dot;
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
    /* The repeated request lists all dots, so a second round is enough. */
    out->requery = unreported_shown != 0 ? unreported_any : 0;
    for (uint32_t i = 0; i < out->object.residual_count; i++) {
        out->lost[out->lost_count++] = out->object.residual[i];
    }
    ASSERT(out->object.versions_count <= all.versions_count);
    ASSERT(out->lost_count <= all.versions_count);
}
