/* txn/commit/vote.c - checks the parts of an attempt, locks their keys, and votes.
 *
 * vote_on gives the vote on one part, in three steps:
 *
 * 1. check_attempt checks what does not depend on a key: that the PREPARE is recent, that it names
 *    the current replicas and their disks, and that this node can store the result.
 * 2. check_items goes through the keys. No other attempt or flush may hold a conflicting lock, the
 *    record must show what was read, and a new version must outrank it.
 * 3. say_yes logs the part, and answers once the log is synced. say_no answers at once, and
 *    releases the locks of the part.
 *
 * The second step can be interrupted, to read a record from the disk, to wait for a lock that is
 * about to be released, or to let other events pass. Each key is locked as soon as it has been
 * checked, so it need not be checked again after such a wait.
 *
 * An attempt that only reads logs nothing and takes no locks. If a second check is to follow, the
 * voter *watches* its keys. A watch delays nobody, and only records whether the key has changed. */
#include "txn/commit/vote.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/record/key.h"
#include "quorum/record/key_range.h"
#include "quorum/record/message.h"
#include "quorum/record/tally.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/prefetch.h"
#include "quorum/vnode/settling.h"
#include "txn/commit/waiting.h"

enum { WATCH_MAX_MS = 3600 * 1000 }; /* No request has a longer timeout. */

/* The vote on one part, while its items are being checked. */
struct check {
    struct txn_voter *voter;
    struct entry *entry;
    struct entry_part *part;
    struct attempt_header header;
    struct message_txn_vote no; /* Its `reason` is OUTCOME_DONE until a check fails. */
    uint32_t *stale;
    struct message_refused_job *refused;
    uint64_t receipts_size; /* The bytes of the receipts in `refused`. */
    bool has_waited; /* Other events have passed since check_attempt checked the partitions. */
    bool meets_slow_commit; /* A rival has held its lock for a while, and is making progress. */
};

static struct message_txn_vote no_for(enum outcome reason)
{
    return (struct message_txn_vote){.reason = reason, .blocker = QUORUM_MEMBER_NONE};
}

/* A no names a partition whose epoch is newer here than in the attempt, if there is one. The
 * coordinator then fetches the configuration, without which every further attempt would fail. */
static void send_no(struct txn_voter *voter, const struct attempt_header *header, uint64_t request,
                    struct message_txn_vote no)
{
    struct message message = {.type = MESSAGE_TXN_VOTE, .request = request, .txn_vote = no};

    ASSERT(no.reason != OUTCOME_DONE);
    message.txn_vote.wall_ms = wall_clock_reported_ms(voter->env);
    for (unsigned i = 0; i < header->groups_count; i++) {
        const struct attempt_group *group = &header->groups[i];
        if (group->epoch < voter->env->replicas[group->partition].epoch) {
            message.partition = group->partition;
        }
    }
    voter->env->stats.txn_votes_against++;
    voter_answer(voter, header->id.coordinator, &message, 0 /* sequence */);
}

/* -- The attempt as a whole: its epochs (rule 4a) and its age (rule 4b). */

/* Return false if this node and the header disagree on the store epoch or the identity of a voter,
 * as when that voter has lost its disk or was replaced since the attempt began.
 *
 * Suppose that n2 says yes, loses its disk, and is rebuilt from n3 before the PREPARE reaches n3. A
 * yes of n3 would complete a quorum in which only n3 has the locks. */
static bool names_current_stores(const struct env *env, const struct attempt_header *header)
{
    for (unsigned i = 0; i < header->voters_count; i++) {
        const struct attempt_voter *named = &header->voters[i];
        if (named->member >= env->options.members_count) {
            return false;
        }
        const struct member *known = &env->members[named->member];
        if (known->admitted != named->admitted || known->store_epoch != named->store_epoch) {
            return MUTANT(txn_loss_ignored);
        }
    }
    return true;
}

/* Return true if this node counts toward the quorum of a group that names it. In another epoch, a
 * move may have copied the partition without this attempt's locks. During a rebuild, this node may
 * lack the version that makes a read stale. */
