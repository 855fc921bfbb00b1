#include "ring/membership/change.h"

#include "base/mutant.h"
#include "ring/host.h"
#include "ring/placement/place.h"

#include <string.h>

/* -- Members. */

static bool holds_partition(const struct configuration *configuration, uint16_t member)
{
    for (uint32_t p = 0; p < configuration->partitions_count; p++) {
        if (configured_partition_has(&configuration->partitions[p], member)) {
            return true;
        }
    }
    return false;
}

bool change_has_no_data(const struct configuration *configuration, uint16_t member)
{
    const struct configured_member *it = &configuration->members[member];

    /* A cancel request brings back only a member that was active before the change. */
    return it->status == MEMBER_JOINING || (it->status >= MEMBER_LEAVING && it->settled == 0 &&
                                            !holds_partition(configuration, member));
}

static bool is_replacement_of(const struct configuration *configuration,
                              const struct configured_member *member,
                              const struct configured_member *old)
{
    return member->replaces < configuration->members_count &&
           host_name_covers(configuration->members[member->replaces].ring.name, old->ring.name);
}

/* Activate a joining member. What it replaces starts leaving in the same configuration,
 * so the data moves once instead of being rebalanced twice. */
static void activate_member(struct configuration *next, struct configured_member *member)
{
    ASSERT(member->status == MEMBER_JOINING);
    for (unsigned i = 0; i < next->members_count; i++) {
        if (is_replacement_of(next, member, &next->members[i])) {
            next->members[i].status = MAX(next->members[i].status, MEMBER_LEAVING);
        }
    }
    member->status = MEMBER_ACTIVE;
}

bool change_is_replaced(const struct configuration *configuration, uint16_t member)
{
    bool found = false;

    for (unsigned i = 0; i < configuration->members_count; i++) {
        const struct configured_member *other = &configuration->members[i];
        found = found || (other->status == MEMBER_ACTIVE &&
                          is_replacement_of(configuration, other, &configuration->members[member]));
    }
    return found && configuration->members[member].status == MEMBER_LEAVING;
}

/* Return whether `member`, together with members already removed, forms a read quorum of some
 * partition. If such a member is only partitioned from the cluster, it could serve stale reads
 * while the new replicas accept writes, so only an operator may remove it. */
static bool could_serve_reads(const struct configuration *configuration, uint16_t member)
{
    for (uint32_t p = 0; p < configuration->partitions_count; p++) {
        const struct configured_partition *partition = &configuration->partitions[p];
        const struct configured_set *set =
            partition->old.count > 0 ? &partition->old : &partition->new;
        unsigned lost = 1;
        uint8_t r, w;
        for (unsigned i = 0; i < set->count; i++) {
            lost += configuration->members[set->members[i]].status >= MEMBER_REMOVED;
        }
        configuration_quorums(configuration, set, &r, &w);
        if (configured_set_has(set, member) && lost >= r) {
            return true;
        }
    }
    return false;
}

static bool is_same_host(const struct configuration *configuration, uint16_t a, uint16_t b)
{
    return host_is_same(configuration->members[a].ring.name, configuration->members[b].ring.name);
}

/* Return whether all joining members on the host of `member` are live. They become active together,
 * so that the data moves once. */
static bool host_can_join(const struct configuration *next, const struct change_facts *facts,
                          uint16_t member)
{
    for (uint16_t i = 0; i < next->members_count; i++) {
        if (next->members[i].status == MEMBER_JOINING && is_same_host(next, i, member) &&
            (i >= facts->members_count || next->members[i].admitted == next->number ||
             !facts->live[i])) {
            return false;
        }
    }
    return true;
}

/* A hint can be one of the W copies of a write, so a member that leaves must deliver its hints. */
static bool leaves_with_hints(const struct configuration *next, const struct change_facts *facts,
                              uint16_t index)
{
    const struct configured_member *member = &next->members[index];

    return member->status == MEMBER_LEAVING && !configured_member_is_router(member) &&
           facts->may_have_hints != NULL && index < facts->members_count &&
           facts->may_have_hints[index] && !MUTANT(leave_drops_hints);
}

/* Return whether no departing member on the host of `member` holds a partition or a hint. They are
 * retired together, so that any of them can report the end of the change. */
