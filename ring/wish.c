#include "ring/wish.h"

#include <string.h>

/* -- Validation. */

static const char *join_problem(const struct configuration *now, const struct change_wish *wish,
                                int index)
{
    /* A member that lost its data while it was leaving may return to finish the handoff. */
    if (index >= 0 && now->members[index].standing > STANDING_LEAVING) {
        return "a node with this name has left the cluster, and names cannot be reused; choose "
               "another node-name";
    }
    if (wish->replaces[0] != '\0' && configuration_find(now, wish->replaces) < 0) {
        return "the node to be replaced is not a member";
    }
    return index < 0 && now->members_count == CONFIGURATION_MEMBERS_MAX
               ? "the cluster has reached its limit of 256 current and former members"
               : NULL;
}

static const char *weights_problem(const struct configuration *now, const uint16_t *weights)
{
    for (unsigned i = 0; i < CONFIGURATION_MEMBERS_MAX; i++) {
        if (weights[i] > 0 &&
            (i >= now->members_count || now->members[i].standing > STANDING_ACTIVE)) {
            return "cannot change the weight of a member that is leaving or has left";
        }
    }
    return NULL;
}

/* Return the status that a cancel request gives `member`. */
static enum standing standing_before(const struct configured_member *member)
{
    if (member->standing >= STANDING_REMOVED) {
        return member->standing; /* A removal cannot be undone. */
    }
    return member->settled > 0 ? STANDING_ACTIVE : STANDING_LEAVING;
}

static const char *cancel_problem(const struct configuration *now)
{
    for (unsigned i = 0; i < now->members_count; i++) {
        if (standing_before(&now->members[i]) == STANDING_ACTIVE) {
            return NULL;
        }
    }
    return "the change cannot be cancelled: all previous members have already left";
}

/* Every proposal checks this against the configuration that it extends, so two concurrent requests
 * cannot both take the last spare member. */
static const char *leave_problem(const struct configuration *now, const struct change_wish *wish)
{
    int index = configuration_find(now, wish->member.ring.name);
    unsigned remaining = 0;

    if (index < 0) {
        return "no member has this name";
    }
    for (unsigned i = 0; i < now->members_count; i++) {
        remaining += now->members[i].standing == STANDING_ACTIVE && (int)i != index;
    }
    if (remaining == 0) {
        return "cannot remove the last member: no other node can take over its data";
    }
    return remaining < now->n && now->members[index].standing == STANDING_ACTIVE && !wish->force
               ? "fewer than n members would remain, so every key would have fewer than n copies: "
                 "add a node first, lower n with `ringfort set-n`, or repeat with --force (FORCE)"
               : NULL;
}

const char *wish_problem(const struct configuration *now, const struct change_wish *wish)
{
    switch (wish->kind) {
    case CHANGE_JOIN:
        return join_problem(now, wish, configuration_find(now, wish->member.ring.name));
    case CHANGE_LEAVE:
    case CHANGE_REMOVE:
        return leave_problem(now, wish);
    case CHANGE_WEIGHTS:
        return weights_problem(now, wish->weights);
    case CHANGE_CANCEL:
        return cancel_problem(now);
    case CHANGE_NONE:
    case CHANGE_PAUSE:
    case CHANGE_RESUME:
    case CHANGE_SHAPE:
        break;
    }
    return NULL;
}

/* -- Conflicts. A setting cannot change again while its previous change is in progress. */

static bool same_shape(const struct configuration *now, struct configured_shape shape)
{
    return now->n == shape.n && now->r == shape.r && now->w == shape.w;
}

const char *wish_waits(const struct configuration *now, const struct change_wish *wish)
{
    if (wish->kind == CHANGE_SHAPE && !same_shape(now, wish->shape) &&
        !same_shape(now, now->settled)) {
        return "a change of n, r or w is already in progress";
    }
    for (unsigned i = 0; i < now->members_count && wish->kind == CHANGE_WEIGHTS; i++) {
        const struct configured_member *member = &now->members[i];
        if (wish->weights[i] > 0 && wish->weights[i] != member->ring.weight &&
            member->settled > 0 && member->settled != member->ring.weight) {
            return "a change of this member's weight is already in progress";
        }
    }
    return NULL;
}

/* -- Applying requests. */

static bool grant_join(struct configuration *next, const struct change_wish *wish)
{
    int index = configuration_find(next, wish->member.ring.name);

    ASSERT(request->kind == CHANGE_JOIN);
    if (index < 0) {
        ASSERT(next->members_count < CONFIGURATION_MEMBERS_MAX);
        struct configured_member *member = &next->members[next->members_count++];
        *member = wish->member;
        member->standing = STANDING_JOINING;
        member->epoch = 0;
        member->settled = 0;
        int replaced = wish->replaces[0] == '\0' ? -1 : configuration_find(next, wish->replaces);
        member->replaces = replaced < 0 ? CONFIGURATION_NOBODY : (uint16_t)replaced;
        return true;
    }
    struct configured_member *member = &next->members[index];
    bool moved = strcmp(member->address, wish->member.address) != 0;
    if (moved) { /* An existing member has returned with a new address. */
        memcpy(member->address, wish->member.address, sizeof(member->address));
    }
    return moved;
}