static bool counts_in_group(const struct check *check, const struct attempt_group *group)
{
    const struct replica_list *replicas = &check->voter->env->replicas[group->partition];

    return (replicas->epoch == group->epoch || MUTANT(txn_vote_in_any_epoch)) &&
           replicas->self >= 0 &&
           (!vnode_is_excluded(&check->voter->layer->vnodes, group->partition) ||
            MUTANT(txn_rebuilding_votes));
}

/* Return OUTCOME_DONE if this node counts toward the quorums that the header names. */
static enum outcome check_groups(const struct check *check)
{
    struct env *env = check->voter->env;
    const struct attempt_header *header = &check->header;
    int self = attempt_voter_index(header, env->options.self);

    if (self >= 0) {
        for (unsigned i = 0; i < header->groups_count; i++) {
            const struct attempt_group *group = &header->groups[i];
            uint64_t epoch = env->replicas[group->partition].epoch;
            if (!attempt_group_has(group, (unsigned)self)) {
                continue;
            }
            if (epoch < group->epoch && header->id.coordinator != env->options.self) {
                report_newer_epoch(env, header->id.coordinator, group->partition, group->epoch);
            }
            if (!counts_in_group(check, group)) {
                return OUTCOME_NO_QUORUM;
            }
        }
    }
    return self >= 0 ? OUTCOME_DONE : OUTCOME_NO_QUORUM;
}

/* Return why no item of the attempt can get a yes, or OUTCOME_DONE. A PREPARE from below the
 * horizon is refused, because its versions could rank below a tombstone that this node has
 * collected and another replica still holds. */
static enum outcome check_attempt(const struct check *check)
{
    struct env *env = check->voter->env;

    (void)hlc_next(env, 0);
    if (check->entry->has_no || !names_current_stores(env, &check->header) ||
        (check->part->sent_hlc < settling_horizon(env) && !MUTANT(txn_late_prepare))) {
        return OUTCOME_NO_QUORUM;
    }
    if (!check->entry->only_reads && !disk_space_here(env, true /* deletes */)) {
        return OUTCOME_DISK_FULL;
    }
    if (!check->entry->only_reads && env->write_stall == WRITE_STALL_STOPPED) {
        return OUTCOME_BUSY;
    }
    return check_groups(check);
}

/* -- One record: it holds what was read (rule 4d), and the new version outranks it (rule 4e). */

/* Return true if a quorum has applied `dot`, counting this node and the replicas whose anti-entropy
 * reports include it. */
static bool is_on_quorum(const struct check *check, uint16_t partition, struct dot dot)
{
    const struct env *env = check->voter->env;
    const struct vnode *vnode = &check->voter->layer->vnodes.partitions[partition];
    const struct replica_list *list = &env->replicas[partition];
    uint32_t holders = 0;

    mask_add(&holders, (unsigned)list->self);
    for (unsigned i = 0; i < list->count; i++) {
        if (vnode->report_valid[i] && dotset_has(&vnode->reports[i], dot)) {
            mask_add(&holders, i);
        }
    }
    return tally_is_met(tally_of_r_and_w(list, &env->replica_sets[partition]), holders);
}

/* Return true if this replica can confirm that a key is absent, for an attempt that does not write
 * that key.
 *
 * A plain write can make a key absent, as a flush does, or a SET whose value has expired. Such a
 * write may have reached only one replica, while other readers still find the old value on the
 * rest. So if the attempt has read a plain version, this replica must have applied it too. And if
 * this replica holds a different plain version, that one must be on a quorum. A delete by a
 * transaction needs no such proof, because it had committed before it was stored. */
static bool confirms_absence(const struct check *check, const struct attempt_item *it,
                             const struct object *object)
{
    uint16_t partition = check->header.groups[it->group].partition;
    const struct dotset *applied = &check->voter->layer->vnodes.partitions[partition].vector;
    struct rank held = rank_to_exceed(object);

    if (rank_compare(held, it->read_rank) == 0) {
        return true;
    }
    bool has_read = !rank_is_plain(it->read_rank) || dotset_has(applied, it->read_dot) ||
                    MUTANT(txn_plain_read_not_held);
    return has_read &&
           (!rank_is_plain(held) || is_on_quorum(check, partition, rank_dot_in(held, object)) ||
            MUTANT(txn_plain_expiry_is_absence));
}