static bool host_has_handed_off(const struct configuration *next, const struct change_facts *facts,
                                uint16_t member)
{
    for (uint16_t i = 0; i < next->members_count; i++) {
        enum member_status status = next->members[i].status;
        if ((status == MEMBER_LEAVING || status == MEMBER_REMOVED) &&
            is_same_host(next, i, member) &&
            (holds_partition(next, i) || leaves_with_hints(next, facts, i))) {
            return false;
        }
    }
    return true;
}

/* Activate joining members that are live, record new store epochs, remove dead members that were
 * replaced, and retire members that hold no partition. Return whether anything changed. */
static bool update_members(struct configuration *next, const struct change_facts *facts)
{
    bool changed = false;

    for (uint16_t i = 0; i < MIN((unsigned)next->members_count, facts->members_count); i++) {
        struct configured_member *member = &next->members[i];
        if (member->admitted == next->number) {
            continue; /* The facts at this index describe the member that held it before. */
        }
        if (member->status == MEMBER_JOINING && host_can_join(next, facts, i)) {
            activate_member(next, member);
            member->epoch = facts->epochs[i];
            changed = true;
        } else if (member->status == MEMBER_ACTIVE && facts->epochs[i] > member->epoch) {
            member->epoch = facts->epochs[i];
            changed = true;
        } else if (facts->dead != NULL && facts->dead[i] && change_is_replaced(next, i) &&
                   !could_serve_reads(next, i)) {
            member->status = MEMBER_REMOVED;
            changed = true;
        } else if ((member->status == MEMBER_LEAVING || member->status == MEMBER_REMOVED) &&
                   (host_has_handed_off(next, facts, i) || MUTANT(removed_with_data))) {
            member->status = MEMBER_GONE;
            changed = true;
        }
    }
    return changed;
}

/* -- Partitions. */

static bool same_replication(const struct configured_set *a, const struct configured_set *b)
{
    return a->count == b->count && a->r == b->r && a->w == b->w;
}

static unsigned count_in_region(const struct configuration *configuration,
                                const struct configured_set *set, struct bytes region)
{
    unsigned count = 0;

    for (unsigned i = 0; i < set->count; i++) {
        count += bytes_equal(region_of(configuration->members[set->members[i]].ring.rack), region);
    }
    return count;
}

/* Return whether both sets have quorums of the same sizes. That includes the majorities of each
 * region, which only databases with consistency quorum use. */
static bool same_quorums(const struct configuration *configuration, const struct configured_set *a,
                         const struct configured_set *b)
{
    bool same = same_replication(a, b);

    for (unsigned i = 0; i < a->count && same && configuration->quorum_databases != 0; i++) {
        struct bytes region = region_of(configuration->members[a->members[i]].ring.rack);
        same =
            count_in_region(configuration, a, region) == count_in_region(configuration, b, region);
    }
    return same;
}

/* Return whether `replica` must copy the partition from the old replicas. New replicas always must.
 * Remaining replicas must too if the size of a quorum changes. quorum/vnode/handoff_state.c has the
 * same rule. */
static bool must_catch_up(const struct configuration *configuration,
                          const struct configured_partition *partition, uint16_t replica)
{
    ASSERT(partition->old.count > 0);
    ASSERT(configured_set_has(&partition->new, replica));
    return !configured_set_has(&partition->old, replica) ||
           !same_quorums(configuration, &partition->old, &partition->new);
}

bool change_is_caught_up(const struct configuration *configuration,
                         const struct configured_partition *partition,
                         const struct change_report *report)
{
    for (unsigned i = 0; i < partition->new.count; i++) {
        if (must_catch_up(configuration, partition, partition->new.members[i]) &&
            (report->joined >> i & 1) == 0) {
            return false;
        }
    }
    return true;
}

/* End the joint epoch. Replicas that are only in the old set start handing off their data. */
static void cut_over(struct configured_partition *partition, uint64_t number)
{
    ASSERT(partition->old.count > 0);
    ASSERT(partition->new.count > 0);
    ASSERT(partition->epoch <= number);
    for (unsigned i = 0; i < partition->old.count; i++) {
        uint16_t member = partition->old.members[i];
        if (!configured_set_has(&partition->new, member)) {
            ASSERT(partition->leaving_count < CONFIGURATION_LEAVING_MAX);
            partition->leaving[partition->leaving_count++] = member;
        }
    }
    partition->old = (struct configured_set){0};
    partition->epoch = number;
}

