/* txn/commit/decision.c - finds the outcome of an attempt, and tells its voters.
 *
 *     the coordinator:  VOTING ------------------------------+
 *                                                            | ballot 0
 *                                                            v
 *     any other node:   PAUSED --> ASKING --> INQUIRING <--> ACCEPTING --> SPREADING --> done
 *                        ^ |                   ^  |           |
 *                        | +-------------------+  | outbid    | outbid
 *                        +------------------------+-----------+
 *
 *     VOTING     The coordinator is collecting the votes (commit.c).
 *     PAUSED     The node waits for a random time, so that recoveries do not keep colliding.
 *     ASKING     The node asks the coordinator whether it is still working on the attempt.
 *     INQUIRING  The first phase of Paxos: a quorum of every partition must promise to ignore
 *                lower ballots. The answers also report the votes and earlier proposals.
 *     ACCEPTING  The second phase of Paxos: a quorum of any one partition must accept the
 *                proposal, which is then the outcome.
 *     SPREADING  The node sends LEARN until every voter that was asked has confirmed it.
 *
 * A node is *outbid* if a voter has promised a higher ballot to another node. A round that takes
 * too long begins again in INQUIRING, with a higher ballot, and so the coordinator too can come to
 * recover its attempt. Every phase leads directly to SPREADING once the outcome is known. */
#include "txn/commit/decision.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/relay.h"
#include "quorum/env/send.h"
#include "quorum/env/snitch.h"
#include "quorum/record/message.h"
#include "quorum/record/tally.h"
#include "ring/membership/configuration.h"
#include "txn/commit/voter.h"

enum {
    /* A round that has no result begins again. The wait doubles, so that slow disks get through. */
    PATIENCE_MIN_MS = 250,
    PATIENCE_MAX_MS = 4000,
    BACKOFF_MS = 20, /* Proposers that compete pause for a random part of a multiple of this. */
    RESEND_MS = 1000,
    /* The period of resends while only members that are down are awaited. A member that returns
     * wakes the decision, but one that leaves the cluster does not. */
    ABSENT_MS = 10000,
    DONE_DELAY_MS = 50,
    ARENA_SIZE = 960,
    /* The attempts that wait for one member's confirmation may take this fraction of a voter's
     * memory budget, which is a quarter of the room for small claims. Every member can coordinate,
     * so each gets an equal share of that. */
    UNCONFIRMED_BUDGET_DIVISOR = 16,
    /* The largest such share. It also limits how many outcomes have to be sent again. */
    UNCONFIRMED_SIZE_MAX = 16 * 1024 * 1024,
    /* A ballot is a counter followed by the index of its proposer, so no two nodes use the same. */
    BALLOT_MEMBER_BITS = 16,
};

enum phase { VOTING, ASKING, PAUSED, INQUIRING, ACCEPTING, SPREADING };

#define TO(phase) (1U << (phase))

/* Every decision is created in VOTING. That of another node's attempt goes to PAUSED at once. */
static const unsigned TRANSITIONS[] = {
    [VOTING] = TO(PAUSED) | TO(ACCEPTING) | TO(SPREADING),
    [ASKING] = TO(INQUIRING) | TO(SPREADING),
    [PAUSED] = TO(ASKING) | TO(INQUIRING) | TO(SPREADING),
    [INQUIRING] = TO(PAUSED) | TO(INQUIRING) | TO(ACCEPTING) | TO(SPREADING),
    [ACCEPTING] = TO(PAUSED) | TO(INQUIRING) | TO(SPREADING),
    [SPREADING] = 0,
};

/* The flags of each voter. Most are cleared when a phase begins.
 *
 *     IS_ABSENT         It was removed or has lost its log, and is not awaited in this round.
 *     HAS_YES           It has told the recovery that its vote was yes.
 *     HAS_PROMISED      It has promised the current ballot.
 *     HAS_ACKNOWLEDGED  It has accepted the proposal, or in SPREADING confirmed the outcome.
 *     MAY_ISSUE         The coordinator has its yes to all parts, so it can issue dots.
 *     HAS_MISSED_ROUND  A round of the recovery has ended without its promise or acceptance. */
enum {
    IS_ABSENT = 1,
    HAS_YES = 2,
    HAS_PROMISED = 4,
    HAS_ACKNOWLEDGED = 8,
    MAY_ISSUE = 16,
    IS_CHARGED = 32, /* The attempt is counted in the voter's `unconfirmed_size`. */
    HAS_MISSED_ROUND = 64,
};

/* The state of one round of a recovery, which has a ballot above 0. */
struct recovery {
    /* The groups of the header, but without the replica set that a finished move has left behind
     * (current_group, rule 14a). */
    struct attempt_group *groups;
    /* A bit for each member that has answered this round's INQUIRE, and is no successor. */
    uint8_t confirmed[CONFIGURATION_MEMBERS_MAX / 8];
    uint64_t newest_epoch; /* The newest epoch that this node knew when the round began. */
    /* Of the proposals that the voters have reported as accepted, the one with the highest
     * ballot. */
    uint64_t accepted_ballot;
    enum txn_verdict accepted;
    /* The member through which this round reaches unresponsive ones, or QUORUM_MEMBER_NONE. */
    uint16_t relay;
};

struct txn_decision {
    struct pending_request pending;
    struct arena arena; /* Holds the struct itself. */
    struct txn_decisions *all;
    struct attempt_header header;
    struct bytes encoded;
    struct txn_decision_waiter waiter; /* `on_decided` is NULL if nobody waits. */
    bool is_own;                       /* This process coordinates the attempt. */

    enum phase phase;
    uint8_t *flags;  /* By voter. */
    bool is_sending; /* A response of this node's own voter must not end the phase now. */
    uint64_t ballot, highest_ballot;
    enum txn_verdict verdict; /* The proposal, or in SPREADING the outcome. */
    enum txn_verdict known;   /* An outcome that a voter has reported. */
    bool is_outbid;           /* A voter has promised a higher ballot. */
    bool is_unanswered;       /* ASKING: the coordinator has not answered the latest question. */
    uint64_t asked_ns;        /* ASKING: when that question was sent. */
    uint64_t reported_ns;     /* VOTING: the beginning, or the last txn_decision_report_progress. */
    uint64_t busy_until_ns;   /* VOTING: until then, the attempt may delay this node's probes. */
    uint32_t rounds_count;    /* Since a member last returned. */
    uint32_t relays_count;    /* The rounds that have looked for a relay. */
    struct recovery *recovery; /* NULL until the first INQUIRE. */
    /* SPREADING: the coordinator is not among the asked voters, and has yet to confirm the
     * outcome. */
    bool awaits_coordinator;
    uint16_t *issuers;
    uint32_t issuers_count;
};

