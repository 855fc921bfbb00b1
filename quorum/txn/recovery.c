/* quorum/txn/recovery.c - finishes transactions whose coordinators have not. */
#include "quorum/txn/recovery.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/txn/call.h"
#include "quorum/txn/op.h"
#include "quorum/txn/paxos.h"
#include "quorum/txn/resolve.h"
#include "quorum/vnode/layer.h"

enum {
    PERIOD_MS = 50,         /* Between looks at the index. */
    INTENT_AGE_MS = 250,    /* The live coordinator of an older intent is asked about it. */
    DECISION_AGE_MS = 3000, /* An older decision is deleted; by each further replica a second later.
                             */
    RETRY_MS = 200,         /* After an inquiry without an outcome. */
    DECISION_RETRY_MS = 1000, /* Between attempts to delete a decision. */
    TIMEOUT_MS = 2000,        /* Of each step. */
    DECIDE_TIMEOUT_MS = 5000, /* Paxos needs two durable rounds, and may have to back off. */
    INQUIRIES_MAX = 1024,
    RESOLVING_MAX = 256,
    WALK_SIZE_MAX = 1024 * 1024, /* The bytes of the intents that one walk resolves, */
    WALK_PAUSE_MS =
        10, /* and the pause after such a walk. No acknowledgement paces these writes. */
};

/* The search for one decision, and its outcome. The outcome is final, so it is kept for a while. */
struct inquiry {
    struct list link;
    struct txn_recovery *recovery;
    struct decision_name name;
    uint64_t hash;
    uint64_t until_ns; /* When the inquiry is forgotten; UINT64_MAX while a call is in flight. */
    bool known;
    struct arena arena;
    struct txn_chosen_set chosen;
    /* Rule 16: the intents are committed one after the other before the decision is deleted. */
    uint32_t finished;
    bool calling, stepping;
};

struct resolver {
    struct txn_op op;
    struct txn_recovery *recovery;
    struct dot dot;
    bool commit;
};

static void walk_by(struct txn_recovery *recovery, uint64_t at_ns)
{
    recovery->next_ns = MIN(recovery->next_ns, at_ns);
    timer_set_by(recovery->env->background, &recovery->timer, recovery->next_ns);
}

static void inquiry_free(struct inquiry *inquiry)
{
    (void)map_remove(&inquiry->recovery->inquiries, inquiry->hash);
    list_remove(&inquiry->link);
    arena_release(&inquiry->arena);
    mem_free(inquiry);
}

static void on_decision(void *context, uint64_t token, const struct txn_reply *reply)
{
    struct inquiry *inquiry = context;
    struct txn_recovery *recovery = inquiry->recovery;
    uint64_t now_ns = recovery->env->now.ns;

    (void)token;
    ASSERT(!inquiry->known);
    ASSERT(inquiry->until_ns == UINT64_MAX);
    inquiry->known = reply->outcome == OUTCOME_DONE &&
                     txn_chosen_set_decode(reply->record.value, &inquiry->arena, &inquiry->chosen);
    inquiry->until_ns = now_ns + (inquiry->known ? TIMEOUT_MS : RETRY_MS) * NS_PER_MS;
    if (inquiry->known) {
        walk_by(recovery, now_ns);
    }
}

static struct txn_call call_about(const struct inquiry *inquiry, enum txn_call_kind kind,
                                  uint64_t timeout_ms)
{
    struct env *env = inquiry->recovery->env;

    return (struct txn_call){.kind = kind,
                             .access.read.key = decision_key(&inquiry->name, &env->step),
                             .decision = inquiry->name,
                             .deadline_ns = env->now.ns + timeout_ms * NS_PER_MS};
}

static void on_inquired(void *context, uint64_t token, const struct txn_reply *reply)
{
    struct inquiry *inquiry = context;
    const struct env *env = inquiry->recovery->env;
    uint16_t coordinator = inquiry->name.member;
    bool is_gone = coordinator >= env->options.members_count || !member_is_live(env, coordinator);

    if (reply->outcome == OUTCOME_DONE || !(reply->stale || is_gone)) {
        on_decision(inquiry, token, reply);
        return;
    }
    const struct txn_call call = call_about(inquiry, TXN_CALL_DECIDE, DECIDE_TIMEOUT_MS);
    txn_call_start(inquiry->recovery->calls, &call, QUORUM_MEMBER_NONE,
                   (struct txn_call_waiter){on_decision, inquiry, 0});
}
static struct inquiry *find_inquiry(const struct txn_recovery *recovery,
                                    const struct decision_name *name)
{
    struct inquiry *inquiry = map_get(&recovery->inquiries, decision_name_hash(name));

    return inquiry != NULL && decision_name_equal(&inquiry->name, name) ? inquiry : NULL;
}