/* Abort a move. The old replicas hold every acknowledged write, so they take over again. */
static void roll_back(struct configured_partition *partition, uint64_t number)
{
    struct configured_set new = partition->new;

    if (!MUTANT(cancel_not_reverted)) {
        partition->new = partition->old;
        partition->old = new;
    }
    cut_over(partition, number);
}

/* Drop the leaving replicas that finished their handoff or were removed. Return whether any was
 * dropped. */
static bool drop_drained(const struct configuration *next, struct configured_partition *partition,
                         const struct change_report *report)
{
    unsigned kept = 0;
    unsigned before = partition->leaving_count;

    ASSERT(partition->old.count == 0);
    ASSERT(before <= CONFIGURATION_LEAVING_MAX);
    for (unsigned i = 0; i < before; i++) {
        bool dead = next->members[partition->leaving[i]].status == MEMBER_REMOVED;
        if ((report->drained >> i & 1) == 0 && !dead && !MUTANT(leaver_dropped)) {
            partition->leaving[kept++] = partition->leaving[i];
        }
    }
    memset(&partition->leaving[kept], 0, (before - kept) * sizeof(partition->leaving[0]));
    partition->leaving_count = (uint8_t)kept;
    return kept < before;
}

/* Return whether `member` can never accept a handoff: it was removed, or is leaving with a full
 * disk. */
static bool cannot_accept_data(const struct configuration *next, const struct change_facts *facts,
                               uint16_t member)
{
    enum member_status status = next->members[member].status;
    bool full = facts->full != NULL && member < facts->members_count && facts->full[member];

    return status == MEMBER_REMOVED || (status == MEMBER_LEAVING && full);
}

/* Return whether the move adds no replica, as after drop_blocked_replicas. */
static bool only_shrinks(const struct configured_partition *partition)
{
    unsigned stay = 0;

    for (unsigned i = 0; i < partition->new.count; i++) {
        stay += configured_set_has(&partition->old, partition->new.members[i]);
    }
    return stay == partition->new.count;
}

/* Return whether the move waits for a new replica that is itself leaving. Such a replica may be
 * dead or out of disk space and never catch up, so the move must be rolled back. A move that only
 * shrinks the set keeps waiting while that replica can accept data, because a rollback would
 * restart the same move forever. */
static bool waits_for_leaver(const struct configuration *next, const struct change_facts *facts,
                             const struct configured_partition *partition)
{
    bool shrinks = only_shrinks(partition);

    for (unsigned i = 0; i < partition->new.count; i++) {
        uint16_t member = partition->new.members[i];
        if (next->members[member].status >= MEMBER_LEAVING &&
            must_catch_up(next, partition, member) &&
            (!shrinks || cannot_accept_data(next, facts, member))) {
            return true;
        }
    }
    return false;
}

static bool is_low(const struct change_facts *facts, uint16_t member)
{
    return facts->low != NULL && member < facts->members_count && facts->low[member];
}

/* Return whether a member is joining that can take over partitions from full members. */
static bool has_joiner_with_room(const struct configuration *next, const struct change_facts *facts)
{
    for (uint16_t i = 0; i < next->members_count; i++) {
        if (configured_member_is_new(&next->members[i]) && facts->room != NULL &&
            facts->room[i] > 0) {
            return true;
        }
    }
    return false;
}

/* Return whether the move waits for a new replica whose disk has filled since it began. */
static bool waits_for_space(const struct change_facts *facts,
                            const struct configured_partition *partition,
                            const struct change_report *report)
{
    for (unsigned i = 0; i < partition->new.count; i++) {
        uint16_t member = partition->new.members[i];
        if (is_low(facts, member) && !configured_set_has(&partition->old, member) &&
            (report->joined >> i & 1) == 0) {
            return true;
        }
    }
    return false;
}

/* Start a move that drops the replicas that can never accept a handoff, and return whether there
 * are any. A leaving replica hands off to every replica, so these would block it. Replacements are
 * added later, because a member cannot rejoin a partition that it is still leaving. */