/* Return true if this replica knows a later delete than the one that was read. The key is absent
 * either way, but WATCH must notice that it was created and deleted in between. A delete does not
 * count if it was old enough to be collected when the key was read through a quorum, because the
 * reading replica may have forgotten it. */
static bool has_later_delete(const struct check *check, const struct attempt_item *it,
                             const struct object *object)
{
    struct txn_record record = {.key = it->key};

    txn_absences_describe(check->voter->absences, object, &record);
    bool is_known = record.stamp.timestamp < settling_collectable(it->latest_hlc);
    return txn_record_has_later_delete(&record, &it->stamp) && !is_known &&
           !MUTANT(txn_watch_ignored);
}

/* Return true if the record still is what the coordinator read. A value that was live must not have
 * expired by this node's clock. An absence is judged at the attempt's time instead, so that a voter
 * whose clock is behind does not find an expired value live. */
static bool shows_what_was_read(const struct check *check, const struct attempt_item *it,
                                const struct object *object)
{
    struct env *env = check->voter->env;
    bool by_own_time = it->was_live || MUTANT(txn_voter_time_for_absence);
    struct txn_record record = txn_record_at(
        env, it->key, object, by_own_time ? env->now.wall_ms : check->header.time_ms, &env->step);

    if (it->stale_ms != 0 && it->stale_ms <= env->now.wall_ms && !check->part->ignores_fields) {
        return false;
    }
    if (!txn_record_same(&record, &(struct txn_record){.live = it->was_live, .stamp = it->stamp})) {
        return MUTANT(txn_stale_read_accepted);
    }
    return it->was_live || (!has_later_delete(check, it, object) &&
                            (it->writes || confirms_absence(check, it, object)));
}

static bool names_dot(struct bytes dots, struct dot dot)
{
    for (size_t at = 0; at < dots.size; at += sizeof(dot)) {
        if (dot_equal(txn_dot_at(dots, at), dot)) {
            return true;
        }
    }
    return false;
}

/* Return true if the new version would replace everything that the record holds. Otherwise the
 * commit would succeed, but readers would not see it. A causal value without a floor is not
 * replaced by a higher rank, so the item must name the dot of each. A mark replaces nothing. */
static bool supersedes(const struct attempt_item *it, const struct object *object)
{
    if (it->version.kind == VERSION_TTL_MARK) {
        return true;
    }
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version_is_sibling(version) && !names_dot(it->replaced, version->dot)) {
            return false;
        }
    }
    return rank_compare(rank_of(&it->version), rank_to_exceed(object)) > 0 ||
           MUTANT(txn_low_rank_accepted);
}

/* -- The items of a part. */

static void note_objection(struct check *check, enum outcome reason)
{
    if (check->no.reason == OUTCOME_DONE || check->no.reason == OUTCOME_CONFLICT) {
        check->no.reason = reason;
    }
}

static void note_stale(struct check *check, const struct attempt_item *it)
{
    if (check->stale == NULL) {
        check->stale = ARENA_ARRAY(&check->voter->env->step, uint32_t, check->part->count);
    }
    check->stale[check->no.stale_count++] = it->index;
    note_objection(check, OUTCOME_CONFLICT);
}

static void note_rival(struct check *check, const struct attempt_item *it,
                       const struct lock_holder *rival)
{
    note_stale(check, it);
    check->no.blocker = rival->coordinator;
    check->meets_slow_commit |= locks_is_slow_commit(&check->voter->layer->locks, rival);
    if (rival->is_blocked) {
        check->no.blocking_partition = rival->blocking_partition;
        note_objection(check, OUTCOME_BLOCKED);
    }
}