static const struct pending_kind DECISION;

static void evaluate(struct txn_decision *decision);

static bool is_live(const struct env *env, uint16_t member)
{
    return member < env->options.members_count && member_is_live(env, member);
}

/* Return true if the voter can never again take part in anything. */
static bool is_gone(const struct env *env, const struct attempt_voter *voter)
{
    return voter->member < env->options.members_count && !MUTANT(txn_removed_is_awaited) &&
           (env->members[voter->member].is_gone ||
            env->members[voter->member].admitted > voter->admitted);
}

/* Return true if a quorum need not include the voter. It may still return with its locks. */
static bool is_removed(const struct env *env, const struct attempt_voter *voter)
{
    return is_gone(env, voter) ||
           (voter->member < env->options.members_count && env->members[voter->member].is_removed &&
            !MUTANT(txn_removed_is_awaited));
}

static void send_to(struct txn_decisions *decisions, uint16_t member, struct message message)
{
    if (member == decisions->env->options.self) {
        txn_voter_on_message(decisions->voter, member, &message);
    } else if (is_live(decisions->env, member)) {
        send_message(decisions->env, member, &message);
    }
}

/* The probes alone can miss a cut link, because they do not count while its window is full. */
static bool may_be_cut_off(const struct txn_decision *decision, uint16_t member)
{
    int voter = attempt_voter_index(&decision->header, member);

    return snitch_is_unresponsive(decision->all->env, member) ||
           (voter >= 0 && (decision->flags[voter] & HAS_MISSED_ROUND) != 0);
}

/* Send a message to `member`. If the round has a relay and the member may be cut off, send a copy
 * through the relay too. */
static void send_in_round(const struct txn_decision *decision, uint16_t member,
                          struct message message)
{
    struct env *env = decision->all->env;
    uint16_t relay = decision->recovery != NULL ? decision->recovery->relay : QUORUM_MEMBER_NONE;

    if (is_live(env, relay) && member != relay && member < env->options.members_count &&
        may_be_cut_off(decision, member)) {
        send_through_relay(env, relay, member, &message);
    }
    send_to(decision->all, member, message);
}

/* -- Life cycle. */

static struct txn_decision *decision_new(struct txn_decisions *decisions,
                                         const struct attempt_header *header, struct bytes encoded)
{
    struct env *env = decisions->env;
    struct arena arena;

    ASSERT(!header->only_reads);
    arena_init(&arena, ARENA_SIZE);
    struct txn_decision *decision = arena_alloc_zero(&arena, sizeof(*decision));
    decision->arena = arena;
    decision->all = decisions;
    decision->encoded = arena_copy_bytes(&decision->arena, encoded);
    decision->header =
        attempt_header_copy(header, arena_alloc(&decision->arena, attempt_header_size(header)));
    decision->flags = arena_alloc_zero(&decision->arena, decision->header.voters_count);
    pending_add(env, &decision->pending, &DECISION, decision, UINT64_MAX);
    (void)map_set(&decisions->by_id, attempt_id_key(decision->header.id), decision);
    return decision;
}

/* Return the memory that the attempt takes at a voter until it is done. A voter that waits for long
 * has a decision beside its entry, and each has a copy of the header. */
static uint64_t size_at_voter(const struct txn_decision *decision)
{
    return 2 * entry_size(&decision->header, decision->encoded) + ARENA_SIZE;
}

/* Stop counting the attempt among those that wait for the confirmation of this voter. */
static void discharge(struct txn_decision *decision, unsigned voter)
{
    if ((decision->flags[voter] & IS_CHARGED) != 0) {
        struct txn_peer *peer = &decision->all->peers[decision->header.voters[voter].member];
        ASSERT(peer->unconfirmed_size >= size_at_voter(decision));
        decision->flags[voter] &= (uint8_t)~IS_CHARGED;
        peer->unconfirmed_size -= size_at_voter(decision);
    }
}

static void decision_free(struct txn_decision *decision)
{
    struct arena arena = decision->arena;

    for (unsigned i = 0; i < decision->header.voters_count; i++) {
        discharge(decision, i);
    }
    (void)map_remove(&decision->all->by_id, attempt_id_key(decision->header.id));
    pending_remove(decision->all->env, &decision->pending);
    arena_release(&arena);
}

static void wake_in(struct txn_decision *decision, uint64_t delay_ns)
{
    struct env *env = decision->all->env;

    pending_wake_at(env, &decision->pending, env->now.ns + delay_ns);
}

/* Begin a phase, and keep only `kept_flags` of what the voters have answered. The request gets a
 * new id, or a late acknowledgement of an earlier proposal would count for the current one. */
static void enter(struct txn_decision *decision, enum phase phase, uint8_t kept_flags)
{
    ASSERT((TRANSITIONS[decision->phase] & TO(phase)) != 0);
    if (decision->phase != VOTING) {
        pending_renumber(decision->all->env, &decision->pending);
    }
    decision->phase = phase;
    decision->is_outbid = false;
    for (unsigned i = 0; i < decision->header.voters_count; i++) {
        decision->flags[i] &= kept_flags | MAY_ISSUE | HAS_MISSED_ROUND;
    }
}

static uint64_t patience_ns(const struct txn_decision *decision)
{
    return MIN((uint64_t)PATIENCE_MIN_MS << MIN(decision->rounds_count, 8U),
               (uint64_t)PATIENCE_MAX_MS) *
           NS_PER_MS;
}

/* -- Forgetting an attempt that is done (rule 11). */

void txn_decisions_note_done(struct txn_decisions *decisions, uint16_t member, struct attempt_id id)
{
    struct env *env = decisions->env;

    if (is_live(env, member)) {
        attempt_id_encode(id, &decisions->peers[member].done);
        timer_set_by(env->timers, &decisions->timer, env->now.ns + DONE_DELAY_MS * NS_PER_MS);
    }
}

static void send_done(void *context, struct timer *timer)
{
    struct txn_decisions *decisions = context;

    (void)timer;
    for (uint16_t member = 0; member < decisions->env->options.members_count; member++) {
        struct buf *done = &decisions->peers[member].done;
        if (done->size > 0) {
            send_to(decisions, member,
                    (struct message){.type = MESSAGE_TXN_DONE, .txn_done.ids = buf_bytes(done)});
            buf_release(done);
        }
    }
}