static bool drop_blocked_replicas(const struct configuration *next,
                                  const struct change_facts *facts,
                                  struct configured_partition *partition)
{
    struct configured_set kept = {0};

    ASSERT(partition->old.count == 0);
    ASSERT(partition->leaving_count > 0);
    for (unsigned i = 0; i < partition->new.count; i++) {
        uint16_t member = partition->new.members[i];
        if (!cannot_accept_data(next, facts, member)) {
            kept.members[kept.count++] = member;
        }
    }
    if (next->paused || kept.count == 0 || kept.count == partition->new.count) {
        return false;
    }
    partition->old = partition->new;
    partition->new = kept;
    partition->epoch = next->number;
    return true;
}

static bool is_moving(const struct configured_partition *partition)
{
    return partition->old.count > 0 || partition->leaving_count > 0;
}

/* Advance each move by one stage where the reports allow it. Return whether any move advanced. */
static bool advance(struct configuration *next, const struct change_facts *facts)
{
    /* Without a joiner, a move keeps waiting for space. Its rollback would free the space that
     * lets the same move begin again. */
    bool avoids_full = has_joiner_with_room(next, facts);
    bool changed = false;

    for (uint32_t p = 0; p < next->partitions_count; p++) {
        struct configured_partition *partition = &next->partitions[p];
        if (partition->old.count > 0 &&
            (waits_for_leaver(next, facts, partition) ||
             (avoids_full && waits_for_space(facts, partition, &facts->reports[p])))) {
            roll_back(partition, next->number); /* begin_moves picks new replicas. */
            changed = true;
        } else if (partition->old.count > 0 &&
                   change_is_caught_up(next, partition, &facts->reports[p])) {
            cut_over(partition, next->number);
            changed = true;
        } else if (partition->old.count == 0 && partition->leaving_count > 0) {
            changed |=
                drop_drained(next, partition, &facts->reports[p]) ||
                (partition->leaving_count > 0 && drop_blocked_replicas(next, facts, partition));
        }
    }
    return changed;
}

/* -- Moves towards the target table. */

static struct configured_set target_set(const struct place *target, uint32_t partition)
{
    struct configured_set set = {.count = (uint8_t)place_replicas_count(target)};

    ASSERT(set.count > 0);
    ASSERT(set.count <= CONFIGURATION_REPLICAS_MAX);
    memcpy(set.members, place_replicas(target, partition), set.count * sizeof(set.members[0]));
    return set;
}

/* Return the vnodes to copy to get from `set` to `wanted`. */
static unsigned copies_left(const struct configuration *configuration,
                            const struct configured_set *set, const struct configured_set *wanted)
{
    unsigned newcomers = 0;

    for (unsigned i = 0; i < wanted->count; i++) {
        newcomers += !configured_set_has(set, wanted->members[i]);
    }
    return same_quorums(configuration, set, wanted) ? newcomers : wanted->count;
}

/* Return `wanted` without the last newcomers, if there are too many to serve beside `now`. A second
 * move adds them. The regions take turns in a set, so each loses about the same number. */
static struct configured_set within_holder_limit(const struct configured_set *now,
                                                 const struct configured_set *wanted)
{
    struct configured_set step = {0};
    unsigned holders = now->count;

    for (unsigned i = 0; i < wanted->count; i++) {
        if (configured_set_has(now, wanted->members[i]) || holders++ < CONFIGURATION_HOLDERS_MAX) {
            step.members[step.count++] = wanted->members[i];
        }
    }
    return step;
}

uint32_t change_copies_left(const struct configuration *configuration, const struct place *target)
{
    uint32_t left = 0;

    for (uint32_t p = 0; p < configuration->partitions_count; p++) {
        const struct configured_partition *partition = &configuration->partitions[p];
        const struct configured_set wanted = target_set(target, p);
        left += copies_left(configuration,
                            partition->old.count > 0 ? &partition->old : &partition->new, &wanted);
    }
    return left;
}

static bool same_set(const struct configured_set *a, const struct configured_set *b)
{
    return same_replication(a, b) &&
           memcmp(a->members, b->members, a->count * sizeof(uint16_t)) == 0;
}