/* Check that a forwarded job may still commit (receipts.h). If not, the no names the job and
 * carries its receipt, if it has one. An attempt can hold several jobs, and the vote names as many
 * as fit a small message, so that the coordinator learns of them in one round. */
static void check_job(struct check *check, const struct attempt_item *it)
{
    struct arena *step = &check->voter->env->step;
    const struct bytes *reply;

    if (txn_receipts_admit(&check->voter->receipts, it, &reply)) {
        return;
    }
    note_objection(check, OUTCOME_CONFLICT);
    if (check->refused == NULL) {
        check->refused = ARENA_ARRAY(step, struct message_refused_job, check->part->count);
    }
    if (!txn_is_bulk(check->receipts_size)) {
        struct bytes receipt = reply != NULL ? arena_copy_bytes(step, *reply) : (struct bytes){0};
        check->receipts_size += receipt.size;
        check->refused[check->no.refused_count++] =
            (struct message_refused_job){it->index, reply != NULL, receipt};
    }
}

static void check_record(struct check *check, const struct attempt_item *it,
                         const struct object *object, uint64_t sequence)
{
    struct vnode_layer *layer = check->voter->layer;

    /* If this node's disk may have lost a record, what it holds confirms no read. */
    if (it->reads &&
        health_may_lack(&layer->health, check->header.groups[it->group].partition, object)) {
        note_objection(check, OUTCOME_NO_QUORUM);
    } else if ((it->reads && !shows_what_was_read(check, it, object)) ||
               (it->writes && !supersedes(it, object)) ||
               (it->version.payload_absent && attempt_item_find_value(it, object) == NULL)) {
        note_stale(check, it);
        /* A stalled store may be behind, and takes no repair. After a conflict, the coordinator
         * would expect the same from the slower voters, and no attempt would wait for them. */
        if (check->voter->env->write_stall == WRITE_STALL_STOPPED) {
            note_objection(check, OUTCOME_NO_QUORUM);
        }
        /* The key was read through a quorum, and this replica is still behind, so that read has
         * missed it. A voter gives one vote for all its keys, and another key may need this vote.
         * Unless the replica repairs the key itself, every attempt would then fail until
         * anti-entropy has run. */
        if (it->latest_hlc != 0 && rank_compare(it->read_rank, rank_to_exceed(object)) > 0) {
            check->voter->hooks.on_outdated(check->voter->hooks.context, it->key,
                                            check->header.id.coordinator);
        }
    }
    check->part->sequence =
        MAX(check->part->sequence, store_read_sequence(&layer->store, it->key, sequence));
}

/* Start to read the records of the items that follow the current one in this turn. */
static void prefetch(struct check *check)
{
    struct entry_part *part = check->part;

    if (part->has_prefetched) {
        return;
    }
    part->has_prefetched = true;
    for (uint32_t i = part->checked + 1; i < part->count && i % VOTER_ITEMS_PER_TURN != 0; i++) {
        struct attempt_item scratch;
        (void)prefetch_record(&check->voter->layer->store, entry_part_item(part, i, &scratch)->key);
    }
}

/* Check one item, and record any objection in `check`. Return false if the item has to wait, for
 * its record or for the lock of an attempt whose outcome is already being applied. The lock of an
 * undecided attempt is an objection, so no deadlock can form.
 *
 * After the first objection the vote will be no, and nothing waits any more. The other items are
 * still checked, so that the next attempt knows of as many stale keys as possible. */
