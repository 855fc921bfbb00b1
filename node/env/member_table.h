/* node/env/member_table.h - the names, addresses and node ids of the cluster's members.
 *
 * A member's index is the same on every node. The initial members come first, sorted by name. A
 * later member gets a new index or that of a former member. Other modules keep their per-member
 * state in arrays with the same index, and reset an entry when its index passes to a new member
 * (topology_events). Whatever names a third member on the wire or on disk includes `admitted`. */
#pragma once

#include "config/options.h"
#include "ring/membership/configuration.h"

enum { NODE_ID_SIZE = 16 };

/* A node's progress in bootstrapping the cluster. The values appear on the wire and on disk. */
enum bootstrap_phase {
    PHASE_EMPTY,   /* The node knows no cluster id. */
    PHASE_STORED,  /* The cluster id and all node ids are durable on the node. */
    PHASE_SERVING, /* All members have stored them. */
};

struct member_entry {
    struct ring_member ring;
    enum member_status status;
    uint64_t admitted; /* As in struct configured_member. */
    char address[128]; /* The configured peer address. */
    uint8_t id[NODE_ID_SIZE];
    bool id_known;
    bool id_final; /* The id is part of the stored cluster, so a handshake cannot change it. */
};

struct member_table {
    uint16_t count;
    uint16_t self; /* The index of this node. */
    struct member_entry items[CONFIGURATION_MEMBERS_MAX];
};

/* Fill a zeroed table from `initial-members`. Without that option, the only member is this node,
 * at `own_address`. */
void member_table_init(struct member_table *table, const struct options *options,
                       const char *own_address);
/* Replace the entries with the members of `configuration`, in which this node has index `self`. */
void member_table_assign(struct member_table *table, const struct configuration *configuration,
                         uint16_t self);
/* Record the node id of a member. */
void member_table_set_id(struct member_table *table, uint16_t index,
                         const uint8_t id[NODE_ID_SIZE]);
/* Mark the ids of all members, which must be known, as final. */
void member_table_finalize_ids(struct member_table *table);
/* Return the index of the member with this name, or -1. */
int member_table_find(const struct member_table *table, struct bytes name);
/* Return the name of a member. */
const char *member_table_name(const struct member_table *table, uint16_t index);
/* Return whether a member has left the cluster. */
bool member_table_has_left(const struct member_table *table, uint16_t index);
/* Return whether a member has not left and is not a router. */
bool member_table_stores(const struct member_table *table, uint16_t index);

/* Return whether `index` is a member other than this node. */
static inline bool member_table_is_peer(const struct member_table *table, unsigned index)
{
    return index < table->count && index != table->self;
}
