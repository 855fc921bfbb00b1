/* node/cluster/initial_members.c - `initial-members` of a cluster whose members have changed since.
 *
 * What it and n, r, w, partitions say was for the beginning: what was agreed since counts. But it
 * says where members listen, and when all addresses change at once nothing else can. So it may name
 * members that joined later, and is then one line for every node. */
#include "node/env/state.h"

#include <string.h>

bool formed_is_known(struct node *node, const struct configuration *known)
{
    for (unsigned i = 0; i < node->options.members_count; i++) {
        if (configuration_find(known, node->options.members[i].name) < 0) {
            return false;
        }
    }
    if (node->options.members_count > 0 && memcmp(known->genesis, node->genesis, 16) != 0) {
        node_log(node, LOG_INFO,
                 "initial-members, n, r, w or partitions are not those that the cluster was formed "
                 "with: only the addresses count, the rest is as its members have agreed since");
    }
    return true;
}

void formed_addresses(struct node *node)
{
    for (unsigned i = 0; i < node->options.members_count; i++) {
        const struct options_member *told = &node->options.members[i];
        int index = configuration_find(&node->topology.known, told->name);
        ASSERT(index >= 0);
        struct node_member *member = &node->members[index];
        if (index != node->self && strcmp(member->address, told->address) != 0 &&
            strlen(told->address) < sizeof(member->moved)) {
            memcpy(member->moved, told->address, strlen(told->address) + 1);
        }
    }
}