static void inquire(struct txn_recovery *recovery, const struct decision_name *name)
{
    uint64_t hash = decision_name_hash(name);

    if (recovery->inquiries.count >= INQUIRIES_MAX || map_get(&recovery->inquiries, hash) != NULL) {
        return;
    }
    struct inquiry *inquiry = mem_alloc(sizeof(*inquiry));
    *inquiry =
        (struct inquiry){.recovery = recovery, .name = *name, .hash = hash, .until_ns = UINT64_MAX};
    arena_init(&inquiry->arena, 256);
    list_push_back(&recovery->all, &inquiry->link);
    (void)map_set(&recovery->inquiries, hash, inquiry);
    const struct txn_call call = call_about(inquiry, TXN_CALL_INQUIRE, TIMEOUT_MS);
    txn_call_start(recovery->calls, &call, name->member,
                   (struct txn_call_waiter){on_inquired, inquiry, 0});
}

/* -- Intents. */

static void resolver_end(struct txn_op *op, enum outcome outcome)
{
    struct txn_recovery *recovery = CONTAINER_OF(op, struct resolver, op)->recovery;

    ASSERT(recovery->resolving > 0);
    if (recovery->resolving-- == RESOLVING_MAX && outcome == OUTCOME_DONE) {
        walk_by(recovery, recovery->env->now.ns + NS_PER_MS);
    }
    txn_op_free(op);
}

static void resolve(struct txn_op *op, const struct object *object)
{
    struct resolver *resolver = CONTAINER_OF(op, struct resolver, op);

    intent_index_note(resolver->recovery->index, op->key, object); /* The record may be lost. */
    struct message *write = txn_resolve(op, object, resolver->dot, resolver->commit);
    if (write != NULL) {
        resolver->recovery->env->stats.txn_recoveries++;
        round_broadcast(&op->round, write);
    }
    resolver_end(op, OUTCOME_DONE);
}

/* Rule 15. A decision that does not name the intent may have been deleted after the intent was
 * committed. Then a read quorum shows that the intent is gone. */
static void recover_intent(struct txn_recovery *recovery, const struct inquiry *inquiry,
                           struct txn_chosen intent)
{
    struct resolver *resolver =
        txn_op_new(recovery->ops, sizeof(*resolver), intent.key,
                   recovery->env->now.ns + TIMEOUT_MS * NS_PER_MS, resolver_end);

    ASSERT(inquiry->known);
    resolver->recovery = recovery;
    resolver->dot = intent.dot;
    resolver->commit = txn_chosen_set_has(&inquiry->chosen, intent);
    recovery->resolving++;
    if (resolver->commit || MUTANT(txn_no_reread)) {
        txn_op_load(&resolver->op, resolve);
    } else {
        txn_op_round(&resolver->op, TXN_ROUND_READ, NULL, resolve);
    }
}

/* -- Decisions. */

static void finish_decision(struct inquiry *inquiry);

static void on_committed(void *context, uint64_t token, const struct txn_reply *reply)
{
    struct inquiry *inquiry = context;

    (void)token;
    ASSERT(inquiry->calling);
    ASSERT(inquiry->finished < inquiry->chosen.count);
    inquiry->calling = false;
    inquiry->until_ns = inquiry->recovery->env->now.ns + TIMEOUT_MS * NS_PER_MS;
    inquiry->finished += reply->outcome == OUTCOME_DONE;
    if (reply->outcome == OUTCOME_DONE && !inquiry->stepping) {
        finish_decision(inquiry);
    }
}

/* Rule 16: commit each intent that a decision names, and then delete the decision. */
static void finish_decision(struct inquiry *inquiry)
{
    struct txn_recovery *recovery = inquiry->recovery;
    bool advanced = !inquiry->calling;

    ASSERT(inquiry->known);
    inquiry->stepping = true;
    while (advanced && inquiry->finished < inquiry->chosen.count && !MUTANT(txn_delete_early)) {
        uint32_t at = inquiry->finished;
        const struct txn_call call = {.kind = TXN_CALL_COMMIT,
                                      .access.read.key = inquiry->chosen.items[at].key,
                                      .dot = inquiry->chosen.items[at].dot,
                                      .deadline_ns =
                                          recovery->env->now.ns + TIMEOUT_MS * NS_PER_MS};
        inquiry->calling = true;
        inquiry->until_ns = UINT64_MAX;
        txn_call_start(recovery->calls, &call, QUORUM_MEMBER_NONE,
                       (struct txn_call_waiter){on_committed, inquiry, 0});
        advanced = inquiry->finished > at;
    }
    inquiry->stepping = false;
    if (advanced) {
        txn_paxos_delete(recovery->ops, &inquiry->name);
    }
}

/* -- The walk over the index. */

/* An entry that is due. It is a copy, because every write can remove entries from the index. */
struct due {
    struct txn_chosen intent; /* The dot is zero for a decision. */
    struct decision_name name;
};

static bool is_due(const struct txn_recovery *recovery, const struct intent_entry *entry)
{
    const struct env *env = recovery->env;
    uint16_t coordinator = entry->decision.member;
    uint64_t age_ms = (env->now.ns - entry->since_ns) / NS_PER_MS;

    if (env->now.ns < entry->retry_ns) {
        return false;
    }
    if (entry->dot.counter == 0) {
        return age_ms >=
               DECISION_AGE_MS + 1000U * (unsigned)MAX(env->replicas[entry->partition].self, 0);
    }
    return age_ms >= INTENT_AGE_MS || coordinator >= env->options.members_count ||
           !member_is_live(env, coordinator);
}

