#include "quorum/record/merge.h"

#include "base/mutant.h"

const struct version *merged_winner(const struct merged *merged, int64_t wall_ms)
{
    return object_winner(&merged->object, wall_ms);
}

enum dot_status response_status(const struct response *answer, struct dot dot, bool *spoken)
{
    *spoken = true;
    for (uint32_t i = 0; i < answer->versions_count; i++) {
        if (dot_equal(answer->versions[i].dot, dot)) {
            return DOT_HELD;
        }
    }
    for (uint32_t i = 0; i < answer->asked_count; i++) {
        if (dot_equal(answer->asked[i], dot)) {
            return answer->statuses.size == 0 ? DOT_HELD
                                              : (enum dot_status)answer->statuses.data[i];
        }
    }
    *spoken = false;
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
    if (object_find(object, version->dot) == NULL) {
        object->versions[object->versions_count++] = *version;
    }
}

static void gather_answer(const struct response *answer, struct merged *out)
{
    bool spoken = false;

    for (uint32_t i = 0; i < answer->versions_count; i++) {
        candidate_add(&out->object, &answer->versions[i]);
        held_add(out, answer->versions[i].dot);
    }
    for (uint32_t i = 0; i < answer->earlier_count; i++) {
        if (response_status(answer, answer->earlier[i].dot, &spoken) == DOT_HELD) {
            candidate_add(&out->object, &answer->earlier[i]);
        }
    }
    for (uint32_t i = 0; i < answer->asked_count; i++) {
        if (response_status(answer, answer->asked[i], &spoken) == DOT_HELD) {
            held_add(out, answer->asked[i]);
        }
    }
}

/* All versions that anyone holds, and their dots. */
static void gather(const struct object *own, const struct response *answers, unsigned count,
                   struct arena *arena, struct merged *out)
{
    uint32_t versions = own->versions_count, dots = own->versions_count;

    for (unsigned i = 0; i < count; i++) {
        versions += answers[i].versions_count + answers[i].earlier_count;
        dots += answers[i].versions_count + answers[i].asked_count;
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
        if (answers[i].answered) {
            gather_answer(&answers[i], out);
        }
    }
    for (uint32_t i = 0; i < out->object.versions_count; i++) {
        out->timestamp_max = MAX(out->timestamp_max, out->object.versions[i].timestamp);
    }
}

/* Is there someone who holds `dot`, and has applied all that the one has who denies it? */
static bool is_covered(const struct merge_own *own, const struct response *answers, unsigned count,
                       const struct dotset *denier, struct dot dot)
{
    bool covered = object_find(own->object, dot) != NULL && dotset_covers(own->applied, denier);

    for (unsigned i = 0; i < count && !covered; i++) {
        const struct response *answer = &answers[i];
        bool spoken = false;
        covered = answer->answered && answer->clock != NULL &&
                  response_status(answer, dot, &spoken) == DOT_HELD &&
                  dotset_covers(answer->clock, denier);
    }
    return covered;
}

/* An owner that does not hold a version which it has known. */
struct denier {
    const struct dotset *clock;
    const struct object *held;
    bool may_lack; /* Something has vanished from its disk. */
};

/* Whether to believe it. */
enum denial {
    DENIAL_VOID,  /* Nothing has ended it: the owner's record has vanished from its disk. */
    DENIAL_ALONE, /* It may have. */
    DENIAL_COUNTS,
};

/* What has ended a version is held, or was outranked or replaced by what is, or was a tombstone
 * that is collected: every owner has that in its clock, and none holds the version any more. So
 * where nothing is held that explains it, and a holder has applied all that `denier` has, the
 * record has vanished. model/silent_loss_model.py */
