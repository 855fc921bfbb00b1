#include "node/cluster/rejoin.h"

#include "base/mutant.h"
#include "config/address.h"
#include "config/secret.h"
#include "ring/host.h"

#include <stdio.h>
#include <string.h>

enum {
    /* A member dials at least every two seconds if its attempts are refused at once. The default of
       founding-wait-ms also covers attempts that time out, at each of a member's three addresses.
     */
    LOOPBACK_DIVISOR = 3,
    /* A cluster this young was probably created by mistake, so its node stops. An older one is
       probably in use, and an unknown member must not be able to stop it. */
    NEW_CLUSTER_MS = 60000,
    ALERT_MS = 30000, /* The alert outlasts the last dial by this time. */
};

static bool is_empty(const struct rejoin *rejoin)
{
    return rejoin->env->state == NODE_BOOTSTRAPPING && !identity_has_cluster(rejoin->identity) &&
           rejoin->topology->latest.number == 1;
}

/* Return whether the node has a password that a peer could bypass (config/secret.h). */
static bool trusts_no_peer(const struct rejoin *rejoin)
{
    const struct options *options = &rejoin->env->options;

    return rejoin->env->needs_password && secret_is_missing(options, options->node_name);
}

/* Return whether the options describe a single node that only its own machine can reach. */
static bool is_local(const struct options *options)
{
    return options->members_count == 0 && options->advertise_peer[0] == '\0' &&
           strcmp(options->peer_listen, OPTIONS_PEER_LISTEN) == 0;
}

/* -- The wait. */

void rejoin_listen(struct rejoin *rejoin)
{
    const struct options *options = &rejoin->env->options;
    bool is_wanted =
        !identity_has_cluster(rejoin->identity) || (!is_local(options) && !trusts_no_peer(rejoin));

    ASSERT(rejoin->env->state == NODE_IDENTIFYING);
    if (is_wanted && options->peer_listen[0] != '\0') {
        link_listen(rejoin->links, true /* optional */);
    }
}

void rejoin_begin_wait(struct rejoin *rejoin)
{
    ASSERT(rejoin->env->state == NODE_BOOTSTRAPPING);
    rejoin->began_ns = rejoin->env->now.ns;
    rejoin->began_empty = is_empty(rejoin);
}

static uint32_t wait_ms(const struct rejoin *rejoin)
{
    const struct options *options = &rejoin->env->options;

    if (is_local(options) || options->peer_listen[0] == '\0' || MUTANT(founds_without_wait)) {
        return 0;
    }
    if (address_has_loopback_host(node_env_address(rejoin->env, ADDRESS_PEER))) {
        return options->founding_wait_ms / LOOPBACK_DIVISOR;
    }
    return options->founding_wait_ms;
}

/* A paused process has not read the dials, so its wait begins again. */
static bool wait_is_over(const struct rejoin *rejoin)
{
    uint64_t from_ns = MAX(rejoin->began_ns, rejoin->links->resumed_ns);

    return node_env_since_ms(rejoin->env, from_ns) >= wait_ms(rejoin);
}

bool rejoin_may_found(const struct rejoin *rejoin)
{
    return rejoin->dialer[0] == '\0' && wait_is_over(rejoin);
}

bool rejoin_is_waiting(const struct rejoin *rejoin)
{
    return is_empty(rejoin) && !wait_is_over(rejoin);
}

bool rejoin_check(struct rejoin *rejoin)
{
    struct node_env *env = rejoin->env;
    enum peer_port port = rejoin->links->port;

    if (!is_empty(rejoin) || rejoin->is_rejoining) {
        return true;
    }
    if (wait_ms(rejoin) > 0 && (port == PORT_CLOSED || port == PORT_FAILED)) {
        node_env_fatal(env,
                       "peer-listen %s cannot be opened, so this empty node cannot tell whether it "
                       "is a member of some cluster: free that address, or choose another",
                       env->options.peer_listen);
    } else if (rejoin->problem != NULL && wait_is_over(rejoin)) {
        env->has_refused_start = true;
        node_env_fatal(
            env, "refusing to create a new cluster: %s dials this node, but %s. " REJOIN_ADVICE,
            rejoin->dialer, rejoin->problem, rejoin->contact);
    }
    return env->state != NODE_STOPPED;
}

/* -- The dials of another cluster. */

/* Record a dial. Return whether this node can reach the dialer's client address `client`, which it
 * cannot if that is a loopback address on another machine. */
static bool note_dial(struct rejoin *rejoin, const struct connection *connection, struct bytes name,
                      struct bytes client)
{
    char client_host[128], remote_host[128];
    uint16_t port;

