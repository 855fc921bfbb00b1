/* txn/commit/voter.c - the voter's messages and timers, and its part in a recovery.
 *
 * This file passes a PREPARE on to vote.c and an outcome to apply.c. It answers INQUIRE and ACCEPT
 * itself, looks for entries that stand still, hands commits over to new replicas, and restores the
 * voter after a restart. */
#include "txn/commit/voter.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/record/message.h"
#include "quorum/record/meta.h"
#include "quorum/vnode/layer.h"
#include "txn/commit/apply.h"
#include "txn/commit/kept_value.h"
#include "txn/commit/vote.h"
#include "txn/commit/waiting.h"

enum {
    CHECK_MS = 50,
    /* A voter that has waited so long for a dot issues its own. One round trip is normal. */
    STALLED_MS = 250,
    /* An entry that is applied waits so long for DONE, and this node then collects the
     * confirmations itself. DONE is slow even if nothing fails, because each voter confirms only
     * after a sync that it may defer. */
    UNCONFIRMED_MS = 2000,
    /* If a partition of an undecided attempt has no quorum, its locks count as *blocked* after this
     * time, and a request that meets them fails instead of waiting. Until then, the coordinator may
     * still end the attempt without that partition. The second time applies if a replica is merely
     * suspect, because it may only be paused. */
    BLOCKED_AFTER_MS = 500,
    BLOCKED_BY_SILENT_AFTER_MS = 2000,
    STALLED_PER_CHECK = 256,
    RUNS_PER_TURN = 64,
};

static void watch_entries(struct txn_voter *voter)
{
    timer_set_by(voter->env->background, &voter->check, voter->env->now.ns + CHECK_MS * NS_PER_MS);
}

/* Drop an entry whose locks nobody relies on: it has applied its outcome, or has logged no yes. */
static void forget(struct txn_voter *voter, struct entry *entry)
{
    vote_close(voter, entry);
    ASSERT(entry->only_reads || entry->holder.first == NULL);
    entry_free(&voter->entries, entry);
}

/* -- Continuing with an entry. */

static void clear_dots(struct txn_voter *voter)
{
    buf_clear(&voter->dots);
    buf_clear(&voter->kept);
}

static void add_dots(const struct txn_voter *voter, struct message_txn_learn *learn)
{
    learn->dots = buf_bytes(&voter->dots);
    learn->kept = (const void *)voter->kept.data;
    learn->kept_count = (uint32_t)(voter->kept.size / sizeof(*learn->kept));
}

/* Send the dots that this node has issued to the other voters of its partitions. */
static void send_dots(struct txn_voter *voter, const struct attempt_header *header)
{
    struct env *env = voter->env;
    uint8_t *shares = arena_alloc_zero(&env->step, header->voters_count);
    unsigned self = (unsigned)attempt_voter_index(header, env->options.self);

    ASSERT(self < header->voters_count); /* entry_part_decode admits items only for a voter. */
    for (unsigned i = 0; i < header->groups_count; i++) {
        const struct attempt_group *group = &header->groups[i];
        if (!attempt_group_has(group, self)) {
            continue;
        }
        for (unsigned j = 0; j < ARRAY_COUNT(group->sets); j++) {
            for (unsigned k = 0; k < group->sets[j].count; k++) {
                shares[group->sets[j].voters[k]] = true;
            }
        }
    }
    for (unsigned i = 0; i < header->voters_count; i++) {
        const struct attempt_voter *other = &header->voters[i];
        if (shares[i] && i != self && other->is_asked &&
            other->member < env->options.members_count) {
            struct message message = {
                .type = MESSAGE_TXN_LEARN,
                .txn_learn = {.coordinator = header->id.coordinator, .stamp = header->id.stamp}};
            add_dots(voter, &message.txn_learn);
            send_message(env, other->member, &message);
        }
    }
}

static void run(struct txn_voter *voter, struct entry *entry)
{
    entry_check(entry);
    if (entry->outcome == TXN_UNDECIDED) {
        vote_continue(voter, entry);
        return;
    }
    struct attempt_header header = {0};
    /* apply_continue may free the entry, and send_dots needs the header after that. */
    if (entry->unfinished_count > 0) {
        header = attempt_header_copy(
            &entry->decoded, arena_alloc(&voter->env->step, attempt_header_size(&entry->decoded)));
    }
    clear_dots(voter);
    apply_continue(voter, entry);
    if (voter->dots.size > 0 && header.groups_count > 0) {
        send_dots(voter, &header);
    }
}

