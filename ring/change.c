#include "ring/change.h"

#include "base/mutant.h"
#include "ring/change_target.h"
#include "ring/place.h"

#include <string.h>

/* -- Members. */

static bool owns_something(const struct configuration *configuration, uint16_t member)
{
    for (uint32_t p = 0; p < configuration->partitions_count; p++) {
        if (configured_partition_has(&configuration->partitions[p], member)) {
            return true;
        }
    }
    return false;
}

/* Activate a joining member. The member that it replaces starts leaving in the same configuration,
 * so the data moves once instead of being rebalanced twice. */
static void take_in(struct configuration *next, struct configured_member *member)
{
    ASSERT(member->standing == STANDING_JOINING);
    if (member->replaces < next->members_count) {
        struct configured_member *replaced = &next->members[member->replaces];
        replaced->standing = MAX(replaced->standing, STANDING_LEAVING);
    }
    member->standing = STANDING_ACTIVE;
}

bool change_is_replaced(const struct configuration *configuration, uint16_t member)
{
    bool found = false;

    for (unsigned i = 0; i < configuration->members_count; i++) {
        const struct configured_member *other = &configuration->members[i];
        found = found || (other->replaces == member && other->standing == STANDING_ACTIVE);
    }
    return found && configuration->members[member].standing == STANDING_LEAVING;
}

/* Return whether `member`, together with members already removed, forms a read quorum of some
 * partition. If such a member is only partitioned from the cluster, it could serve stale reads
 * while the new replicas accept writes, so only an operator may remove it. */
static bool reads_alone(const struct configuration *configuration, uint16_t member)
{
    for (uint32_t p = 0; p < configuration->partitions_count; p++) {
        const struct configured_partition *partition = &configuration->partitions[p];
        const struct configured_set *set =
            partition->old.count > 0 ? &partition->old : &partition->new;
        unsigned lost = 1;
        uint8_t r, w;
        for (unsigned i = 0; i < set->count; i++) {
            lost += configuration->members[set->members[i]].standing >= STANDING_REMOVED;
        }
        configuration_shape(configuration, set, &r, &w);
        if (configured_set_has(set, member) && lost >= r) {
            return true;
        }
    }
    return false;
}

/* Activate joining members that are live, record new store epochs, remove dead members that were
 * replaced, and retire members that hold no partition. Return whether anything changed. */
static bool settle_members(struct configuration *next, const struct change_facts *facts)
{
    bool changed = false;

    for (uint16_t i = 0; i < MIN((unsigned)next->members_count, facts->members_count); i++) {
        struct configured_member *member = &next->members[i];
        if (member->standing == STANDING_JOINING && facts->live[i]) {
            take_in(next, member);
            member->epoch = facts->epochs[i];
            changed = true;
        } else if (member->standing == STANDING_ACTIVE && facts->epochs[i] > member->epoch) {
            member->epoch = facts->epochs[i];
            changed = true;
        } else if (facts->dead != NULL && facts->dead[i] && change_is_replaced(next, i) &&
                   !reads_alone(next, i)) {
            member->standing = STANDING_REMOVED;
            changed = true;
        } else if ((member->standing == STANDING_LEAVING || member->standing == STANDING_REMOVED) &&
                   (!owns_something(next, i) || MUTANT(gone_with_data))) {
            member->standing = STANDING_GONE;
            changed = true;
        }
    }
    return changed;
}

/* -- Partitions. */

static bool same_shape(const struct configured_set *a, const struct configured_set *b)
{
    return a->count == b->count && a->r == b->r && a->w == b->w;
}

/* Return whether `replica` must copy the partition from the old replicas. New replicas always must.
 * Remaining replicas must too if N, R or W changes. */
static bool must_join(const struct configured_partition *partition, uint16_t owner)
{
    ASSERT(partition->old.count > 0);
    ASSERT(configured_set_has(&partition->new, replica));
    return !configured_set_has(&partition->old, owner) ||
           !same_shape(&partition->old, &partition->new);
}

