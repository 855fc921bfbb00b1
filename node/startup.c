#include "node/startup.h"

#include "config/parse.h"
#include "config/secret.h"
#include "keyspace/maintenance.h"
#include "keyspace/recovery.h"
#include "node/wiring.h"
#include "quorum/record/meta.h"
#include "quorum/vnode/holds.h"
#include "quorum/vnode/vnodes.h"
#include "ring/host.h"

#include <string.h>

/* -- The configuration. */

/* Return this node's index in `configuration`, or -1 after a fatal error. */
static int check_configuration(struct node *node, const struct configuration *configuration)
{
    struct node_env *env = &node->env;
    int self = configuration_find(configuration, env->options.node_name);

    if (self < 0 || configuration->members[self].status == MEMBER_GONE) {
        removed_fail(&node->removed, (struct bytes){NULL, 0});
        return -1;
    }
    if (!feature_levels_load(&node->levels, configuration->required_level)) {
        return -1;
    }
    if (env->options.partitions != configuration->partitions_count &&
        !identity_has_default_partitions(&env->options)) {
        node_env_log(
            env, LOG_WARNING,
            "the option partitions = %u has no effect, because the cluster was created with %u",
            env->options.partitions, configuration->partitions_count);
    }
    if (env->options.members_count > 0 && host_is_first(env->options.node_name) &&
        memcmp(configuration->bootstrap_hash, node->identity.bootstrap_hash, 16) != 0) {
        node_env_log(env, LOG_INFO,
                     "initial-members, n, r, w or partitions differ from the values that the "
                     "cluster was created with: only the addresses are used, and the stored "
                     "configuration overrides the rest");
    }
    return self;
}

/* Replace the configuration from the options with an agreed one. */
static void load_configuration(struct node *node, struct bytes encoded)
{
    struct configuration configuration;

    if (configuration_decode(encoded, &configuration) != OK) {
        node_env_fatal(&node->env,
                       "the configuration in %s is damaged: move that directory aside, and keep it "
                       "until the node has rebuilt its data from its peers",
                       node->env.options.data_dir);
        return;
    }
    int self = check_configuration(node, &configuration);
    if (self < 0) {
        configuration_release(&configuration);
        return;
    }
    topology_restore(&node->topology, &configuration, encoded, (uint16_t)self);
    if (node->env.state == NODE_STOPPED) {
        return;
    }
    addresses_use_listed(&node->addresses);
    link_on_listening(&node->links, OK); /* The shell opens the port if there is a configuration. */
    wiring_create_keyspace(node, node->startup.hash_seed);
    topology_seed_quorum(&node->topology);
}

/* -- Meta records. */

static void report_corruption(struct node *node, const char *what)
{
    node_env_effect(&node->env, EFFECT_DISK_CORRUPT)->disk_corrupt.what = what;
    node_env_move(&node->env, NODE_STOPPED);
}

/* A record that cannot be decoded may only have been written with other options. The records that
 * identify the store come later and decide that, so the report is deferred. */
static void suspect_corruption(struct node *node, enum err err, const char *what)
{
    if (err != OK && node->startup.corrupt == NULL) {
        node->startup.corrupt = what;
    }
}

static void require_record(struct node *node, enum err err, const char *what, uint16_t number)
{
    if (err != OK) {
        node_env_fatal(&node->env,
                       "the record of %s %u in %s is damaged: move that directory aside, and keep "
                       "it until the node has rebuilt its data from its peers",
                       what, number, node->env.options.data_dir);
    }
}

/* Load a record whose name is one letter and the number of a partition or a member. */
static void load_numbered(struct node *node, uint8_t kind, uint16_t number, struct bytes value)
{
    struct keyspace *keyspace = node->env.keyspace;

    if (kind == 'c') {
        suspect_corruption(node, keyspace_recover_checkpoint(keyspace, number, value),
                           "the version vector of a partition");
    } else if (kind == 'a') {
        suspect_corruption(node, keyspace_recover_log_archive(keyspace, number, value),
                           "the log archive of a partition");
    } else if (kind == 'i') {
        suspect_corruption(node, keyspace_recover_summary(keyspace, value),
                           "the checkpoint of the key counts");
    } else if (kind == 'j') {
        suspect_corruption(node, keyspace_recover_journal(keyspace, number, value),
                           "the journal of the key counts");
    } else if (kind == 'm') {
        suspect_corruption(node, peer_record_load(&node->records, number, value),
                           "a record of the last commit");
    } else if (kind == 'q') {
        keyspace_recover_due(keyspace, number, value);
    } else if (kind == 'w') {
        keyspace_recover_hint_wait(keyspace, number, value);
    } else if (kind == 'e') {
        require_record(node, keyspace_recover_store_epoch(keyspace, number, value),
                       "the store epoch of member", number);
    } else if (kind == 's') {
        require_record(node, keyspace_recover_transfer(keyspace, number, value),
                       "the transfer of partition", number);
    } else if (kind == 'g') {
        require_record(node, keyspace_recover_fill(keyspace, number), "the fill of partition",
                       number);
    } else if (kind == 'l') {
        require_record(node, keyspace_recover_health(keyspace, number, value),
                       "the integrity check of partition", number);
    } else if (kind == 'o') {
        require_record(node, keyspace_recover_handoff(keyspace, number, value),
                       "the replicas of partition", number);
    }
}