bool txn_decisions_are_piling_up(const struct txn_decisions *decisions, uint16_t member)
{
    const struct env *env = decisions->env;
    uint64_t limit = env->options.budget != NULL ? *env->options.budget->limit : 0;
    uint64_t share = limit / UNCONFIRMED_BUDGET_DIVISOR / env->options.members_count;

    share = limit != 0 ? MIN(share, (uint64_t)UNCONFIRMED_SIZE_MAX) : UNCONFIRMED_SIZE_MAX;
    return decisions->peers[member].unconfirmed_size > share && !MUTANT(hung_voter_always_asked);
}

static bool is_awaited(const struct txn_decision *decision, unsigned voter)
{
    return decision->header.voters[voter].is_asked &&
           (decision->flags[voter] & HAS_ACKNOWLEDGED) == 0;
}

/* Count the attempt in the `unconfirmed_size` of each voter that has yet to confirm its outcome. */
static void charge_awaited_voters(struct txn_decision *decision)
{
    for (unsigned i = 0; i < decision->header.voters_count; i++) {
        if (is_awaited(decision, i) && (decision->flags[i] & IS_CHARGED) == 0) {
            decision->flags[i] |= IS_CHARGED;
            decision->all->peers[decision->header.voters[i].member].unconfirmed_size +=
                size_at_voter(decision);
        }
    }
}

static void note_acknowledged(struct txn_decision *decision, unsigned voter)
{
    discharge(decision, voter);
    decision->flags[voter] |= HAS_ACKNOWLEDGED;
}

/* Return true if the voters may forget the attempt. That needs a confirmation from every voter that
 * was asked and from the coordinator, except for members that are gone for good.
 *
 * A quorum would not be enough. Suppose that n3 says yes and crashes, and that n1 and n2 commit,
 * apply and forget the attempt. n3 returns with its lock and starts a recovery. It finds no other
 * yes, and aborts a transaction that has committed. A coordinator that still waits could do the
 * same. */
static bool is_done(struct txn_decision *decision)
{
    const struct env *env = decision->all->env;
    const struct attempt_header *header = &decision->header;
    uint16_t coordinator = header->id.coordinator;
    bool awaits = decision->awaits_coordinator && !MUTANT(txn_coordinator_not_awaited) &&
                  !(coordinator < env->options.members_count && env->members[coordinator].is_gone);

    for (unsigned i = 0; i < header->voters_count; i++) {
        if (is_awaited(decision, i) && is_gone(env, &header->voters[i])) {
            note_acknowledged(decision, i);
        }
        awaits |= is_awaited(decision, i);
    }
    return !awaits || (MUTANT(txn_done_at_quorum) &&
                       attempt_find_short_group(header, decision->flags, HAS_ACKNOWLEDGED) == NULL);
}

/* -- Announcing the outcome (rule 10). */

/* Return true if txn_decisions_await_applied has no voter to wait for. */
static bool is_applied(const struct txn_decision *decision)
{
    const struct env *env = decision->all->env;

    for (unsigned i = 0; i < decision->header.voters_count; i++) {
        const struct attempt_voter *voter = &decision->header.voters[i];
        bool counts = voter->member == env->options.self || (decision->flags[i] & MAY_ISSUE) != 0;
        if (counts && is_awaited(decision, i) && is_live(env, voter->member) &&
            !is_gone(env, voter)) {
            return false;
        }
    }
    return true;
}

static struct message learn_message(const struct txn_decision *decision)
{
    return (struct message){.type = MESSAGE_TXN_LEARN,
                            .request = decision->pending.id,
                            .txn_learn = {.coordinator = decision->header.id.coordinator,
                                          .stamp = decision->header.id.stamp,
                                          .outcome = decision->verdict,
                                          .issuers = decision->issuers,
                                          .issuers_count = decision->issuers_count,
                                          .wall_ms = wall_clock_reported_ms(decision->all->env)}};
}

/* Choose the voters that issue the dots of the new versions, so that each partition has one. Only
 * voters that have said yes qualify. This node is tried first, because its dots can travel in the
 * same LEARN as the outcome. */
static void choose_issuers(struct txn_decision *decision)
{
    struct env *env = decision->all->env;
    const struct attempt_header *header = &decision->header;
    uint8_t *is_covered = arena_alloc_zero(&env->step, header->groups_count);
    unsigned first = (unsigned)MAX(attempt_voter_index(header, env->options.self), 0);
    unsigned left = header->groups_count;

    decision->issuers = ARENA_ARRAY(&decision->arena, uint16_t, MIN(header->voters_count, left));
    for (unsigned i = 0; i < header->voters_count && left > 0; i++) {
        unsigned voter = (first + i) % header->voters_count, before = left;
        if ((decision->flags[voter] & MAY_ISSUE) != 0) {
            for (unsigned j = 0; j < header->groups_count; j++) {
                if (!is_covered[j] && attempt_group_may_issue(&header->groups[j], voter)) {
                    is_covered[j] = true;
                    left--;
                }
            }
        }
        if (left < before) {
            decision->issuers[decision->issuers_count++] = header->voters[voter].member;
        }
    }
}

/* Send LEARN to the voters that have not confirmed the outcome. Unless `only` is
 * QUORUM_MEMBER_NONE, send it only to that member. This may free the decision.
 *
 * This node's own voter learns first, so that the dots that it issues can be included. A voter that
 * was not asked for its vote is told only after a recovery, which may have left it with an
 * entry. */
