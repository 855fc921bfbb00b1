#include "quorum/round/responses.h"

#include "base/mutant.h"
#include "quorum/env/hlc.h"
#include "quorum/record/replicas.h"

/* -- Requests. */

/* Keep the ranks of the values and tombstones of `local`, whose dots a read request will list. At
 * another replica, one of them may have replaced a sibling through a write that this node has
 * missed. */
static void keep_listed(struct responses *responses, const struct object *local)
{
    struct version *listed = ARENA_ARRAY(responses->arena, struct version,
                                         responses->listed_count + local->versions_count);
    uint32_t count = 0;

    for (; count < responses->listed_count; count++) {
        listed[count] = responses->listed[count];
    }
    for (uint32_t i = 0; i < local->versions_count; i++) {
        if (local->versions[i].kind <= VERSION_VALUE && !MUTANT(listed_version_forgotten)) {
            listed[count] = local->versions[i];
            listed[count].payload = (struct bytes){NULL, 0};
            listed[count++].payload_absent = true;
        }
    }
    responses->listed = listed;
    responses->listed_count = count;
}

void responses_begin(struct responses *responses, struct arena *arena, const struct object *local,
                     unsigned replicas_count)
{
    struct dot *dots = ARENA_ARRAY(arena, struct dot, local->versions_count);

    for (uint32_t i = 0; i < local->versions_count; i++) {
        dots[i] = local->versions[i].dot;
    }
    responses->arena = arena;
    responses->dots = dots;
    responses->dots_count = local->versions_count;
    responses->known_count = responses->listed_count = 0;
    keep_listed(responses, local);
    responses->is_contested = false;
    responses->count = replicas_count;
    responses->slots = arena_alloc_zero(arena, replicas_count * sizeof(struct response));
}

void responses_discard(struct responses *responses)
{
    responses->count = responses->known_count = 0;
}

void responses_list_dots(struct responses *responses, const struct dot *dots, uint32_t count)
{
    responses->dots = arena_copy(responses->arena, dots, count * sizeof(*dots));
    responses->dots_count = count;
}

uint16_t responses_on_request(struct responses *responses, unsigned replica)
{
    struct response *slot = &responses->slots[replica];

    ASSERT(replica < responses->count);
    /* A repetition keeps its number, so that either response counts. A response refers to the dots
     * by their position, so a request with other dots is no repetition. */
    if (slot->asked != responses->dots) {
        responses->read_number = (uint16_t)(responses->read_number % UINT16_MAX + 1);
        slot->read_number = responses->read_number;
    }
    slot->asked = responses->dots;
    slot->asked_count = responses->dots_count;
    return slot->read_number;
}

/* -- Responses. */

bool responses_expect(const struct responses *responses, unsigned replica,
                      const struct message *message, bool want_payloads)
{
    const struct response *slot = &responses->slots[replica];
    const struct message_read_response *body = &message->read_response;

    ASSERT(replica < responses->count);
    for (uint32_t i = 0; i < body->versions_count; i++) {
        const struct version *version = &body->versions[i];
        if (want_payloads && version->payload_absent) {
            return false;
        }
    }
    return slot->asked != NULL && message->read_number == slot->read_number &&
           (body->statuses.size == 0 || body->statuses.size == slot->asked_count);
}

/* Return a copy of `versions` in the arena. A replica that is asked again does not repeat the
 * versions that the read request lists, so the copies are also added to `known`. */
static const struct version *keep_versions(struct responses *responses, struct env *env,
                                           const struct version *versions, uint32_t versions_count)
{
    struct arena *arena = responses->arena;
    struct version *known =
        ARENA_ARRAY(arena, struct version, responses->known_count + versions_count);
    struct version *copy = known + responses->known_count;

    for (uint32_t i = 0; i < responses->known_count; i++) {
        known[i] = responses->known[i];
    }
    for (uint32_t i = 0; i < versions_count; i++) {
        copy[i] = versions[i];
        copy[i].payload = arena_copy_bytes(arena, copy[i].payload);
        hlc_observe(env, copy[i].timestamp);
    }
    responses->known = known;
    responses->known_count += versions_count;
    return copy;
}

static const struct dotset *keep_dots(struct responses *responses, const struct dotset *dots)
{
    struct arena *arena = responses->arena;
    struct dotset *copy = arena_copy(arena, dots, sizeof(*dots));

    copy->intervals = arena_copy(arena, dots->intervals, dots->count * sizeof(dots->intervals[0]));
    return copy;
}

void responses_add(struct responses *responses, struct env *env, unsigned replica,
                   const struct message_read_response *body)
{
    struct arena *arena = responses->arena;
    struct response *slot = &responses->slots[replica];

    responses->is_contested |= body->contested;
    slot->answered = true;
    slot->may_lack = body->may_lack;
    slot->statuses = arena_copy_bytes(arena, body->statuses);
    slot->versions_count = body->versions_count;
    if (body->versions_count > 0) {
        slot->versions = keep_versions(responses, env, body->versions, body->versions_count);
    }
    if (body->digest != NULL) {
        slot->digest = arena_copy(arena, body->digest, sizeof(*body->digest));
    }
    if (body->vector != NULL) {
        slot->vector = keep_dots(responses, &body->vector->vector);
        slot->has_unapplied = body->has_unapplied;
        slot->empty = body->nothing_to_flush;
    }
    if (body->is_complete) {
        slot->covered =
            body->covered != NULL ? keep_dots(responses, &body->covered->vector) : slot->vector;
    }
}

void responses_leave_out(struct responses *responses, uint32_t mask)
{
    for (unsigned i = 0; i < responses->count; i++) {
        if (mask_has(mask, i)) {
            responses->slots[i].left_out = true;
        }
    }
}

void responses_forget(struct responses *responses, unsigned replica)
{
    responses->slots[replica] = (struct response){0};
}

uint32_t responses_forget_incomplete(struct responses *responses, unsigned self)
{
    uint32_t forgotten = 0;

    for (unsigned i = 0; i < responses->count; i++) {
        const struct response *slot = &responses->slots[i];
        if (i != self && slot->covered == NULL && !slot->left_out) {
            responses_forget(responses, i);
            mask_add(&forgotten, i);
        }
    }
    return forgotten;
}

/* -- The result. */

void responses_merge(struct responses *responses, struct merge_own *own, struct arena *step,
                     struct merged *merged)
{
    own->listed = responses->listed;
    own->listed_count = responses->listed_count;
    for (unsigned i = 0; i < responses->count; i++) {
        responses->slots[i].earlier = responses->known;
        responses->slots[i].earlier_count = responses->known_count;
    }
    merge_read_responses(own, responses->slots, responses->count, step, merged);
    if (merged->requery != 0) {
        keep_listed(responses, own->object);
    }
}

const struct version *responses_find_version(const struct responses *responses, struct dot dot)
{
    for (uint32_t i = 0; i < responses->known_count; i++) {
        if (dot_equal(responses->known[i].dot, dot)) {
            return &responses->known[i];
        }
    }
    return NULL;
}