static void check_name(struct node_env *env, struct bytes name)
{
    if (!bytes_equal(name, bytes_of(env->options.node_name))) {
        node_env_fatal(env,
                       "the data directory %s belongs to node '%.*s', but this node is '%s': give "
                       "each node its own data-dir, or use the original node-name",
                       env->options.data_dir, (int)MIN(name.size, (size_t)63), name.data,
                       env->options.node_name);
    }
}

static void load_cluster(struct node *node, struct bytes record)
{
    const struct options *options = &node->env.options;

    if (identity_load_cluster(&node->identity, record, node->topology.latest.number > 1)) {
        return;
    }
    uint32_t partitions = identity_stored_partitions(options, record);
    if (partitions != 0 && partitions != options->partitions) {
        node_env_fatal(&node->env,
                       "partitions is %u, but the data directory %s belongs to a cluster that was "
                       "created with %u: remove the option, or use a new data-dir",
                       options->partitions, options->data_dir, partitions);
    } else {
        node_env_fatal(&node->env,
                       "the data directory %s belongs to a cluster that was created with other "
                       "members, racks, weights, partitions, n, r, w or cluster-name: use the "
                       "original options, or a new data-dir",
                       options->data_dir);
    }
}

/* Configuration 1 is not stored, so its consistency levels have their own record. They are binding
 * once the node has stored its cluster, whose record sorts before this one. */
static void load_consistency(struct node *node, struct bytes record)
{
    if (record.size == 2 && identity_has_cluster(&node->identity)) {
        topology_adopt_consistency(&node->topology, be16_at(record.data));
    }
}

static bool is_named(struct bytes name, const char *text)
{
    return bytes_equal(name, bytes_of(text));
}

/* Load a record whose name has a variable part. Any other name is left to the actor. */
static void load_by_prefix(struct node *node, struct bytes name, struct bytes value)
{
    struct keyspace *keyspace = node->env.keyspace;

    if (name.size > 4 && is_named((struct bytes){name.data, 4}, HOLD_RECORD_PREFIX)) {
        keyspace_recover_hold(keyspace, (struct bytes){name.data + 4, name.size - 4}, value);
    } else if (name.size > 4 && is_named((struct bytes){name.data, 4}, PINS_RECORD_PREFIX)) {
        suspect_corruption(
            node,
            keyspace_recover_pins(keyspace, (struct bytes){name.data + 4, name.size - 4}, value),
            "the pinned dots of a partition");
    } else if (is_named(name, QUORUM_VOID_HINTS_RECORD)) {
        keyspace_recover_void_hints(keyspace, value);
    } else if (addresses_is_record(name)) {
        addresses_load(&node->addresses, name, value);
    } else if (name.size == 9 && name.data[0] == 't') {
        suspect_corruption(node, keyspace_recover_votes(keyspace, be64_at(name.data + 1), value),
                           "the log of votes");
    } else if (is_named(name, DURABILITY_SYNCED_EPOCHS_RECORD)) {
        durability_load_synced_epochs(&node->durability, value);
    } else if (name.size == 3 && !is_named(name, "hlc")) {
        load_numbered(node, name.data[0], be16_at(name.data + 1), value);
    } else if (name.size == 4 && name.data[0] == 'f') {
        suspect_corruption(
            node,
            keyspace_recover_range_tombstone(keyspace, be16_at(name.data + 1), name.data[3], value),
            "the record of a FLUSHALL");
    } else if (!keyspace_recover_kept_flush(keyspace, name, value)) {
        actor_load(&node->actor, name, value);
    }
}