/* Start moving partition `p`. Return false if it is already moving or has its target replicas. */
static bool begin_move(struct configuration *next, const struct place *target, uint32_t p)
{
    struct configured_partition *partition = &next->partitions[p];
    const struct configured_set wanted = target_set(target, p);

    if ((is_moving(partition) && !MUTANT(moves_overlap)) || same_set(&partition->new, &wanted)) {
        return false;
    }
    if (copies_left(next, &partition->new, &wanted) > 0) { /* Otherwise only the order changes. */
        partition->old = partition->new;
    }
    partition->new = within_holder_limit(&partition->new, &wanted);
    partition->epoch = next->number;
    return true;
}

/* Return how many more moves may start. */
static uint32_t move_budget(const struct configuration *next)
{
    uint32_t most = MIN((next->partitions_count + 1) / 2, (uint32_t)CHANGE_MOVES_MAX);

    return most - MIN(change_moving(next), most);
}

/* Increment counts[m] for each member m of `members` that is not in `old`. */
static void count_newcomers(const struct configured_set *old, const uint16_t *members,
                            unsigned count, uint32_t *counts)
{
    for (unsigned i = 0; i < count; i++) {
        counts[members[i]] += !configured_set_has(old, members[i]);
    }
}

/* Add to counts[m] the partitions that are currently moving to member m. */
static void count_incoming(const struct configuration *configuration, uint32_t *counts)
{
    for (uint32_t p = 0; p < configuration->partitions_count; p++) {
        const struct configured_partition *partition = &configuration->partitions[p];
        if (partition->old.count > 0) {
            count_newcomers(&partition->old, partition->new.members, partition->new.count, counts);
        }
    }
}

/* Set room[m] to the number of further partitions that may begin to move to member m. `now` is the
 * predecessor of `next`, so their difference is what the member has just received. */
static void count_room(const struct configuration *now, const struct configuration *next,
                       const struct change_facts *facts, uint32_t *room)
{
    uint32_t before[CONFIGURATION_MEMBERS_MAX] = {0}, incoming[CONFIGURATION_MEMBERS_MAX] = {0};

    count_incoming(now, before);
    count_incoming(next, incoming);
    for (unsigned m = 0; m < next->members_count; m++) {
        uint32_t received = before[m] - MIN(incoming[m], before[m]);
        uint32_t most = MAX((uint32_t)CHANGE_INCOMING_MIN, CHANGE_INCOMING_TIMES * received);
        most = MIN(most, (uint32_t)CHANGE_INCOMING_MAX);
        if (facts->partitions_fit != NULL && m < facts->members_count &&
            !MUTANT(full_disk_assigned)) {
            most = MIN(most, facts->partitions_fit[m]);
        }
        room[m] = most - MIN(incoming[m], most);
    }
}

/* Return whether each new replica of `p` has room for it, besides the moves that have `begun`. */
static bool has_room(const struct configured_set *now, const struct place *target, uint32_t p,
                     const uint32_t *room, const uint32_t *begun)
{
    const uint16_t *wanted = place_replicas(target, p);
    bool found = true;

    for (unsigned i = 0; i < place_replicas_count(target); i++) {
        found = found && (configured_set_has(now, wanted[i]) || begun[wanted[i]] < room[wanted[i]]);
    }
    return found;
}

/* Return whether a new replica of `p` is still deleting its former copy. It would refuse all
 * requests until then, and so count as a failed replica from the start of the move. The report of a
 * member that is down is outdated, and a running move shows the operator that it is awaited. */
static bool awaits_cleanup(const struct change_facts *facts, const struct configured_set *now,
                           const struct place *target, uint32_t p)
{
    const uint16_t *wanted = place_replicas(target, p);

    for (unsigned i = 0; facts->cleanups != NULL && i < place_replicas_count(target); i++) {
        if (wanted[i] >= facts->members_count || !facts->live[wanted[i]] ||
            configured_set_has(now, wanted[i])) {
            continue;
        }
        struct bytes bitmap = facts->cleanups[wanted[i]];
        if (p / 8 < bitmap.size && (bitmap.data[p / 8] >> p % 8 & 1) != 0) {
            return true;
        }
    }
    return false;
}

