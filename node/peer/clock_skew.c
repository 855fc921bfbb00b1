/* node/peer/clock_skew.c - whose wall clock is far from the others'.
 *
 * Nothing but time to live goes by wall clocks, and that is exact as far as they agree. Nobody
 * notices by himself that his is wrong, so members tell each other the time in every PONG: it was
 * read between our PING and now (Cristian, Distributed Computing 1989), which is exact enough when
 * the answer was quick; others are not used. Each clock is compared with the median of all that are
 * known, our own among them: so a wrong one is named by everybody alike, also by its owner. Of two
 * clocks nobody can tell which is wrong; then both are named.
 *
 * Whose own is wrong goes by the others', as their difference from our monotonic clock tells it: so
 * also in the second until they are compared again. Where most are set, all follow. A monotonic
 * clock may stand still with its machine: so nobody goes by that for long. */
#include "node/env/state.h"

#include <stdlib.h>

#include "base/mutant.h"

enum {
    JUDGE_MS = 1000,
    ALONE_MS = 60000, /* Who has heard nobody for so long goes by its own clock. */
};

static int compare(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a;
    int64_t y = *(const int64_t *)b;

    return (x > y) - (x < y);
}

static bool is_known(const struct node *node, uint16_t index)
{
    const struct node_member *member = &node->members[index];

    return index == node->self || (member->wall_known && member->connection != NULL);
}

/* The middle one of the clocks that are known, or the mean of the two in the middle. `low`: the
 * earlier of these two. */
static int64_t median_ms(struct node *node, int64_t *low_ms)
{
    int64_t *walls = ARENA_ARRAY(&node->step, int64_t, node->members_count);
    size_t count = 0;

    for (uint16_t i = 0; i < node->members_count; i++) {
        if (is_known(node, i)) {
            walls[count++] = node->members[i].wall_ms;
        }
    }
    ASSERT(count > 0);
    qsort(walls, count, sizeof(walls[0]), compare);
    int64_t low = walls[(count - 1) / 2];
    int64_t high = walls[count / 2];
    *low_ms = low;
    return MUTANT(skew_from_own_clock) ? node->members[node->self].wall_ms : low + (high - low) / 2;
}

/* More than half of the clocks that are known, and two at least, are as near to this as they should
 * be. */
static bool most_agree(const struct node *node, int64_t middle_ms)
{
    unsigned known = 0, near = 0;

    for (uint16_t i = 0; i < node->members_count; i++) {
        bool is_near =
            llabs(node->members[i].wall_ms - middle_ms) <= node->options.max_clock_drift_ms;
        known += is_known(node, i);
        near += is_known(node, i) && is_near;
    }
    return near >= 2 && near > known / 2;
}

/* How far this clock may be from most. One that is near the limit does not leap from side to side.
 */
static int64_t far_limit_ms(const struct node *node, const struct node_member *member)
{
    return node->options.max_clock_drift_ms / (member->clock_skewed ? 2 : 1);
}

/* What time it has been for anybody, it is for all: so nobody is shown what has expired for another
 * (quorum/coordinator/expiry.c). Of clocks that are as near to each other as they should be. */
static bool is_later(const struct node *node, int64_t told_ms, int64_t now_ms)
{
    return told_ms > now_ms &&
           told_ms - node->wall_near_ms <= 2 * (int64_t)node->options.max_clock_drift_ms &&
           !MUTANT(expiry_time_ignored);
}

/* `since_ns`: see latest_ms. */
static void hear(struct node *node, int64_t told_ms, uint64_t since_ns)
{
    if (is_later(node, told_ms, node->now.wall_ms)) {
        node->now.wall_ms = node->wall_latest_ms = told_ms;
        node->wall_latest_ns = since_ns;
    }
}

/* The latest that was told goes on: else what has 50 ms to live would last until our own clock gets
 * there. It goes on slower than clocks do, and what others go by, not their clock, from the next
 * turn on: it may have been told after this one began. So nobody hurries those on who tell him. */
static int64_t latest_ms(struct node *node, uint64_t now_ns)
{
    if (node->wall_latest_ns == 0 && now_ns > node->now.ns) {
        node->wall_latest_ns = now_ns;
    }
    uint64_t passed_ns = node->wall_latest_ns == 0 ? 0 : now_ns - node->wall_latest_ns;
    return node->wall_latest_ms + (int64_t)(passed_ns / 32 * 31 / 1000000);
}