static void load_meta(struct node *node, struct bytes name, struct bytes value)
{
    struct keyspace *keyspace = node->env.keyspace;
    struct reader in = reader_of(value);

    if (is_named(name, "name")) {
        check_name(&node->env, value);
    } else if (is_named(name, "cluster")) {
        load_cluster(node, value);
    } else if (node->startup.corrupt != NULL) {
        return;
    } else if (is_named(name, NODE_CONFIGURATION_RECORD)) {
        load_configuration(node, value);
    } else if (is_named(name, "format")) {
        bootstrap_load_format(&node->bootstrap, value);
    } else if (is_named(name, TOPOLOGY_FIRST_LEVEL_RECORD)) {
        topology_load_first_level(&node->topology, value);
    } else if (is_named(name, "consistency")) {
        load_consistency(node, value);
    } else if (is_named(name, PAXOS_RECORD)) {
        paxos_load(&node->paxos, value);
    } else if (is_named(name, ACTOR_GC_RECORD)) {
        actor_gc_load(&node->actor_gc, value);
    } else if (is_named(name, SPLIT_RECORD)) {
        split_load(&node->split, value);
    } else if (is_named(name, CLOCK_SKEW_RECORD)) {
        clock_skew_load(&node->clock_skew, value);
    } else if (is_named(name, LAST_BACKUP_RECORD)) {
        last_backup_load(&node->last_backup, value);
    } else if (is_named(name, LAST_BACKUP_DAMAGE_RECORD)) {
        last_backup_load_damage(&node->last_backup, value);
    } else if (is_named(name, USER_REPLICATION_RECORD)) {
        suspect_corruption(node, user_replication_load(&node->user_replication, value),
                           "the record of the users");
    } else if (is_named(name, USER_REPLICATION_BALLOT_RECORD)) {
        suspect_corruption(node, user_replication_load_ballot(&node->user_replication, value),
                           "the ballot of the users");
    } else if (is_named(name, "scrub")) {
        keyspace_recover_scrub(keyspace, value);
    } else if (is_named(name, "scrub-sum")) {
        keyspace_recover_scrub_sum(keyspace, value);
    } else if (is_named(name, "scrub-largest")) {
        keyspace_recover_largest(keyspace, value);
    } else if (is_named(name, QUORUM_REBUILD_EPOCH_RECORD)) {
        keyspace_recover_rebuild_epoch(keyspace, value);
    } else if (is_named(name, QUORUM_VOTE_EPOCH_RECORD)) {
        suspect_corruption(node, keyspace_recover_vote_epoch(keyspace, value), "the log of votes");
    } else if (is_named(name, "commit")) {
        suspect_corruption(node, durability_load(&node->durability, value),
                           "a record of the last commit");
    } else if (is_named(name, "node") && value.size == NODE_ID_SIZE) {
        identity_set_node_id(&node->identity, value.data);
    } else if (is_named(name, "boot")) {
        identity_raise_boot(&node->identity, reader_be64(&in));
    } else {
        load_by_prefix(node, name, value);
    }
}

/* -- The identity of this run. */

static void choose_node_id(struct node *node)
{
    const struct configuration *latest = &node->topology.latest;
    uint8_t id[NODE_ID_SIZE];

    if (node->identity.has_node_id) {
        return;
    }
    if (latest->number > 1) {
        memcpy(id, latest->members[node->members.self].id, sizeof(id));
    } else {
        node_env_random(&node->env, id, sizeof(id));
    }
    identity_set_node_id(&node->identity, id);
}

static void store_identity(struct node *node)
{
    struct node_env *env = &node->env;
    uint8_t consistency[2];

    be16_set(consistency, node->topology.latest.quorum_databases);
    feature_levels_store(&node->levels);
    node_env_put_meta(env, BYTES_LITERAL("consistency"), consistency, sizeof(consistency));
    identity_store_node_id(&node->identity);
    node_env_put_meta(env, BYTES_LITERAL("name"), env->options.node_name,
                      strlen(env->options.node_name));
    node_env_put_meta(env, BYTES_LITERAL("cluster-name"), env->options.cluster_name,
                      strlen(env->options.cluster_name));
    if (node->topology.latest.number == 1 && node->members.count > 1) {
        const char *members = parse_format_members(&env->options, &env->step);
        node_env_put_meta(env, BYTES_LITERAL(NODE_FOUNDERS_RECORD), members, strlen(members));
    }
    node_env_put_meta_u64(env, BYTES_LITERAL("boot"), node->identity.boot);
    actor_clear_stop_marks(&node->actor);
    identity_upgrade_record(&node->identity);
    if (node->topology.stored == 0) {
        topology_store(&node->topology);
    }
    node->startup.identity_sequence = keyspace_sequence(env->keyspace);
}

