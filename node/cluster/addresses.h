/* node/cluster/addresses.h - learns and stores where the other members listen.
 *
 * The configuration has the address with which a node became a member. A member announces its
 * current one in every HELLO and gossip probe. Once that differs, it is stored, because after all
 * members have moved, no configured address leads anywhere. node/peer/link.h tries each address of
 * a member in turn, so an outdated one costs only a dial.
 *
 *     "address" | member u16  ->  the configuration that admitted the member u64 | host:port */
#pragma once

#include "node/identity/durability_check.h"

/* The caller sets all fields. */
struct addresses {
    struct node_env *env;
    const struct member_table *members;
    struct links *links;
    struct durability *durability;
};

/* Give the links the addresses in `initial-members`, which is all that the option supplies once a
 * configuration is stored. An entry stands for all members of its host. An entry that names no
 * member is ignored: that node may have left long ago, or have yet to join. */
void addresses_use_listed(struct addresses *addresses);
/* Return whether a meta record of this name belongs to the module. */
bool addresses_is_record(struct bytes name);
/* Load such a record. It is ignored if it is malformed, or is that of a former member. */
void addresses_load(struct addresses *addresses, struct bytes name, struct bytes value);
/* Store the peer address that `member` announces, and dial it there from now on. A malformed
 * address is ignored. */
void addresses_on_announced(struct addresses *addresses, uint16_t member, struct bytes address);