static enum denial weigh(const struct merge_own *own, const struct response *answers,
                         unsigned count, const struct denier *denier, const struct version *version)
{
    /* One sibling may have replaced another, or have come when that had vanished. */
    bool unreliable = denier->may_lack && (version->flags & VERSION_CAUSAL) != 0;
    const struct version *top = version->kind == VERSION_INTENT ? object_top(denier->held) : NULL;

    /* A range tombstone covers the dots that its quorum knew, but it resolves no intent. */
    if (top != NULL && (top->flags & VERSION_IMPLIED) != 0 &&
        version_compare_rank(top, version) > 0 && denier->clock != NULL &&
        !dotset_has(denier->clock, version->dot)) {
        return DENIAL_VOID;
    }

    if (denier->clock == NULL || !dotset_has(denier->clock, version->dot) ||
        (object_explains(denier->held, version) && !unreliable) || MUTANT(silent_loss_as_delete)) {
        return DENIAL_COUNTS;
    }
    return is_covered(own, answers, count, denier->clock, version->dot) ? DENIAL_VOID
                                                                        : DENIAL_ALONE;
}

/* Of all versions that anyone holds those that `answer` does. */
static struct object held_of(const struct object *all, const struct response *answer,
                             struct arena *arena)
{
    struct object held = {.versions = ARENA_ARRAY(arena, struct version, all->versions_count)};

    for (uint32_t i = 0; i < all->versions_count; i++) {
        bool spoken = false;
        if (response_status(answer, all->versions[i].dot, &spoken) == DOT_HELD) {
            held.versions[held.versions_count++] = all->versions[i];
        }
    }
    return held;
}

bool version_is_persistent(const struct version *version)
{
    return version->expiry_ms == 0 &&
           (version->kind == VERSION_STRING || version->kind == VERSION_COUNTER);
}

/* Is `version` gone, as someone knows? Notes whose word on it is in doubt. */
static bool is_obsolete(const struct merge_own *own, const struct response *answers, unsigned count,
                        const struct object *all, const struct version *version,
                        struct arena *arena, struct merged *out)
{
    struct dot dot = version->dot;
    unsigned alone = 0;
    uint32_t unverified = 0;
    bool own_unverified = false;

    if (object_find(own->object, dot) == NULL && object_covers(own->object, own->clock, dot)) {
        const struct denier self = {own->applied, own->object, own->may_lack};
        enum denial denial = weigh(own, answers, count, &self, version);
        if (denial == DENIAL_COUNTS) {
            return true;
        }
        own_unverified = denial == DENIAL_ALONE;
        out->own_loss_detected =
            out->own_loss_detected || (denial == DENIAL_VOID && version_is_persistent(version));
        alone += own_unverified;
    }
    for (unsigned i = 0; i < count; i++) {
        const struct response *answer = &answers[i];
        bool spoken = false;
        enum dot_status status =
            answer->answered ? response_status(answer, dot, &spoken) : DOT_HELD;
        if (MUTANT(notfound_wins) && status == DOT_UNKNOWN) {
            return true;
        }
        if (status != DOT_OBSOLETE) {
            continue;
        }
        const struct object held = held_of(all, answer, arena);
        const struct denier denier = {answer->clock, &held, answer->may_lack};
        enum denial denial = weigh(own, answers, count, &denier, version);
        if (denial == DENIAL_COUNTS) {
            return true;
        }
        out->loss_detected =
            out->loss_detected || (denial == DENIAL_VOID && version_is_persistent(version));
        alone += denial == DENIAL_ALONE;
        unverified |= (uint32_t)(denial == DENIAL_ALONE && !answer->left_out) << i;
    }
    if (alone > 1 || version_is_gone(version, own->wall_ms)) {
        return alone > 0; /* Two say so; or it shows nothing. */
    }
    out->unverified |= unverified;
    out->own_unverified = out->own_unverified || own_unverified;
    return false;
}

/* Who has said nothing of a dot that would be shown? What it outranks needs no word of anyone. Nor
 * does a counter: who knows that it is over names what ended it, which outranks it here as well. A
 * key on which everybody counts would be asked about for ever. */