static bool check_item(struct check *check, const struct attempt_item *it)
{
    struct txn_voter *voter = check->voter;
    bool may_wait = check->no.reason == OUTCOME_DONE;
    bool is_exclusive = it->is_exclusive && !check->entry->only_reads;
    const struct lock_holder *rival =
        locks_find_rival(&voter->layer->locks, &check->entry->holder, it->key,
                         is_exclusive ? LOCK_WRITE : LOCK_SHARED, it->read_rank);
    struct object object;
    uint64_t sequence;

    if (rival != NULL && may_wait && voter_awaits_decided(voter, check->part, it->key)) {
        return false;
    }
    if (rival != NULL) {
        note_rival(check, it, rival);
    } else if (voter->ranges.locked != 0 &&
               (voter->ranges.locked & key_range_databases_of(it->key)) != 0) {
        note_objection(check, OUTCOME_CONFLICT); /* The attempt may have seen half of a flush. */
    } else if (key_is_job(it->key)) {
        check_job(check, it);
    } else if (vnode_is_filling(&voter->layer->vnodes, check->header.groups[it->group].partition)) {
        /* This replica joins, and has no records yet. The old replicas check the item. */
    } else if (store_peek_for(&voter->layer->store, it->key, LOAD_METADATA, &object, &sequence)) {
        check_record(check, it, &object, sequence);
    } else if (may_wait) {
        /* The reads of the following records are started before this one, so that they have usually
         * arrived when the check goes on. It would otherwise stop again at each. */
        prefetch(check);
        if (voter_load(voter, check->entry, it->key, LOAD_METADATA, &object, &sequence) ==
            VOTER_LOAD_WAITING) {
            return false;
        }
        note_objection(check, OUTCOME_UNREADABLE);
    }
    return true;
}

static void note_expiry(struct entry *entry, int64_t expiry_ms)
{
    if (expiry_ms != 0 && (entry->expiry_ms == 0 || expiry_ms < entry->expiry_ms)) {
        entry->expiry_ms = expiry_ms;
    }
}

/* Check and lock the remaining items of the part, and return false if it has to wait.
 *
 * Other events are let in at every multiple of VOTER_ITEMS_PER_TURN. Counting from the start of
 * this call would not do: a wait for a record that the store has in memory ends before any other
 * event is handled, and would begin the count again. */
static bool check_items(struct check *check)
{
    struct entry_part *part = check->part;
    bool takes_locks = !check->entry->only_reads || !part->is_last || part->rechecks;

    while (part->checked < part->count) {
        struct attempt_item scratch;
        const struct attempt_item *it = entry_part_item(part, part->checked, &scratch);
        if (check->has_waited && !counts_in_group(check, &check->header.groups[it->group])) {
            /* The epoch has changed, or a rebuild has begun, while the part waited. */
            note_objection(check, OUTCOME_NO_QUORUM);
            return true;
        }
        if (!check_item(check, it)) {
            prefetch(check);
            return false;
        }
        part->checked++;
        if (check->no.reason != OUTCOME_DONE) {
            continue;
        }
        if (takes_locks) {
            entry_lock_item(&check->voter->entries, part, part->checked - 1, it);
            note_expiry(check->entry, it->expiry_ms);
            note_expiry(check->entry, it->stale_ms);
        }
        if (part->checked % VOTER_ITEMS_PER_TURN == 0 && part->checked < part->count) {
            part->has_prefetched = false;
            check->entry->news_ns = check->voter->env->now.ns;
            voter_run_later(check->voter, check->entry);
            return false;
        }
    }
    return true;
}

/* Make the second check of a read-only attempt (rule 16), on all keys that it watches, including
 * those of this part. Each key had its first check at a different moment. If none has since been
 * changed, been locked exclusively or expired, all the values are current at this instant. */
static void recheck(struct check *check)
{
    const struct entry *entry = check->entry;
    int64_t now_ms = check->voter->env->now.wall_ms;

    ASSERT(entry->only_reads);
    if (entry->holder.is_broken && !MUTANT(txn_no_watch)) {
        note_objection(check, OUTCOME_CONFLICT);
    }
    if (entry->expiry_ms != 0 && entry->expiry_ms <= now_ms && !check->part->ignores_fields) {
        note_objection(check, OUTCOME_CONFLICT);
    }
    const struct lock_holder *rival =
        locks_find_rival_of_watches(&check->voter->layer->locks, &entry->holder);
    if (rival != NULL) {
        note_objection(check, OUTCOME_CONFLICT);
        check->no.blocker = rival->coordinator;
    }
}

/* -- The vote. */

static struct entry_part *first_open_part(const struct entry *entry)
{
    struct entry_part *first = NULL;

