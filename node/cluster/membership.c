#include "node/cluster/membership.h"

#include "config/address.h"
#include "quorum/record/tally.h"
#include "ring/host.h"

#include <string.h>

/* A running member must not be removed as dead, nor may a joining node take its name. */
static const char *running_member_problem(const struct membership *membership,
                                          const struct change_request *request)
{
    const struct configuration *latest = &membership->topology->latest;
    const char *name = request->member.ring.name;

    for (uint16_t i = 0; i < latest->members_count; i++) {
        const struct configured_member *member = &latest->members[i];
        if (!host_name_covers(name, member->ring.name) || !link_is_up(membership->links, i)) {
            continue;
        }
        if (request->kind == CHANGE_REMOVE && member->status < MEMBER_REMOVED) {
            return "it is alive: use `ringfort leave`, or stop it first";
        }
        if (request->kind == CHANGE_JOIN && strcmp(member->ring.name, name) == 0 &&
            strcmp(member->address, request->member.address) != 0) {
            return "a member of this name is alive at another address: choose another node-name";
        }
    }
    return NULL;
}

/* Begin to open the peer port for a joining node. Return why that is impossible, or NULL. */
static const char *open_peer_port(struct membership *membership,
                                  const struct change_request *request)
{
    ASSERT(membership->links->port != PORT_OPEN);
    if (membership->env->options.peer_listen[0] == '\0') {
        return "this node was started with peer-listen off: restart it with a peer port";
    }
    if (address_has_loopback_host(node_env_address(membership->env, ADDRESS_PEER)) &&
        !address_has_loopback_host(request->member.address)) {
        return "this node's peer-listen is a loopback address: restart it with an address that "
               "other machines can reach, and with secret-file";
    }
    link_listen(membership->links, false /* optional */);
    return membership->links->port == PORT_FAILED
               ? "this node cannot open its peer-listen (see its log): restart it with another "
                 "address"
               : NULL;
}

/* Return the latest configuration, encoded in the step arena. */
static struct bytes encode_configuration(struct membership *membership)
{
    struct buf encoded;

    topology_complete(membership->topology);
    buf_init(&encoded, SIZE_MAX);
    configuration_encode(&membership->topology->latest, &encoded);
    struct bytes copy = arena_copy_bytes(&membership->env->step, buf_bytes(&encoded));
    buf_release(&encoded);
    return copy;
}

/* The configuration lacks the change. That is an error if the operator saw it agreed earlier. */
static const char *reverted_problem(const struct change_request *request)
{
    return request->follows
               ? "the change was agreed, but another operator has since cancelled or replaced it"
               : NULL;
}

/* Report on a join, or on the leave or removal of a member or a host. */
static void report_on_member(const struct membership *membership,
                             const struct change_request *request, struct change_result *out)
{
    const struct configuration *latest = &membership->topology->latest;
    bool remains = false;
    uint32_t left = 0;

    for (uint16_t i = 0; i < latest->members_count && request->kind != CHANGE_JOIN; i++) {
        if (latest->members[i].status != MEMBER_GONE &&
            host_name_covers(request->member.ring.name, latest->members[i].ring.name)) {
            remains = true;
            for (uint32_t p = 0; p < latest->partitions_count; p++) {
                left += configured_partition_has(&latest->partitions[p], i);
            }
        }
    }
    /* A new member may already have taken over the entry of one that has left. */
    out->agreed = change_request_is_applied(latest, request) ||
                  (!remains && request->follows && request->kind != CHANGE_JOIN);
    if (!out->agreed) {
        if (out->problem == NULL) {
            out->problem = reverted_problem(request);
        }
        return;
    }
    out->done = !remains;
    out->left = left;
}

/* Return whether a majority of the voters has answered a PING since this series of polls began. A
 * voter with a newer configuration sends that first, so the latest one is then up to date. */
static bool configuration_is_current(struct membership *membership, enum change_kind kind)
{
    uint16_t voters[CONFIGURATION_VOTERS_MAX];
    unsigned count = configuration_voters(&membership->topology->latest, voters);
    uint32_t answered = 0;

    ASSERT(kind < ARRAY_COUNT(membership->polls));
    bool is_first_poll = membership->env->now.ns >= membership->polls[kind].until_ns;
    if (is_first_poll) {
        membership->polls[kind].since_ns = membership->env->now.ns;
    }
    membership->polls[kind].until_ns = node_env_after_ns(membership->env, PROPOSER_REQUEST_TTL_MS);
    for (unsigned i = 0; i < count; i++) {
        const struct link_peer *peer = &membership->links->peers[voters[i]];
        if (voters[i] == membership->members->self ||
            peer->acked_ns >= membership->polls[kind].since_ns) {
            mask_add(&answered, i);
        }
        if (is_first_poll && peer->connection != NULL) {
            heartbeat_ping(membership->heartbeat, peer->connection);
        }
    }
    return tally_is_majority(count, answered);
}

