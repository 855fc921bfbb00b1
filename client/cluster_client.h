/* client/cluster_client.h - the members of a cluster as a client sees them, and their connections.
 *
 * A backup's user may run only RF.SNAPSHOT, and a consumer of changes only RF.STATUS, so the list
 * can come from either reply. Adding a member invalidates the pointers to the others. */
#pragma once

#include "client/redis_client.h"

struct json_t;

struct cluster_member {
    char name[64], host[256];
    int port;                    /* 0 if the address is unknown. */
    bool is_self;                /* This member has supplied the list. */
    bool is_router;              /* Only RF.STATUS tells this. */
    struct redis_client *client; /* NULL while there is no connection. */
    bool is_usable;              /* The member has a connection, and has not been excluded. */
    struct buf unanswered;       /* The caller's byte for each request in flight, oldest first. */
    uint64_t round_trip_us;      /* Of the last probe. */
    char problem[256];           /* Why the member is not usable. */
};

/* A client starts zeroed, except for `options`, whose strings are borrowed. */
struct cluster_client {
    struct redis_client_options options;
    struct cluster_member *members;
    unsigned count;
    bool is_fixed;   /* The operator has listed the addresses, so a probe learns no others. */
    bool is_refused; /* A member has refused the user, so another attempt is pointless. */
};

/* Close the connections, and empty the list. The client can be used again. */
void cluster_client_release(struct cluster_client *cluster);
/* Add a member without a connection, and return it. The strings are copied. */
struct cluster_member *cluster_client_add(struct cluster_client *cluster, const char *name,
                                          const char *host, int port);
/* Add the addresses in HOST:PORT,HOST:PORT... If the list is malformed, return false after printing
 * an error about the --nodes of `subcommand`. */
MUST_CHECK bool cluster_client_add_nodes(struct cluster_client *cluster, const char *nodes,
                                         const char *subcommand);
/* Add the members in a parsed reply to RF.STATUS JSON (client/fields.h). */
void cluster_client_add_status(struct cluster_client *cluster, const struct json_t *status);
/* Add the members in a reply to RF.SNAPSHOT MEMBERS. Return false if the reply is
 * NULL, an error or a malformed array, of which some members may have been added. */
bool cluster_client_add_reply(struct cluster_client *cluster, const struct redisReply *reply);
/* Return the first member with this name, or NULL. */
struct cluster_member *cluster_client_find(const struct cluster_client *cluster, const char *name);

/* Connect to all members in parallel, and make them usable. The first read reports a failure. */
void cluster_client_connect(struct cluster_client *cluster);
/* Ask the listed members for RF.SNAPSHOT MEMBERS in parallel, connecting if necessary. Those that
 * reply within `timeout_ms` become usable, and update the list; the others are excluded. Start at
 * the index `first`, and return that of the first member that was added, and so not asked. */
unsigned cluster_client_probe(struct cluster_client *cluster, unsigned first, int timeout_ms);
/* Send the queued requests of all usable members, so that they work in parallel. The next read
 * reports a failure. */
void cluster_client_flush(struct cluster_client *cluster);
/* Return a member's `reply` if it has the hiredis `type`. Otherwise free it, exclude the member and
 * return NULL. If the reply is NULL, also close the connection. */
struct redisReply *cluster_client_check(struct cluster_client *cluster,
                                        struct cluster_member *member, struct redisReply *reply,
                                        int type);

/* Make a member unusable until the next probe. `problem` is copied. */
void cluster_member_exclude(struct cluster_member *member, const char *problem);
/* Close a member's connection, if it has one, and make it unusable. */
void cluster_member_disconnect(struct cluster_member *member);
