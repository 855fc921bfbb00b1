#include "quorum/anti_entropy/backlog.h"

#include "base/time_units.h"
#include "quorum/anti_entropy/exchange.h"
#include "quorum/env/env.h"
#include "quorum/env/send.h"
#include "quorum/replica/bulk_write.h"
#include "quorum/vnode/group_commit.h"
#include "ring/membership/configuration.h"

enum { REPEAT_MS = 1000 }; /* A query or its answer may have been lost with a connection. */

struct backlog_member {
    uint64_t asked_ns; /* The time of the last query. */
    struct backlog_answer answer;
};

void backlog_init(struct backlog *backlog, const struct anti_entropy *anti_entropy,
                  const struct bulk_writes *bulk_writes)
{
    *backlog = (struct backlog){.anti_entropy = anti_entropy, .bulk_writes = bulk_writes};
}

void backlog_release(struct backlog *backlog)
{
    mem_free(backlog->members);
}

void backlog_set_compacting(struct backlog *backlog, bool is_compacting)
{
    backlog->is_compacting = is_compacting;
}

void backlog_on_answer(struct backlog *backlog, uint16_t from, const struct message *message)
{
    const struct message_backlog_answer *body = &message->backlog_answer;
    uint64_t now_ns = backlog->anti_entropy->env->now.ns;

    if (backlog->members == NULL || body->asked_ns > backlog->members[from].asked_ns) {
        return; /* The query was that of an earlier process. */
    }
    backlog->members[from].answer = (struct backlog_answer){.reached_ns = body->asked_ns,
                                                            .took_ns = now_ns - body->asked_ns,
                                                            .missing_count = body->missing_count,
                                                            .overdue_count = body->overdue_count,
                                                            .is_busy = body->is_busy,
                                                            .is_working = body->is_working};
}

static void on_durable(void *context, const struct durable_waiter *waiter)
{
    struct backlog *backlog = context;
    struct env *env = backlog->anti_entropy->env;
    bool is_behind = env->store_is_behind || env->write_stall != WRITE_STALL_NONE;
    struct message message = {
        .type = MESSAGE_BACKLOG_ANSWER,
        .backlog_answer = {.asked_ns = waiter->id,
                           .missing_count = backlog->anti_entropy->missing,
                           .overdue_count = backlog->anti_entropy->overdue,
                           .is_busy = is_behind || bulk_writes_are_busy(backlog->bulk_writes),
                           .is_working = !is_behind || backlog->is_compacting}};

    if (waiter->member == env->options.self) {
        backlog_on_answer(backlog, waiter->member, &message);
    } else {
        send_message(env, waiter->member, &message);
    }
}

static void answer_when_durable(struct backlog *backlog, uint16_t member, uint64_t asked_ns)
{
    struct group_commit *commit = backlog->anti_entropy->commit;
    const struct durable_waiter waiter = {
        .on_durable = on_durable, .context = backlog, .id = asked_ns, .member = member};

    if (group_commit_newest(commit) > commit->durable) {
        group_commit_wait(commit, group_commit_newest(commit), waiter);
    } else {
        on_durable(backlog, &waiter);
    }
}

void backlog_on_query(struct backlog *backlog, uint16_t from, const struct message *message)
{
    answer_when_durable(backlog, from, message->backlog_query.asked_ns);
}

struct backlog_answer backlog_ask(struct backlog *backlog, uint16_t member)
{
    struct env *env = backlog->anti_entropy->env;

    ASSERT(member < env->options.members_count);
    if (backlog->members == NULL) {
        backlog->members = mem_alloc_zero(CONFIGURATION_MEMBERS_MAX, sizeof(backlog->members[0]));
    }
    struct backlog_member *state = &backlog->members[member];
    if (state->answer.reached_ns < state->asked_ns &&
        env->now.ns - state->asked_ns < REPEAT_MS * NS_PER_MS) {
        return state->answer;
    }
    state->asked_ns = env->now.ns;
    if (member == env->options.self) {
        answer_when_durable(backlog, member, env->now.ns);
    } else {
        send_message(env, member,
                     &(struct message){.type = MESSAGE_BACKLOG_QUERY,
                                       .backlog_query.asked_ns = env->now.ns});
    }
    return state->answer;
}
