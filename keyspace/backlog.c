#include "keyspace/backlog.h"

#include "keyspace/modules.h"

struct backlog_answer keyspace_ask_backlog(struct keyspace *keyspace, struct now now,
                                           uint16_t member)
{
    env_set_now(&keyspace->env, now);
    return member < keyspace->env.options.members_count ? backlog_ask(&keyspace->backlog, member)
                                                        : (struct backlog_answer){0};
}

void keyspace_set_compacting(struct keyspace *keyspace, bool is_compacting)
{
    backlog_set_compacting(&keyspace->backlog, is_compacting);
}

uint64_t keyspace_overdue_writes(const struct keyspace *keyspace)
{
    return keyspace->anti_entropy.overdue;
}
