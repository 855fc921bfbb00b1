/* redis/command/admin/users.h - changes the catalog of users and settings, and applies the users.
 *
 *     ACL SETUSER --> reserve a version --> change the catalog --> users_install, on every node
 *                                                  |
 *                                                  +--> reply, once a majority has stored it
 *
 * Each node has a copy of the catalog (redis/acl/catalog.h), and node/cluster/user_replication.h
 * orders concurrent changes. Below feature level 4, a transaction on a record of an internal
 * database orders them instead, as in version 2.3. Passwords are hashed first. Pure. */
#pragma once

#include "redis/session/env.h"

struct data_call;

/* ACL SETUSER name [rule ...] and ACL DELUSER name ...: change the users of the cluster. Reply with
 * OK, or with the number of deleted users. An invalid rule or the deletion of "default" is an error
 * and changes nothing, as do -LOADING, -TRYAGAIN and -MISCONF. -UNCERTAIN is possible, and is also
 * the reply to a revocation that a member with a quorum database has not confirmed. */
enum run run_acl_change(struct invocation *in);
/* The transaction of run_acl_change and users_change_settings. Its reply is a bulk string of the
 * number of deleted users (u32) and the new catalog, or an error. */
void apply_catalog_change(struct data_call *call);

struct settings_change {
    /* Checked names, each with its value for CONFIG SET, and alone for RF.CONFIG RESET. */
    const struct bytes *words;
    uint32_t words_count;
    bool resets;          /* The change is that of RF.CONFIG RESET. */
    const char *password; /* If not NULL: the only password of "default", or "" for none. */
    /* The part of the command that concerns only this node. Unless it is empty, it is passed to
     * `apply_local` once the catalog has changed. */
    struct bytes local;
    void (*apply_local)(struct clients *clients, struct bytes local);
};

/* Return true if the catalog can be changed now. Otherwise reply with -TRYAGAIN. */
bool users_check_cluster(struct invocation *in);
/* Return true if "default" may come to need a password (config/secret.h). Otherwise reply with an
 * error. */
bool users_check_secret(struct invocation *in);
/* Carry out the part of CONFIG SET or RF.CONFIG RESET that concerns the cluster, and reply like ACL
 * SETUSER. `change` is borrowed for this call. */
enum run users_change_settings(struct invocation *in, const struct settings_change *change);

/* Apply a catalog to this node. Close the connections of deleted and disabled users, and those that
 * subscribe, block or monitor without permission. Return false if the catalog is malformed. */
MUST_CHECK bool users_install(struct clients *clients, struct bytes catalog);
/* Close the connections that a node with USERS_UNCONFIRMED would not admit: those of users other
 * than "default", unless they belong to a subcommand, and all subscribers and monitors. */
void users_expire(struct clients *clients);