static bool has_joined(const struct configured_partition *partition,
                       const struct change_report *report)
{
    for (unsigned i = 0; i < partition->new.count; i++) {
        if (must_join(partition, partition->new.members[i]) && (report->joined >> i & 1) == 0) {
            return MUTANT(cut_over_early) && report->joined != 0;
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
static void turn_back(struct configured_partition *partition, uint64_t number)
{
    struct configured_set new = partition->new;

    if (!MUTANT(turned_forward)) {
        partition->new = partition->old;
        partition->old = new;
    }
    cut_over(partition, number);
}

/* Drop the leaving replicas that finished their handoff or were removed. Return whether any was
 * dropped. */
static bool let_go(const struct configuration *next, struct configured_partition *partition,
                   const struct change_report *report)
{
    unsigned kept = 0;
    unsigned before = partition->leaving_count;

    ASSERT(partition->old.count == 0);
    ASSERT(before <= CONFIGURATION_LEAVING_MAX);
    for (unsigned i = 0; i < before; i++) {
        bool dead = next->members[partition->leaving[i]].standing == STANDING_REMOVED;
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
static bool takes_nothing(const struct configuration *next, const struct change_facts *facts,
                          uint16_t member)
{
    enum standing standing = next->members[member].standing;
    bool full = facts->full != NULL && member < facts->members_count && facts->full[member];

    return standing == STANDING_REMOVED || (standing == STANDING_LEAVING && full);
}

/* Return whether the move adds no replica, as after drop_blocked_replicas. */
static bool only_parts(const struct configured_partition *partition)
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
    bool parts = only_parts(partition);

    for (unsigned i = 0; i < partition->new.count; i++) {
        uint16_t member = partition->new.members[i];
        if (next->members[member].standing >= STANDING_LEAVING && must_join(partition, member) &&
            (!parts || takes_nothing(next, facts, member))) {
            return true;
        }
    }
    return false;
}

/* Start a move that drops the replicas that can never accept a handoff, and return whether there
 * are any. A leaving replica hands off to every replica, so these would block it. Replacements are
 * added later, because a member cannot rejoin a partition that it is still leaving. */
static bool part_with_others(const struct configuration *next, const struct change_facts *facts,
                             struct configured_partition *partition)
{
    struct configured_set kept = {0};

    ASSERT(partition->old.count == 0);
    ASSERT(partition->leaving_count > 0);
    for (unsigned i = 0; i < partition->new.count; i++) {
        uint16_t member = partition->new.members[i];
        if (!takes_nothing(next, facts, member)) {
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
    bool changed = false;

    for (uint32_t p = 0; p < next->partitions_count; p++) {
        struct configured_partition *partition = &next->partitions[p];
        if (partition->old.count > 0 && waits_for_leaver(next, facts, partition)) {
            turn_back(partition, next->number); /* begin_moves picks new replicas. */
            changed = true;
        } else if (partition->old.count > 0 && has_joined(partition, &facts->reports[p])) {
            cut_over(partition, next->number);
            changed = true;
        } else if (partition->old.count == 0 && partition->leaving_count > 0) {
            changed |= let_go(next, partition, &facts->reports[p]) ||
                       (partition->leaving_count > 0 && part_with_others(next, facts, partition));
        }
    }
    return changed;
}

/* -- Moves towards the target table. */

static unsigned newcomers(const struct configured_set *set, const uint16_t *wanted, unsigned count)
{
    unsigned more = 0;

    for (unsigned i = 0; i < count; i++) {
        more += !configured_set_has(set, wanted[i]);
    }
    return more;
}

/* Return the vnodes to copy to get from `set` to the target replicas and the configured R and W. */
static unsigned copies_left(const struct configured_set *set, const struct place *target,
                            uint32_t partition)
{
    const struct configured_set wanted = {.count = (uint8_t)place_owners_count(target)};

    return same_shape(set, &wanted) ? newcomers(set, place_owners(target, partition), wanted.count)
                                    : wanted.count;
}

static uint32_t all_copies_left(const struct configuration *configuration,
                                const struct place *target)
{
    uint32_t left = 0;

    for (uint32_t p = 0; p < configuration->partitions_count; p++) {
        const struct configured_partition *partition = &configuration->partitions[p];
        left +=
            copies_left(partition->old.count > 0 ? &partition->old : &partition->new, target, p);
    }
    return left;
}

static bool same_set(const struct configured_set *a, const struct configured_set *b)
{
    return same_shape(a, b) && memcmp(a->members, b->members, a->count * sizeof(uint16_t)) == 0;
}

/* Start moving partition `p`. Return false if it is already moving or has its target replicas. */
static bool begin_move(struct configuration *next, const struct place *target, uint32_t p)
{
    struct configured_partition *partition = &next->partitions[p];
    struct configured_set wanted = {.count = (uint8_t)place_owners_count(target)};

    ASSERT(wanted.count > 0);
    ASSERT(wanted.count <= CONFIGURATION_OWNERS_MAX);
    memcpy(wanted.members, place_owners(target, p), wanted.count * sizeof(wanted.members[0]));
    if ((is_moving(partition) && !MUTANT(moves_overlap)) || same_set(&partition->new, &wanted)) {
        return false;
    }
    if (copies_left(&partition->new, target, p) > 0) { /* Otherwise only the order changes. */
        partition->old = partition->new;
    }
    partition->new = wanted;
    partition->epoch = next->number;
    return true;
}

static bool is_away(const struct change_facts *facts, const uint16_t *members, unsigned count)
{
    bool away = false;

    for (unsigned i = 0; i < count; i++) {
        away = away || members[i] >= facts->members_count || !facts->live[members[i]];
    }
    return away;
}

/* Return whether the move is stalled because the disk of a new replica is full. */
static bool awaits_room(const struct change_facts *facts,
                        const struct configured_partition *partition)
{
    bool awaits = false;

    for (unsigned i = 0; i < partition->new.count && partition->old.count > 0; i++) {
        uint16_t member = partition->new.members[i];
        awaits =
            awaits || (facts->takes != NULL && member < facts->members_count &&
                       facts->takes[member] == 0 && !configured_set_has(&partition->old, member));
    }
    return awaits;
}

/* Count the moves that can make progress. A move that waits for an unreachable member or for disk
 * space must not hold up the others. */
static uint32_t going(const struct configuration *next, const struct change_facts *facts)
{
    uint32_t count = 0;

    for (uint32_t p = 0; p < next->partitions_count; p++) {
        const struct configured_partition *partition = &next->partitions[p];
        count += is_moving(partition) && !awaits_room(facts, partition) &&
                 !is_away(facts, partition->old.members, partition->old.count) &&
                 !is_away(facts, partition->new.members, partition->new.count) &&
                 !is_away(facts, partition->leaving, partition->leaving_count);
    }
    return count;
}

/* Return how many more moves may start. */
static uint32_t room_for_moves(const struct configuration *next, const struct change_facts *facts)
{
    uint32_t most = MIN((next->partitions_count + 1) / 2, (uint32_t)CHANGE_MOVES_MAX);
    uint32_t room = most - MIN(change_moving(next), most);

    if (room == 0 || facts->moves == 0) {
        return room;
    }
    return MIN(room, facts->moves - MIN(going(next, facts), facts->moves));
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
static void count_coming(const struct configuration *configuration, uint32_t *counts)
{
    for (uint32_t p = 0; p < configuration->partitions_count; p++) {
        const struct configured_partition *partition = &configuration->partitions[p];
        if (partition->old.count > 0) {
            count_newcomers(&partition->old, partition->new.members, partition->new.count, counts);
        }
    }
}

/* Return whether each new replica of `p` has disk space for it, besides its `coming` partitions. */
static bool finds_room(const struct change_facts *facts, const struct configured_set *now,
                       const struct place *target, uint32_t p, const uint32_t *coming)
{
    const uint16_t *wanted = place_owners(target, p);
    bool found = true;

    for (unsigned i = 0; i < place_owners_count(target) && facts->takes != NULL; i++) {
        found = found && (wanted[i] >= facts->members_count || configured_set_has(now, wanted[i]) ||
                          coming[wanted[i]] < facts->takes[wanted[i]]);
    }
    return found || MUTANT(full_disk_joins);
}

/* Add to counts[m] the partitions that member m is currently handing off. */
static void count_going(const struct configuration *configuration, uint32_t *counts)
{
    for (uint32_t p = 0; p < configuration->partitions_count; p++) {
        const struct configured_partition *partition = &configuration->partitions[p];
        for (unsigned i = 0; i < partition->old.count; i++) {
            uint16_t member = partition->old.members[i];
            counts[member] += !configured_set_has(&partition->new, member);
        }
        for (unsigned i = 0; i < partition->leaving_count && partition->old.count == 0; i++) {
            counts[partition->leaving[i]]++;
        }
    }
}

/* Return the number of members that must hand off a partition to reach `target`, at least 1. */
static uint32_t givers(const struct configuration *next, const struct place *target)
{
    bool gives[CONFIGURATION_MEMBERS_MAX] = {false};
    uint32_t count = 0;

    for (uint32_t p = 0; p < next->partitions_count; p++) {
        const struct configured_set *set = &next->partitions[p].new;
        for (unsigned i = 0; i < set->count; i++) {
            bool stays = place_is_owner(target, p, set->members[i]);
            count += !stays && !gives[set->members[i]];
            gives[set->members[i]] = gives[set->members[i]] || !stays;
        }
    }
    return MAX(count, 1U);
}

/* Return whether each replica that would give up `p` has fewer than `most` handoffs in progress. */
static bool spares(const struct configured_set *now, const struct place *target, uint32_t p,
                   const uint32_t *going, uint32_t most)
{
    bool spared = true;

    for (unsigned i = 0; i < now->count; i++) {
        spared =
            spared && (place_is_owner(target, p, now->members[i]) || going[now->members[i]] < most);
    }
    return spared;
}

/* Start up to *budget moves, with at most `most` handoffs per member. Return whether any
 * started. */
static bool begin_some(struct configuration *next, const struct change_facts *facts,
                       const struct place *target, uint32_t most, uint32_t *room, uint32_t *coming)
{
    uint32_t going[CONFIGURATION_MEMBERS_MAX] = {0};
    bool begun = false;

    count_going(next, going);
    for (uint32_t p = 0; *room > 0 && p < next->partitions_count; p++) {
        const struct configured_partition *partition = &next->partitions[p];
        struct configured_set before = partition->new;
        if (spares(&before, target, p, going, most) &&
            finds_room(facts, &before, target, p, coming) && begin_move(next, target, p)) {
            *room -= partition->old.count > 0;
            count_newcomers(&before, partition->new.members, partition->new.count, coming);
            count_newcomers(&partition->new, before.members, before.count, going);
            begun = true;
        }
    }
    return begun;
}

/* Start as many moves as allowed. Partitions whose replicas have few handoffs go first, so that no
 * single member does all the work and slows its clients. `changed` says whether `next` already
 * differs from its predecessor; the result says so after this step. */
static bool begin_moves(struct configuration *next, const struct change_facts *facts, bool changed)
{
    uint32_t room = room_for_moves(next, facts), coming[CONFIGURATION_MEMBERS_MAX] = {0};
    struct place target;

    if (room == 0 && !changed) {
        return false; /* Skip the expensive computation of the target table. */
    }
    change_target(next, &target);
    count_coming(next, coming);
    uint32_t fair = (change_moving(next) + room) / givers(next, &target);
    const uint32_t most[] = {fair, fair + 1, UINT32_MAX};
    for (unsigned i = 0; i < ARRAY_COUNT(most) && !next->paused; i++) {
        changed = begin_some(next, facts, &target, most[i], &room, coming) || changed;
    }
    next->copies = all_copies_left(next, &target);
    place_release(&target);
    return changed;
}

/* Apply `request` if it is valid and not blocked. Return whether `next` changed. */
static bool grant(struct configuration *next, const struct change_wish *wish)
{
    if (wish_problem(next, wish) != NULL || wish_waits(next, wish) != NULL ||
        !wish_grant(next, wish)) {
        return false;
    }
    for (uint32_t p = 0; p < next->partitions_count && wish->kind == CHANGE_CANCEL; p++) {
        if (next->partitions[p].old.count > 0) {
            turn_back(&next->partitions[p], next->number);
        }
    }
    return true;
}

/* Return whether all members are active and live, and no data remains to be copied. */
static bool is_whole(const struct configuration *next, const struct change_facts *facts)
{
    bool whole = !next->paused && next->copies == 0 && facts->members_count >= next->members_count;

    for (uint16_t i = 0; i < next->members_count && whole; i++) {
        enum standing standing = next->members[i].standing;
        whole = standing == STANDING_GONE || (standing == STANDING_ACTIVE && facts->live[i]);
    }
    return whole;
}

bool change_next(const struct configuration *now, const struct change_facts *facts,
                 const struct change_wish *wish, struct configuration *next)
{
    bool joins = wish->kind == CHANGE_JOIN && now->members_count < CONFIGURATION_MEMBERS_MAX;
    struct configuration made;

    ASSERT(now->number > 0);
    ASSERT(next != now);
    configuration_copy(&made, now, joins ? 1 : 0);
    made.members_count = now->members_count; /* A join request may use the spare entry. */
    made.number = now->number + 1;
    bool changed = grant(&made, wish);
    changed |= advance(&made, facts);
    changed |= settle_members(&made, facts);
    changed = begin_moves(&made, facts, changed);
    changed = changed || (change_moving(&made) == 0 && is_whole(&made, facts) &&
                          renew_next(&made, &facts->renewal));
    if (!changed) {
        configuration_release(&made);
        return false;
    }
    if (change_left_of_shape(&made) == 0) { /* The new N, R and W can no longer be cancelled. */
        made.settled = (struct configured_shape){made.n, made.r, made.w};
    }
    if (!made.paused && made.copies + change_moving(&made) == 0) {
        configuration_settle(&made);
    }
    *next = made;
    return true;
}

void change_suppose(const struct configuration *now, const struct change_wish *wish,
                    struct configuration *then)
{
    ASSERT(then != now);
    configuration_copy(then, now, now->members_count < CONFIGURATION_MEMBERS_MAX ? 1 : 0);
    then->members_count = now->members_count;
    if (wish_problem(now, wish) == NULL && wish_waits(now, wish) == NULL) {
        (void)wish_grant(then, wish);
    }
    for (unsigned i = 0; i < then->members_count; i++) {
        if (then->members[i].standing == STANDING_JOINING) {
            take_in(then, &then->members[i]);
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

bool change_awaits(const struct configuration *configuration, uint16_t member)
{
    bool awaits = false;

    for (uint32_t p = 0; p < configuration->partitions_count && !awaits; p++) {
        const struct configured_partition *partition = &configuration->partitions[p];
        awaits = partition->old.count > 0
                     ? configured_set_has(&partition->new, member) && must_join(partition, member)
                     : partition->leaving_count > 0 && configured_partition_has(partition, member);
    }
    return awaits && configuration->members[member].standing < STANDING_REMOVED;
}

uint32_t change_left_of_shape(const struct configuration *configuration)
{
    uint32_t left = 0;
    unsigned active = 0;

    for (unsigned i = 0; i < configuration->members_count; i++) {
        active += configuration->members[i].standing == STANDING_ACTIVE;
    }
    const struct configured_set wanted = {.count =
                                              (uint8_t)MIN((unsigned)configuration->n, active)};
    for (uint32_t p = 0; p < configuration->partitions_count; p++) {
        const struct configured_partition *partition = &configuration->partitions[p];
        bool is_done = partition->old.count == 0 && same_shape(&partition->new, &wanted);
        left += is_done ? 0 : wanted.count;
    }
    return left;
}

void change_incoming(const struct configuration *configuration, uint32_t *counts)
{
    struct place target;

    memset(counts, 0, configuration->members_count * sizeof(*counts));
    change_target(configuration, &target);
    for (uint32_t p = 0; p < configuration->partitions_count; p++) {
        const struct configured_partition *partition = &configuration->partitions[p];
        const struct configured_set *now =
            partition->old.count > 0 ? &partition->old : &partition->new;
        count_newcomers(now, place_owners(&target, p), place_owners_count(&target), counts);
    }
    place_release(&target);
}

uint32_t change_left(const struct configuration *configuration)
{
    struct place target;

    change_target(configuration, &target);
    uint32_t left = all_copies_left(configuration, &target);
    place_release(&target);
    return left;
}