/* Add to counts[m] the partitions that member m is currently handing off. */
static void count_outgoing(const struct configuration *configuration, uint32_t *counts)
{
    for (uint32_t p = 0; p < configuration->partitions_count; p++) {
        const struct configured_partition *partition = &configuration->partitions[p];
        for (unsigned i = 0; i < partition->old.count; i++) {
            uint16_t member = partition->old.members[i];
            counts[member] += !configured_set_has(&partition->new, member);
        }
        if (partition->old.count != 0) {
            continue;
        }
        for (unsigned i = 0; i < partition->leaving_count; i++) {
            counts[partition->leaving[i]]++;
        }
    }
}

/* Return the number of members that must hand off a partition to reach `target`, at least 1. */
static uint32_t count_senders(const struct configuration *next, const struct place *target)
{
    bool sends[CONFIGURATION_MEMBERS_MAX] = {false};
    uint32_t count = 0;

    for (uint32_t p = 0; p < next->partitions_count; p++) {
        const struct configured_set *set = &next->partitions[p].new;
        for (unsigned i = 0; i < set->count; i++) {
            bool stays = place_is_replica(target, p, set->members[i]);
            count += !stays && !sends[set->members[i]];
            sends[set->members[i]] = sends[set->members[i]] || !stays;
        }
    }
    return MAX(count, 1U);
}

/* Return how many partitions could begin to move if only `room` limited them. */
static uint32_t count_startable(const struct configuration *next, const struct place *target,
                                const uint32_t *room)
{
    uint32_t begun[CONFIGURATION_MEMBERS_MAX] = {0}, count = 0;

    for (uint32_t p = 0; p < next->partitions_count; p++) {
        const struct configured_partition *partition = &next->partitions[p];
        const struct configured_set wanted = target_set(target, p);
        if (!is_moving(partition) && copies_left(next, &partition->new, &wanted) > 0 &&
            has_room(&partition->new, target, p, room, begun)) {
            count_newcomers(&partition->new, wanted.members, wanted.count, begun);
            count++;
        }
    }
    return count;
}

/* Return whether each replica that would give up `p` has fewer than `most` handoffs in progress. */
static bool within_handoff_limit(const struct configured_set *now, const struct place *target,
                                 uint32_t p, const uint32_t *outgoing, uint32_t most)
{
    bool within = true;

    for (unsigned i = 0; i < now->count; i++) {
        within = within &&
                 (place_is_replica(target, p, now->members[i]) || outgoing[now->members[i]] < most);
    }
    return within;
}

/* Start up to *budget moves, with at most `most` handoffs per member. Return whether any
 * started. */
static bool begin_moves_limited(struct configuration *next, const struct change_facts *facts,
                                const uint32_t *room, const struct place *target, uint32_t most,
                                uint32_t *budget, uint32_t *incoming)
{
    uint32_t outgoing[CONFIGURATION_MEMBERS_MAX] = {0};
    bool begun = false;

    count_outgoing(next, outgoing);
    for (uint32_t p = 0; *budget > 0 && p < next->partitions_count; p++) {
        const struct configured_partition *partition = &next->partitions[p];
        struct configured_set before = partition->new;
        if (within_handoff_limit(&before, target, p, outgoing, most) &&
            has_room(&before, target, p, room, incoming) &&
            !awaits_cleanup(facts, &before, target, p) && begin_move(next, target, p)) {
            *budget -= partition->old.count > 0;
            count_newcomers(&before, partition->new.members, partition->new.count, incoming);
            count_newcomers(&partition->new, before.members, before.count, outgoing);
            begun = true;
        }
    }
    return begun;
}

/* Start as many moves as allowed. Partitions whose replicas have few handoffs go first, so that no
 * single member does all the work and slows its clients. Return whether any started. */
static bool begin_moves(const struct configuration *now, struct configuration *next,
                        const struct change_facts *facts, const struct place *target)
{
    uint32_t budget = move_budget(next), incoming[CONFIGURATION_MEMBERS_MAX] = {0};
    uint32_t room[CONFIGURATION_MEMBERS_MAX];
    bool changed = false;

    count_room(now, next, facts, room);
    uint32_t starting = MIN(budget, count_startable(next, target, room));
    uint32_t fair = (change_moving(next) + starting) / count_senders(next, target);
    const uint32_t most[] = {fair, fair + 1, UINT32_MAX};
    if (!next->paused) {
        for (unsigned i = 0; i < ARRAY_COUNT(most); i++) {
            changed = begin_moves_limited(next, facts, room, target, most[i], &budget, incoming) ||
                      changed;
        }
    }
    return changed;
}

