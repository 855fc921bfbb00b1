/* quorum/hints/hint_query.c - asks all members whether they store hints. */
#include "quorum/hints/hint_query.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/hints/hint_store.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/hint_wait.h"
#include "quorum/vnode/vnodes.h"
#include "ring/membership/configuration.h"

/* The progress of one partition's wait. */
struct hint_answers {
    unsigned rounds_count;                    /* The rounds in which the members were asked. */
    bool has_none[CONFIGURATION_MEMBERS_MAX]; /* By member: it has answered without a hint. */
};

/* The request only provides the id, by which an answer shows that it is newer than every wait. */
static const struct pending_kind QUERY = {.is_background = true};

static void on_round(void *context);

static void forget_answers(struct hint_query *query, uint16_t partition)
{
    mem_free(query->answers[partition]);
    query->answers[partition] = NULL;
}

static void on_new_wait(void *context, uint16_t partition)
{
    forget_answers(context, partition);
}

void hint_query_init(struct hint_query *query, struct hints *hints)
{
    *query = (struct hint_query){.hints = hints};
    query->answers =
        mem_alloc_zero(hints->env->options.partitions_count, sizeof(struct hint_answers *));
    vnodes_observe(hints->vnodes, (struct vnode_observer){.context = query,
                                                          .on_replicas = on_new_wait,
                                                          .on_hint_wait = on_new_wait,
                                                          .on_round = on_round});
}

void hint_query_release(struct hint_query *query)
{
    pending_remove(query->hints->env, &query->request);
    for (uint32_t p = 0; p < query->hints->env->options.partitions_count; p++) {
        forget_answers(query, (uint16_t)p);
    }
    mem_free(query->answers);
}

/* -- Answering. */

static bool may_have_hints(const struct hints *hints, uint16_t partition)
{
    return (hints_concern(hints, partition) && !MUTANT(hint_answer_omits_hints)) ||
           hints->env->replica_sets[partition].leaving_count > 0;
}

void hint_query_on_request(struct hint_query *query, uint16_t from, const struct message *message)
{
    struct env *env = query->hints->env;
    uint16_t *partitions = ARENA_ARRAY(&env->step, uint16_t, env->options.partitions_count);
    struct message answer = {
        .type = MESSAGE_HINT_ANSWER,
        .request = message->request,
        .hint_answer = {.partitions = partitions, .newest_epoch = env->newest_epoch}};

    if (!env->serving) {
        return; /* The stored hints may not be counted yet. */
    }
    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        if (may_have_hints(query->hints, (uint16_t)p)) {
            partitions[answer.hint_answer.partitions_count++] = (uint16_t)p;
        }
    }
    /* A crash must not take this node back to an earlier epoch. */
    send_when_durable(query->hints->commit, from, &answer,
                      group_commit_newest(query->hints->commit));
}

/* -- Asking. */

static bool awaits(const struct hint_query *query, uint16_t partition, uint16_t index)
{
    const struct env *env = query->hints->env;
    const struct member *member = &env->members[index];

    if (index == env->options.self) {
        return may_have_hints(query->hints, partition);
    }
    return !query->answers[partition]->has_none[index] && !member->is_router && !member->is_gone &&
           (member->live || !MUTANT(hint_wait_skips_absent));
}

static void end_if_answered(struct hint_query *query, uint16_t partition)
{
    for (uint16_t i = 0; i < query->hints->env->options.members_count; i++) {
        if (awaits(query, partition, i)) {
            return;
        }
    }
    forget_answers(query, partition);
    hint_wait_end(query->hints->vnodes, partition);
}

void hint_query_on_answer(struct hint_query *query, uint16_t from, const struct message *message)
{
    struct env *env = query->hints->env;
    const struct message_hint_answer *answer = &message->hint_answer;

    if (query->request.id == 0 || message->request != query->request.id ||
        answer->newest_epoch != env->newest_epoch) {
        return;
    }
    bool *is_named = arena_alloc_zero(&env->step, env->options.partitions_count * sizeof(bool));
    for (uint32_t i = 0; i < answer->partitions_count; i++) {
        if (answer->partitions[i] < env->options.partitions_count) {
            is_named[answer->partitions[i]] = true;
        }
    }
    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        if (query->answers[p] != NULL && !is_named[p]) {
            query->answers[p]->has_none[from] = true;
            end_if_answered(query, (uint16_t)p);
        }
    }
}

/* List the partitions to ask for in `waiting`, and return their number. A partition with leaving
 * members is left out, because every member would name it. */
static uint32_t list_waiting(struct hint_query *query, uint16_t *waiting)
{
    struct env *env = query->hints->env;
    uint32_t count = 0;

    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        if (query->answers[p] == NULL && env->replica_sets[p].leaving_count == 0 &&
            hint_wait_is_running(query->hints->vnodes, (uint16_t)p)) {
            query->answers[p] = mem_alloc_zero(1, sizeof(struct hint_answers));
            pending_remove(env, &query->request); /* Answers in flight are too old for this wait. */
        }
        if (query->answers[p] != NULL) {
            end_if_answered(query, (uint16_t)p);
        }
        if (query->answers[p] != NULL) {
            query->answers[p]->rounds_count++;
            waiting[count++] = (uint16_t)p;
        }
    }
    return count;
}

static void ask(struct hint_query *query, uint16_t member)
{
    const struct message message = {.type = MESSAGE_HINT_QUERY, .request = query->request.id};

    /* The query must not overtake a hint that waits for the disk. */
    send_when_durable(query->hints->commit, member, &message,
                      group_commit_newest(query->hints->commit));
}

/* Ask the live members that some vnode still waits for. */
static void on_round(void *context)
{
    struct hint_query *query = context;
    struct env *env = query->hints->env;
    uint16_t *waiting = ARENA_ARRAY(&env->step, uint16_t, env->options.partitions_count);
    uint32_t count = list_waiting(query, waiting);

    query->delay = (struct hint_delay){0};
    if (count == 0) {
        pending_remove(env, &query->request);
        return;
    }
    if (query->request.id == 0) {
        pending_add(env, &query->request, &QUERY, query, UINT64_MAX);
    }
    for (uint16_t member = 0; member < env->options.members_count; member++) {
        unsigned rounds_count = 0; /* Of the longest wait for this member. */
        for (uint32_t i = 0; i < count; i++) {
            if (awaits(query, waiting[i], member)) {
                rounds_count = MAX(rounds_count, query->answers[waiting[i]]->rounds_count);
            }
        }
        if (rounds_count > 0 && member != env->options.self && member_is_live(env, member)) {
            ask(query, member);
        }
        if (rounds_count > 1 && query->delay.count < HINT_DELAY_MEMBERS_MAX) {
            query->delay.members[query->delay.count++] = member;
        }
    }
}
