#include "node/cluster/force_recover.h"

#include "keyspace/membership.h"
#include "quorum/record/tally.h"
#include "ring/membership/forced_reconfig.h"

struct losses {
    bool lost[CONFIGURATION_MEMBERS_MAX];
    uint32_t epochs[CONFIGURATION_MEMBERS_MAX]; /* Store epochs. */
    unsigned voters, voters_left, voters_lost;
};

static void find_losses(const struct force_recover *recover, struct losses *out)
{
    const struct configuration *latest = &recover->topology->latest;
    uint16_t voters[CONFIGURATION_VOTERS_MAX];

    for (uint16_t i = 0; i < latest->members_count; i++) {
        enum member_status status = latest->members[i].status;
        out->lost[i] = status != MEMBER_JOINING && status != MEMBER_GONE &&
                       !configured_member_is_router(&latest->members[i]) &&
                       !link_is_up(recover->links, i);
        out->epochs[i] = keyspace_store_epoch(recover->env->keyspace, i);
    }
    ASSERT(!out->lost[recover->members->self]);
    out->voters = configuration_voters(latest, voters);
    out->voters_left = out->voters_lost = 0;
    for (unsigned i = 0; i < out->voters; i++) {
        uint16_t voter = voters[i];
        out->voters_lost += out->lost[voter];
        out->voters_left += !out->lost[voter] && topology_trusts_voter(recover->topology, voter);
    }
}

bool force_recover_has_majority(const struct force_recover *recover)
{
    struct losses losses;

    find_losses(recover, &losses);
    return losses.voters_left >= tally_majority_size(losses.voters);
}

/* Append a line with the names of either the lost or the surviving members. */
static void put_names(const struct force_recover *recover, const struct losses *losses, bool lost,
                      struct buf *out)
{
    buf_printf(out, lost ? "lost:" : "remaining:");
    size_t size_before = out->size;
    for (uint16_t i = 0; i < recover->members->count; i++) {
        if (losses->lost[i] == lost && member_table_stores(recover->members, i)) {
            buf_printf(out, " %s", member_table_name(recover->members, i));
        }
    }
    buf_printf(out, out->size == size_before ? " none\n" : "\n");
}

static void put_voters(const struct force_recover *recover, const struct losses *losses,
                       struct buf *out)
{
    ASSERT(losses->voters_left <= losses->voters);
    buf_printf(out, "%u of the %u members that vote on membership changes can still vote\n",
               losses->voters_left, losses->voters);
    if (losses->voters_lost >= tally_majority_size(losses->voters)) {
        buf_printf(out, "the lost members are a majority: if they are only cut off from this node, "
                        "they are still serving, and a recovery splits the cluster in two\n");
    }
    for (uint16_t i = 0; i < recover->members->count; i++) {
        bool lost_data = i == recover->members->self ? recover->durability->rebuilding
                                                     : recover->links->peers[i].status.rebuilding;
        if (!losses->lost[i] && lost_data) {
            buf_printf(out,
                       "%s has lost data: if it cannot be rebuilt from other nodes, see `ringfort "
                       "help recover`\n",
                       member_table_name(recover->members, i));
        }
    }
}

static void put_data_loss(const struct forced_reconfig_loss *toll, struct buf *out)
{
    if (toll->empty > 0) {
        buf_printf(out, "%u partitions have no copy left: all of their keys are lost\n",
                   toll->empty);
    }
    if (toll->at_risk > 0) {
        buf_printf(out,
                   "%u partitions have lost a write quorum of copies: acknowledged writes may be "
                   "missing, and deleted keys may reappear\n",
                   toll->at_risk);
    }
    if (toll->empty + toll->at_risk == 0) {
        buf_printf(out, "every acknowledged write remains on some member, provided that the "
                        "remaining disks are intact\n");
    }
}

static void install(struct force_recover *recover, const struct configuration *next, unsigned lost)
{
    struct buf encoded;

    ASSERT(next->number > recover->topology->latest.number);
    buf_init(&encoded, SIZE_MAX);
    configuration_encode(next, &encoded);
    node_env_log_change(recover->env, LOG_WARNING,
                        "forced reconfiguration by an operator: %u unreachable members are "
                        "removed, and their data will no longer be accepted",
                        lost);
    bool is_valid = topology_learn(recover->topology, buf_bytes(&encoded));
    ASSERT(is_valid);
    buf_release(&encoded);
}

/* Set next->copies. Return false if the planner needs further slices. */
static bool count_copies(struct force_recover *recover, struct configuration *next)
{
    struct place target;

    if (!change_target(next, recover->planner, &target)) {
        return false;
    }
    next->copies = change_copies_left(next, &target);
    place_release(&target);
    return true;
}

const char *force_recover_run(struct force_recover *recover, bool accept, struct buf *out)
{
    const struct configuration *latest = &recover->topology->latest;
    struct losses losses;
    struct configuration next;
    struct forced_reconfig_loss toll;
    uint32_t random;

    if (recover->env->state != NODE_SERVING) {
        return "this node is not serving yet: try again";
    }
    if (latest->members[recover->members->self].status > MEMBER_LEAVING) {
        return "this node has been removed: use a node that is still a member";
    }
    if (latest->members[recover->members->self].status == MEMBER_JOINING) {
        return "this node has not finished joining: use a node that stores data";
    }
    if (configured_member_is_router(&latest->members[recover->members->self])) {
        return "this node is a router: use a node that stores data";
    }
    find_losses(recover, &losses);
    topology_complete(recover->topology);
    node_env_random(recover->env, &random, sizeof(random));
    forced_reconfig_build(latest, losses.lost, losses.epochs, random, &next, &toll);
    bool is_needed = losses.voters_left < tally_majority_size(losses.voters) ||
                     toll.empty + toll.at_risk + toll.cannot_move > 0;
    if (is_needed && (!accept || count_copies(recover, &next))) {
        put_names(recover, &losses, true /* lost */, out);
        put_names(recover, &losses, false /* lost */, out);
        put_voters(recover, &losses, out);
        put_data_loss(&toll, out);
        if (latest->regions.count > 1 && latest->quorum_databases != 0) {
            buf_printf(out, "a write with the scope region is lost if it has reached only lost "
                            "members\n");
        }
        if (accept) {
            install(recover, &next, toll.lost);
        }
    }
    configuration_release(&next);
    if (is_needed) {
        return NULL;
    }
    return toll.lost == 0 ? "no member is lost: all are reachable"
                          : "the remaining members have a majority and every acknowledged write: "
                            "use `ringfort remove` for the lost members";
}