    for (struct list *link = entry->parts.prev; link != &entry->parts; link = link->prev) {
        struct entry_part *part = CONTAINER_OF(link, struct entry_part, link);
        if (part->vote != PART_OPEN) {
            break;
        }
        first = part;
    }
    return first;
}

static void say_no(struct txn_voter *voter, struct entry *entry, struct entry_part *part,
                   struct message_txn_vote no)
{
    ASSERT(part->vote == PART_OPEN);
    if (part->has_begun) {
        locks_drop(&voter->layer->locks, &entry->holder, part->earlier);
    }
    part->vote = PART_NO;
    entry->has_no = true;
    entry_check(entry);
    send_no(voter, &entry->decoded, part->request, no);
}

/* Return a yes that names, for each key that the part writes, the publication of the last
 * transaction that wrote it. Subscribers could otherwise get this attempt's messages before those
 * of the earlier writes. model/message_order_model.py specifies what a yes names (rule 2 there).
 * Neighbouring keys usually have the same publication, which is then listed once. */
static struct message_txn_vote name_publications(struct txn_voter *voter,
                                                 const struct entry_part *part)
{
    struct env *env = voter->env;
    const struct recent_map *recent = &voter->publications;
    uint64_t *ids = ARENA_ARRAY(&env->step, uint64_t, part->count);
    uint32_t count = 0;

    for (uint32_t i = 0; i < part->written_count && !MUTANT(message_follows_nothing); i++) {
        const struct attempt_item *it = &part->items[i].it;
        ids[count] = recent_map_get(recent, hash_seeded(it->key, env->options.hash_seed));
        count += ids[count] != 0 && (count == 0 || ids[count] != ids[count - 1]);
    }
    return (struct message_txn_vote){.follows = ids, .follows_count = count};
}

static void say_yes(struct txn_voter *voter, struct entry *entry, struct entry_part *part)
{
    struct group_commit *commit = &voter->layer->commit;

    ASSERT(part->vote == PART_OPEN);
    ASSERT(part->checked == part->count);
    ASSERT(!entry->has_no);
    ASSERT(part->number == 0 || entry->has_yes || entry->only_reads);
    part->vote = PART_YES;
    if (!entry->only_reads && !entry->has_yes) {
        entry->has_yes = true;
        entry_log(&voter->entries, entry);
    }
    if (!entry->only_reads && part->count > 0) {
        txn_log_put(&voter->entries.log, &part->slot);
    }
    /* The yes is sent only after the sync. Otherwise a crash could make this node lose the locks
     * and values of an attempt that has committed. An attempt that only reads logs nothing, and
     * waits only until the records that were compared are durable. */
    entry->sequence = MAX(entry->sequence, entry->only_reads || MUTANT(txn_yes_unsynced)
                                               ? part->sequence
                                               : group_commit_newest(commit));
    entry_check(entry);
    struct message_txn_vote yes = {.reason = OUTCOME_DONE};
    if (entry->decoded.publication != 0) {
        yes = name_publications(voter, part);
    }
    if (yes.follows_count == 0) {
        voter_acknowledge(voter, entry->id.coordinator, part->request, entry->sequence);
    } else {
        voter_answer(
            voter, entry->id.coordinator,
            &(struct message){.type = MESSAGE_TXN_VOTE, .request = part->request, .txn_vote = yes},
            entry->sequence);
    }
}

/* Send the coordinator a report of progress, which gives it more time to wait for the votes on the
 * latest part. */
static void tell_coordinator(struct txn_voter *voter, struct entry *entry, enum transit_cause cause)
{
    const struct entry_part *latest = CONTAINER_OF(entry->parts.prev, struct entry_part, link);

    entry->told_ns = voter->env->now.ns;
    send_transit_notice(
        voter->env, entry->id.coordinator,
        (struct message_in_transit){.ids = &latest->request, .ids_count = 1, .cause = cause});
}

/* Record that further items have been checked. Only this voter knows of that until it votes, which
 * can take seconds if the records are on a slow disk. */