    (void)snprintf(rejoin->dialer, sizeof(rejoin->dialer), "%.*s", (int)name.size, name.data);
    (void)snprintf(rejoin->contact, sizeof(rejoin->contact), "%.*s", (int)client.size,
                   client.size > 0 ? (const char *)client.data : "");
    bool is_reachable = address_parse(rejoin->contact, client_host, &port) &&
                        address_parse(connection->address, remote_host, &port) &&
                        (!address_is_loopback(client_host) || address_is_loopback(remote_host));
    if (!is_reachable) {
        (void)snprintf(rejoin->contact, sizeof(rejoin->contact), "HOST:PORT");
    }
    return is_reachable;
}

/* Return whether a connected member serves. It restores an empty node's identity (bootstrap.h). */
static bool has_serving_peer(const struct rejoin *rejoin)
{
    for (uint16_t i = 0; i < rejoin->members->count; i++) {
        const struct link_peer *peer = &rejoin->links->peers[i];
        if (peer->connection != NULL && peer->status.phase == PHASE_SERVING) {
            return true;
        }
    }
    return false;
}

bool rejoin_on_listed(struct rejoin *rejoin, const struct connection *connection, struct bytes name,
                      struct bytes client)
{
    if (!is_empty(rejoin) || rejoin->is_rejoining) {
        return is_empty(rejoin);
    }
    if (!note_dial(rejoin, connection, name, client)) {
        rejoin->problem = "its client address cannot be reached from here";
    } else if (trusts_no_peer(rejoin)) {
        rejoin->problem = "this node has a password and no secret-file";
    } else {
        rejoin->is_rejoining = true;
        node_env_log(
            rejoin->env, LOG_WARNING,
            "%s knows this node as a member of its cluster, so this node's data directory "
            "must have been lost: rejoining the cluster and catching up from the other nodes",
            rejoin->dialer);
        node_env_effect(rejoin->env, EFFECT_REJOIN)->rejoin.address =
            node_env_copy_text(rejoin->env, rejoin->contact);
    }
    return true;
}

/* Return whether this process has lately created a cluster that still has no other host. */
static bool is_new_and_alone(const struct rejoin *rejoin)
{
    for (uint16_t i = 0; i < rejoin->members->count; i++) {
        if (!host_is_same(member_table_name(rejoin->members, i), rejoin->env->options.node_name)) {
            return false;
        }
    }
    return rejoin->began_empty &&
           node_env_since_ms(rejoin->env, rejoin->began_ns) < wait_ms(rejoin) + NEW_CLUSTER_MS;
}

void rejoin_on_stranger(struct rejoin *rejoin, const struct connection *connection,
                        const struct control_hello *hello)
{
    const struct identity *identity = rejoin->identity;
    struct bytes client = hello->advertise[ADDRESS_CLIENT];
    bool has_same_name =
        bytes_equal(hello->cluster_name, bytes_of(rejoin->env->options.cluster_name));

    if (hello->phase != PHASE_SERVING || hello->cluster_id.size == 0 || rejoin->is_rejoining) {
        return;
    }
    if (is_empty(rejoin)) {
        if (has_serving_peer(rejoin)) {
            return;
        }
        if (has_same_name) {
            (void)rejoin_on_listed(rejoin, connection, hello->node_name, client);
        } else {
            (void)note_dial(rejoin, connection, hello->node_name, client);
            rejoin->problem = "it has another cluster-name";
        }
        return;
    }
    if (!identity_has_cluster(identity) || trusts_no_peer(rejoin) ||
        memcmp(hello->cluster_id.data, identity->cluster_id, sizeof(identity->cluster_id)) == 0) {
        return;
    }
    (void)note_dial(rejoin, connection, hello->node_name, client);
    rejoin->alert_until_ns = node_env_after_ns(rejoin->env, ALERT_MS);
    if (has_same_name && is_new_and_alone(rejoin)) {
        rejoin->has_stopped_host = true;
        node_env_fatal(rejoin->env,
                       "%s knows this node as a member of its cluster, so this node's data "
                       "directory must have been lost. To rejoin, use another, empty data-dir, the "
                       "old node-name and the old peer-listen: ringfort join %s. The current data "
                       "was written after the loss; to keep it as a separate cluster, start this "
                       "node again",
                       rejoin->dialer, rejoin->contact);
    }
}

void rejoin_on_malformed(struct rejoin *rejoin, const struct connection *connection,
                         struct bytes bytes)
{
    static const uint8_t TLS_HANDSHAKE[] = {22, 3}; /* The type of a record, and its version. */

    if (is_empty(rejoin) && !rejoin->is_rejoining && !has_serving_peer(rejoin) &&
        bytes.size >= sizeof(TLS_HANDSHAKE) &&
        memcmp(bytes.data, TLS_HANDSHAKE, sizeof(TLS_HANDSHAKE)) == 0) {
        (void)note_dial(rejoin, connection, bytes_of(connection->address), (struct bytes){0});
        rejoin->problem = "it uses TLS, and this node has no secret-file";
    }
}

const char *rejoin_other_cluster(const struct rejoin *rejoin)
{
    return rejoin->env->now.ns < rejoin->alert_until_ns ? rejoin->dialer : NULL;
}