static void send_outcome(struct txn_decision *decision, uint16_t only)
{
    struct txn_decisions *decisions = decision->all;
    const struct attempt_header *header = &decision->header;
    uint16_t self = decisions->env->options.self;
    int own = attempt_voter_index(header, self);
    struct message learn = learn_message(decision);
    bool awaits_live =
        decision->awaits_coordinator && is_live(decisions->env, header->id.coordinator);

    ASSERT(decision->phase == SPREADING);
    decision->is_sending = true;
    if (only == QUORUM_MEMBER_NONE && (own < 0 || (decision->flags[own] & HAS_ACKNOWLEDGED) == 0)) {
        if (own < 0) {
            learn.request = 0;
        }
        txn_voter_learn_first(decisions->voter, &learn);
        learn.request = decision->pending.id;
    }
    for (unsigned i = 0; i < header->voters_count; i++) {
        uint16_t member = header->voters[i].member;
        bool is_wanted = is_awaited(decision, i) || (decision->recovery != NULL &&
                                                     (decision->flags[i] & HAS_ACKNOWLEDGED) == 0);
        awaits_live |= is_awaited(decision, i) && is_live(decisions->env, member);
        if (is_wanted && member != self && (only == QUORUM_MEMBER_NONE || member == only)) {
            send_in_round(decision, member, learn);
        }
    }
    if (decision->awaits_coordinator &&
        (only == QUORUM_MEMBER_NONE || only == header->id.coordinator)) {
        send_to(decisions, header->id.coordinator, learn);
    }
    decision->is_sending = false;
    /* A member that returns again and again must not put off the resend to the others. */
    uint64_t at_ns = decisions->env->now.ns + (awaits_live ? RESEND_MS : ABSENT_MS) * NS_PER_MS;
    pending_wake_at(decisions->env, &decision->pending,
                    only == QUORUM_MEMBER_NONE ? at_ns : MIN(at_ns, decision->pending.wake_ns));
    evaluate(decision);
}

/* Tell the voters the outcome. No client waits for their acknowledgements, so the trace ends
 * here. */
static void spread(struct txn_decision *decision, enum txn_verdict outcome)
{
    struct txn_decisions *decisions = decision->all;
    const struct attempt_header *header = &decision->header;
    int coordinator = attempt_voter_index(header, header->id.coordinator);

    ASSERT(outcome != TXN_UNDECIDED);
    trace_scope_stage(&decision->pending.trace, NULL);
    decision->pending.trace.span = 0;
    uint64_t outer = tracer_enter(&decisions->env->tracer, 0);
    enter(decision, SPREADING, 0);
    decision->verdict = outcome;
    decision->waiter.on_decided = NULL;
    decision->awaits_coordinator = header->id.coordinator != decisions->env->options.self &&
                                   (coordinator < 0 || !header->voters[coordinator].is_asked);
    if (decision->is_own) {
        charge_awaited_voters(decision);
    }
    if (outcome == TXN_COMMIT && decision->is_own) {
        choose_issuers(decision);
    }
    send_outcome(decision, QUORUM_MEMBER_NONE);
    tracer_leave(&decisions->env->tracer, outer);
}

/* Spread the outcome, and call the waiter afterwards, so that its next read finds the new
 * records. */
static void on_outcome(struct txn_decision *decision, enum txn_verdict outcome)
{
    const struct txn_decision_waiter waiter = decision->waiter;

    spread(decision, outcome);
    if (waiter.on_decided != NULL) {
        waiter.on_decided(waiter.context, outcome);
    }
}

/* -- The quorums of Paxos (rule 8), and how they shrink when voters are lost (rule 14). */

static const struct attempt_group *groups_of(const struct txn_decision *decision)
{
    return decision->ballot > 0 ? decision->recovery->groups : decision->header.groups;
}

/* Return true if it is certain that no node has copied the partition since the attempt began. Each
 * current replica that is not removed must have answered this round without being a successor, and
 * the configuration must not have changed meanwhile.
 *
 * Only then may the remaining voters decide without the lost ones (rule 14b). A lost voter could
 * otherwise have handed a commit to a successor, and none of the remaining voters need know of
 * it. */
static bool has_no_successor(const struct txn_decision *decision, const struct attempt_group *group)
{
    const struct env *env = decision->all->env;
    const struct replica_set *set = placement_authoritative_set(env, group->partition);
    bool is_certain = decision->ballot > 0 &&
                      env->replicas[group->partition].epoch >= group->epoch &&
                      decision->recovery->newest_epoch == env->newest_epoch;

    for (unsigned i = 0; is_certain && i < set->count; i++) {
        uint16_t member = set->members[i];
        is_certain = env->members[member].is_removed ||
                     (decision->recovery->confirmed[member / 8] >> member % 8 & 1) != 0 ||
                     MUTANT(txn_any_survivors_suffice);
    }
    return is_certain && !MUTANT(txn_no_reduced_quorum);
}

/* Return true if the voters that have a flag of `mask` are a quorum of each replica set of `group`.
 * Fewer suffice if all the others are absent and the partition has no successor. */
static bool has_quorum(const struct txn_decision *decision, const struct attempt_group *group,
                       uint8_t mask)
{
    for (unsigned i = 0; i < ARRAY_COUNT(group->sets); i++) {
        const struct attempt_set *set = &group->sets[i];
        uint32_t voters = attempt_set_mask(set, decision->flags, mask);
        uint32_t absent = attempt_set_mask(set, decision->flags, IS_ABSENT);
        bool has_all_others = tally_is_met(tally_of_list(set->count, set->count), voters | absent);
        if (!tally_is_met(tally_of_list(set->count, set->quorum), voters) &&
            !(has_all_others && has_no_successor(decision, group))) {
            return false;
        }
    }
    return true;
}

static bool has_all_quorums(const struct txn_decision *decision, uint8_t mask)
{
    for (unsigned i = 0; i < decision->header.groups_count; i++) {
        if (!has_quorum(decision, &groups_of(decision)[i], mask)) {
            return false;
        }
    }
    return true;
}

/* Return true if a quorum of one partition has accepted the proposal. That is enough, because a
 * recovery asks a quorum of every partition. Absent voters reduce a quorum, but at least one voter
 * must have accepted, or nobody would remember the proposal. */
static bool is_chosen(const struct txn_decision *decision)
{
    for (unsigned i = 0; i < decision->header.groups_count; i++) {
        const struct attempt_group *group = &groups_of(decision)[i];
        uint32_t accepted = attempt_set_mask(&group->sets[0], decision->flags, HAS_ACKNOWLEDGED) |
                            attempt_set_mask(&group->sets[1], decision->flags, HAS_ACKNOWLEDGED);
        if (accepted != 0 &&
            (has_quorum(decision, group, HAS_ACKNOWLEDGED) || MUTANT(txn_accept_below_quorum))) {
            return true;
        }
    }
    return false;
}

static bool is_same_set(const struct attempt_header *header, const struct attempt_set *named,
                        const struct replica_set *set)
{
    for (unsigned i = 0; i < named->count; i++) {
        if (replica_set_index(set, header->voters[named->voters[i]].member) < 0) {
            return false;
        }
    }
    return named->count == set->count && named->quorum == MAX(set->r, set->w);
}