static void note_checked(struct txn_voter *voter, struct entry *entry)
{
    struct env *env = voter->env;

    locks_note_progress(&voter->layer->locks, &entry->holder);
    if (env->now.ns - entry->told_ns >= pending_transit_interval_ns(env)) {
        tell_coordinator(voter, entry, TRANSIT_OWN_WORK);
    }
}

/* Vote on a part, or return false if it has to wait. If this node is the coordinator, the vote is
 * handled before this function returns, and that may free the entry.
 *
 * The attempt as a whole is checked before the first item, and again before the vote if the part
 * has waited. That check visits all partitions, so it is not repeated after each wait. */
static bool vote_on(struct txn_voter *voter, struct entry *entry, struct entry_part *part)
{
    bool has_waited = part->has_begun;
    struct check check = {.voter = voter,
                          .entry = entry,
                          .part = part,
                          .header = entry->decoded,
                          .has_waited = has_waited};
    uint32_t checked_before = part->checked;

    check.no = no_for(has_waited ? OUTCOME_DONE : check_attempt(&check));
    if (!has_waited) {
        part->has_begun = true;
        part->earlier = entry->holder.first;
    }
    if (check.no.reason == OUTCOME_DONE && !check_items(&check)) {
        if (part->checked > checked_before) {
            note_checked(voter, entry);
        }
        return false;
    }
    if (check.no.reason == OUTCOME_DONE && part->rechecks &&
        !(part->count > 0 && MUTANT(txn_one_check_takes_time))) {
        recheck(&check);
    }
    enum outcome refusal = has_waited ? check_attempt(&check) : OUTCOME_DONE;
    if (refusal != OUTCOME_DONE) {
        check.no = no_for(refusal);
    }
    check.no.stale = check.stale;
    check.no.refused = check.refused;
    entry->news_ns = voter->env->now.ns;
    locks_note_progress(&voter->layer->locks, &entry->holder);
    /* The no is due to the lock of a slow commit. If that lock is shared, the read of the next
     * attempt does not wait for it, and many attempts may fail in the same way. The report keeps
     * the transaction from timing out while the other commit makes progress. */
    if (check.meets_slow_commit) {
        tell_coordinator(voter, entry, TRANSIT_LOCK);
    }
    if (check.no.reason == OUTCOME_DONE) {
        say_yes(voter, entry, part);
    } else {
        say_no(voter, entry, part, check.no);
    }
    return true;
}

void vote_continue(struct txn_voter *voter, struct entry *entry)
{
    const struct attempt_id id = entry->id;
    struct tracer *tracer = &voter->env->tracer;

    for (struct entry_part *part;
         entry != NULL && voter_may_run(entry) && (part = first_open_part(entry)) != NULL;) {
        bool is_last = entry->only_reads && part->is_last;
        uint64_t outer = part->span != 0 ? tracer_resume(tracer, part->span) : tracer->current;
        part->span = 0;
        bool has_voted = vote_on(voter, entry, part);
        if (!has_voted) {
            part->span = tracer_suspend(tracer, "wait to vote");
        }
        tracer_leave(tracer, outer);
        entry = entry_find(&voter->entries, id);
        if (entry != NULL && has_voted && entry->only_reads && (is_last || entry->has_no)) {
            entry_free(&voter->entries, entry);
            return;
        }
    }
}

/* This is called when the second round or a recovery has begun, or the attempt has ended. Nobody
 * waits for the missing votes then, which is why no answer is sent. */
void vote_close(struct txn_voter *voter, struct entry *entry)
{
    entry->has_no = true;
    entry->is_waiting = entry->is_waiting && first_open_part(entry) == NULL;
    for (struct entry_part *part; (part = first_open_part(entry)) != NULL;) {
        if (part->has_begun) {
            locks_drop(&voter->layer->locks, &entry->holder, part->earlier);
        }
        /* The later parts have not begun, so they have no locks to release. */
        for (struct list *link = &part->link; link != &entry->parts; link = link->next) {
            struct entry_part *later = CONTAINER_OF(link, struct entry_part, link);
            later->vote = PART_NO;
            (void)tracer_close(&voter->env->tracer, later->span, NULL);
        }
    }
}