static void on_work(void *context, struct timer *timer)
{
    struct txn_voter *voter = context;
    struct list *last = voter->runnable.prev;

    for (unsigned left = RUNS_PER_TURN; left > 0 && !list_empty(&voter->runnable); left--) {
        struct list *first = voter->runnable.next;
        list_remove(first);
        run(voter, CONTAINER_OF(first, struct entry, runnable));
        if (first == last) {
            return; /* Entries that were queued meanwhile have set the time of the next turn. */
        }
    }
    if (!list_empty(&voter->runnable)) {
        timer_set(voter->env->timers, timer, voter->env->now.ns + 1);
    }
}

bool txn_voter_is_working(struct txn_voter *voter, struct attempt_id id)
{
    const struct entry *entry = entry_find(&voter->entries, id);

    return entry != NULL && !list_empty(&entry->runnable);
}

/* Return false if too many answers wait for a sync, as when the disk hangs. Requests that this node
 * need not answer are then dropped, or their answers would fill the memory. */
static bool has_room_for_answer(const struct txn_voter *voter)
{
    return voter->layer->commit.waiters_count < 2 * (size_t)voter->env->config->requests_max;
}

/* -- The acceptor of Paxos, in a second round (rule 8) or a recovery (rule 9). */

/* Return true if this node has lost its log of votes since the attempt began, or has taken over the
 * index of the member that the attempt names. The voter may then have said yes or accepted a
 * proposal without this node knowing it. An answer from the present log could make a recovery abort
 * what has committed, so such a node abstains (rule 14). */
static bool has_lost_log(const struct txn_voter *voter, const struct attempt_voter *named)
{
    const struct env *env = voter->env;

    return (named->store_epoch < voter->log_epoch && !MUTANT(txn_lost_voter_votes)) ||
           named->admitted != env->members[env->options.self].admitted;
}

/* Return true if this node is a successor (rule 13), which means that it has copied one of the
 * attempt's partitions since the attempt began. `self` is its index among the voters, or -1.
 *
 * Suppose that n4 replaces n3 while an attempt is open. Each replica from which n4 copies first
 * waits until its locks in the partition are gone, and then hands over the commits. If n4 has not
 * been told that the attempt has committed, it never will commit, and n4 can answer with abort. */
static bool is_successor(const struct txn_voter *voter, const struct attempt_header *header,
                         int self)
{
    const struct vnodes *vnodes = &voter->layer->vnodes;
    bool is_lost = self >= 0 && has_lost_log(voter, &header->voters[self]);

    for (unsigned i = 0; i < header->groups_count; i++) {
        const struct attempt_group *group = &header->groups[i];
        uint64_t copied_epoch = vnodes->handoffs[group->partition].copied_epoch;
        if (copied_epoch > group->epoch ||
            (copied_epoch == group->epoch && is_lost && attempt_group_has(group, (unsigned)self))) {
            return !MUTANT(txn_successor_stays_silent);
        }
    }
    return false;
}

/* Return the entry with which this node answers an INQUIRE or ACCEPT, after creating it if no
 * PREPARE has arrived. Return NULL if the node does not act as an acceptor. `response` then says
 * why: the node knows the outcome, or abstains. */
static struct entry *find_acceptor(struct txn_voter *voter, const struct attempt_header *header,
                                   struct bytes encoded, struct message_txn_promise *response)
{
    struct entry *entry = entry_find(&voter->entries, header->id);
    int self = attempt_voter_index(header, voter->env->options.self);

    if (entry != NULL && entry->outcome != TXN_UNDECIDED) {
        response->outcome = entry->outcome;
        return NULL;
    }
    if (is_successor(voter, header, self)) {
        response->outcome = TXN_ABORT;
        return NULL;
    }
    response->abstains = self < 0 || has_lost_log(voter, &header->voters[self]);
    if (response->abstains || (entry != NULL && entry->only_reads)) {
        return NULL;
    }
    if (entry == NULL) {
        entry = entry_new(&voter->entries, header, encoded);
    }
    /* From now on this voter gives no yes. A recovery takes a missing vote for a no, and may abort.
     * A later yes could complete a unanimous vote, on which the coordinator would commit. */
    if (!MUTANT(txn_inquiry_leaves_vote_open)) {
        vote_close(voter, entry);
    }
    entry->news_ns = voter->env->now.ns;
    watch_entries(voter);
    return entry;
}

