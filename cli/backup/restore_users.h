/* cli/backup/restore_users.h - gives a cluster the users of a snapshot.
 *
 * A snapshot can have a password that has leaked since, or a user that was deleted. By default a
 * user is therefore created only if nothing suggests that: the cluster is another one, it lacks the
 * user, and the latest snapshot has the same rules. The user `default` and the user that runs the
 * restore always keep their rules, so that the operator is not locked out. */
#pragma once

#include "base/arena.h"
#include "cli/bulk/loader.h"

/* Which users or function libraries are written. */
enum restore_mode {
    RESTORE_DEFAULT,
    RESTORE_NONE,
    RESTORE_MISSING, /* Those that the cluster lacks. */
    RESTORE_REPLACE, /* Also those that it has. */
};

/* The bytes are borrowed. */
struct restore_users_options {
    enum restore_mode mode;
    struct bytes users;        /* The lines of RF.USERS in the snapshot. */
    struct bytes latest_users; /* Those in the latest snapshot; empty if it cannot be read. */
    bool is_same_cluster;      /* The snapshot is from this cluster, or may be. */
    const char *own_name;      /* The user that runs the restore, or NULL. */
    bool is_in_use;            /* By default, the users that the cluster lacks are only named. */
    bool is_backup;            /* The users are from a backup, and not from a migration. */
    bool is_plan;              /* Nothing is written. */
};

/* Write the users, print what happens to each, and return how many were written. Failures are
 * reported through the loader. */
uint64_t restore_users(struct loader *loader, const struct restore_users_options *options);
/* Set `*mode` to the value of `flag`, unless `text` is NULL. Return false after printing an error.
 */
MUST_CHECK bool restore_parse_mode(const char *subcommand, const char *flag, const char *text,
                                   enum restore_mode *mode);
/* Return a copy of a name from a backup that is safe to print. */
const char *restore_printable(struct bytes name, struct arena *arena);
