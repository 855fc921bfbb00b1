#include "config/common_options.h"

#include "config/cluster_settings.h"

#include <string.h>

/* clang-format off */
#define DATABASE(i) "db." #i ".r", "db." #i ".w", "db." #i ".sloppy-quorum", "db." #i ".scope", \
    "db." #i ".maxmemory", "db." #i ".maxmemory-policy"

/* The cluster's configuration (ring/membership/configuration.h) has partitions, n, r, w and
 * consistency. */
static const char *const KEYS[] = {
    "cluster-name", "max-value-bytes", "scope", "sloppy-quorum", "notify-keyspace-events",
    "quorum-collection-max-bytes", "sentinel-master-names", "txn-token-ttl-s",
    "maxmemory", "maxmemory-policy",
    DATABASE(0), DATABASE(1), DATABASE(2), DATABASE(3), DATABASE(4), DATABASE(5), DATABASE(6),
    DATABASE(7), DATABASE(8), DATABASE(9), DATABASE(10), DATABASE(11), DATABASE(12), DATABASE(13),
    DATABASE(14), DATABASE(15),
};
/* clang-format on */

static_assert(ARRAY_COUNT(KEYS) <= 8 * sizeof(struct common_options_set), "each key has a bit");

const char *common_options_key(unsigned index)
{
    return index < ARRAY_COUNT(KEYS) ? KEYS[index] : NULL;
}

void common_options_describe(const struct options *options, struct buf *out)
{
    struct arena arena;

    arena_init(&arena, 1024);
    for (unsigned i = 0; i < ARRAY_COUNT(KEYS); i++) {
        const struct bytes value = bytes_of(options_get(options, KEYS[i], &arena));
        if (i == 0 || !bytes_equal(value, bytes_of(options_default(options_index(KEYS[i]))))) {
            cluster_settings_set(out, bytes_of(KEYS[i]), &value);
        }
    }
    arena_release(&arena);
}

struct bytes common_options_value(struct bytes list, const char *key)
{
    struct bytes value;

    return cluster_settings_find(list, bytes_of(key), &value)
               ? value
               : bytes_of(options_default(options_index(key)));
}

struct common_options_set common_options_compare(struct bytes list, struct bytes other)
{
    struct common_options_set set = {0};

    if (bytes_equal(list, other)) {
        return set;
    }
    for (unsigned i = 0; i < ARRAY_COUNT(KEYS); i++) {
        bool is_equal =
            bytes_equal(common_options_value(list, KEYS[i]), common_options_value(other, KEYS[i]));
        set.words[i / 64] |= (uint64_t)!is_equal << i % 64;
    }
    return set;
}

bool common_options_set_has(const struct common_options_set *set, unsigned index)
{
    ASSERT(index < ARRAY_COUNT(KEYS));
    return (set->words[index / 64] >> index % 64 & 1) != 0;
}

/* Return the database of db.N.r or db.N.w, or -1 for any other key. */
static int quorum_size_database(const char *key)
{
    const char *dot = strrchr(key, '.');
    int64_t database;

    return strncmp(key, "db.", 3) == 0 && strlen(dot) == 2 &&
                   bytes_to_i64((struct bytes){(const uint8_t *)key + 3, (size_t)(dot - key - 3)},
                                &database)
               ? (int)database
               : -1;
}

bool common_options_can_change(const char *key, const struct options *now,
                               const struct options *then)
{
    int database = quorum_size_database(key);

    if (options_setting(options_index(key)) != SET_FOR_CLUSTER) {
        return false;
    }
    return database < 0 || options_is_quorum_database(now, (unsigned)database) ||
           (options_has_transactions(now, (unsigned)database) &&
            options_has_transactions(then, (unsigned)database));
}