static const char *describe_start(const struct node *node)
{
    return node->actor.stopped_cleanly ? "recovered after a graceful stop"
           : node->identity.boot == 1  ? "started with an empty store"
           : durability_lost_nothing(&node->durability)
               ? "recovered after an unclean stop that lost nothing"
               : "recovered after an unclean stop";
}

/* Return whether the data directory is that of a former member, although the configuration, which
 * must then come from `ringfort join`, has a new member of this name. */
static bool is_former_directory(const struct node *node)
{
    const struct configured_member *self = &node->topology.latest.members[node->members.self];
    const struct durability *durability = &node->durability;
    bool was_member = identity_has_cluster(&node->identity) ||
                      (durability->has_found && durability->found.bootstrapped);

    return self->admitted != 0 && was_member && node->identity.has_node_id &&
           memcmp(node->identity.node_id, self->id, NODE_ID_SIZE) != 0;
}

void startup_check_secret(struct node *node)
{
    struct node_env *env = &node->env;

    env->needs_password = clients_need_password(node->clients);
    if (!env->needs_password || !secret_is_missing_in(&env->options, &node->topology.latest)) {
        return;
    }
    if (env->state >= NODE_SERVING) {
        node_env_log(env, LOG_ERROR,
                     "another member has given the user default a password, so this node will not "
                     "start again: without secret-file " SECRET_ADVICE);
        return;
    }
    env->has_refused_start = true;
    node_env_fatal(env, "this node has other members and the user default needs a password, but "
                        "without secret-file " SECRET_ADVICE);
}

static void identify(struct node *node)
{
    startup_check_secret(node);
    if (node->env.state == NODE_STOPPED) {
        return;
    }
    if (node->env.options.weight == 0 && member_table_stores(&node->members, node->members.self)) {
        node_env_fatal(&node->env,
                       "weight is 0, but this node is not a router of any cluster: a router needs "
                       "a new name and data-dir, and either join or weight=0 in initial-members");
        return;
    }
    if (!durability_check(&node->durability)) {
        return;
    }
    if (is_former_directory(node)) {
        removed_fail(&node->removed, (struct bytes){NULL, 0});
        return;
    }
    node_env_move(&node->env, NODE_IDENTIFYING);
    choose_node_id(node);
    topology_on_loaded(&node->topology);
    identity_raise_boot(&node->identity, node->identity.boot + 1);
    actor_choose(&node->actor);
    durability_apply_result(&node->durability);
    if (node->durability.no_replicas) {
        node->startup.identity_sequence = UINT64_MAX; /* The node stays here and writes nothing. */
        return;
    }
    actor_activate(&node->actor);
    clock_skew_start(&node->clock_skew, node->actor.hlc_bound);
    store_identity(node);
    node_env_log(&node->env, LOG_INFO, "%s; boot %llu, actor %016llx", describe_start(node),
                 (unsigned long long)node->identity.boot, (unsigned long long)node->actor.id);
    rejoin_listen(&node->rejoin);
}

void startup_on_durable(struct node *node, uint64_t sequence)
{
    if (node->env.state != NODE_IDENTIFYING || sequence < node->startup.identity_sequence) {
        return;
    }
    node_env_move(&node->env, NODE_BOOTSTRAPPING);
    if (node->members.count > 1 || node->env.options.members_count > 0 ||
        node->links.port != PORT_CLOSED) {
        link_tick_soon(&node->links);
    }
    bootstrap_begin(&node->bootstrap);
}

/* -- Reading the store. */

bool startup_is_loading(const struct node *node)
{
    return node->env.state >= NODE_LOADING_META && node->env.state <= NODE_LOADING_HINTS;
}

/* Request the page of the current column family that begins at the key `from`. */
static void request_page(struct node *node, struct bytes from)
{
    enum node_state state = node->env.state;
    const struct storage_range range = {.family = state == NODE_LOADING_META  ? STORAGE_META
                                                  : state == NODE_LOADING_LOG ? STORAGE_LOG
                                                                              : STORAGE_HINT,
                                        .from = from,
                                        .to = state == NODE_LOADING_LOG ? keyspace_log_tail_end()
                                              : state == NODE_LOADING_HINTS
                                                  ? keyspace_hints_end()
                                                  : (struct bytes){NULL, 0},
                                        .entries_max = 10000,
                                        .bytes_max = 64 * 1024 * 1024};

    ASSERT(startup_is_loading(node));
    node_env_scan(&node->env, ++node->startup.scan_id, &range);
}