/* Return the voters of a partition whose quorum a recovery needs.
 *
 * An attempt that began during a move names both the old and the new replicas. If the move has
 * since ended or was cancelled, the members of one set may be gone, and the recovery would wait for
 * them forever. It therefore uses only the set that is left. That is safe, because every quorum
 * during the move has included a quorum of that set. */
static struct attempt_group current_group(const struct txn_decision *decision,
                                          const struct attempt_group *named)
{
    const struct env *env = decision->all->env;
    const struct attempt_header *header = &decision->header;
    const struct replica_sets *sets = &env->replica_sets[named->partition];
    const struct replica_set *left = replica_sets_authoritative(sets);
    struct attempt_group group = {.partition = named->partition, .epoch = named->epoch};

    if (named->sets[1].count == 0 || sets->epoch <= named->epoch || MUTANT(txn_move_never_ends) ||
        (is_same_set(header, &named->sets[0], &sets->new) &&
         is_same_set(header, &named->sets[1], &sets->old))) {
        return *named;
    }
    group.sets[0].quorum = MAX(left->r, left->w);
    for (unsigned i = 0; i < left->count; i++) {
        int voter = attempt_voter_index(header, left->members[i]);
        if (voter >= 0 && attempt_group_has(named, (unsigned)voter)) {
            group.sets[0].voters[group.sets[0].count++] = (uint16_t)voter;
        }
    }
    return group;
}

/* -- Paxos. */

static void propose(struct txn_decision *decision, enum txn_verdict proposal)
{
    const struct attempt_header *header = &decision->header;

    ASSERT(proposal != TXN_UNDECIDED);
    /* Only the coordinator may skip the first phase, and only once: no ballot is below its 0. */
    ASSERT((decision->ballot == 0) == (decision->phase == VOTING));
    ASSERT(decision->ballot > 0 || decision->is_own);
    enter(decision, ACCEPTING, IS_ABSENT);
    decision->verdict = proposal;
    decision->is_sending = true;
    for (unsigned i = 0; i < header->voters_count; i++) {
        send_in_round(decision, header->voters[i].member,
                      (struct message){
                          .type = MESSAGE_TXN_ACCEPT,
                          .request = decision->pending.id,
                          .txn_accept = {.header = decision->encoded,
                                         .ballot = decision->ballot,
                                         .proposal = proposal,
                                         .wall_ms = wall_clock_reported_ms(decision->all->env)}});
    }
    decision->is_sending = false;
    wake_in(decision, patience_ns(decision));
    evaluate(decision);
}

/* Return what a recovery must propose, once a quorum of every partition has promised (rule 9).
 *
 * If a voter has accepted a proposal, that may already be the outcome, so the one with the highest
 * ballot is repeated. Otherwise the attempt can have committed only by a unanimous vote, and the
 * client may have its reply. The recovery must therefore commit if it finds a quorum of yes in
 * every partition. If it does not, or if the attempt is two-round, no such commit has happened, and
 * it aborts. */
static enum txn_verdict choose(const struct txn_decision *decision)
{
    if (decision->recovery->accepted != TXN_UNDECIDED && !MUTANT(txn_accepted_ignored)) {
        return decision->recovery->accepted;
    }
    bool may_commit = !decision->header.is_two_round || MUTANT(txn_recovery_commits_two_round);
    return may_commit && has_all_quorums(decision, HAS_YES) && !MUTANT(txn_recovery_always_aborts)
               ? TXN_COMMIT
               : TXN_ABORT;
}

/* Reset the state of the recovery for a new round, and return a flag for each member that must be
 * asked. These are the voters, and the current replicas, any of which may be a successor. */
static uint8_t *plan_round(struct txn_decision *decision)
{
    struct env *env = decision->all->env;
    const struct attempt_header *header = &decision->header;
    uint8_t *is_asked = arena_alloc_zero(&env->step, CONFIGURATION_MEMBERS_MAX);

    if (decision->recovery == NULL) {
        decision->recovery = arena_alloc_zero(&decision->arena, sizeof(*decision->recovery));
        decision->recovery->groups =
            ARENA_ARRAY(&decision->arena, struct attempt_group, header->groups_count);
    }
    *decision->recovery = (struct recovery){.groups = decision->recovery->groups,
                                            .newest_epoch = env->newest_epoch,
                                            .relay = QUORUM_MEMBER_NONE};
    for (unsigned i = 0; i < header->voters_count; i++) {
        is_asked[header->voters[i].member] = true;
        decision->flags[i] |= is_removed(env, &header->voters[i]) ? IS_ABSENT : 0;
    }
    for (unsigned i = 0; i < header->groups_count; i++) {
        unsigned count;
        const uint16_t *members = replicas_of(env, header->groups[i].partition, &count);
        decision->recovery->groups[i] = current_group(decision, &header->groups[i]);
        for (unsigned j = 0; j < count; j++) {
            is_asked[members[j]] = true;
        }
    }
    return is_asked;
}

/* Return how long `member` may take to answer before it counts as unreachable. If that member is
 * the coordinator, a recovery then begins. A recovery aborts a two-round attempt unless commit was
 * proposed, and such an attempt may be large and costly to repeat. It therefore gets more time,
 * which grows with the number of parts that have arrived. */
static uint64_t answer_time_ns(const struct txn_decision *decision, uint16_t member)
{
    enum { TWO_ROUND_TIMES = 4, PARTS_PER_TIME = 4, TIMES_MAX = 32 };
    const struct entry *entry = entry_find(&decision->all->voter->entries, decision->header.id);
    uint32_t times = TWO_ROUND_TIMES + (entry != NULL ? entry->parts_count / PARTS_PER_TIME : 0);

    return member_patience_ns(decision->all->env, member) *
           (decision->header.is_two_round ? MIN(times, (uint32_t)TIMES_MAX) : 1);
}

static void probe_voters(const struct txn_decision *decision)
{
    struct env *env = decision->all->env;

    for (unsigned i = 0; i < decision->header.groups_count; i++) {
        snitch_probe(env, env->options.self, decision->header.groups[i].partition);
    }
}

/* Return true if a quorum of every partition answers this node's probes. A coordinator that is cut
 * off from one cannot end its attempt, but the voter `asker` may be able to. */
static bool reaches_quorums(const struct txn_decision *decision, uint16_t asker)
{
    struct env *env = decision->all->env;
    const struct attempt_header *header = &decision->header;
    uint8_t *answers = arena_alloc_zero(&env->step, header->voters_count);

    probe_voters(decision);
    for (unsigned i = 0; i < header->voters_count; i++) {
        uint16_t member = header->voters[i].member;
        answers[i] =
            member == asker ||
            (is_live(env, member) && latency_age_ns(&env->members[member].probes, env->now.ns) <=
                                         answer_time_ns(decision, member));
    }
    return attempt_find_short_group(header, answers, 1) == NULL;
}