/* Record `target` and the copies that remain, and start its moves. Return whether that is worth a
 * configuration. */
static bool follow_target(const struct configuration *now, struct configuration *next,
                          const struct change_facts *facts, const struct fitted_target *target)
{
    next->target_digest = 0;
    if (next->uses_copysets) {
        change_target_record(next, target);
    }
    bool changed = begin_moves(now, next, facts, &target->table);
    next->copies = MAX(change_copies_left(next, &target->table), target->awaited_copies);
    /* A change also ends when its last moves are given up for lack of space. */
    return changed || (now->copies > 0 && next->copies == 0);
}

/* Apply `request` if it is valid and not blocked. Return whether `next` changed. */
static bool apply_request(struct configuration *next, const struct change_request *request)
{
    if (change_request_error(next, request) != NULL ||
        change_request_blocker(next, request) != NULL || !change_request_apply(next, request)) {
        return false;
    }
    if (request->kind == CHANGE_CANCEL) {
        for (uint32_t p = 0; p < next->partitions_count; p++) {
            if (next->partitions[p].old.count > 0) {
                roll_back(&next->partitions[p], next->number);
            }
        }
    }
    return true;
}

/* Adopt the required level once no member can run a program that lacks it. */
static bool adopt_feature_level(struct configuration *next, const struct change_facts *facts)
{
    bool adopts = next->feature_level < next->required_level &&
                  (facts->all_have_stored || MUTANT(feature_level_not_awaited));

    if (adopts) {
        next->feature_level = next->required_level;
    }
    return adopts;
}

/* Return whether all members but routers are active and live, and no data remains to be copied. */
static bool is_stable(const struct configuration *next, const struct change_facts *facts)
{
    bool stable = !next->paused && next->copies == 0 && facts->members_count >= next->members_count;

    for (uint16_t i = 0; i < next->members_count && stable; i++) {
        enum member_status status = next->members[i].status;
        stable = status == MEMBER_GONE || configured_member_is_router(&next->members[i]) ||
                 (status == MEMBER_ACTIVE && facts->live[i]);
    }
    return stable;
}

/* Copy `now` as its successor, with spare entries for the members that `request` may add. */
static void copy_as_next(struct configuration *next, const struct configuration *now,
                         const struct change_request *request)
{
    unsigned joining = request->kind == CHANGE_JOIN ? request->instances + 1U : 0;

    configuration_copy(next, now,
                       MIN(joining, (unsigned)CONFIGURATION_MEMBERS_MAX - now->members_count));
    next->members_count = now->members_count;
    next->number = now->number + 1;
}

bool change_next(const struct configuration *now, const struct change_facts *facts,
                 const struct change_request *request, struct configuration *next)
{
    struct configuration result;

    ASSERT(now->number > 0);
    ASSERT(next != now);
    copy_as_next(&result, now, request);
    bool changed = adopt_feature_level(&result, facts);
    if (request->kind != CHANGE_FEATURE_LEVEL || request->feature_level <= facts->common_level) {
        changed |= apply_request(&result, request);
    }
    changed |= advance(&result, facts);
    changed |= update_members(&result, facts);
    if (changed || move_budget(&result) > 0) {
        struct fitted_target target;
        if (!change_target_fit(&result, facts->room, facts->planner, &target)) {
            configuration_release(&result);
            return false;
        }
        changed |= follow_target(now, &result, facts, &target);
        place_release(&target.table);
    }
    changed = changed || (change_moving(&result) == 0 && is_stable(&result, facts) &&
                          generation_next(&result, &facts->generation));
    if (!changed) {
        configuration_release(&result);
        return false;
    }
    if (change_replication_copies_left(&result) ==
        0) { /* The new N, R and W can no longer be cancelled. */
        result.settled = configuration_replication(&result);
    }
    if (!result.paused && result.copies + change_moving(&result) == 0) {
        configuration_set_baseline(&result);
    }
    *next = result;
    return true;
}