/* Tell the requests that wait for the locks of an entry that its decision is making progress, which
 * begins their timeout again. If a partition has no quorum, the rounds of a recovery repeat without
 * end, so they do not count as progress. */
static void note_deciding(struct txn_voter *voter, struct entry *entry)
{
    for (unsigned i = 0; i < entry->decoded.groups_count; i++) {
        if (!vnode_has_quorum(&voter->layer->vnodes, entry->decoded.groups[i].partition)) {
            return;
        }
    }
    if (!MUTANT(recovery_is_no_progress)) {
        locks_note_progress(&voter->layer->locks, &entry->holder);
    }
}

void txn_voter_note_deciding(struct txn_voter *voter, struct attempt_id id)
{
    struct entry *entry = entry_find(&voter->entries, id);

    if (entry != NULL) {
        note_deciding(voter, entry);
    }
}

/* Answer the first phase of Paxos: promise to ignore lower ballots, and report this node's vote and
 * the proposal that it has accepted.
 *
 * A proposer does not store its ballots. After a crash it may use one again, and could then propose
 * both outcomes with one ballot, so each ballot is granted only once. The answer waits for the
 * sync, or a restart of this node could break the promise. */
static void on_inquire(struct txn_voter *voter, uint16_t from, const struct message *message,
                       const struct attempt_header *header)
{
    const struct message_txn_inquire *body = &message->txn_inquire;
    struct message response = {.type = MESSAGE_TXN_PROMISE, .request = message->request};
    struct message_txn_promise *promise = &response.txn_promise;
    struct entry *entry = find_acceptor(voter, header, body->header, promise);

    promise->is_ahead = voter->env->newest_epoch > body->newest_epoch;
    promise->wall_ms = wall_clock_reported_ms(voter->env);
    if (entry != NULL) {
        promise->is_granted = body->ballot > entry->promised;
        entry->promised = MAX(entry->promised, body->ballot);
        promise->promised = entry->promised;
        promise->has_yes = entry->has_yes;
        promise->accepted = entry->accepted;
        promise->accepted_ballot = entry->accepted_ballot;
        entry_log(&voter->entries, entry);
        entry_check(entry);
        note_deciding(voter, entry);
    }
    voter_answer(voter, from, &response,
                 MUTANT(txn_promise_unsynced) ? 0 : group_commit_newest(&voter->layer->commit));
}

/* Answer the second phase of Paxos: log the proposal and acknowledge it after the sync, unless a
 * higher ballot has been promised. */
static void on_accept(struct txn_voter *voter, uint16_t from, const struct message *message,
                      const struct attempt_header *header)
{
    const struct message_txn_accept *body = &message->txn_accept;
    struct group_commit *commit = &voter->layer->commit;
    struct message response = {.type = MESSAGE_TXN_PROMISE, .request = message->request};
    struct entry *entry = find_acceptor(voter, header, body->header, &response.txn_promise);

    /* A recovery with a higher ballot relies on this voter's answer, and may be proposing the
     * opposite. Accepting a lower ballot now could get both outcomes chosen. */
    if (entry == NULL || (body->ballot < entry->promised && !MUTANT(txn_promise_ignored))) {
        response.txn_promise.promised = entry != NULL ? entry->promised : 0;
        response.txn_promise.wall_ms = wall_clock_reported_ms(voter->env);
        voter_answer(voter, from, &response, group_commit_newest(commit));
        return;
    }
    ASSERT(entry->outcome == TXN_UNDECIDED);
    ASSERT(body->ballot >= entry->accepted_ballot || MUTANT(txn_promise_ignored));
    entry->promised = entry->accepted_ballot = body->ballot;
    entry->accepted = body->proposal;
    locks_note_progress(&voter->layer->locks, &entry->holder);
    entry_log(&voter->entries, entry);
    entry_check(entry);
    voter_acknowledge(voter, from, message->request,
                      MUTANT(txn_accept_unsynced) ? 0 : commit->sequence);
}

/* -- Learning an outcome (rule 10), and forgetting it (rule 11). */

/* Handle a MESSAGE_TXN_LEARN, which has the outcome, dots or both. A message with neither is the
 * coordinator's report of progress. Return the entry if its outcome is known, so that the caller
 * applies it, and otherwise NULL. */
