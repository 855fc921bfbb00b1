#include "redis/acl/catalog.h"

#include "base/hash.h"
#include "config/cluster_settings.h"
#include "redis/acl/selector.h"

#define DEFAULT_NAME BYTES_LITERAL("default")

enum { VERSION_SIZE = 8 };

struct entry {
    struct bytes name, definition;
};

/* ---- The encoding ---- */

/* Return a reader at the first entry, and the settings in `*settings`. */
static struct reader open_catalog(struct bytes catalog, struct bytes *settings)
{
    struct reader in = reader_of(catalog.size == 0 ? catalog : acl_skip(catalog, VERSION_SIZE));

    *settings = catalog.size == 0 ? catalog : reader_sized(&in);
    return in;
}

static struct reader entries_of(struct bytes catalog)
{
    struct bytes settings;

    return open_catalog(catalog, &settings);
}

struct bytes acl_catalog_settings(struct bytes catalog)
{
    struct bytes settings;

    (void)open_catalog(catalog, &settings);
    return settings;
}

bool acl_catalog_has_entries(struct bytes catalog)
{
    struct reader in = entries_of(catalog);

    return reader_left(&in) > 0;
}

/* Append everything before the entries, with version 0. */
static void put_head(struct buf *out, struct bytes settings)
{
    buf_put_be64(out, 0);
    buf_put_sized(out, settings);
}

/* Give the complete catalog in `out` the version that follows that of `base`. */
static void set_version(struct buf *out, struct bytes base)
{
    be32_set(out->data, (uint32_t)(acl_catalog_version(base) >> 32) + 1);
    be32_set(out->data + 4, (uint32_t)hash_xxh3(acl_skip(buf_bytes(out), VERSION_SIZE)));
}

static bool next_entry(struct reader *in, struct entry *entry)
{
    if (reader_left(in) == 0) {
        return false;
    }
    entry->name = reader_sized(in);
    entry->definition = reader_sized(in);
    return !in->failed;
}

static void put_entry(struct buf *out, struct entry entry)
{
    buf_put_sized(out, entry.name);
    buf_put_sized(out, entry.definition);
}

static bool find(struct bytes catalog, struct bytes name, struct entry *entry)
{
    for (struct reader in = entries_of(catalog); next_entry(&in, entry);) {
        if (bytes_equal(entry->name, name)) {
            return true;
        }
    }
    return false;
}

bool acl_catalog_is_valid(struct bytes catalog)
{
    struct entry entry;

    if (catalog.size < VERSION_SIZE) {
        return catalog.size == 0;
    }
    struct reader in = entries_of(catalog);
    while (next_entry(&in, &entry)) {
        if (entry.name.size > ACL_NAME_MAX || acl_has_spaces(entry.name) ||
            (entry.definition.size == 0 && bytes_equal(entry.name, DEFAULT_NAME))) {
            return false;
        }
    }
    return reader_done(&in) && cluster_settings_are_valid(acl_catalog_settings(catalog));
}

uint64_t acl_catalog_version(struct bytes catalog)
{
    return catalog.size == 0 ? 0 : be64_at(catalog.data);
}

/* ---- The configuration and the catalog together ---- */

static struct bytes configured_of(const struct acl *acl)
{
    return buf_bytes(&acl_sources(acl)->configured);
}

void acl_catalog_init(struct acl *acl)
{
    struct buf *configured = &acl_sources(acl)->configured;

    put_head(configured, (struct bytes){NULL, 0});
    LIST_FOR (item, acl_users(acl)) {
        const struct acl_user *user = CONTAINER_OF(item, struct acl_user, link);
        put_entry(configured, (struct entry){user->name, buf_bytes(&user->definition)});
    }
}

struct bytes acl_catalog_installed(const struct acl *acl)
{
    return buf_bytes(&acl_sources(acl)->catalog);
}

bool acl_catalog_has(const struct acl *acl, struct bytes name)
{
    struct entry entry;

    return find(acl_catalog_installed(acl), name, &entry);
}

static bool is_open(struct bytes definition)
{
    return bytes_starts_with(definition, BYTES_LITERAL("on nopass"));
}

/* Return the definition that a user has under `catalog`. It is empty if there is no such user. */
static struct bytes definition_of(const struct acl *acl, struct bytes catalog, struct bytes name)
{
    struct entry entry, configured;
    bool is_configured = find(configured_of(acl), name, &configured);

    if (find(catalog, name, &entry) &&
        !(bytes_equal(name, DEFAULT_NAME) && is_open(entry.definition) &&
          !is_open(configured.definition))) {
        return entry.definition;
    }
    return is_configured ? configured.definition : (struct bytes){NULL, 0};
}

bool acl_catalog_is_open(const struct acl *acl, struct bytes catalog)
{
    return is_open(definition_of(acl, catalog, DEFAULT_NAME));
}

bool acl_catalog_overrides(const struct acl *acl, struct bytes name)
{
    struct entry configured;

    return find(configured_of(acl), name, &configured) &&
           !bytes_equal(configured.definition,
                        definition_of(acl, acl_catalog_installed(acl), name));
}

/* ---- Changes ---- */

static bool may_be_dropped(const struct acl *acl, struct entry entry)
{
    struct entry configured;

    return entry.definition.size == 0 && !find(configured_of(acl), entry.name, &configured);
}

/* Append the entries of `base`, except that of `changed`, and then `changed`. The entry of a
 * deleted user matters only if some node's configuration defines the user. Those that this node's
 * configuration does not define are therefore kept only up to a limit. */
static void put_changed(const struct acl *acl, struct bytes base, struct entry changed,
                        struct buf *out)
{
    uint32_t deleted_count = 0;
    struct entry entry;