static uint32_t who_is_silent(const struct response *answers, unsigned count,
                              const struct version *version)
{
    struct dot dot = version->dot;
    uint32_t silent = 0;

    if (version->kind == VERSION_COUNTER || version->kind == VERSION_INTENT) {
        return 0;
    }

    for (unsigned i = 0; i < count; i++) {
        bool spoken = true;
        if (answers[i].answered && !answers[i].left_out && !MUTANT(pairwise)) {
            (void)response_status(&answers[i], dot, &spoken);
        }
        silent |= (uint32_t)!spoken << i;
    }
    return silent;
}

bool response_is_same(const struct object *own, const struct response *answer)
{
    if (answer->versions_count > 0 || answer->asked_count != own->versions_count) {
        return false;
    }
    for (uint32_t i = 0; i < answer->asked_count; i++) {
        bool held = answer->statuses.size == 0 || answer->statuses.data[i] == DOT_HELD;
        if (!held || !dot_equal(answer->asked[i], own->versions[i].dot)) {
            return false;
        }
    }
    return true;
}

/* Somebody who can tell has applied all that `clock` has: so nothing of it is lacking here. */
static bool is_vouched_for(const struct merge_own *own, const struct response *answers,
                           unsigned count, const struct dotset *clock)
{
    bool vouched = !own->may_lack && dotset_covers(own->applied, clock);

    for (unsigned i = 0; i < count && !vouched; i++) {
        const struct response *answer = &answers[i];
        vouched = answer->answered && !answer->may_lack && answer->clock != NULL &&
                  dotset_covers(answer->clock, clock);
    }
    return vouched;
}

/* Whose disk has lost something counts in no quorum with what it does not hold: that may be what it
 * has acknowledged. */
static void who_is_unsure(const struct merge_own *own, const struct response *answers,
                          unsigned count, struct merged *out)
{
    out->own_unverified = own->may_lack;
    for (unsigned i = 0; i < count; i++) {
        const struct response *answer = &answers[i];
        if (answer->answered && answer->may_lack && !answer->left_out) {
            bool vouched =
                answer->clock != NULL && is_vouched_for(own, answers, count, answer->clock);
            out->vouched |= (uint32_t)vouched << i;
            out->unverified |= (uint32_t)!vouched << i;
        }
    }
}

void merge_read_responses(const struct merge_own *own, const struct response *answers,
                          unsigned count, struct arena *arena, struct merged *out)
{
    const struct object *object = own->object;

    *out = (struct merged){.same = true};
    who_is_unsure(own, answers, count, out);
    for (unsigned i = 0; i < count; i++) {
        if (answers[i].answered && !answers[i].left_out && !response_is_same(object, &answers[i])) {
            out->same = false;
        }
    }
    if (out->same) { /* The common case needs no set at all. */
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
    gather(object, answers, count, arena, out);
    const struct object all = object_clone(&out->object, arena);
    uint32_t kept = 0, silent_of_any = 0, silent_of_shown = 0;
    for (uint32_t i = 0; i < all.versions_count; i++) {
        const struct version *version = &all.versions[i];
        if (is_obsolete(own, answers, count, &all, version, arena, out)) {
            if ((version->flags & VERSION_IMPLIED) == 0) { /* See object_drop. */
                out->lost[out->lost_count++] = version->dot;
            }
            continue; /* One who knows is enough; nobody has to be asked again. */
        }
        silent_of_any |= who_is_silent(answers, count, version);
        out->object.versions[kept++] = *version;
    }
    out->object.versions_count = kept;
    object_rank(&out->object, arena);
    for (uint32_t i = 0; i < out->object.versions_count; i++) {
        silent_of_shown |= who_is_silent(answers, count, &out->object.versions[i]);
    }
    /* Who is asked again is asked about everything, so that twice is enough. */
    out->requery = silent_of_shown != 0 ? silent_of_any : 0;
    for (uint32_t i = 0; i < out->object.residual_count; i++) {
        out->lost[out->lost_count++] = out->object.residual[i];
    }
}
