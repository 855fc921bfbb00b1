#include "node/cluster/removed.h"

#include "config/address.h"

#include <string.h>

enum { LINGER_MS = 5000 };

/* Return whether the sender is empty, and has the name and the address of a current member. */
static bool is_emptied_member(const struct removed *removed, const struct control_hello *hello)
{
    int index = member_table_find(removed->members, hello->node_name);

    return hello->cluster_id.size == 0 && index >= 0 &&
           !member_table_has_left(removed->members, (uint16_t)index) &&
           bytes_equal(hello->advertise[ADDRESS_PEER],
                       bytes_of(removed->members->items[index].address));
}

void removed_notify(struct removed *removed, struct connection *connection,
                    const struct control_hello *hello)
{
    struct bytes name = hello->node_name;
    struct bytes client = bytes_of(node_env_address(removed->env, ADDRESS_CLIENT));
    bool is_listed = is_emptied_member(removed, hello);

    ASSERT(connection->state == CONNECTION_GREETED);
    if (!is_listed && !split_on_former_member(removed->split, name, hello->configuration)) {
        node_env_log(removed->env, LOG_WARNING, "refused %.*s at %s: it has left the cluster",
                     (int)MIN(name.size, (size_t)63), name.data, connection->address);
    }
    link_send_control(removed->links, connection,
                      (struct control){.type = WIRE_REMOVED, .removed = {name, client, is_listed}});
    link_close(removed->links, connection);
}

void removed_fail(struct removed *removed, struct bytes client_address)
{
    const struct options *options = &removed->env->options;
    char address[128] = "", host[128];
    uint16_t port;

    removed->stop_at_ns = node_env_after_ns(removed->env, LINGER_MS); /* For removed_has_left. */
    if (client_address.size > 0 && client_address.size < sizeof(address)) {
        memcpy(address, client_address.data, client_address.size);
    }
    node_env_fatal(
        removed->env,
        "node '%s' has left this cluster or was removed from it. Keep %s until you know that the "
        "cluster has all data, because a removed node hands nothing off. To use this machine "
        "again, add it as a new node, under this or another name, and give it an empty data-dir of "
        "its own: ringfort join %s --node-name NAME --data-dir DIRECTORY",
        options->node_name, options->data_dir,
        address_parse(address, host, &port) ? address : "HOST:PORT");
}

bool removed_has_handed_off(const struct removed *removed)
{
    for (uint32_t p = 0; p < removed->topology->latest.partitions_count; p++) {
        if (configured_set_has(topology_complete_replicas(removed->topology, p),
                               removed->members->self)) {
            return false;
        }
    }
    return true;
}

void removed_on_left(struct removed *removed)
{
    ASSERT(removed->members->items[removed->members->self].status >= MEMBER_LEAVING);
    if (removed->stop_at_ns == 0) {
        node_env_log(removed->env, LOG_INFO, "this node has left the cluster and will stop; %s",
                     removed_has_handed_off(removed)
                         ? "it holds no partitions, and "
                           "its data directory can be deleted"
                         : "it has not seen the end of its handoff, so keep its data directory "
                           "until you know that the cluster has all data");
        removed->stop_at_ns = node_env_after_ns(removed->env, LINGER_MS);
    }
}

void removed_on_expelled(struct removed *removed, struct bytes client_address)
{
    enum member_status status = removed->topology->latest.members[removed->members->self].status;

    if (status == MEMBER_LEAVING || status == MEMBER_GONE) {
        removed_on_left(removed); /* Another member has learned the final configuration first. */
    } else if (removed->env->state != NODE_STOPPED) {
        removed_fail(removed, client_address);
    }
}

void removed_on_notice(struct removed *removed, struct connection *connection,
                       const struct control *control)
{
    if (!bytes_equal(control->removed.name, bytes_of(removed->env->options.node_name))) {
        link_close_malformed(removed->links, connection, control->type);
    } else if (split_is_recovered(removed->split, connection->member)) {
        split_on_rejected(removed->split, connection, true /* is_lost */);
    } else if (control->removed.is_listed &&
               rejoin_on_listed(removed->rejoin, connection,
                                bytes_of(member_table_name(removed->members, connection->member)),
                                control->removed.client_address)) {
        link_close(removed->links, connection);
    } else {
        removed_on_expelled(removed, control->removed.client_address);
    }
}

bool removed_should_stop(const struct removed *removed)
{
    return removed->stop_at_ns != 0 && removed->env->now.ns >= removed->stop_at_ns;
}

bool removed_has_left(const struct removed *removed)
{
    return removed->stop_at_ns != 0;
}