    for (struct reader in = entries_of(base); next_entry(&in, &entry);) {
        deleted_count += may_be_dropped(acl, entry);
    }
    put_head(out, acl_catalog_settings(base));
    for (struct reader in = entries_of(base); next_entry(&in, &entry);) {
        if (deleted_count > ACL_USERS_MAX && may_be_dropped(acl, entry)) {
            deleted_count--;
        } else if (!bytes_equal(entry.name, changed.name)) {
            put_entry(out, entry);
        }
    }
    put_entry(out, changed);
    set_version(out, base);
}

void acl_catalog_set_settings(struct bytes base, struct bytes settings, struct buf *next)
{
    struct reader in = entries_of(base);

    if (bytes_equal(settings, acl_catalog_settings(base))) {
        buf_put_bytes(next, base);
        return;
    }
    put_head(next, settings);
    buf_put_bytes(next, reader_bytes(&in, reader_left(&in)));
    set_version(next, base);
}

void acl_catalog_set_version(struct bytes base, uint64_t version, struct buf *next)
{
    struct reader in = entries_of(base);

    put_head(next, acl_catalog_settings(base));
    buf_put_bytes(next, reader_bytes(&in, reader_left(&in)));
    be64_set(next->data, version);
}

static uint32_t count_users(struct bytes catalog)
{
    struct entry entry;
    uint32_t count = 0;

    for (struct reader in = entries_of(catalog); next_entry(&in, &entry);) {
        count += entry.definition.size > 0;
    }
    return count;
}

bool acl_catalog_set_user(const struct acl *acl, struct bytes base, const struct bytes *argv,
                          uint32_t argc, struct buf *next, struct buf *error)
{
    struct bytes name = argv[0], old = definition_of(acl, base, name);

    if (old.size == 0 && count_users(base) >= ACL_USERS_MAX) {
        buf_printf(error, "the limit of %d users is reached", ACL_USERS_MAX);
        return false;
    }
    struct acl *scratch = acl_new(acl_default(acl)->table, "");
    if (old.size > 0) {
        (void)acl_define_user(scratch, name, old);
    }
    bool is_valid = acl_set_user(scratch, name, argv + 1, argc - 1, error);
    if (is_valid) {
        struct entry entry = {name, buf_bytes(&acl_find(scratch, name)->definition)};
        put_changed(acl, base, entry, next);
        is_valid = bytes_equal(definition_of(acl, buf_bytes(next), name), entry.definition);
        buf_printf(error, is_valid ? ""
                                   : "the user default must have a password or be off, because "
                                     "requirepass or users-file says so");
    }
    acl_free(scratch);
    return is_valid;
}

uint32_t acl_catalog_delete_users(const struct acl *acl, struct bytes base,
                                  const struct bytes *names, uint32_t count, struct buf *next)
{
    uint32_t deleted_count = 0;

    buf_put_bytes(next, base);
    for (uint32_t i = 0; i < count; i++) {
        ASSERT(!bytes_equal(names[i], DEFAULT_NAME));
        if (definition_of(acl, buf_bytes(next), names[i]).size > 0) {
            struct buf before = *next;
            buf_init(next, before.size_max);
            put_changed(acl, buf_bytes(&before), (struct entry){.name = names[i]}, next);
            buf_release(&before);
            deleted_count++;
        }
    }
    return deleted_count;
}

/* ---- Installing ---- */

/* Give each user that `source` names the definition that it has under the installed catalog. */
static void define_users(struct acl *acl, struct bytes source,
                         const struct acl_catalog_events *events)
{
    struct entry entry;

    for (struct reader in = entries_of(source); next_entry(&in, &entry);) {
        struct bytes definition = definition_of(acl, acl_catalog_installed(acl), entry.name);
        const struct acl_user *user = definition.size == 0 ? NULL : acl_find(acl, entry.name);
        if (definition.size > 0 &&
            (user == NULL || !bytes_equal(buf_bytes(&user->definition), definition))) {
            events->changed(events->context, acl_define_user(acl, entry.name, definition));
        }
    }
}

void acl_catalog_install(struct acl *acl, struct bytes catalog,
                         const struct acl_catalog_events *events)
{
    struct buf *installed = &acl_sources(acl)->catalog;
    struct buf before = *installed;
    struct entry entry;

    /* Only the users that one of the two catalogs names can change. The configuration may have
     * thousands of others. */
    buf_init(installed, SIZE_MAX);
    buf_put_bytes(installed, catalog);
    LIST_FOR_SAFE (item, after, acl_users(acl)) {
        struct acl_user *user = CONTAINER_OF(item, struct acl_user, link);
        if ((find(catalog, user->name, &entry) || find(buf_bytes(&before), user->name, &entry)) &&
            definition_of(acl, catalog, user->name).size == 0) {
            events->removing(events->context, user);
            acl_remove(acl, user);
        }
    }
    define_users(acl, catalog, events);
    define_users(acl, buf_bytes(&before), events);
    buf_release(&before);
}

void acl_catalog_configure_password(struct acl *acl, const char *password)
{
    struct buf *configured = &acl_sources(acl)->configured;
    struct acl *scratch = acl_new(acl_default(acl)->table, "");
    struct buf before = *configured;

    (void)acl_define_user(scratch, DEFAULT_NAME,
                          definition_of(acl, (struct bytes){NULL, 0}, DEFAULT_NAME));
    acl_set_password(scratch, password);
    buf_init(configured, SIZE_MAX);
    put_changed(scratch, buf_bytes(&before),
                (struct entry){DEFAULT_NAME, buf_bytes(&acl_default(scratch)->definition)},
                configured);
    buf_release(&before);
    acl_free(scratch);
    (void)acl_define_user(acl, DEFAULT_NAME,
                          definition_of(acl, acl_catalog_installed(acl), DEFAULT_NAME));
}
