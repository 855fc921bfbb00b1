/* quorum/coordinator/notfound.c - with r = 1, whose word is it that a key is not there?
 *
 * What an owner holds it shows at once. But what a disk has lost without a word, and what is on its
 * way here still, looks as if it had never been. So where nothing is held one more owner is asked,
 * as with r = 2. That is a question and no quorum: who hears nothing answers alone, and soon.
 *
 * Where answers prove that a record has vanished (record/merge.c) its owner's copy is healed.
 *
 * Among siblings what is held proves nothing: any may have replaced any other. Had a record of them
 * vanished, and a new one been stored since, "gone" would be believed, and the others would drop
 * what is still there. So whoever is about to store a causal version where it holds nothing must
 * know whether something has been there (model/sibling_model.py): a coordinator asks another owner,
 * unless nothing at all lies in that slot; and what it sends names the siblings that stand beside
 * the new one. Who has one of them in its clock, or has heard nothing, reads its partition again.
 * Until that is done, and what has vanished is healed, what its siblings lack counts nowhere. */
#include "quorum/coordinator/notfound.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/expiry.h"
#include "quorum/coordinator/request.h"
#include "quorum/env/env.h"
#include "quorum/replica/lost_record.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"

#include <string.h>

enum { EXTENSION_MS = 100 };

/* It would be a read of this node alone, which holds nothing. */
static bool needs_confirmation(struct coordinator *coordinator, const struct request *request)
{
    return !request->query.had_version && request_wants_payloads(request) &&
           !key_is_range_tombstone(request->op.key) && !request_queries_all(request) &&
           replica_count(request_ready(coordinator, request)) > 1 &&
           !health_is_unverified(coordinator->health, request->partition) &&
           request_has_quorum(request, request_self_bit(request), request->r) &&
           !MUTANT(not_found_unconfirmed);
}

void notfound_extend_query(struct coordinator *coordinator, struct request *request)
{
    bool ends = expiry_needs_majority(request);
    bool two = request_is_causal(request) || needs_confirmation(coordinator, request);
    uint8_t wanted[2];

    notfound_restore_quorum(request);
    for (unsigned i = 0; i < 2; i++) {
        unsigned owners = replica_count(request->sets[i]);
        unsigned more = ends ? owners / 2 + 1 : two ? 2 : 0;
        wanted[i] = (uint8_t)MAX(MIN(more, owners), request->r[i]);
        request->query.base_r[i] =
            request_is_causal(request) ? MIN(request->r[i], (uint8_t)1) : request->r[i];
    }
    if (memcmp(wanted, request->r, sizeof(wanted)) == 0 && !request_is_causal(request)) {
        return;
    }
    /* Half of a shorter time: who waited for all of it would not answer at all. */
    uint64_t left_ns = request->deadline_ns - MIN(coordinator->env->now.ns, request->deadline_ns);
    request->query.extended_until_ns =
        coordinator->env->now.ns + MIN((uint64_t)EXTENSION_MS * 1000000, left_ns / 2);
    memcpy(request->r, wanted, sizeof(wanted));
    request_set_timer(coordinator, request, request->query.extended_until_ns);
}

bool notfound_must_query(struct coordinator *coordinator, struct request *request,
                         const struct object *object)
{
    uint16_t partition = request->partition;

    if (!request_is_causal(request) || object->versions_count > 0 ||
        key_is_range_tombstone(request->op.key) ||
        summary_slot_is_empty(coordinator->summary, request->op.key) ||
        health_may_lack_siblings(coordinator->health, partition) || MUTANT(siblings_not_queried)) {
        return false;
    }
    bool others = replica_count(request_ready(coordinator, request)) > 1;
    if (!others) {
        health_suspect_loss(coordinator->health, partition, false);
    }
    return others;
}

void notfound_on_responses(struct coordinator *coordinator, const struct request *request,
                           const struct object *object)
{
    bool confirmed = false;

    for (unsigned i = 0; i < request->replicas_count; i++) {
        const struct response *answer = &request->query.responses[i];
        confirmed = confirmed || (answer->answered && !answer->may_lack);
        /* Who has applied all that we have would not hold what has been ended: record/merge.c. */
        bool sure = answer->clock != NULL &&
                    dotset_covers(answer->clock,
                                  &coordinator->vnodes->partitions[request->partition].clock);
        lost_record_check(coordinator->health, request->partition, object, answer->versions,
                          answer->versions_count, sure);
    }
    if (!confirmed && object->versions_count == 0) {
        health_suspect_loss(coordinator->health, request->partition, false);
    }
}

bool notfound_restore_quorum(struct request *request)
{
    bool asked = request->query.extended_until_ns != 0;

    if (asked) {
        memcpy(request->r, request->query.base_r, sizeof(request->r));
    }
    request->query.extended_until_ns = 0;
    return asked;
}

bool notfound_on_timer(struct coordinator *coordinator, struct request *request)
{
    if (request->query.extended_until_ns == 0 || request->state != REQUEST_QUERYING) {
        return false;
    }
    if (coordinator->env->now.ns < request->query.extended_until_ns) {
        request_set_timer(coordinator, request, request->query.extended_until_ns);
        return false;
    }
    (void)notfound_restore_quorum(request);
    return true;
}
