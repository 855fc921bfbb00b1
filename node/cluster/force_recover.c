/* node/cluster/force_recover.c - going on without members that are lost for good
 * (ring/forced_reconfig.h).
 *
 * Only where the others cannot help themselves, and only on an operator's word: this node takes for
 * lost whom it does not reach, and cannot know whether they live on elsewhere. */
#include "node/env/state.h"

#include "quorum/membership.h"
#include "ring/forced_reconfig.h"

struct losses {
    bool lost[CONFIGURATION_MEMBERS_MAX];
    uint32_t epochs[CONFIGURATION_MEMBERS_MAX];
    unsigned voters, voters_left; /* Who chooses the next configuration, and who of them can. */
};

static void find_losses(const struct node *node, struct losses *losses)
{
    const struct configuration *known = &node->topology.known;
    uint16_t voters[CONFIGURATION_VOTERS_MAX];

    for (uint16_t i = 0; i < known->members_count; i++) {
        enum member_status status = known->members[i].status;
        bool there = i == node->self || node->members[i].live;
        losses->lost[i] = status != MEMBER_JOINING && status != MEMBER_GONE && !there;
        losses->epochs[i] = quorum_store_epoch(node->quorum, i);
    }
    losses->voters = configuration_voters(known, voters);
    for (unsigned i = 0; i < losses->voters; i++) {
        uint16_t voter = voters[i];
        losses->voters_left +=
            !losses->lost[voter] && known->members[voter].epoch == losses->epochs[voter];
    }
}

bool recover_can_agree(const struct node *node)
{
    struct losses losses = {0};

    find_losses(node, &losses);
    return 2 * losses.voters_left > losses.voters;
}

static void put_names(const struct node *node, const struct losses *losses, bool lost,
                      struct buf *out)
{
    const struct configuration *known = &node->topology.known;

    size_t before;

    buf_printf(out, lost ? "lost:" : "left:");
    before = out->size;
    for (unsigned i = 0; i < known->members_count; i++) {
        if (losses->lost[i] == lost && known->members[i].status != MEMBER_GONE) {
            buf_printf(out, " %s", known->members[i].ring.name);
        }
    }
    buf_printf(out, out->size == before ? " nobody\n" : "\n");
}

/* Who is there may have lost its disk: then it votes no more, and may still serve nothing. */
static void put_votes(const struct node *node, const struct losses *losses, struct buf *out)
{
    buf_printf(out, "%u of the %u members that agree on changes can still do so\n",
               losses->voters_left, losses->voters);
    for (uint16_t i = 0; i < node->members_count; i++) {
        if (!losses->lost[i] &&
            (i == node->self ? node->memory.rebuilding : node->members[i].rebuilding)) {
            buf_printf(out,
                       "%s is amnesiac: if it is not filled from others, see ONE NODE in `ringfort "
                       "help recover`\n",
                       node->members[i].ring.name);
        }
    }
}

static void put_toll(const struct forced_reconfig_loss *toll, struct buf *out)
{
    if (toll->empty > 0) {
        buf_printf(out, "%u partitions have no copy left: all of their keys are lost\n",
                   toll->empty);
    }
    if (toll->at_risk > 0) {
        buf_printf(out,
                   "%u partitions have lost as many copies as a write waits for: acknowledged "
                   "writes may be missing, and deleted keys back\n",
                   toll->at_risk);
    }
    if (toll->empty + toll->at_risk == 0) {
        buf_printf(out,
                   "every acknowledged write is left on some member, as far as their disks are "
                   "whole\n");
    }
}

const char *recover_members(void *context, bool accept, struct buf *out)
{
    struct node *node = context;
    struct topology *topology = &node->topology;
    struct losses *losses = arena_alloc_zero(&node->step, sizeof(*losses));
    struct configuration next;
    struct forced_reconfig_loss toll;
    struct buf value;
    uint32_t random;

    if (node->state != NODE_SERVING) {
        return "this node does not serve yet: ask again";
    }
    if (topology->known.members[node->self].status > MEMBER_LEAVING) {
        return "this node has been removed: ask one that has not";
    }
    find_losses(node, losses);
    topology_complete(node);
    node_random(node, &random, sizeof(random));
    forced_reconfig_build(&topology->known, losses->lost, losses->epochs, random, &next, &toll);
    bool can_vote = 2 * losses->voters_left > losses->voters;
    bool helpless = !can_vote || toll.empty + toll.at_risk + toll.cannot_move > 0;
    if (helpless) {
        put_names(node, losses, true, out);
        put_names(node, losses, false, out);
        put_votes(node, losses, out);
        put_toll(&toll, out);
    }
    if (helpless && accept) {
        buf_init(&value, SIZE_MAX);
        configuration_encode(&next, &value);
        node_log_change(node, LOG_WARNING,
                        "an operator has the members that are there go on by themselves; %u that "
                        "this node does not reach are given up, and their data is not taken any "
                        "more",
                        toll.lost);
        bool learned = topology_learn(node, buf_bytes(&value));
        ASSERT(learned);
        buf_release(&value);
    }
    configuration_release(&next);
    if (helpless) {
        return NULL;
    }
    return toll.lost == 0 ? "no member is lost: all are there"
                          : "the members that are left can agree, and have all that was "
                            "acknowledged: use `ringfort remove` for those that are lost";
}
