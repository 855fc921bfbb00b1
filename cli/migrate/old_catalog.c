/* cli/migrate/old_catalog.c - the users and settings that an old cluster has stored. */
#include "cli/migrate/old_catalog.h"

#include "cli/backup/restore_users.h"
#include "cli/backup/settings.h"
#include "config/cluster_settings.h"
#include "node/io/datadir.h"
#include "redis/acl/describe.h"

#include <stdio.h>

static struct bytes read_field(struct reader *in)
{
    return reader_bytes(in, (size_t)reader_varint(in));
}

/* Return the entries of a catalog as the lines of RF.USERS. */
static struct bytes read_users(struct reader *in, struct arena *arena)
{
    struct buf lines;

    buf_init(&lines, SIZE_MAX);
    while (!in->failed && reader_left(in) > 0) {
        const struct bytes name = read_field(in);
        const struct bytes rules = read_field(in);
        if (rules.size == 0) {
            continue; /* The user was deleted. */
        }
        buf_put_bytes(&lines, BYTES_LITERAL("user "));
        buf_put_bytes(&lines, name);
        buf_put_u8(&lines, ' ');
        const struct acl_user user = {
            .definition = {.data = (uint8_t *)rules.data, .size = rules.size}};
        acl_describe_rules(&user, true /* with_limits */, &lines);
        buf_put_u8(&lines, '\n');
    }
    const struct bytes users = arena_copy_bytes(arena, buf_bytes(&lines));
    buf_release(&lines);
    return users;
}

/* Return the settings that are carried over. Version 1.0 has accepted and ignored maxmemory, with
 * which the new cluster would evict keys. */
static struct bytes select_settings(struct bytes list, struct arena *arena)
{
    struct reader in = reader_of(list);
    struct buf selected;

    buf_init(&selected, SIZE_MAX);
    for (struct cluster_setting setting; cluster_settings_next(&in, &setting);) {
        if (settings_has(setting.name) && !bytes_equal(setting.name, BYTES_LITERAL("maxmemory"))) {
            cluster_settings_set(&selected, setting.name, &setting.value);
        } else {
            printf("The setting %s is not carried over.\n", restore_printable(setting.name, arena));
        }
    }
    const struct bytes result = arena_copy_bytes(arena, buf_bytes(&selected));
    buf_release(&selected);
    return result;
}

bool old_catalog_read(const struct old_cluster *cluster, struct arena *arena,
                      struct manifest *manifest)
{
    const struct old_store *owner = NULL;
    struct reader latest = {0};
    uint64_t latest_version = 0;

    for (unsigned i = 0; i < cluster->count; i++) {
        const struct old_store *store = cluster->nodes[i].store;
        struct bytes catalog;
        if (!old_store_get(store, OLD_FAMILY_META, BYTES_LITERAL("users"), arena, &catalog)) {
            return old_store_refuse_damage(store, "the catalog of users");
        }
        struct reader in = reader_of(catalog);
        uint64_t version = reader_be64(&in);
        if (version > latest_version) {
            owner = store;
            latest = in;
            latest_version = version;
        }
    }
    if (owner == NULL) {
        return true;
    }
    const struct bytes settings =
        owner->format == DATADIR_FORMAT_OF_1_0 ? read_field(&latest) : (struct bytes){0};
    manifest->users = read_users(&latest, arena);
    if (latest.failed || !cluster_settings_are_valid(settings)) {
        return old_store_refuse_damage(owner, "the catalog of users");
    }
    manifest->fields[MANIFEST_TAG_SETTINGS] = select_settings(settings, arena);
    return true;
}