/* -- The arrival of a part. */

/* Return the entry to which a part belongs, after creating it for a first part. Return NULL if the
 * part is not the next one of its attempt, or if the outcome is known already.
 *
 * A new entry whose id is not above its coordinator's floor (entry.h) will say no. It still keeps
 * the items, so that it can store the values if the attempt commits without its vote. */
static struct entry *entry_for(struct txn_voter *voter, const struct attempt_header *header,
                               const struct message_txn_prepare *body)
{
    struct entries *entries = &voter->entries;
    struct entry *entry = entry_find(entries, header->id);

    if (entry != NULL) {
        bool is_next = entry->parts_count == body->number && entry->outcome == TXN_UNDECIDED &&
                       bytes_equal(entry->header, body->header);
        entry->has_no |= !is_next;
        return is_next ? entry : NULL;
    }
    if (body->number > 0) {
        return NULL;
    }
    entry = entry_new(entries, header, body->header);
    entry->has_no =
        !header->only_reads && header->id.stamp <= entries->floors[header->id.coordinator];
    return entry;
}

/* Claim the memory of a part. The coordinator's voter claims nothing, because the job on this node
 * has already claimed the memory of what it writes. */
static enum outcome claim_memory(const struct txn_voter *voter, struct entry *entry,
                                 const struct entry_part *part)
{
    if (entry->id.coordinator == voter->env->options.self) {
        return OUTCOME_DONE;
    }
    enum budget_answer answer =
        budget_resize(&entry->claim, entry->claim.size + entry_part_size(part));
    if (answer == BUDGET_GRANTED) {
        return OUTCOME_DONE;
    }
    if (answer == BUDGET_BUSY) {
        return OUTCOME_NO_MEMORY;
    }
    return OUTCOME_MEMORY_LIMIT;
}

/* Return false if a new version is ahead of the hybrid clock, which has seen the sender's. Only a
 * faulty peer sends that, and the version would outrank later writes. */
static bool has_plausible_ranks(const struct env *env, const struct entry_part *part)
{
    for (uint32_t i = 0; i < part->written_count; i++) {
        if (part->items[i].it.version.timestamp > env->hlc) {
            return false;
        }
    }
    return true;
}

struct entry *vote_on_prepare(struct txn_voter *voter, uint16_t from, const struct message *message)
{
    struct env *env = voter->env;
    const struct message_txn_prepare *body = &message->txn_prepare;
    struct attempt_header header;

    env_note_request(env);
    if (!attempt_header_decode(body->header, env->options.partitions_count, &env->step, &header) ||
        header.id.coordinator != from || message->request == 0 ||
        (body->rechecks && !header.only_reads)) {
        return NULL;
    }
    struct entry_part *part = entry_part_decode(&voter->entries, &header, body->items);
    struct entry *entry =
        part != NULL && has_plausible_ranks(env, part) ? entry_for(voter, &header, body) : NULL;
    enum outcome refusal = entry != NULL ? claim_memory(voter, entry, part) : OUTCOME_NO_QUORUM;
    if (refusal != OUTCOME_DONE) {
        entry_part_free(part);
        if (entry != NULL) {
            entry->has_no = true;
            entry_check(entry);
        }
        send_no(voter, &header, message->request, no_for(refusal));
        return NULL;
    }
    part->number = entry->parts_count++;
    part->request = message->request;
    part->sent_hlc = MIN(body->sent_hlc, env->hlc);
    part->is_last = body->is_last;
    part->rechecks = body->rechecks;
    part->ignores_fields = body->ignores_fields;
    entry_add_part(&voter->entries, entry, part);
    entry->news_ns = entry->told_ns = env->now.ns;
    entry->delay_ms = MIN(body->left_ms, env->config->request_timeout_ms);
    entry->until_ns = env->now.ns + MIN(body->left_ms, (uint32_t)WATCH_MAX_MS) * NS_PER_MS;
    return entry;
}