int64_t wall_now_ms(struct node *node, const struct event *event)
{
    int64_t common_ms = node->wall_common_ms + (int64_t)(event->now_ns / 1000000);
    bool heard = node->wall_common_ms != 0 &&
                 event->now_ns < node->wall_judge_ns + (uint64_t)ALONE_MS * 1000000;
    bool far =
        heard && llabs(event->wall_ms - common_ms) > far_limit_ms(node, &node->members[node->self]);

    node->wall_near_ms = far && !MUTANT(expiry_by_own_clock) && !MUTANT(skewed_clock_used)
                             ? common_ms
                             : event->wall_ms;
    int64_t told_ms = latest_ms(node, event->now_ns);
    if (is_later(node, told_ms, node->wall_near_ms)) {
        return told_ms;
    }
    node->wall_latest_ms = node->wall_near_ms;
    node->wall_latest_ns = event->now_ns;
    return node->wall_near_ms;
}

void wall_on_message(struct node *node, const struct message *message)
{
    if (message->type == MESSAGE_READ || message->type == MESSAGE_READ_RESPONSE) {
        uint64_t wall_ms =
            message->type == MESSAGE_READ ? message->read.wall_ms : message->read_response.wall_ms;
        hear(node, (int64_t)MIN(wall_ms, (uint64_t)INT64_MAX / 4), 0);
    }
}

static void judge(struct node *node, uint16_t index, int64_t middle_ms)
{
    struct node_member *member = &node->members[index];

    member->wall_ahead_ms = is_known(node, index) ? member->wall_ms - middle_ms : 0;
    long long off_ms = llabs(member->wall_ahead_ms);
    bool far = off_ms > far_limit_ms(node, member);
    if (far == member->clock_skewed) {
        return;
    }
    member->clock_skewed = far;
    node->view_dirty = true;
    if (far) {
        node_log(node, LOG_WARNING,
                 "the wall clock of %s is %lld.%03lld s %s most others: %s; set that clock",
                 member->ring.name, off_ms / 1000, off_ms % 1000,
                 member->wall_ahead_ms > 0 ? "ahead of" : "behind",
                 node->wall_common_ms != 0 ? "it goes by theirs"
                                           : "time to live is inexact by as much");
    } else {
        node_log(node, LOG_INFO, "the wall clock of %s agrees with the others", member->ring.name);
    }
}

static void compare_all(struct node *node, bool others_known)
{
    int64_t low_ms;

    node->wall_judge_ns = node->now.ns + (uint64_t)JUDGE_MS * 1000000;
    node->members[node->self].wall_ms = node->wall_own_ms - (int64_t)(node->now.ns / 1000000);
    int64_t middle_ms = median_ms(node, &low_ms);
    node->wall_common_ms = most_agree(node, middle_ms) ? middle_ms : node->wall_common_ms;
    if (others_known) { /* Else our own may be all there is. */
        quorum_observe_wall_clock(node->quorum, node->now,
                                  low_ms + (int64_t)(node->now.ns / 1000000));
    }
    for (uint16_t i = 0; i < node->members_count; i++) {
        judge(node, i, middle_ms);
    }
}

void wall_on_pong(struct node *node, uint16_t index, uint64_t sent_ns, int64_t wall_ms)
{
    struct node_member *member = &node->members[index];
    uint64_t way_ms = (node->now.ns - sent_ns) / 1000000;
    bool news = false;

    /* Both less our monotonic clock, so that they stay comparable when our wall clock is set. */
    if (way_ms <= node->options.max_clock_drift_ms / 4) {
        int64_t told_ms = wall_ms + (int64_t)(way_ms / 2) - (int64_t)(node->now.ns / 1000000);
        news = !member->wall_known ||
               llabs(told_ms - member->wall_ms) > node->options.max_clock_drift_ms;
        member->wall_ms = told_ms;
        member->wall_known = true;
    }
    /* News count at once: who has just started serves clients already. */
    if (node->now.ns >= node->wall_judge_ns || news) {
        compare_all(node, member->wall_known);
    }
    if (member->wall_known && !member->clock_skewed) { /* Where nobody asks nothing else tells. */
        hear(node, wall_ms, node->now.ns);
    }
}
