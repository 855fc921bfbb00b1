#include "ring/change_request.h"

#include <string.h>

/* -- Validation. */

/* Return the index of the member named `name`, or -1 if there is none or it has left. */
static int find_current(const struct configuration *now, const char *name)
{
    int index = configuration_find(now, name);

    return index >= 0 && now->members[index].status != MEMBER_GONE ? index : -1;
}

static const char *join_error(const struct configuration *now, const struct change_request *request)
{
    /* A member that lost its data may return, even to finish a handoff while it is leaving. */
    if (find_current(now, request->member.ring.name) >= 0) {
        return NULL;
    }
    if (request->replaces[0] != '\0' && configuration_find(now, request->replaces) < 0) {
        return "the node to be replaced is not a member";
    }
    if (request->replaces[0] != '\0' && configured_member_is_router(&request->member) &&
        !configured_member_is_router(&now->members[configuration_find(now, request->replaces)])) {
        return "a router (weight 0) cannot replace a node that stores data";
    }
    return configuration_free_index(now, request->member.ring.name) < 0
               ? "the cluster has reached its limit of 1024 members"
               : NULL;
}

static const char *weights_error(const struct configuration *now, const uint16_t *weights)
{
    for (unsigned i = 0; i < CONFIGURATION_MEMBERS_MAX; i++) {
        if (weights[i] > 0 && (i >= now->members_count || now->members[i].status > MEMBER_ACTIVE)) {
            return "cannot change the weight of a member that is leaving or has left";
        }
        if (weights[i] > 0 && configured_member_is_router(&now->members[i])) {
            return "cannot change the weight of a router: let it leave, and join it again";
        }
    }
    return NULL;
}

/* Return the status that a cancel request gives `member`. */
static enum member_status baseline_status(const struct configured_member *member)
{
    if (member->status >= MEMBER_REMOVED) {
        return member->status; /* A removal cannot be undone. */
    }
    if (configured_member_is_router(member)) {
        return member->status; /* A router takes part in no change. */
    }
    return member->settled > 0 ? MEMBER_ACTIVE : MEMBER_LEAVING;
}

static const char *cancel_error(const struct configuration *now)
{
    for (unsigned i = 0; i < now->members_count; i++) {
        if (baseline_status(&now->members[i]) == MEMBER_ACTIVE &&
            !configured_member_is_router(&now->members[i])) {
            return NULL;
        }
    }
    return "the change cannot be cancelled: all previous members have already left";
}

/* Every proposal checks this against the configuration that it extends, so two concurrent requests
 * cannot both take the last spare member. */
static const char *leave_error(const struct configuration *now,
                               const struct change_request *request)
{
    int index = configuration_find(now, request->member.ring.name);
    unsigned remaining = 0;

    if (index < 0) {
        return "no member has this name";
    }
    for (unsigned i = 0; i < now->members_count; i++) {
        remaining += configured_member_stores(&now->members[i]) && (int)i != index;
    }
    if (remaining == 0) {
        return "cannot remove the last member: no other node can take over its data";
    }
    return remaining < now->n && configured_member_stores(&now->members[index]) && !request->force
               ? "fewer than n members would remain, so every key would have fewer than n copies: "
                 "add a node first, lower n with `ringfort set-n`, or repeat with --force (FORCE "
                 "in the RF.* command)"
               : NULL;
}

const char *change_request_error(const struct configuration *now,
                                 const struct change_request *request)
{
    switch (request->kind) {
    case CHANGE_JOIN:
        return join_error(now, request);
    case CHANGE_LEAVE:
    case CHANGE_REMOVE:
        return leave_error(now, request);
    case CHANGE_WEIGHTS:
        return weights_error(now, request->weights);
    case CHANGE_CANCEL:
        return cancel_error(now);
    case CHANGE_NONE:
    case CHANGE_PAUSE:
    case CHANGE_RESUME:
    case CHANGE_REPLICATION:
        break;
    }
    return NULL;
}

/* -- Conflicts. A setting cannot change again while its previous change is in progress. */

static bool same_replication(const struct configuration *now,
                             struct configured_replication replication)
{
    return now->n == replication.n && now->r == replication.r && now->w == replication.w;
}

const char *change_request_blocker(const struct configuration *now,
                                   const struct change_request *request)
{
    int namesake = request->kind == CHANGE_JOIN ? find_current(now, request->member.ring.name) : -1;

    if (namesake >= 0 && now->members[namesake].status == MEMBER_REMOVED) {
        return "the removal of the previous node with this name is still in progress";
    }
    if (request->kind == CHANGE_REPLICATION && !same_replication(now, request->replication) &&
        !same_replication(now, now->settled)) {
        return "a change of n, r or w is already in progress";
    }
    for (unsigned i = 0; i < now->members_count && request->kind == CHANGE_WEIGHTS; i++) {
        const struct configured_member *member = &now->members[i];
        if (request->weights[i] > 0 && request->weights[i] != member->ring.weight &&
            member->settled > 0 && member->settled != member->ring.weight) {
            return "a change of this member's weight is already in progress";
        }
    }
    return NULL;
}

/* -- Applying requests. */