/* Return what remains to be done for an agreed request that concerns the whole cluster. */
static uint32_t count_left(const struct membership *membership,
                           const struct change_request *request)
{
    const struct configuration *latest = &membership->topology->latest;

    if (request->kind == CHANGE_FEATURE_LEVEL) {
        /* Afterwards every node that can be reached accepts the new commands. */
        bool is_adopted = latest->feature_level >= request->feature_level;
        unsigned count = progress_count_unstored(membership->progress, is_adopted /* only_live */);
        return is_adopted ? count : MAX(count, 1U);
    }
    return request->kind == CHANGE_REPLICATION ? change_replication_copies_left(latest)
                                               : MAX(latest->copies, change_moving(latest));
}

/* Return a text in the step arena that names a member which is still joining, or NULL. Such a
 * member gets no partitions until it is connected, so no copies are left on its account. */
static const char *describe_pending_join(const struct membership *membership)
{
    const struct configuration *latest = &membership->topology->latest;

    for (uint16_t i = 0; i < latest->members_count; i++) {
        const struct configured_member *member = &latest->members[i];
        if (member->status == MEMBER_JOINING && !link_is_up(membership->links, i)) {
            return arena_printf(&membership->env->step,
                                "%s is joining, but is not reachable at %s: check its log, its "
                                "advertise-peer and the firewall, or remove it",
                                member->ring.name, member->address);
        }
    }
    for (uint16_t i = 0; i < latest->members_count; i++) {
        if (latest->members[i].status == MEMBER_JOINING) {
            return arena_printf(&membership->env->step, "%s is joining",
                                latest->members[i].ring.name);
        }
    }
    return NULL;
}

/* Report on a request that concerns the whole cluster. */
static void report_on_cluster(struct membership *membership, const struct change_request *request,
                              struct change_result *out)
{
    const struct configuration *latest = &membership->topology->latest;
    bool takes_time = request->kind != CHANGE_PAUSE && request->kind != CHANGE_RESUME;

    ASSERT(request->kind > CHANGE_REMOVE);
    if (!configuration_is_current(membership, request->kind)) {
        return;
    }
    out->agreed = change_request_is_applied(latest, request);
    out->problem = out->agreed ? NULL : reverted_problem(request);
    out->left = count_left(membership, request);
    if (out->agreed && out->left == 0 &&
        (request->kind == CHANGE_WEIGHTS || request->kind == CHANGE_RESHAPE)) {
        out->waits = describe_pending_join(membership);
    }
    out->done = out->agreed && (!takes_time || out->left == 0) && out->waits == NULL;
    if (out->done) {
        membership->polls[request->kind].until_ns = 0;
    }
}

static void submit(struct membership *membership, const struct change_request *request,
                   struct change_result *out)
{
    struct change_request submitted = *request;

    ASSERT(!out->agreed);
    out->problem = change_request_error(&membership->topology->latest, request);
    out->waits = change_request_blocker(&membership->topology->latest, request);
    if (request->kind == CHANGE_JOIN) {
        node_env_random(membership->env, submitted.member.id, sizeof(submitted.member.id));
    }
    if (out->problem == NULL && out->waits == NULL) {
        out->proposed = proposer_submit(membership->proposer, &submitted);
    }
}

void membership_change(struct membership *membership, const struct change_request *request,
                       struct change_result *out)
{
    const struct configuration *latest = &membership->topology->latest;

    ASSERT(request->kind != CHANGE_NONE);
    *out = (struct change_result){0};
    if (request->kind == CHANGE_JOIN && membership->links->port != PORT_OPEN) {
        out->problem = open_peer_port(membership, request);
        return;
    }
    if (request->kind <= CHANGE_REMOVE) {
        out->problem = running_member_problem(membership, request);
        report_on_member(membership, request, out);
    } else {
        report_on_cluster(membership, request, out);
    }
    /* Progress may be reported from any chosen configuration, but completion only from one that is
     * effective. */
    if (out->done && !topology_is_effective(membership->topology)) {
        out->agreed = out->done = false;
    }
    out->paused = latest->paused && request->kind != CHANGE_FEATURE_LEVEL;
    if (!out->agreed && out->problem == NULL && !request->follows) {
        submit(membership, request, out);
    }
    if (out->agreed && request->kind == CHANGE_JOIN) {
        out->configuration = encode_configuration(membership);
    }
}
