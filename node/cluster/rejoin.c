/* node/cluster/rejoin.c - a node that begins with an empty directory, and a cluster that knows it.
 *
 * Who has lost its directory asks its initial-members (form_on_form). It finds nobody where it had
 * begun alone, or where all of those have left. But today's members look for it: they knock by UDP
 * (gossip/gossip.c), and dial it (node/cluster/removed.c). So a store that is to be made of this
 * node alone opens its peer port, if that is free, and listens before it serves for the first time:
 *
 *     start --> 1.5 s without a datagram --> serves
 *                 | datagram: 8 s more
 *                 v
 *     a member of a cluster with our own beginning, which we do not know, says hello
 *     and proves that it knows the secret --> this process begins anew, as by `ringfort join`
 *
 * The default peer-listen, which no other machine reaches, is not worth that time: such a store
 * serves at once. Who has served may have acknowledged writes, and gives them up for nobody's word:
 * in its first minute it ends and says what can be done, later it only refuses the stranger. */
#include "node/env/state.h"

#include "gossip/datagram.h"
#include "node/config/address.h"

#include <string.h>

enum { KNOCKED_MS = 8000, YOUNG_MS = 60000 };

/* Nobody else is to be a member, and nothing says that we ever were one. Who ended before it had
 * become a store has not started yet. */
static bool is_first_start(const struct node *node)
{
    return (node->boot == 1 || node->phase == PHASE_EMPTY) && node->members_count == 1 &&
           node->topology.known.number == 1 && !node->memory.rebuilding && !node->memory.lost;
}

void known_listen(struct node *node)
{
    if (is_first_start(node) && node->port == PORT_CLOSED && node->options.peer_listen[0] != '\0') {
        node->port = PORT_ASKED;
        effect_add(node, EFFECT_PEER_LISTEN)->peer_listen.only_if_free = true;
    }
}

bool known_waits(const struct node *node)
{
    return is_first_start(node) && node->options.members_count == 0 &&
           (node->port == PORT_ASKED || node->port == PORT_OPEN) &&
           strcmp(node->options.peer_listen, OPTIONS_PEER_LISTEN) != 0;
}

/* This node does not know the cluster id yet, so the datagram may name any. */
static bool is_authentic(const struct node *node, struct bytes bytes)
{
    struct datagram_key key = {
        .secret = {node->options.secret, node->options.secret_size},
        .accept = {node->options.accept_secret, node->options.accept_secret_size},
    };
    struct datagram datagram;

    if (bytes.size < DATAGRAM_HEADER_SIZE) {
        return false;
    }
    memcpy(key.cluster_id, bytes.data + 4 /* The magic number. */, sizeof(key.cluster_id));
    return datagram_get(bytes, &key, &datagram) == OK;
}

void known_on_datagram(struct node *node, struct bytes bytes)
{
    if (node->state == NODE_FORMING && node->phase == PHASE_EMPTY && !node->knocked &&
        is_authentic(node, bytes)) {
        node->knocked = true;
        node->memory.hear_until_ns = node->now.ns + (uint64_t)KNOCKED_MS * 1000000;
    }
}

/* It has promised nothing to anybody. */
static bool has_nothing(const struct node *node)
{
    return node->state == NODE_FORMING && node->phase == PHASE_EMPTY && node->form_sequence == 0;
}

bool known_may_be(const struct node *node)
{
    for (uint16_t i = 0; i < node->members_count; i++) {
        if (node->members[i].connection != NULL) {
            return false; /* Who was told of with us is there, and tells us who we are. */
        }
    }
    bool young = node->state == NODE_SERVING && is_first_start(node) &&
                 node->now.ns < node->memory.hear_until_ns + (uint64_t)YOUNG_MS * 1000000;
    return node->topology.known.number == 1 && (has_nothing(node) || young);
}

/* Whether `client`, where a member that we know by `peer` serves clients, is there for us, too: who
 * serves its own machine only says so of a loopback address. */
static bool is_reached(const char *client, const char *peer)
{
    char client_host[128], peer_host[128];
    uint16_t port;

    return address_parse(client, client_host, &port) && address_parse(peer, peer_host, &port) &&
           (!address_is_loopback(client_host) || address_is_loopback(peer_host));
}

void known_begin_anew(struct node *node, const char *peer, struct bytes name, struct bytes client)
{
    char address[128] = "";
    int size = (int)MIN(name.size, (size_t)63);

    memcpy(address, client.data, MIN(client.size, sizeof(address) - 1));
    bool reached = is_reached(address, peer);
    if (!has_nothing(node) || !reached) {
        node_fatal(
            node,
            "%.*s knows this node as a member of its cluster, whose data directory must have "
            "been lost. To bring it back, start it with an empty data-dir, its old name and "
            "its old peer-listen: ringfort join %s%s",
            size, name.data, reached ? address : "HOST:PORT",
            has_nothing(node)
                ? ""
                : ". What it has now was written since the loss; to go on with that, as a "
                  "store of its own, just start this one again");
        return;
    }
    node_log(node, LOG_WARNING,
             "%.*s knows this node as a member of its cluster, whose data directory must have been "
             "lost: this node joins it again, and catches up from the others",
             size, name.data);
    effect_add(node, EFFECT_REJOIN)->rejoin.address =
        arena_copy(&node->step, address, strlen(address) + 1);
}
