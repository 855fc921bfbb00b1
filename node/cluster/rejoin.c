#include "node/cluster/rejoin.h"

#include "config/address.h"
#include "config/secret.h"
#include "gossip/datagram.h"

#include <string.h>

enum {
    /* Three default gossip periods, in which a cluster that knows this node is likely to probe it.
       Every first start of a reachable single node takes this much longer. */
    WAIT_MS = 1500,
    /* A probe shows that such a cluster exists. This covers several dials at the longest backoff of
       a peer link. */
    PROBED_WAIT_MS = 8000,
    /* A cluster this young was probably created by mistake, so its node stops. An older one is
       probably in use, and an unknown member must not be able to stop it. */
    NEW_CLUSTER_MS = 60000,
};

/* Return whether this is a single node with no trace of an earlier cluster. A previous process that
 * stopped before it had created a cluster does not count. */
static bool is_first_start(const struct rejoin *rejoin)
{
    return (rejoin->identity->boot == 1 || rejoin->identity->phase == PHASE_EMPTY) &&
           rejoin->members->count == 1 && rejoin->topology->latest.number == 1 &&
           !rejoin->durability->rebuilding;
}

void rejoin_listen(struct rejoin *rejoin)
{
    ASSERT(rejoin->env->state == NODE_IDENTIFYING);
    const struct options *options = &rejoin->env->options;

    if (is_first_start(rejoin) && options->peer_listen[0] != '\0' &&
        !(options_has_password(options) && secret_is_missing(options, options->node_name))) {
        link_listen(rejoin->links, true /* optional */);
    }
}

void rejoin_begin_wait(struct rejoin *rejoin)
{
    ASSERT(rejoin->env->state == NODE_BOOTSTRAPPING);
    ASSERT(rejoin->wait_until_ns == 0);
    rejoin->wait_until_ns = node_env_after_ns(rejoin->env, WAIT_MS);
}

bool rejoin_is_listening(const struct rejoin *rejoin)
{
    const struct options *options = &rejoin->env->options;

    return is_first_start(rejoin) && options->members_count == 0 &&
           (rejoin->links->port == PORT_OPENING || rejoin->links->port == PORT_OPEN) &&
           strcmp(options->peer_listen, OPTIONS_PEER_LISTEN) != 0;
}

/* This node does not know the cluster id yet, so the datagram may name any cluster. */
static bool is_probe(struct bytes bytes)
{
    struct datagram_key key;
    struct datagram datagram;

    if (bytes.size < DATAGRAM_HEADER_SIZE) {
        return false;
    }
    memcpy(key.cluster_id, bytes.data + 4 /* The magic number. */, sizeof(key.cluster_id));
    return datagram_get(bytes, &key, &datagram) == OK;
}

/* A joining node has got a later configuration with its admission, and awaits no other cluster. */
void rejoin_on_datagram(struct rejoin *rejoin, struct bytes datagram)
{
    if (rejoin->env->state == NODE_BOOTSTRAPPING && rejoin->identity->phase == PHASE_EMPTY &&
        rejoin->topology->latest.number == 1 && !rejoin->was_probed && is_probe(datagram)) {
        rejoin->was_probed = true;
        rejoin->wait_until_ns = node_env_after_ns(rejoin->env, PROBED_WAIT_MS);
    }
}

static bool is_empty(const struct rejoin *rejoin)
{
    return rejoin->env->state == NODE_BOOTSTRAPPING && !identity_has_cluster(rejoin->identity);
}

static bool may_rejoin(const struct rejoin *rejoin)
{
    for (uint16_t i = 0; i < rejoin->members->count; i++) {
        if (rejoin->links->peers[i].connection != NULL) {
            return false; /* A connected member restores this node's identity through bootstrap. */
        }
    }
    bool is_new = rejoin->env->state == NODE_SERVING && is_first_start(rejoin) &&
                  node_env_since_ms(rejoin->env, rejoin->wait_until_ns) < NEW_CLUSTER_MS;
    return rejoin->topology->latest.number == 1 && (is_empty(rejoin) || is_new);
}

/* Return whether the sender's cluster was created with this node's options. */
static bool has_same_origin(const struct rejoin *rejoin, const struct control_hello *hello)
{
    const struct options *options = &rejoin->env->options;
    uint32_t partitions = identity_find_partitions(rejoin->identity, hello->bootstrap_hash);

    return partitions == options->partitions ||
           (partitions != 0 && identity_has_default_partitions(options));
}

bool rejoin_is_candidate(const struct rejoin *rejoin, const struct control_hello *hello)
{
    const struct options *options = &rejoin->env->options;

    ASSERT(hello->bootstrap_hash.size == sizeof(rejoin->identity->bootstrap_hash));
    return may_rejoin(rejoin) && hello->phase == PHASE_SERVING && hello->cluster_id.size > 0 &&
           has_same_origin(rejoin, hello) &&
           bytes_equal(hello->cluster_name, bytes_of(options->cluster_name)) &&
           !bytes_equal(hello->node_name, bytes_of(options->node_name));
}

/* A member's client address is unreachable if it is a loopback address on another machine. */
static bool is_reachable(const char *client_address, const char *remote_address)
{
    char client_host[128], remote_host[128];
    uint16_t port;

    return address_parse(client_address, client_host, &port) &&
           address_parse(remote_address, remote_host, &port) &&
           (!address_is_loopback(client_host) || address_is_loopback(remote_host));
}

void rejoin_on_authenticated(struct rejoin *rejoin, const struct control_hello *hello,
                             const char *remote_address)
{
    struct bytes client = hello->advertise[ADDRESS_CLIENT];
    int name_size = (int)MIN(hello->node_name.size, (size_t)63);
    char address[128] = "";

    ASSERT(hello->phase == PHASE_SERVING);
    if (!may_rejoin(rejoin)) {
        return; /* Another member has restored this node's identity in the meantime. */
    }
    memcpy(address, client.data, MIN(client.size, sizeof(address) - 1));
    bool reachable = is_reachable(address, remote_address);
    if (!is_empty(rejoin) || !reachable) {
        node_env_fatal(
            rejoin->env,
            "%.*s knows this node as a member of its cluster, so this node's data "
            "directory must have been lost. To rejoin, use another, empty data-dir, the old "
            "node-name and the old peer-listen: ringfort join %s%s",
            name_size, hello->node_name.data, reachable ? address : "HOST:PORT",
            is_empty(rejoin) ? ""
                             : ". The current data was written after the loss; to keep "
                               "it as a separate cluster, start this node again");
        return;
    }
    node_env_log(rejoin->env, LOG_WARNING,
                 "%.*s knows this node as a member of its cluster, so this node's data directory "
                 "must have been lost: rejoining the cluster and catching up from the other nodes",
                 name_size, hello->node_name.data);
    node_env_effect(rejoin->env, EFFECT_REJOIN)->rejoin.address =
        node_env_copy_text(rejoin->env, address);
}