static struct entry *learn(struct txn_voter *voter, uint16_t from, const struct message *message)
{
    const struct message_txn_learn *body = &message->txn_learn;
    const struct attempt_id id = {body->coordinator, body->stamp};
    struct entry *entry = entry_find(&voter->entries, id);
    struct group_commit *commit = &voter->layer->commit;

    if ((entry == NULL || entry->is_applied) && from != voter->env->options.self &&
        !has_room_for_answer(voter)) {
        return NULL; /* The sender repeats the outcome. */
    }
    if (entry != NULL && !entry->only_reads) {
        enum txn_verdict known = entry->outcome;
        if (body->dots.size > 0) {
            apply_take_dots(voter, entry, from, body);
        }
        if (body->outcome != TXN_UNDECIDED) {
            apply_learn(voter, entry, body->outcome, body->issuers, body->issuers_count);
            /* Several nodes may announce the outcome. Only the last is answered, and the others
             * send it again. */
            entry->ack_member = from;
            entry->ack_request = message->request;
        }
        if (entry->outcome == TXN_UNDECIDED) { /* The attempt is making progress elsewhere. */
            locks_note_progress(&voter->layer->locks, &entry->holder);
        }
        ASSERT(known == TXN_UNDECIDED || entry->outcome == known);
        return entry->outcome != TXN_UNDECIDED ? entry : NULL;
    }
    /* This node has no entry, but the PREPARE may still be on its way. After this confirmation the
     * other voters may forget the attempt, and nobody could tell this node the outcome if it locked
     * the keys then. Raising the coordinator's floor (entry.h) makes that PREPARE get a no. */
    if (body->outcome != TXN_UNDECIDED && message->request != 0) {
        uint64_t *floor = &voter->entries.floors[id.coordinator];
        bool defers = group_commit_defer(commit, true);
        if (!MUTANT(txn_done_id_forgotten)) {
            *floor = MAX(*floor, MIN(id.stamp, voter->env->hlc));
        }
        voter_acknowledge(voter, from, message->request, group_commit_newest(commit));
        (void)group_commit_defer(commit, defers);
    }
    return NULL;
}

void txn_voter_learn_first(struct txn_voter *voter, struct message *message)
{
    struct entry *entry = learn(voter, voter->env->options.self, message);

    clear_dots(voter);
    if (entry != NULL) {
        apply_continue(voter, entry);
    }
    add_dots(voter, &message->txn_learn);
}

/* Drop the entries of attempts that are done. An entry that has said yes and has not applied its
 * outcome stays, whatever a faulty peer says, because it may hold a committed write. */
static void on_done(struct txn_voter *voter, struct bytes ids)
{
    for (struct reader in = reader_of(ids); reader_left(&in) > 0;) {
        struct attempt_id id = attempt_id_decode(&in);
        if (in.failed) {
            return;
        }
        struct entry *entry = entry_find(&voter->entries, id);
        if (entry != NULL && (entry->is_applied || !entry->has_yes)) {
            forget(voter, entry);
        }
    }
}

static bool is_asked(const struct env *env, const struct attempt_header *header)
{
    int self = attempt_voter_index(header, env->options.self);

    return self >= 0 && header->voters[self].is_asked;
}

void txn_voter_on_message(struct txn_voter *voter, uint16_t from, const struct message *message)
{
    struct env *env = voter->env;
    struct entry *entry = NULL;
    struct attempt_header header;

    if (message->type == MESSAGE_TXN_PREPARE) {
        entry = vote_on_prepare(voter, from, message);
        watch_entries(voter);
    } else if (message->type == MESSAGE_TXN_LEARN) {
        entry = learn(voter, from, message);
    } else if (message->type == MESSAGE_TXN_DONE) {
        on_done(voter, message->txn_done.ids);
    } else {
        bool inquires = message->type == MESSAGE_TXN_INQUIRE;
        if (attempt_header_decode(inquires ? message->txn_inquire.header
                                           : message->txn_accept.header,
                                  env->options.partitions_count, &env->step, &header) &&
            !header.only_reads && message->request != 0 &&
            (is_asked(env, &header) || has_room_for_answer(voter))) {
            (inquires ? on_inquire : on_accept)(voter, from, message, &header);
        }
    }
    if (entry != NULL) {
        run(voter, entry);
    }
}

/* -- Entries that stand still. */

