/* redis/acl/catalog.h - the catalog of the users and settings that belong to the whole cluster.
 *
 *     catalog   version u64 | settings | entry...
 *     entry     name | definition          these and the settings each as a varint size and bytes
 *
 * The settings (config/cluster_settings.h) are the result of CONFIG SET, and the entries that of
 * ACL SETUSER and DELUSER.
 *
 * A definition (acl.h) has password hashes but no passwords. An empty definition marks a deleted
 * user. The newest entry is last. The upper half of the version counts the changes, and the lower
 * half is a hash of the content, so that any two catalogs are ordered. From feature level 4, a
 * ballot (node/cluster/user_replication.h) replaces that version. The empty string is the catalog
 * with version 0.
 *
 * A node's users are those of its configuration, with the entries of the catalog taking precedence.
 * As an exception, the catalog cannot open a "default" that the configuration has closed. Pure. */
#pragma once

#include "redis/acl/acl.h"

/* What acl_catalog_install reports before it returns. */
struct acl_catalog_events {
    void *context;
    /* The user's rules have changed. */
    void (*changed)(void *context, const struct acl_user *user);
    /* The user is about to be freed. */
    void (*removing)(void *context, const struct acl_user *user);
};

/* Record the current users of `acl` as those of the configuration. Call once, before any other
 * function that takes an acl. */
void acl_catalog_init(struct acl *acl);
/* Return true if `catalog` is well formed. All other functions require this. */
bool acl_catalog_is_valid(struct bytes catalog);
/* Return the version of a catalog. */
uint64_t acl_catalog_version(struct bytes catalog);
/* Return the settings of a catalog, which point into it. */
struct bytes acl_catalog_settings(struct bytes catalog);
/* Return true if a catalog defines or deletes any user. */
bool acl_catalog_has_entries(struct bytes catalog);
/* Return the catalog that was installed last. It is valid until the next installation. */
struct bytes acl_catalog_installed(const struct acl *acl);
/* Return true if the installed catalog has an entry for `name`. */
bool acl_catalog_has(const struct acl *acl, struct bytes name);
/* Return true if "default" is on and needs no password under `catalog`. */
bool acl_catalog_is_open(const struct acl *acl, struct bytes catalog);
/* Return true if the configuration defines `name` and the installed catalog replaces it. */
bool acl_catalog_overrides(const struct acl *acl, struct bytes name);

/* Write to the empty buffer `next` the catalog that results from ACL SETUSER on `base`. `argv` is
 * the name and the rules. Return false with a message in `error` for the errors of acl_set_user,
 * and if the change would open a "default" that the configuration has closed. */
bool acl_catalog_set_user(const struct acl *acl, struct bytes base, const struct bytes *argv,
                          uint32_t argc, struct buf *next, struct buf *error);
/* Write to the empty buffer `next` the catalog that results from ACL DELUSER on `base`, and return
 * the number of deleted users. If that is 0, `next` equals `base`. No name may be "default". */
uint32_t acl_catalog_delete_users(const struct acl *acl, struct bytes base,
                                  const struct bytes *names, uint32_t count, struct buf *next);
/* Write to the empty buffer `next` the catalog that has the users of `base` and these settings. It
 * equals `base` if that has the same settings. */
void acl_catalog_set_settings(struct bytes base, struct bytes settings, struct buf *next);
/* Write to the empty buffer `next` the catalog that has the content of `base` and this version. */
void acl_catalog_set_version(struct bytes base, uint64_t version, struct buf *next);

/* Make the users of `acl` those of the configuration and of `catalog`, which is copied. */
void acl_catalog_install(struct acl *acl, struct bytes catalog,
                         const struct acl_catalog_events *events);
/* Change the password of "default" in the configuration, as `requirepass` does. */
void acl_catalog_configure_password(struct acl *acl, const char *password);
