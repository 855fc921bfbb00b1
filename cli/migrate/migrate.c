/* cli/migrate/migrate.c - `ringfort migrate`, which loads the data directories of versions before
 * 2.0 into a new cluster. */
#include "cli/migrate/migrate.h"

#include "base/hash.h"
#include "cli/backup/restore.h"
#include "cli/migrate/old_catalog.h"
#include "cli/migrate/old_reader.h"
#include "client/target.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <sys/resource.h>

enum { EXIT_USAGE = 2, EXIT_INCOMPLETE = 3 };

struct migration {
    struct old_cluster cluster;
    bool omits_keys;
};

static bool wants_no_key(void *context, uint64_t database, struct bytes key)
{
    (void)context;
    (void)database;
    (void)key;
    return false;
}

static bool read_values(void *context, const char *verb, struct value_reader *reader)
{
    struct migration *migration = context;

    if (migration->omits_keys) {
        reader->wants = wants_no_key;
    }
    return old_reader_read(&migration->cluster, verb, reader);
}

/* Print the result, and return the exit status. */
static int report(const struct migration *migration, const struct restore_result *result)
{
    printf("%s %" PRIu64 " keys, %" PRIu64 " function libraries and %" PRIu64 " users",
           result->has_failures ? "Sent" : "Migrated", result->counts.keys, result->libraries,
           result->users);
    if (result->counts.kept > 0) {
        printf(", and kept %" PRIu64 " existing keys", result->counts.kept);
    }
    printf("; %" PRIu64 " keys had expired.\n", result->counts.expired);
    bool has_omissions = value_omissions_report("migrate", result->omissions);
    if (result->corrupt_keys > 0) {
        (void)flags_refuse("migrate", "%" PRIu64 " damaged keys were left out, as listed above",
                           result->corrupt_keys);
    }
    if (migration->cluster.salvaged_count > 0) {
        (void)flags_refuse("migrate",
                           "%u partitions had no quorum, so writes may be missing, and deleted "
                           "keys may have come back",
                           migration->cluster.salvaged_count);
    }
    return has_omissions || result->has_failures || result->corrupt_keys > 0 ||
                   migration->cluster.salvaged_count > 0
               ? EXIT_INCOMPLETE
               : 0;
}

/* Return a name for the state of the directories, in any order. Repeating an unfinished migration
 * deletes no key, so it would revive those that the old cluster has deleted since. */
static const char *identity_of(const struct old_cluster *cluster, struct arena *arena)
{
    uint64_t sum = 0;

    for (unsigned i = 0; i < cluster->count; i++) {
        const struct old_store *store = cluster->nodes[i].store;
        sum += hash_seeded((struct bytes){store->node_id, OLD_ID_SIZE}, store->commit);
    }
    return arena_printf(arena, "migration-%016" PRIx64, sum);
}

static int run(const struct old_cluster_options *old, const struct restore_options *options)
{
    struct migration migration = {.omits_keys = options->omits_keys};
    struct manifest manifest = {0};
    struct restore_result result;
    struct arena arena;
    int status = 1;

    arena_init(&arena, 4096);
    if (old_cluster_init(&migration.cluster, old) &&
        old_catalog_read(&migration.cluster, &arena, &manifest)) {
        const uint8_t *id = migration.cluster.nodes[0].store->cluster_id;
        const struct restore_source source = {.manifest = &manifest,
                                              .identity = identity_of(&migration.cluster, &arena),
                                              .time_ms = migration.cluster.sources.wall_ms,
                                              .read = read_values,
                                              .context = &migration};
        memcpy(manifest.cluster_id, id, sizeof(manifest.cluster_id));
        if (restore_run(options, &source, &result)) {
            status = report(&migration, &result);
        }
    }
    old_cluster_release(&migration.cluster);
    arena_release(&arena);
    return status;
}

/* Each store keeps some of its files open. */
static void raise_files_limit(void)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        limit.rlim_cur = limit.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &limit);
    }
}

int migrate_main(int count, char **arguments)
{
    struct old_cluster_options old = {.directories = arguments};
    struct restore_options options = {
        .subcommand = "migrate", .database = RESTORE_ANY_DATABASE, .into = RESTORE_ANY_DATABASE};
    const char *users = NULL, *functions = NULL;
    bool keeps = false, replaces = false;
    const struct flag flags[] = {
        {"--n", .integer = &old.quorum.n, .min = 1, .max = REPLICA_SET_MAX},
        {"--w", .integer = &old.quorum.w, .min = 1, .max = REPLICA_SET_MAX},
        {"--salvage", .is_set = &old.salvages},
        {"--keep", .is_set = &keeps},
        {"--replace", .is_set = &replaces},
        {"--no-keys", .is_set = &options.omits_keys},
        {"--users", .text = &users},
        {"--functions", .text = &functions},
        {0}};
    const struct syntax syntax = {"migrate", flags, 1, INT_MAX,
                                  .missing = "give the data-dir of each old node"};
    struct target target;

    if (!target_parse(&target, &syntax, &count, arguments) ||
        !restore_parse_mode("migrate", "--users", users, &options.users) ||
        !restore_parse_mode("migrate", "--functions", functions, &options.functions)) {
        return EXIT_USAGE;
    }
    if (keeps && replaces) {
        (void)flags_refuse("migrate", "--keep and --replace exclude each other");
        return EXIT_USAGE;
    }
    if (old.quorum.n != 0 && old.quorum.w > old.quorum.n) {
        (void)flags_refuse("migrate", "--w cannot exceed --n");
        return EXIT_USAGE;
    }
    if (options.omits_keys && options.users <= RESTORE_NONE && options.functions <= RESTORE_NONE) {
        (void)flags_refuse("migrate", "--no-keys needs --users or --functions");
        return EXIT_USAGE;
    }
    old.count = (unsigned)count;
    options.host = target.host;
    options.port = target.port;
    options.client = target.options;
    options.is_part = options.omits_keys;
    if (replaces) {
        options.existing = EXISTING_REPLACED;
    } else if (keeps || options.omits_keys) {
        options.existing = EXISTING_KEPT;
    }
    options.applies_settings = options.existing == EXISTING_UNUSED;
    raise_files_limit();
    return run(&old, &options);
}