static void load_record(struct node *node, const struct storage_entry *entry)
{
    if (node->env.state == NODE_LOADING_META) {
        load_meta(node, entry->key, entry->value);
    } else if (node->env.state == NODE_LOADING_HINTS) {
        keyspace_recover_hint(node->env.keyspace, entry->key, entry->value);
    } else if (keyspace_recover_log(node->env.keyspace, entry->key, entry->value) != OK) {
        report_corruption(node, "the log");
    }
}

/* Return the smallest key after the last key of `page`, or the empty key if the page is empty. */
static struct bytes key_after(struct arena *arena, const struct event_disk_scan *page)
{
    if (page->entries_count == 0) {
        return (struct bytes){NULL, 0};
    }
    struct bytes last = page->entries[page->entries_count - 1].key;
    uint8_t *key = arena_alloc(arena, last.size + 1);
    memcpy(key, last.data, last.size);
    key[last.size] = 0;
    return (struct bytes){key, last.size + 1};
}

/* Handle keys of the current column family that a corrupt file hides. Only the metadata is
 * indispensable. Anti-entropy delivers the writes of lost hints. */
static void on_unreadable_range(struct node *node)
{
    node->startup.has_corrupt_file = true;
    if (node->env.state == NODE_LOADING_META) {
        report_corruption(node, "a table file");
    } else if (node->env.state == NODE_LOADING_LOG) {
        durability_on_unreadable_log(&node->durability);
    }
}

void startup_report_corrupt_file(struct node *node)
{
    struct node_env *env = &node->env;

    if (!node->startup.has_corrupt_file || env->state != NODE_SERVING) {
        return;
    }
    node->startup.has_corrupt_file = false;
    keyspace_on_corrupt_file(env->keyspace, env->now);
    /* A write whose log entry all replicas have lost is an orphan, which only a scan finds. */
    (void)keyspace_scrub(env->keyspace, env->now, 0,
                         (uint16_t)(node->topology.latest.partitions_count - 1));
}

void startup_on_scan(struct node *node, const struct event_disk_scan *page)
{
    struct node_env *env = &node->env;

    ASSERT(startup_is_loading(node));
    ASSERT(page->id == node->startup.scan_id);
    size_t records_count = page->entries_count;
    if (page->err == ERR_CORRUPT) {
        on_unreadable_range(node);
        if (page->more && records_count > 0) {
            records_count--; /* The last entry is the end of the unreadable range. */
        }
    } else if (page->err != OK) {
        node_env_fatal(env, "the store in %s cannot be read: %s", env->options.data_dir,
                       err_text(page->err));
    }
    for (size_t i = 0; i < records_count && env->state != NODE_STOPPED; i++) {
        load_record(node, &page->entries[i]);
    }
    if (env->state == NODE_STOPPED) {
        return;
    }
    if (page->more) {
        request_page(node, key_after(&env->step, page));
    } else if (node->startup.corrupt != NULL) {
        report_corruption(node, node->startup.corrupt);
    } else if (env->state == NODE_LOADING_HINTS && keyspace_recover_locks(env->keyspace) != OK) {
        report_corruption(node, "the log of votes");
    } else if (env->state == NODE_LOADING_HINTS) {
        identify(node);
    } else {
        node_env_move(env, env->state == NODE_LOADING_META ? NODE_LOADING_LOG : NODE_LOADING_HINTS);
        request_page(node, (struct bytes){NULL, 0});
    }
}

void startup_begin(struct node *node, const struct event_start *event)
{
    struct node_env *env = &node->env;

    ASSERT(env->keyspace == NULL);
    node_env_seed(env, event->seed);
    link_add_members(&node->links, 0);
    node->startup.hash_seed = prng_next(&env->prng);
    wiring_create_keyspace(node, node->startup.hash_seed);
    wiring_create_clients(node, prng_next(&env->prng));
    node_env_move(env, NODE_LOADING_META);
    feature_levels_start(&node->levels, event->feature_level);
    identity_start(&node->identity);
    durability_start(&node->durability, event);
    bootstrap_start(&node->bootstrap, event);
    if (event->configuration.size > 0) {
        load_configuration(node, event->configuration);
        topology_mark_unstored(&node->topology);
    }
    if (env->state != NODE_STOPPED) {
        request_page(node, (struct bytes){NULL, 0});
    }
}