static bool has_silent_replica(const struct env *env, uint16_t partition)
{
    unsigned count;
    const uint16_t *members = replicas_of(env, partition, &count);

    for (unsigned i = 0; i < count; i++) {
        if (env->members[members[i]].silent) {
            return true;
        }
    }
    return false;
}

/* Mark the locks of an undecided entry as blocked if one of its partitions has no quorum, and clear
 * the mark otherwise. A request does not wait for a blocked lock. It keeps waiting for one that
 * will soon be blocked or released, so that it gets its result, or else an error that names the
 * cause. */
static void note_blocked(struct txn_voter *voter, struct entry *entry)
{
    uint64_t age_ms = (voter->env->now.ns - entry->holder.since_ns) / NS_PER_MS;

    ASSERT(entry->outcome == TXN_UNDECIDED);
    entry->holder.is_blocked = false;
    if (entry->holder.first == NULL || age_ms < BLOCKED_AFTER_MS) {
        return;
    }
    const struct attempt_header header = entry->decoded;
    for (unsigned i = 0; i < header.groups_count && !entry->holder.is_blocked; i++) {
        uint16_t partition = entry->holder.blocking_partition = header.groups[i].partition;
        if (vnode_has_quorum(&voter->layer->vnodes, partition)) {
            continue;
        }
        entry->holder.is_blocked =
            age_ms >= BLOCKED_BY_SILENT_AFTER_MS || !has_silent_replica(voter->env, partition);
        (entry->holder.is_blocked ? locks_note_blocked : locks_note_progress)(&voter->layer->locks,
                                                                              &entry->holder);
    }
}

static void await_done(struct txn_voter *voter, struct entry *entry)
{
    ASSERT(entry->is_applied);
    entry->news_ns = voter->env->now.ns;
    list_remove(&entry->checked);
    list_push_back(&voter->entries.applied, &entry->checked);
}

/* Return false if an asked voter is down and may return. The attempt cannot be done without its
 * confirmation, so there is no use in collecting the others now. */
static bool can_be_done(const struct txn_voter *voter, const struct entry *entry)
{
    const struct env *env = voter->env;
    const struct attempt_header header = entry->decoded;

    for (const struct attempt_voter *named = header.voters;
         named < header.voters + header.voters_count; named++) {
        if (named->is_asked && named->member < env->options.members_count &&
            !member_is_live(env, named->member) && !env->members[named->member].is_gone &&
            env->members[named->member].admitted == named->admitted) {
            return false;
        }
    }
    return true;
}

/* Have the confirmations collected for the applied entries that have waited too long for DONE. Very
 * many entries can wait for a member that is down, so each call looks at a limited number. */
static void check_applied(struct txn_voter *voter)
{
    struct list *applied = &voter->entries.applied;

    for (unsigned left = STALLED_PER_CHECK; left > 0 && !list_empty(applied); left--) {
        struct entry *entry = CONTAINER_OF(applied->next, struct entry, checked);
        if (voter->env->now.ns - entry->news_ns < UNCONFIRMED_MS * NS_PER_MS) {
            return;
        }
        await_done(voter, entry);
        if (can_be_done(voter, entry)) {
            (void)voter->hooks.on_stalled(voter->hooks.context, &entry->decoded, entry->header,
                                          entry->outcome);
        }
    }
}

/* Do what is due for an entry that may stand still. An entry that waits for dots in vain goes on
 * without them, and an old one that has logged nothing is dropped.
 *
 * Return true if the entry is logged and undecided, and its coordinator cannot be relied on: the
 * coordinator is down, nothing has been heard of the attempt for a while, or this node has
 * restarted and may have missed the outcome. */
static bool check_entry(struct txn_voter *voter, struct entry *entry)
{
    struct env *env = voter->env;
    uint64_t quiet_ms = (env->now.ns - entry->news_ns) / NS_PER_MS;
    bool has_duties = entry->slot.segment != NULL;

    if (entry->outcome != TXN_UNDECIDED && !entry->is_applied) {
        if (quiet_ms >= STALLED_MS) {
            apply_stop_waiting(voter, entry);
            voter_run_later(voter, entry);
        }
        return false;
    }
    if (!has_duties) {
        if (quiet_ms >= UNCONFIRMED_MS && env->now.ns >= entry->until_ns) {
            forget(voter, entry);
        }
        return false;
    }
    if (entry->is_applied) {
        await_done(voter, entry);
        return false;
    }
    note_blocked(voter, entry);
    if (entry->is_recovered || entry->id.coordinator >= env->options.members_count ||
        !member_is_live(env, entry->id.coordinator) ||
        env->now.ns - entry->news_ns >= member_patience_ns(env, entry->id.coordinator)) {
        return true;
    }
    /* The patience for a distant coordinator can outlast the timeout of a waiting request. */
    if (env->now.ns - entry->news_ns >= pending_transit_interval_ns(env)) {
        note_deciding(voter, entry);
    }
    return false;
}