/* The entries that one walk acts on. */
struct worklist {
    struct due *items;
    size_t count, room, size;
};

/* Add `entry` to the list if it needs work. Return true if the entry was postponed, and false if
 * the other intents of its decision need no visit either. */
static bool visit(struct txn_recovery *recovery, struct intent_entry *entry, uint64_t retry_ms,
                  struct worklist *work)
{
    struct env *env = recovery->env;

    if (work->count == work->room || work->size >= WALK_SIZE_MAX || !is_due(recovery, entry)) {
        return false;
    }
    if (!rounds_can_run(recovery->ops->rounds, entry->partition)) {
        intent_index_postpone(entry, env->now.ns + retry_ms * NS_PER_MS);
        return true;
    }
    struct inquiry *inquiry = find_inquiry(recovery, &entry->decision);
    if (inquiry != NULL ? !inquiry->known : recovery->inquiries.count >= INQUIRIES_MAX) {
        return false;
    }
    work->items[work->count++] =
        (struct due){{arena_copy_bytes(&env->step, entry->key), entry->dot}, entry->decision};
    if (inquiry != NULL) {
        work->size += entry->size;
        inquiry->until_ns = MAX(inquiry->until_ns, env->now.ns + TIMEOUT_MS * NS_PER_MS);
        intent_index_postpone(entry, env->now.ns + retry_ms * NS_PER_MS);
    }
    return inquiry != NULL;
}

/* A transaction whose outcome is unknown costs one visit, however many intents it has. */
static void collect_intents(struct txn_recovery *recovery, struct worklist *work)
{
    LIST_FOR (link, &recovery->index->groups) {
        struct list *entries = &CONTAINER_OF(link, struct intent_group, link)->entries;
        bool proceeds = true;
        while (proceeds) {
            proceeds = visit(recovery, CONTAINER_OF(entries->next, struct intent_entry, group_link),
                             RETRY_MS, work);
        }
    }
}

static void collect_decisions(struct txn_recovery *recovery, struct worklist *work)
{
    LIST_FOR (link, &recovery->index->decisions) {
        (void)visit(recovery, CONTAINER_OF(link, struct intent_entry, link), DECISION_RETRY_MS,
                    work);
    }
}

static void walk(struct txn_recovery *recovery,
                 void (*collect)(struct txn_recovery *recovery, struct worklist *work))
{
    struct env *env = recovery->env;
    struct due *due = ARENA_ARRAY(&env->step, struct due, RESOLVING_MAX);
    struct worklist work = {.items = due, .room = RESOLVING_MAX - recovery->resolving};

    collect(recovery, &work);
    for (size_t i = 0; i < work.count; i++) {
        struct inquiry *inquiry = find_inquiry(recovery, &due[i].name);
        if (inquiry == NULL) {
            inquire(recovery, &due[i].name);
        } else if (inquiry->known && due[i].intent.dot.counter != 0) {
            recover_intent(recovery, inquiry, due[i].intent);
        } else if (inquiry->known) {
            finish_decision(inquiry);
        }
    }
    if (work.size >= WALK_SIZE_MAX) {
        walk_by(recovery, env->now.ns + WALK_PAUSE_MS * NS_PER_MS);
    } else if (work.count == RESOLVING_MAX) {
        walk_by(recovery, env->now.ns + NS_PER_MS);
    }
}

static void on_timer(void *context, struct timer *timer)
{
    struct txn_recovery *recovery = context;
    uint64_t now_ns = recovery->env->now.ns;

    if ((recovery->index->by_key.count == 0 && recovery->inquiries.count == 0) ||
        recovery->env->drain_ns != UINT64_MAX) {
        return;
    }
    recovery->next_ns = now_ns + PERIOD_MS * NS_PER_MS;
    timer_set(recovery->env->background, timer, recovery->next_ns);
    LIST_FOR_SAFE (link, after, &recovery->all) {
        struct inquiry *inquiry = CONTAINER_OF(link, struct inquiry, link);
        if (inquiry->until_ns <= now_ns) {
            inquiry_free(inquiry);
        }
    }
    walk(recovery, collect_intents);
    walk(recovery, collect_decisions);
}

static void on_entry(void *context)
{
    struct txn_recovery *recovery = context;

    walk_by(recovery, recovery->next_ns);
}

void txn_recovery_init(struct txn_recovery *recovery, struct txn_ops *ops, struct txn_calls *calls)
{
    *recovery = (struct txn_recovery){
        .env = ops->env, .index = &ops->layer->intents, .ops = ops, .calls = calls};
    recovery->timer =
        (struct timer){.fire = on_timer, .context = recovery, .rank = TIMER_RANK_RECOVERY};
    intent_index_observe(recovery->index, on_entry, recovery);
    map_init(&recovery->inquiries);
    list_init(&recovery->all);
}

void txn_recovery_release(struct txn_recovery *recovery)
{
    LIST_FOR_SAFE (link, after, &recovery->all) {
        inquiry_free(CONTAINER_OF(link, struct inquiry, link));
    }
    map_release(&recovery->inquiries);
}