/* Begin a round of a recovery: send INQUIRE with a ballot above all that this decision has seen. */
static void inquire(struct txn_decision *decision)
{
    struct env *env = decision->all->env;
    uint64_t previous = decision->ballot;

    for (unsigned i = 0; previous > 0 && i < decision->header.voters_count; i++) {
        if (decision->phase != PAUSED && decision->header.voters[i].member != env->options.self &&
            (decision->flags[i] & (HAS_PROMISED | HAS_ACKNOWLEDGED)) == 0) {
            decision->flags[i] |= HAS_MISSED_ROUND;
        }
    }
    enter(decision, INQUIRING, 0);
    decision->ballot = decision->highest_ballot =
        ((decision->highest_ballot >> BALLOT_MEMBER_BITS) + 1) << BALLOT_MEMBER_BITS |
        env->options.self;
    ASSERT(decision->ballot > previous);
    env->stats.txn_recoveries += decision->recovery == NULL;
    const uint8_t *is_asked = plan_round(decision);
    probe_voters(decision);
    decision->recovery->relay = relay_choose(env, decision->relays_count++);
    decision->is_sending = true;
    for (uint16_t member = 0; member < env->options.members_count; member++) {
        if (is_asked[member]) {
            send_in_round(decision, member,
                          (struct message){.type = MESSAGE_TXN_INQUIRE,
                                           .request = decision->pending.id,
                                           .txn_inquire = {.header = decision->encoded,
                                                           .ballot = decision->ballot,
                                                           .newest_epoch = env->newest_epoch}});
        }
    }
    decision->is_sending = false;
    wake_in(decision, patience_ns(decision));
    decision->rounds_count++;
    evaluate(decision);
}

/* Ask the coordinator whether it is still working on the attempt, because a recovery could abort an
 * attempt that is merely slow. Begin a round of recovery instead if the coordinator is down, is
 * this node or has not answered the previous question, or if a recovery has already begun. */
static void ask_or_inquire(struct txn_decision *decision)
{
    struct env *env = decision->all->env;
    uint16_t coordinator = decision->header.id.coordinator;

    if (decision->recovery != NULL || coordinator == env->options.self ||
        !is_live(env, coordinator) || decision->is_unanswered) {
        inquire(decision);
        return;
    }
    if (decision->phase != ASKING) {
        enter(decision, ASKING, 0);
    }
    send_to(decision->all, coordinator,
            (struct message){.type = MESSAGE_TXN_INQUIRE,
                             .request = decision->pending.id,
                             .txn_inquire.header = decision->encoded});
    decision->is_unanswered = true;
    decision->asked_ns = env->now.ns;
    /* The answer may have to wait on its link behind the next part. */
    const struct entry *entry = entry_find(&decision->all->voter->entries, decision->header.id);
    uint64_t delay_ns = entry != NULL ? entry->delay_ms * NS_PER_MS : 0;
    wake_in(decision, MAX(answer_time_ns(decision, coordinator), delay_ns));
}

/* Pause before the next round. If a responsive node has a higher ballot, the pause is long enough
 * for that node to finish a round. One that can only send raises its ballot too, but finishes none.
 * A random time is always added, so that several nodes do not begin together. */
static void back_off(struct txn_decision *decision)
{
    struct env *env = decision->all->env;
    uint16_t rival = (uint16_t)decision->highest_ballot;
    bool yields = decision->highest_ballot > decision->ballot && rival != env->options.self &&
                  is_live(env, rival) && !snitch_is_unresponsive(env, rival);
    uint64_t most_ns = patience_ns(decision) / PATIENCE_MIN_MS * BACKOFF_MS;

    enter(decision, PAUSED, 0);
    wake_in(decision, (yields ? patience_ns(decision) : 1) + prng_below(&env->prng, most_ns));
}

/* Move to the next phase if the answers so far allow it. This may free the decision.
 *
 * For example, the coordinator n1 fails after the votes, and n2 recovers the attempt. n2 inquires
 * until its quorums have promised, proposes an outcome, and spreads it once it is chosen. When the
 * attempt is done, n2 frees the decision. If n3 has begun a recovery with a higher ballot, n2 backs
 * off. If n3 answers that it knows the outcome already, n2 spreads that one at once. */
static void evaluate(struct txn_decision *decision)
{
    if (decision->is_sending) {
        return;
    }
    if (decision->phase == SPREADING && decision->waiter.on_decided != NULL &&
        (is_applied(decision) || is_done(decision))) {
        const struct txn_decision_waiter waiter = decision->waiter;
        decision->waiter.on_decided = NULL;
        waiter.on_decided(waiter.context, decision->verdict);
    }
    if (decision->phase != SPREADING && decision->known != TXN_UNDECIDED) {
        on_outcome(decision, decision->known);
    } else if (decision->phase == INQUIRING && has_all_quorums(decision, HAS_PROMISED)) {
        propose(decision, choose(decision));
    } else if (decision->phase == ACCEPTING && is_chosen(decision)) {
        on_outcome(decision, decision->verdict);
    } else if ((decision->phase == INQUIRING || decision->phase == ACCEPTING) &&
               decision->is_outbid) {
        back_off(decision);
    } else if (decision->phase == SPREADING && is_done(decision)) {
        for (unsigned i = 0; i < decision->header.voters_count; i++) {
            txn_decisions_note_done(decision->all, decision->header.voters[i].member,
                                    decision->header.id);
        }
        if (attempt_voter_index(&decision->header, decision->all->env->options.self) < 0 &&
            !decision->is_own) {
            txn_decisions_note_done(decision->all, decision->all->env->options.self,
                                    decision->header.id);
        }
        decision_free(decision);
    }
}

/* -- Events. */