static void add_member(struct configuration *next, const struct change_request *request)
{
    int index = configuration_free_index(next, request->member.ring.name);
    int replaced = find_current(next, request->replaces);

    ASSERT(index >= 0);
    ASSERT(index <= next->members_count);
    next->members_count = (uint16_t)MAX((int)next->members_count, index + 1);
    for (unsigned i = 0; i < next->members_count; i++) {
        if (next->members[i].replaces == index) { /* That was the former member of this index. */
            next->members[i].replaces = CONFIGURATION_NO_MEMBER;
        }
    }
    struct configured_member *member = &next->members[index];
    *member = request->member;
    member->admitted = next->number;
    member->status = MEMBER_JOINING;
    member->epoch = 0;
    member->settled = 0;
    member->replaces = replaced < 0 ? CONFIGURATION_NO_MEMBER : (uint16_t)replaced;
}

static bool apply_join(struct configuration *next, const struct change_request *request)
{
    int index = find_current(next, request->member.ring.name);

    ASSERT(request->kind == CHANGE_JOIN);
    if (index < 0) {
        add_member(next, request);
        return true;
    }
    struct configured_member *member = &next->members[index];
    bool moved = strcmp(member->address, request->member.address) != 0;
    if (moved) { /* An existing member has returned with a new address. */
        memcpy(member->address, request->member.address, sizeof(member->address));
    }
    return moved;
}

static bool apply_leave(struct configuration *next, const char *name, enum member_status wanted)
{
    int index = configuration_find(next, name);

    ASSERT(index >= 0);
    ASSERT(wanted == MEMBER_LEAVING || wanted == MEMBER_REMOVED);
    struct configured_member *member = &next->members[index];
    if (member->status >= wanted) {
        return false;
    }
    member->status = wanted;
    return true;
}

static void apply_weights(struct configuration *next, const uint16_t *weights)
{
    for (unsigned i = 0; i < next->members_count; i++) {
        next->members[i].ring.weight = weights[i] > 0 ? weights[i] : next->members[i].ring.weight;
    }
}

/* Restore the baseline settings. change_next rolls back the partitions that are moving. */
static void apply_cancel(struct configuration *next)
{
    next->paused = false;
    configuration_set_replication(next, next->settled);
    for (unsigned i = 0; i < next->members_count; i++) {
        struct configured_member *member = &next->members[i];
        member->status = baseline_status(member);
        member->ring.weight = member->settled > 0 ? member->settled : member->ring.weight;
    }
}

/* Apply a request other than a join, leave or removal. */
static bool apply_setting(struct configuration *next, const struct change_request *request)
{
    if (change_request_is_applied(next, request)) {
        return false;
    }
    next->grants++;
    if (request->kind == CHANGE_WEIGHTS) {
        apply_weights(next, request->weights);
    } else if (request->kind == CHANGE_REPLICATION) {
        configuration_set_replication(next, request->replication);
    } else if (request->kind == CHANGE_CANCEL) {
        apply_cancel(next);
    } else {
        ASSERT(request->kind == CHANGE_PAUSE || request->kind == CHANGE_RESUME);
        next->paused = request->kind == CHANGE_PAUSE;
    }
    ASSERT(change_request_is_applied(next, request));
    return true;
}

bool change_request_apply(struct configuration *next, const struct change_request *request)
{
    ASSERT(change_request_error(next, request) == NULL);
    ASSERT(change_request_blocker(next, request) == NULL);
    switch (request->kind) {
    case CHANGE_NONE:
        return false;
    case CHANGE_JOIN:
        return apply_join(next, request);
    case CHANGE_LEAVE:
        return apply_leave(next, request->member.ring.name, MEMBER_LEAVING);
    case CHANGE_REMOVE:
        return apply_leave(next, request->member.ring.name, MEMBER_REMOVED);
    case CHANGE_PAUSE:
    case CHANGE_RESUME:
    case CHANGE_CANCEL:
    case CHANGE_WEIGHTS:
    case CHANGE_REPLICATION:
        break;
    }
    return apply_setting(next, request);
}

/* -- Checking whether a request has been applied. */

static bool matches_baseline(const struct configuration *now)
{
    for (unsigned i = 0; i < now->members_count; i++) {
        const struct configured_member *member = &now->members[i];
        if (member->status != baseline_status(member) ||
            (member->settled > 0 && member->ring.weight != member->settled)) {
            return false;
        }
    }
    return same_replication(now, now->settled);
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

static bool member_request_is_applied(const struct configuration *now,
                                      const struct change_request *request)
{
    int index = configuration_find(now, request->member.ring.name);

    if (index < 0) {
        return false;
    }
    const struct configured_member *member = &now->members[index];
    if (request->kind == CHANGE_JOIN) {
        return member->status <= MEMBER_LEAVING &&
               strcmp(member->address, request->member.address) == 0;
    }
    return member->status >= (request->kind == CHANGE_LEAVE ? MEMBER_LEAVING : MEMBER_REMOVED);
}

bool change_request_is_applied(const struct configuration *now,
                               const struct change_request *request)
{
    switch (request->kind) {
    case CHANGE_PAUSE:
    case CHANGE_RESUME:
        return now->paused == (request->kind == CHANGE_PAUSE);
    case CHANGE_CANCEL:
        return matches_baseline(now);
    case CHANGE_WEIGHTS:
        return has_weights(now, request->weights);
    case CHANGE_REPLICATION:
        return same_replication(now, request->replication);
    case CHANGE_JOIN:
    case CHANGE_LEAVE:
    case CHANGE_REMOVE:
        return member_request_is_applied(now, request);
    case CHANGE_NONE:
        break;
    }
    return false;
}
