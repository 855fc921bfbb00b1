/* quorum/record/merge.c - merges the read responses for one key into the versions that count. */
#include "quorum/record/merge.h"

#include "quorum/record/denial.h"

const struct version *merged_winner(const struct merged *merged, int64_t wall_ms)
{
    return object_winner(&merged->object, wall_ms);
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

/* Return the mask of the responses that must report on `version`, and do not. */
static uint32_t unreported_by(const struct response *responses, unsigned count,
                              const struct version *version)
{
    struct dot dot = version->dot;
    uint32_t unreported = 0;

    if (!response_must_report(version)) {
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
    const struct denial_evidence evidence =
        denial_gather_evidence(own, responses, count, &all, arena);
    uint32_t kept = 0, unreported_any = 0, unreported_shown = 0;
    for (uint32_t i = 0; i < all.versions_count; i++) {
        const struct version *version = &all.versions[i];
        enum fate fate = denial_judge(&evidence, version, out);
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