static void on_check(void *context, struct timer *timer)
{
    struct txn_voter *voter = context;
    struct env *env = voter->env;
    unsigned left = STALLED_PER_CHECK;

    (void)timer;
    if (env->drain_ns == UINT64_MAX) {
        check_applied(voter);
    }
    LIST_FOR_SAFE (link, after, &voter->entries.open) {
        struct entry *entry = CONTAINER_OF(link, struct entry, checked);
        if (check_entry(voter, entry) && left > 0 && env->drain_ns == UINT64_MAX) {
            left -= voter->hooks.on_stalled(voter->hooks.context, &entry->decoded, entry->header,
                                            entry->outcome);
        }
    }
    if (!list_empty(&voter->entries.all)) {
        watch_entries(voter);
    }
}

/* -- Handing commits over to a node that copies a partition (rule 12). */

static bool has_partition(const struct attempt_header *header, uint16_t partition)
{
    for (unsigned i = 0; i < header->groups_count; i++) {
        if (header->groups[i].partition == partition) {
            return true;
        }
    }
    return false;
}

/* An entry that is not logged has neither said yes nor accepted anything, so no quorum relies on
 * it. It is left out, because its outcome may be wrong: a recovery that runs after the voters have
 * forgotten an attempt (rule 11) can find another outcome than the real one. */
struct bytes txn_voter_hand_over(const struct txn_voter *voter, uint16_t partition)
{
    struct buf out;

    buf_init(&out, SIZE_MAX);
    LIST_FOR (link, &voter->entries.all) {
        const struct entry *entry = CONTAINER_OF(link, const struct entry, link);
        if (entry->outcome != TXN_COMMIT || entry->slot.segment == NULL ||
            MUTANT(txn_commits_not_handed_over)) {
            continue;
        }
        const struct attempt_header header = entry->decoded;
        if (has_partition(&header, partition)) {
            buf_put_varint(&out, 1 + entry->header.size);
            buf_put_u8(&out, TXN_LOG_ENTRY);
            buf_put_bytes(&out, entry->header);
        }
    }
    if (!MUTANT(txn_receipts_not_handed_over)) {
        txn_receipts_hand_over(&voter->receipts, partition, &out);
    }
    struct bytes handed = arena_copy_bytes(&voter->env->step, buf_bytes(&out));
    buf_release(&out);
    return handed;
}

/* Record a commit that the source of a move or rebuild has handed over. This node is becoming a
 * successor (rule 13), and would otherwise answer a recovery with abort. The entry may exist
 * already, with locks in another partition. */
static bool take_over_commit(struct txn_voter *voter, struct bytes encoded)
{
    struct env *env = voter->env;
    struct attempt_header header;

    if (!attempt_header_decode(encoded, env->options.partitions_count, &env->step, &header) ||
        header.only_reads) {
        return false;
    }
    struct entry *entry = entry_find(&voter->entries, header.id);
    if (entry == NULL) {
        entry = entry_new(&voter->entries, &header, encoded);
    }
    if (entry->only_reads) {
        return false;
    }
    if (entry->outcome == TXN_UNDECIDED) {
        apply_learn(voter, entry, TXN_COMMIT, NULL, 0);
        voter_run_later(voter, entry);
    }
    entry_log(&voter->entries, entry);
    entry_check(entry);
    watch_entries(voter);
    return true;
}

bool txn_voter_take_over(struct txn_voter *voter, struct bytes handed)
{
    struct reader in = reader_of(handed);
    bool is_valid = true;

    while (is_valid && reader_left(&in) > 0) {
        struct reader one = reader_of(reader_sized(&in));
        uint8_t kind = reader_u8(&one);
        is_valid = !in.failed && !one.failed &&
                   (kind == TXN_LOG_RECEIPT
                        ? txn_receipts_take(&voter->receipts, &one, 0 /* logged_size */)
                        : kind == TXN_LOG_ENTRY &&
                              take_over_commit(voter, reader_bytes(&one, reader_left(&one))));
    }
    return is_valid;
}