static bool grant_leave(struct configuration *next, const char *name, enum standing wanted)
{
    int index = configuration_find(next, name);

    ASSERT(index >= 0);
    ASSERT(wanted == STANDING_LEAVING || wanted == STANDING_REMOVED);
    struct configured_member *member = &next->members[index];
    if (member->standing >= wanted) {
        return false;
    }
    member->standing = wanted;
    return true;
}

static void grant_weights(struct configuration *next, const uint16_t *weights)
{
    for (unsigned i = 0; i < next->members_count; i++) {
        next->members[i].ring.weight = weights[i] > 0 ? weights[i] : next->members[i].ring.weight;
    }
}

/* Restore the baseline settings. change_next rolls back the partitions that are moving. */
static void grant_cancel(struct configuration *next)
{
    next->paused = false;
    configuration_reshape(next, next->settled);
    for (unsigned i = 0; i < next->members_count; i++) {
        struct configured_member *member = &next->members[i];
        member->standing = standing_before(member);
        member->ring.weight = member->settled > 0 ? member->settled : member->ring.weight;
    }
}

/* Apply a request other than a join, leave or removal. */
static bool grant_to_all(struct configuration *next, const struct change_wish *wish)
{
    if (wish_is_granted(next, wish)) {
        return false;
    }
    next->grants++;
    if (wish->kind == CHANGE_WEIGHTS) {
        grant_weights(next, wish->weights);
    } else if (wish->kind == CHANGE_SHAPE) {
        configuration_reshape(next, wish->shape);
    } else if (wish->kind == CHANGE_CANCEL) {
        grant_cancel(next);
    } else {
        ASSERT(request->kind == CHANGE_PAUSE || request->kind == CHANGE_RESUME);
        next->paused = wish->kind == CHANGE_PAUSE;
    }
    ASSERT(wish_is_granted(next, request));
    return true;
}

bool wish_grant(struct configuration *next, const struct change_wish *wish)
{
    ASSERT(wish_problem(next, wish) == NULL);
    ASSERT(wish_waits(next, wish) == NULL);
    switch (wish->kind) {
    case CHANGE_NONE:
        return false;
    case CHANGE_JOIN:
        return grant_join(next, wish);
    case CHANGE_LEAVE:
        return grant_leave(next, wish->member.ring.name, STANDING_LEAVING);
    case CHANGE_REMOVE:
        return grant_leave(next, wish->member.ring.name, STANDING_REMOVED);
    case CHANGE_PAUSE:
    case CHANGE_RESUME:
    case CHANGE_CANCEL:
    case CHANGE_WEIGHTS:
    case CHANGE_SHAPE:
        break;
    }
    return grant_to_all(next, wish);
}

/* -- Checking whether a request has been applied. */

static bool is_as_before(const struct configuration *now)
{
    for (unsigned i = 0; i < now->members_count; i++) {
        const struct configured_member *member = &now->members[i];
        if (member->standing != standing_before(member) ||
            (member->settled > 0 && member->ring.weight != member->settled)) {
            return false;
        }
    }
    return same_shape(now, now->settled);
}

static bool has_weights(const struct configuration *now, const uint16_t *weights)
{
    for (unsigned i = 0; i < now->members_count; i++) {
        if (weights[i] > 0 && now->members[i].ring.weight != weights[i]) {
            return false;
        }
    }
    return true;
}

static bool member_is_granted(const struct configuration *now, const struct change_wish *wish)
{
    int index = configuration_find(now, wish->member.ring.name);

    if (index < 0) {
        return false;
    }
    const struct configured_member *member = &now->members[index];
    if (wish->kind == CHANGE_JOIN) {
        return member->standing <= STANDING_LEAVING &&
               strcmp(member->address, wish->member.address) == 0;
    }
    return member->standing >= (wish->kind == CHANGE_LEAVE ? STANDING_LEAVING : STANDING_REMOVED);
}

bool wish_is_granted(const struct configuration *now, const struct change_wish *wish)
{
    switch (wish->kind) {
    case CHANGE_PAUSE:
    case CHANGE_RESUME:
        return now->paused == (wish->kind == CHANGE_PAUSE);
    case CHANGE_CANCEL:
        return is_as_before(now);
    case CHANGE_WEIGHTS:
        return has_weights(now, wish->weights);
    case CHANGE_SHAPE:
        return same_shape(now, wish->shape);
    case CHANGE_JOIN:
    case CHANGE_LEAVE:
    case CHANGE_REMOVE:
        return member_is_granted(now, wish);
    case CHANGE_NONE:
        break;
    }
    return false;
}