static void on_promise(struct txn_decision *decision, uint16_t from, int voter,
                       const struct message_txn_promise *promise)
{
    struct recovery *recovery = decision->recovery;
    bool is_voter = voter >= 0 && !promise->abstains;

    /* This node's own promise may be from a damaged log, and the next ballot must not overflow. */
    decision->highest_ballot =
        MAX(decision->highest_ballot, MIN(promise->promised, (uint64_t)INT64_MAX));
    if (promise->outcome != TXN_UNDECIDED) {
        decision->known = promise->outcome;
        return;
    }
    /* A voter refuses the second copy of an INQUIRE that has also come through the relay. */
    decision->is_outbid |= is_voter && promise->promised > decision->ballot;
    if (decision->phase != INQUIRING) {
        return;
    }
    recovery->confirmed[from / 8] |= (uint8_t)(!promise->is_ahead << from % 8);
    if (voter >= 0) {
        if (!is_voter) {
            decision->flags[voter] |= IS_ABSENT;
        } else if (promise->is_granted) {
            decision->flags[voter] |= promise->has_yes ? HAS_PROMISED | HAS_YES : HAS_PROMISED;
        }
    }
    if (is_voter && promise->is_granted && promise->accepted != TXN_UNDECIDED &&
        (recovery->accepted == TXN_UNDECIDED ||
         promise->accepted_ballot > recovery->accepted_ballot)) {
        recovery->accepted = promise->accepted;
        recovery->accepted_ballot = promise->accepted_ballot;
    }
}

static void on_response(struct pending_request *pending, uint16_t from,
                        const struct message *message)
{
    struct txn_decision *decision = pending->context;
    int voter = attempt_voter_index(&decision->header, from);
    bool is_ack = message->type == MESSAGE_ACKS;

    if (decision->phase == ASKING && !is_ack && message->txn_promise.outcome == TXN_UNDECIDED) {
        decision->is_unanswered = false;
        if (!message->txn_promise.is_working) {
            inquire(decision);
        }
        return;
    }
    if (is_ack && (decision->phase == ACCEPTING || decision->phase == SPREADING)) {
        decision->awaits_coordinator &= from != decision->header.id.coordinator;
        if (voter >= 0) {
            note_acknowledged(decision, (unsigned)voter);
        }
    } else if (!is_ack && decision->phase != VOTING && decision->phase != SPREADING) {
        on_promise(decision, from, voter, &message->txn_promise);
    }
    evaluate(decision);
}

static void on_wake(struct pending_request *pending)
{
    struct txn_decision *decision = pending->context;

    if (decision->phase == SPREADING) {
        /* A coordinator counts the attempts that wait for each voter (txn_decisions_are_piling_up),
         * but loses the counts in a restart. Any node that has to send an outcome again therefore
         * counts the attempt as well. */
        charge_awaited_voters(decision);
        send_outcome(decision, QUORUM_MEMBER_NONE);
    } else if (decision->known != TXN_UNDECIDED) {
        on_outcome(decision, decision->known);
    } else {
        ask_or_inquire(decision);
    }
}

static void on_member(struct pending_request *pending, struct member_change change)
{
    struct txn_decision *decision = pending->context;
    bool is_now_live = member_is_live(decision->all->env, change.member);

    if (is_now_live == change.was_live || decision->phase == VOTING) {
        return;
    }
    if (decision->phase == SPREADING && is_now_live) {
        send_outcome(decision, change.member);
    } else if (decision->phase == ASKING ? change.member == decision->header.id.coordinator
                                         : decision->phase != SPREADING && is_now_live) {
        decision->rounds_count = 0; /* The earlier rounds may have lacked this member, not time. */
        /* Several members may be returning, so the round does not begin at once. */
        uint64_t at_ns = decision->all->env->now.ns +
                         prng_below(&decision->all->env->prng, BACKOFF_MS * NS_PER_MS);
        pending_wake_at(decision->all->env, pending, MIN(pending->wake_ns, at_ns));
    }
}

static const struct pending_kind DECISION = {
    .responses = PENDING_RESPONSE(MESSAGE_ACKS) | PENDING_RESPONSE(MESSAGE_TXN_PROMISE),
    .on_response = on_response,
    .on_wake = on_wake,
    .on_member = on_member,
};

/* -- The coordinator. */

struct txn_decision *txn_decision_new(struct txn_decisions *decisions,
                                      const struct attempt_header *header, struct bytes encoded,
                                      struct txn_decision_waiter waiter)
{
    struct txn_decision *decision = decision_new(decisions, header, encoded);

    ASSERT(header->id.coordinator == decisions->env->options.self);
    ASSERT(waiter.on_decided != NULL);
    decision->is_own = true;
    decision->reported_ns = decisions->env->now.ns;
    decision->waiter = waiter;
    return decision;
}

void txn_decision_add_issuer(struct txn_decision *decision, unsigned voter)
{
    ASSERT(voter < decision->header.voters_count);
    ASSERT(decision->header.voters[voter].is_asked);
    ASSERT(decision->phase == VOTING);
    decision->flags[voter] |= MAY_ISSUE;
}

void txn_decision_note_bulk(struct txn_decision *decision)
{
    const struct env *env = decision->all->env;

    ASSERT(decision->phase == VOTING);
    decision->busy_until_ns = env->now.ns + env->config->request_timeout_ms * NS_PER_MS;
}

void txn_decision_report_progress(struct txn_decision *decision)
{
    const struct env *env = decision->all->env;
    const struct attempt_header *header = &decision->header;

    if (decision->phase != VOTING ||
        env->now.ns - decision->reported_ns < pending_transit_interval_ns(env) / 2) {
        return;
    }
    decision->reported_ns = env->now.ns;
    for (unsigned i = 0; i < header->voters_count; i++) {
        if (header->voters[i].is_asked) {
            send_to(decision->all, header->voters[i].member,
                    (struct message){.type = MESSAGE_TXN_LEARN,
                                     .txn_learn = {.coordinator = header->id.coordinator,
                                                   .stamp = header->id.stamp}});
        }
    }
}

void txn_decision_propose(struct txn_decision *decision, enum txn_verdict proposal)
{
    ASSERT(decision->phase == VOTING);
    decision->all->env->stats.txn_second_rounds++;
    propose(decision, proposal);
}

void txn_decision_conclude(struct txn_decision *decision, enum txn_verdict outcome)
{
    ASSERT(decision->is_own);
    /* A recovery that finds no proposal aborts a two-round attempt, even if all have said yes. */
    ASSERT(outcome == TXN_ABORT || !decision->header.is_two_round || MUTANT(txn_quorum_is_fast));
    spread(decision, outcome);
}

struct txn_decision *txn_decisions_await_applied(struct txn_decisions *decisions,
                                                 struct attempt_id id,
                                                 struct txn_decision_waiter waiter)
{
    struct txn_decision *decision = map_get(&decisions->by_id, attempt_id_key(id));