/* -- Life cycle. */

enum err txn_voter_recover_segment(struct txn_voter *voter, uint64_t number, struct bytes record)
{
    struct reader in = reader_of(record);
    bool is_valid = txn_log_recover_segment(&voter->entries.log, number, record.size);

    while (is_valid && reader_left(&in) > 0) {
        size_t left = reader_left(&in);
        struct reader slot = reader_of(reader_sized(&in));
        uint8_t kind = reader_u8(&slot);
        size_t size = left - reader_left(&in);
        is_valid =
            !in.failed && !slot.failed &&
            (kind == TXN_LOG_RECEIPT ? txn_receipts_take(&voter->receipts, &slot, size)
                                     : entries_recover_slot(&voter->entries, kind, &slot, size));
    }
    return is_valid ? OK : ERR_MALFORMED;
}

enum err txn_voter_recover_log_epoch(struct txn_voter *voter, struct bytes record)
{
    if (record.size != sizeof(uint32_t)) {
        return ERR_MALFORMED;
    }
    voter->log_epoch = be32_at(record.data);
    return OK;
}

enum err txn_voter_end_recovery(struct txn_voter *voter)
{
    return entries_end_recovery(&voter->entries) ? OK : ERR_MALFORMED;
}

void txn_voter_serve(struct txn_voter *voter)
{
    struct env *env = voter->env;

    txn_log_serve(&voter->entries.log);
    txn_receipts_serve(&voter->receipts);
    LIST_FOR (link, &voter->entries.all) {
        struct entry *entry = CONTAINER_OF(link, struct entry, link);
        entry->is_recovered = true;
        entry->news_ns = entry->holder.since_ns = env->now.ns;
        if (entry->outcome != TXN_UNDECIDED && !entry->is_applied) {
            apply_stop_waiting(voter, entry);
            voter_run_later(voter, entry);
        }
        timer_set(env->background, &voter->check, env->now.ns);
    }
}

void txn_voter_on_log_loss(struct txn_voter *voter, uint32_t epoch)
{
    uint8_t value[sizeof(uint32_t)];

    while (!list_empty(&voter->entries.all)) {
        struct entry *entry = CONTAINER_OF(voter->entries.all.next, struct entry, link);
        vote_close(voter, entry);
        entry_free(&voter->entries, entry);
    }
    ASSERT(list_empty(&voter->runnable));
    txn_receipts_clear(&voter->receipts);
    txn_log_clear(&voter->entries.log);
    voter->log_epoch = epoch;
    be32_set(value, epoch);
    group_commit_set_meta(&voter->layer->commit, BYTES_LITERAL(QUORUM_VOTE_EPOCH_RECORD),
                          (struct bytes){value, sizeof(value)});
}

void txn_voter_init(struct txn_voter *voter, struct fence *fence, struct txn_absences *absences,
                    struct vnode_layer *layer, struct txn_voter_hooks hooks)
{
    *voter = (struct txn_voter){
        .env = layer->env,
        .layer = layer,
        .fence = fence,
        .absences = absences,
        .hooks = hooks,
        .run = run,
        .work = {.fire = on_work, .context = voter},
        .check = {.fire = on_check, .context = voter, .rank = TIMER_RANK_RECOVERY}};
    entries_init(&voter->entries, layer);
    kept_values_observe(&voter->entries);
    watched_ranges_init(&voter->ranges, layer, &voter->entries);
    txn_receipts_init(&voter->receipts, &layer->vnodes, &voter->entries.log);
    recent_map_init(&voter->publications, PUBLICATIONS_RECENT);
    list_init(&voter->runnable);
    buf_init(&voter->dots, SIZE_MAX);
    buf_init(&voter->kept, SIZE_MAX);
}

void txn_voter_release(struct txn_voter *voter)
{
    watched_ranges_release(&voter->ranges);
    recent_map_release(&voter->publications);
    txn_receipts_release(&voter->receipts);
    entries_release(&voter->entries);
    buf_release(&voter->dots);
    buf_release(&voter->kept);
}

void txn_voter_age_publications(struct txn_voter *voter)
{
    recent_map_age(&voter->publications);
}