void change_preview(const struct configuration *now, const struct change_request *request,
                    struct configuration *then)
{
    ASSERT(then != now);
    copy_as_next(then, now, request);
    if (change_request_error(now, request) == NULL &&
        change_request_blocker(now, request) == NULL) {
        (void)change_request_apply(then, request);
    }
    for (unsigned i = 0; i < then->members_count; i++) {
        if (then->members[i].status == MEMBER_JOINING) {
            activate_member(then, &then->members[i]);
        }
    }
}

uint32_t change_moving(const struct configuration *configuration)
{
    uint32_t moving = 0;

    for (uint32_t p = 0; p < configuration->partitions_count; p++) {
        moving += is_moving(&configuration->partitions[p]);
    }
    return moving;
}

void change_find_awaited(const struct configuration *configuration, bool *awaited)
{
    memset(awaited, 0, configuration->members_count * sizeof(*awaited));
    for (uint32_t p = 0; p < configuration->partitions_count; p++) {
        const struct configured_partition *partition = &configuration->partitions[p];
        for (unsigned i = 0; i < partition->new.count; i++) {
            uint16_t member = partition->new.members[i];
            awaited[member] |= partition->old.count > 0
                                   ? must_catch_up(configuration, partition, member)
                                   : partition->leaving_count > 0;
        }
        if (partition->old.count != 0) {
            continue;
        }
        for (unsigned i = 0; i < partition->leaving_count; i++) {
            awaited[partition->leaving[i]] = true;
        }
    }
    for (unsigned i = 0; i < configuration->members_count; i++) {
        awaited[i] &= configuration->members[i].status < MEMBER_REMOVED;
    }
}

void change_count_waits(const struct configuration *configuration,
                        const struct change_report *reports, struct change_waits *waits)
{
    memset(waits, 0, configuration->members_count * sizeof(*waits));
    for (uint32_t p = 0; p < configuration->partitions_count; p++) {
        const struct configured_partition *partition = &configuration->partitions[p];
        bool is_joint = partition->old.count > 0, is_draining = false;
        for (unsigned i = 0; !is_joint && i < partition->leaving_count; i++) {
            bool is_awaited = (reports[p].drained >> i & 1) == 0;
            waits[partition->leaving[i]].handoffs += is_awaited;
            is_draining |= is_awaited;
        }
        for (unsigned i = 0; i < partition->new.count; i++) {
            uint16_t member = partition->new.members[i];
            waits[member].merges += is_draining;
            waits[member].copies += is_joint && must_catch_up(configuration, partition, member) &&
                                    (reports[p].joined >> i & 1) == 0;
        }
    }
}

uint32_t change_replication_copies_left(const struct configuration *configuration)
{
    uint32_t left = 0;
    unsigned active = 0;

    for (unsigned i = 0; i < configuration->members_count; i++) {
        active += configured_member_stores(&configuration->members[i]);
    }
    const struct region_counts regions = configuration_attainable_regions(configuration);
    const struct configured_set wanted = {
        .count = regions.count > 0 ? region_counts_total(&regions)
                                   : (uint8_t)MIN((unsigned)configuration->n, active)};
    for (uint32_t p = 0; p < configuration->partitions_count; p++) {
        const struct configured_partition *partition = &configuration->partitions[p];
        bool is_done = partition->old.count == 0 && same_replication(&partition->new, &wanted);
        for (unsigned i = 0; i < regions.count && is_done; i++) {
            struct bytes region = bytes_of(regions.items[i].name);
            is_done = count_in_region(configuration, &partition->new, region) == regions.items[i].n;
        }
        left += is_done ? 0 : wanted.count;
    }
    return left;
}

void change_incoming(const struct configuration *configuration, const struct place *target,
                     uint32_t *counts)
{
    memset(counts, 0, configuration->members_count * sizeof(*counts));
    for (uint32_t p = 0; p < configuration->partitions_count; p++) {
        const struct configured_partition *partition = &configuration->partitions[p];
        const struct configured_set *now =
            partition->old.count > 0 ? &partition->old : &partition->new;
        count_newcomers(now, place_replicas(target, p), place_replicas_count(target), counts);
    }
}