    if (decision == NULL || is_applied(decision)) {
        return NULL;
    }
    ASSERT(decision->phase == SPREADING);
    decision->waiter = waiter;
    return decision;
}

void txn_decision_detach(struct txn_decision *decision)
{
    ASSERT(decision->phase != VOTING);
    decision->waiter.on_decided = NULL;
}

void txn_decision_cancel(struct txn_decision *decision)
{
    ASSERT(decision->phase == VOTING);
    txn_decisions_note_done(decision->all, decision->all->env->options.self, decision->header.id);
    decision_free(decision);
}

/* -- The other voters. */

/* Handle a further report of the voter that the attempt stands still, while the decision is in
 * ASKING.
 *
 * If the coordinator's answer is overdue, the coordinator has stopped, or the answer is queued
 * behind a part on a slow link. In both cases the attempt moves on within answer_time_ns, through
 * the answer or through a recovery, so the requests that wait for its locks are told to keep
 * waiting. If the coordinator has answered some time ago, it may have stopped since, and is asked
 * again. */
static void on_stalled_while_asking(struct txn_decision *decision)
{
    struct env *env = decision->all->env;
    uint64_t waited_ns = env->now.ns - decision->asked_ns;
    uint64_t patience_ns = member_patience_ns(env, decision->header.id.coordinator);

    if (decision->is_unanswered && waited_ns >= patience_ns / 2) {
        txn_voter_note_deciding(decision->all->voter, decision->header.id);
    } else if (!decision->is_unanswered && waited_ns >= patience_ns) {
        wake_in(decision, 1);
    }
}

bool txn_decisions_on_stalled(struct txn_decisions *decisions, const struct attempt_header *header,
                              struct bytes encoded, enum txn_verdict outcome)
{
    struct txn_decision *known = map_get(&decisions->by_id, attempt_id_key(header->id));

    if (known != NULL) {
        if (known->phase == ASKING) {
            on_stalled_while_asking(known);
        }
        return false;
    }
    struct txn_decision *decision = decision_new(decisions, header, encoded);
    decision->known = outcome;
    back_off(decision); /* The other voters have noticed at about the same time. */
    return true;
}

/* Return true if this node can still end its attempt, so that `asker` need not recover it.
 *
 * Probes may be late only because they wait behind a large part. If this node is cut off instead,
 * the recovery begins later, so the requests that wait for the locks are told to keep waiting. */
static bool keeps_attempt(struct txn_decision *decision, uint16_t asker)
{
    if (reaches_quorums(decision, asker)) {
        return true;
    }
    if (decision->phase != VOTING || decision->all->env->now.ns >= decision->busy_until_ns) {
        return false;
    }
    txn_decision_report_progress(decision);
    return true;
}

/* Answer a voter that asks this node, as the coordinator, about an attempt. Unless the answer has
 * the outcome or says that this node is still working, the voter begins a recovery. */
static void answer_asker(struct txn_decisions *decisions, uint16_t from,
                         const struct message *message)
{
    struct reader in = reader_of(message->txn_inquire.header);
    struct txn_decision *decision =
        map_get(&decisions->by_id, attempt_id_key(attempt_id_decode(&in)));
    struct message response = {.type = MESSAGE_TXN_PROMISE, .request = message->request};

    if (decision != NULL && !in.failed) {
        response.txn_promise.outcome =
            decision->phase == SPREADING ? decision->verdict : TXN_UNDECIDED;
        response.txn_promise.is_working =
            decision->waiter.on_decided != NULL && keeps_attempt(decision, from);
        response.txn_promise.wall_ms = wall_clock_reported_ms(decisions->env);
    }
    send_message(decisions->env, from, &response);
}

/* Handle a LEARN from another node that has found the outcome. If this node is the coordinator, it
 * gives the outcome to its caller and announces it too. If this node was only recovering the
 * attempt, it stops, because the sender goes on until the attempt is done. Should the sender fail,
 * this node's voter asks for a new decision. */
static void on_learn(struct txn_decisions *decisions, const struct message_txn_learn *learn)
{
    struct txn_decision *decision = map_get(
        &decisions->by_id, attempt_id_key((struct attempt_id){learn->coordinator, learn->stamp}));

    if (decision == NULL || decision->phase == SPREADING || learn->outcome == TXN_UNDECIDED) {
        return;
    }
    if (decision->is_own) {
        on_outcome(decision, learn->outcome);
    } else {
        decision_free(decision);
    }
}

static void on_done(struct txn_decisions *decisions, struct bytes ids)
{
    for (struct reader in = reader_of(ids); reader_left(&in) > 0 && !in.failed;) {
        struct txn_decision *decision =
            map_get(&decisions->by_id, attempt_id_key(attempt_id_decode(&in)));
        if (decision != NULL && !decision->is_own && !in.failed) {
            decision_free(decision);
        }
    }
}

bool txn_decisions_on_message(struct txn_decisions *decisions, uint16_t from,
                              const struct message *message)
{
    if (message->type == MESSAGE_TXN_INQUIRE && message->txn_inquire.ballot == 0) {
        answer_asker(decisions, from, message);
        return false;
    }
    if (message->type == MESSAGE_TXN_LEARN) {
        on_learn(decisions, &message->txn_learn);
    } else if (message->type == MESSAGE_TXN_DONE) {
        on_done(decisions, message->txn_done.ids);
    }
    return true;
}

void txn_decisions_init(struct txn_decisions *decisions, struct env *env, struct txn_voter *voter)
{
    *decisions = (struct txn_decisions){
        .env = env,
        .voter = voter,
        .peers = mem_alloc_zero(CONFIGURATION_MEMBERS_MAX, sizeof(decisions->peers[0])),
        .timer = {.fire = send_done, .context = decisions}};
    map_init(&decisions->by_id);
    for (unsigned i = 0; i < CONFIGURATION_MEMBERS_MAX; i++) {
        buf_init(&decisions->peers[i].done, SIZE_MAX);
    }
}

void txn_decisions_release(struct txn_decisions *decisions)
{
    struct pending_iterator all = pending_iterate(decisions->env, &DECISION);

    for (struct pending_request *pending; (pending = pending_next(decisions->env, &all)) != NULL;) {
        decision_free(pending->context);
    }
    for (unsigned i = 0; i < CONFIGURATION_MEMBERS_MAX; i++) {
        ASSERT(decisions->peers[i].unconfirmed_size == 0);
        buf_release(&decisions->peers[i].done);
    }
    mem_free(decisions->peers);
    map_release(&decisions->by_id);
}
