/* node/cluster/removed.c - a node that the cluster has let go while it was down, and that does not
 * know.
 *
 * It starts as if nothing had been, and the others dial it no more. So it dials them, also those
 * who would dial it: after KNOCK_MS without a word from them. They let it prove who it is, say GONE
 * and close; anybody else who knocks is dialed anyway and just closed. A name never returns
 * (ring/configuration.h), so that one member's word is enough.
 *
 * Who has been told of a twin (node/identity/duplicate.c) knocks at once, so that all members know
 * of both. */
#include "node/config/address.h"
#include "node/env/state.h"

#include <string.h>

enum {
    KNOCK_MS = 500,
    GONE_MS = 5000, /* So long a node that has left answers those who ask whether it has. */
};

bool gone_knocks(const struct node *node, uint16_t index)
{
    uint64_t from_ns = MAX(node->members[index].changed_ns, node->memory.hear_until_ns);

    ASSERT(index < node->self);
    return node->now.ns >= from_ns + (uint64_t)KNOCK_MS * 1000000 ||
           node->now.ns < node->memory.twin_until_ns;
}

bool gone_is_knock(const struct node *node, const struct connection *connection, uint16_t index)
{
    return !connection->dialed && index > node->self && node->members[index].status != MEMBER_GONE;
}

void gone_tell(struct node *node, struct connection *connection)
{
    const struct options *options = &node->options;
    const char *address =
        options->advertise_client[0] != '\0' ? options->advertise_client : options->client_listen;

    node->strangers++;
    node_log(node, LOG_WARNING, "refused %s at %s: it has left the cluster, and is told so",
             node->members[connection->member].ring.name, connection->address);
    peers_send_frame(node, connection, WIRE_GONE, bytes_of(address));
    peers_close(node, connection, true);
}

void gone_fatal(struct node *node, struct bytes member)
{
    char address[128] = "", host[128];
    uint16_t port;

    if (member.size > 0 && member.size < sizeof(address)) {
        memcpy(address, member.data, member.size);
    }
    node_fatal(node,
               "node '%s' has left this cluster, or was removed from it: what %s holds counts no "
               "more. To bring this machine back, have it taken in as a new node, with another "
               "name and an empty data-dir: ringfort join %s --node-name NAME --data-dir DIRECTORY",
               node->options.node_name, node->options.data_dir,
               address_parse(address, host, &port) ? address : "HOST:PORT");
}

void gone_in_order(struct node *node)
{
    struct topology *topology = &node->topology;

    if (topology->gone_at_ns == 0) {
        node_log(node, LOG_INFO,
                 "this node has left the cluster: it owns nothing any more, stops, "
                 "and its data directory can be deleted");
        topology->gone_at_ns = node->now.ns + (uint64_t)GONE_MS * 1000000;
    }
}

void gone_on_told(struct node *node, struct bytes member)
{
    enum member_status status = node->topology.known.members[node->self].status;

    if (status == MEMBER_LEAVING || status == MEMBER_GONE) {
        gone_in_order(node); /* Who says so has only learnt it first. */
    } else {
        gone_fatal(node, member);
    }
}
