#include "node/cluster/view_cache.h"

#include "base/hex.h"
#include "base/time_units.h"
#include "config/address.h"
#include "keyspace/membership.h"
#include "redis/host/master.h"
#include "ring/membership/change_target.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    MAX_AGE_MS = 100,
    ANNOUNCE_MS = 1000, /* A rebuilding member names its partitions within this time. */
    CONNECT_MS = 10000, /* A member that has not connected by now is taken to be down. */
    REASON_SIZE = 512,
};

void view_cache_release(struct view_cache *cache)
{
    mem_free(cache->entries);
    mem_free(cache->map);
}

/* -- Members. */

/* Split "host:port" or "[host]:port". The results are "" and 0 if there is no port. */
static void split_address(const char *address, char host[128], uint16_t *port)
{
    const char *colon = strrchr(address, ':');
    size_t size = colon != NULL ? (size_t)(colon - address) : 0;

    host[0] = '\0';
    *port = 0;
    if (colon == NULL || size >= 128) {
        return;
    }
    bool bracketed = size >= 2 && address[0] == '[' && address[size - 1] == ']';
    memcpy(host, address + (bracketed ? 1 : 0), size - (bracketed ? 2 : 0));
    host[size - (bracketed ? 2 : 0)] = '\0';
    *port = (uint16_t)strtoul(colon + 1, NULL, 10);
}

/* The id that clients see is the node id followed by the store epoch plus 1, in hexadecimal. */
static void format_id(const struct member_entry *member, uint32_t epoch, char out[41])
{
    static const uint8_t UNKNOWN[NODE_ID_SIZE];

    hex_encode(member->id_known ? member->id : UNKNOWN, NODE_ID_SIZE, out);
    (void)snprintf(out + 32, 9, "%08x", member->id_known ? 1 + epoch : 0U);
}

static const char *address_of(const struct view_cache *cache, uint16_t member,
                              enum node_address which)
{
    const char *advertised = cache->handshake->peers[member].advertise[which];

    ASSERT(member < cache->members->count);
    if (member == cache->members->self) {
        return node_env_address(cache->env, which);
    }
    if (which != ADDRESS_PEER || advertised[0] != '\0') {
        return advertised;
    }
    const char *announced = cache->links->peers[member].announced;
    return announced[0] != '\0' ? announced : cache->members->items[member].address;
}

static void fill_addresses(const struct view_cache *cache, uint16_t member, struct view_member *out)
{
    char ip[48];

    split_address(address_of(cache, member, ADDRESS_CLIENT), out->client_host, &out->client_port);
    split_address(address_of(cache, member, ADDRESS_CLUSTER), out->cluster_host,
                  &out->cluster_port);
    split_address(address_of(cache, member, ADDRESS_PEER), out->peer_host, &out->peer_port);
    split_address(address_of(cache, member, ADDRESS_SENTINEL), out->sentinel_host,
                  &out->sentinel_port);
    split_address(address_of(cache, member, ADDRESS_REPLICA), out->replica_host,
                  &out->replica_port);
    handshake_cluster_ip(cache->handshake, member, ip);
    bool use_ip = address_is_hostname(out->cluster_host) && ip[0] != '\0';
    (void)snprintf(out->cluster_ip, sizeof(out->cluster_ip), "%s", use_ip ? ip : out->cluster_host);
}

static void fill_reachability(const struct view_cache *cache, uint16_t member,
                              struct view_member *out)
{
    const struct node_env *env = cache->env;
    const struct link_peer *peer = &cache->links->peers[member];
    const struct connection *connection = peer->connection;
    uint64_t received_ns = connection != NULL ? connection->received_ns : peer->received_ns;
    uint64_t pinged_ns = cache->heartbeat->peers[member].pinged_ns;

    ASSERT(!out->self || connection == NULL);
    out->live = link_is_up(cache->links, member);
    out->connected = out->self || connection != NULL;
    out->bootstrapping = !out->live && connection != NULL && peer->status.phase == PHASE_EMPTY &&
                         node_env_since_ms(env, received_ns) < env->options.peer_alive_ms;
    out->exited = peer->exited;
    out->dial_failure = peer->failure;
    out->timed_out = peer->timed_out;
    out->refusal = cache->handshake->peers[member].refusal;
    out->udp = liveness_udp_state(cache->liveness, member);
    out->bytes_sent = peer->bytes_sent;
    out->report_bytes_sent = peer->report_bytes_sent;
    out->duplicated = link_is_held(cache->links, member);
    out->refuses = env->now.ns < peer->refuses_until_ns;
    out->rebuilding = out->self ? cache->durability->rebuilding : peer->status.rebuilding;
    out->stopping = out->self ? env->state == NODE_STOPPING : peer->status.stopping;
    out->since_ms = node_env_since_ms(env, peer->changed_ns);
    out->waits_for_pong = pinged_ns > received_ns;
    out->has_pong = received_ns != 0;
    out->ping_ms_ago = node_env_since_ms(env, pinged_ns);
    out->pong_ms_ago = node_env_since_ms(env, received_ns);
    liveness_describe(cache->liveness, member, &out->verdict);
}

static void fill_member(const struct view_cache *cache, uint16_t member, uint64_t partition_bytes)
{
    const struct member_entry *entry = &cache->members->items[member];
    struct view_member *out = &cache->entries[member];
    uint64_t available = capacity_available_bytes(cache->capacity, member);

    ASSERT(partition_bytes > 0);
    memcpy(out->name, entry->ring.name, sizeof(out->name));
    memcpy(out->rack, entry->ring.rack, sizeof(out->rack));
    format_id(entry, keyspace_store_epoch(cache->env->keyspace, member), out->id);
    out->weight = entry->ring.weight;
    out->status = entry->status;
    out->self = member == cache->members->self;
    /* An empty member's boot count is known from the handshake, but is not recorded. */
    out->boot = out->self
                    ? cache->identity->boot
                    : MAX(cache->handshake->peers[member].boot, cache->records->items[member].boot);
    fill_addresses(cache, member, out);
    fill_reachability(cache, member, out);
    member_health_describe(cache->health, member, out);
    out->wall_ahead_ms = cache->clock_skew->clocks[member].ahead_ms;
    out->clock_skewed = cache->clock_skew->clocks[member].skewed;
    out->feature_level = feature_levels_of(cache->topology->levels, member);
    out->has_configuration = progress_has_stored(cache->progress, member);
    (void)snprintf(out->version, sizeof(out->version), "%s",
                   out->self ? RINGFORT_VERSION : cache->handshake->peers[member].version);
    struct capacity_disk disk = capacity_disk_of(cache->capacity, member);
    out->disk_used_bytes = disk.used_bytes;
    out->disk_free_bytes = disk.free_bytes;
    out->differing = cache->handshake->peers[member].differing;
    out->disk_space = disk_space_of(cache->disk_space, member);
    /* Counting runs the planner, which is needless if all pending copies would fit on this member.
     */
    bool may_lack_space = out->disk_space != DISK_SPACE_OK ||
                          available / partition_bytes < cache->topology->latest.copies;
    out->incoming = out->live && may_lack_space ? capacity_incoming(cache->capacity, member) : 0;
    uint64_t needed = out->incoming * partition_bytes;
    out->missing = needed - MIN(needed, available);
    out->at_capacity = available < partition_bytes;
}

/* -- Why the node is not ready. The texts are valid until the step ends. */

static const char *rebuilding_reason(const struct view_cache *cache)
{
    const struct durability *durability = cache->durability;
    struct arena *arena = &cache->env->step;

    ASSERT(durability->rebuilding);
    if (durability->no_replicas) {
        return arena_printf(arena, "unavailable after data loss: %s; see `ringfort help recover`",
                            durability->reason);
    }
    unsigned left = keyspace_lost_data_count(cache->env->keyspace);
    unsigned total = MAX(cache->view.partitions_count, left);
    return arena_printf(
        arena, "rebuilding after data loss: %u of %u partitions caught up%s", total - left, total,
        durability->deadlocked ? ", but too many nodes have lost data: see `ringfort help recover`"
        : durability->is_unsynced
            ? "; if several nodes have lost power, all members must be started"
            : "");
}

static const char *missing_members_reason(const struct view_cache *cache)
{
    const struct member_table *members = cache->members;
    char *text = arena_alloc(&cache->env->step, REASON_SIZE);
    size_t size = (size_t)snprintf(text, REASON_SIZE, "waiting for members");
    unsigned named = 0, dialers = 0;

    for (uint16_t i = 0; i < members->count && size < 400; i++) {
        const struct link_peer *peer = &cache->links->peers[i];
        bool is_behind = cache->identity->phase != PHASE_EMPTY && peer->status.phase == PHASE_EMPTY;
        bool is_silent = cache->view.users == USERS_UNCONFIRMED && !peer->live;
        /* Only the creation of a cluster waits for its routers. */
        bool is_needed = cache->identity->phase == PHASE_SERVING
                             ? member_table_stores(members, i)
                             : !member_table_has_left(members, i);
        bool is_missing =
            i != members->self && is_needed && (peer->connection == NULL || is_behind || is_silent);
        if (is_missing || peer->status.rebuilding) {
            named++;
            dialers += i < members->self && peer->connection == NULL;
            size +=
                (size_t)snprintf(text + size, REASON_SIZE - size, " %s%s",
                                 member_table_name(members, i), is_missing ? "" : " (rebuilding)");
        }
    }
    if (named == 0 && rejoin_is_waiting(cache->rejoin)) {
        return "starting for the first time, and checking whether a cluster already knows it";
    }
    ASSERT(size < REASON_SIZE);
    if (named > 0 && dialers == named) { /* Those members may have an outdated address. */
        (void)snprintf(text + size, REASON_SIZE - size, " to connect to %.100s",
                       node_env_address(cache->env, ADDRESS_PEER));
    }
    return text;
}

static const char *not_ready_reason(const struct view_cache *cache)
{
    struct node_env *env = cache->env;
    const char *other_address = cache->duplicates->other_address;

    ASSERT(!cache->view.ready);
    /* A copy of a running node has often lost data too, but the duplicate is the cause. */
    if (link_is_refused(cache->links)) {
        return arena_printf(&env->step,
                            "one of two processes with the name %s and the same node id%s%s: "
                            "neither serves until one exits, so stop the copy",
                            env->options.node_name,
                            other_address[0] != '\0' ? ", the other is at " : "", other_address);
    }
    if (cache->durability->rebuilding) {
        return rebuilding_reason(cache);
    }
    if (env->state < NODE_BOOTSTRAPPING) {
        return "recovering its data";
    }
    if (env->state == NODE_STOPPING) {
        return "stopping";
    }
    return arena_printf(&env->step, "%s%s", missing_members_reason(cache),
                        cache->view.users == USERS_UNCONFIRMED ? " (its users are unconfirmed)"
                                                               : "");
}

/* -- The snapshot. */

static void count_writers(struct view_cache *cache, uint16_t partition)
{
    const struct keyspace *keyspace = cache->env->keyspace;
    unsigned strict = keyspace_partition_writers(keyspace, partition, false /* sloppy */);
    unsigned sloppy = keyspace_partition_writers(keyspace, partition, true /* sloppy */);

    cache->strict_writers_max = MAX(cache->strict_writers_max, strict);
    cache->sloppy_writers_max = MAX(cache->sloppy_writers_max, sloppy);
}

static uint16_t writable_databases(const struct view_cache *cache)
{
    const struct options *options = &cache->env->options;
    unsigned mask = 0;

    for (unsigned i = 0; i < OPTIONS_DATABASES_COUNT; i++) {
        unsigned w = options->databases[i].w != 0 ? options->databases[i].w : options->w;
        unsigned writers = options_database_sloppy(options, i) ? cache->sloppy_writers_max
                                                               : cache->strict_writers_max;
        if (options_is_quorum_database(options, i) && !options_database_regional(options, i) &&
            writers >= w) {
            mask |= 1U << i;
        }
    }
    return (uint16_t)mask;
}

static void fill_partitions(struct view_cache *cache)
{
    struct keyspace *keyspace = cache->env->keyspace;
    uint32_t count = cache->env->options.partitions;
    struct cluster_view *view = &cache->view;

    view->partitions_count = view->partitions_reachable = view->partitions_behind = view->lost = 0;
    view->unserved = view->local_n = cache->catching_up = cache->served_count = 0;
    cache->strict_writers_max = cache->sloppy_writers_max = 0;
    view->moving = change_moving(&cache->topology->latest);
    cache->live_replicas_count = capacity_count_live_replicas(cache->capacity);
    cache->status_changes = keyspace_status_changes(keyspace);
    cache->map = mem_resize(cache->map, count + 1);
    for (uint32_t p = 0; p < count; p++) {
        const struct replica_sets *replicas = keyspace_replica_sets(keyspace, (uint16_t)p);
        bool reachable = keyspace_partition_reachable(keyspace, (uint16_t)p);
        bool is_served = reachable || keyspace_partition_served(keyspace, (uint16_t)p);
        bool in_handoff = replicas->old.count > 0 || replicas->leaving_count > 0;
        if (replica_set_index(&replicas->new, cache->members->self) >= 0) {
            view->partitions_count++;
            view->partitions_reachable += reachable;
            cache->served_count += is_served;
        }
        bool is_behind = keyspace_partition_behind(keyspace, (uint16_t)p);
        view->partitions_behind += is_behind;
        cache->catching_up +=
            is_behind && is_served && !keyspace_partition_damaged(keyspace, (uint16_t)p);
        view->unserved += !is_served;
        view->local_n = MAX(view->local_n, keyspace_partition_local_count(keyspace, (uint16_t)p));
        view->lost += !reachable;
        if (!reachable) {
            count_writers(cache, (uint16_t)p);
        }
        cache->map[p] = (char)(!reachable ? VIEW_LOST : in_handoff ? VIEW_MOVES : VIEW_QUORUM);
    }
    cache->map[count] = '\0';
    view->map = cache->map;
}

/* A partition can recover without notice, but it cannot leave the healthy state without one. */
static bool partitions_may_have_changed(const struct view_cache *cache)
{
    const struct cluster_view *view = &cache->view;

    return view->lost > 0 || view->partitions_behind > 0 ||
           cache->status_changes != keyspace_status_changes(cache->env->keyspace);
}

/* A rebuilding member that has just connected has not named its incomplete partitions yet, so they
 * would wrongly count toward a quorum. */
static bool awaits_announcement(const struct view_cache *cache)
{
    for (uint16_t i = 0; i < cache->members->count; i++) {
        const struct link_peer *peer = &cache->links->peers[i];
        if (peer->status.rebuilding && peer->connection != NULL &&
            node_env_since_ms(cache->env, peer->changed_ns) < ANNOUNCE_MS) {
            return true;
        }
    }
    return false;
}

/* With counts per region, the slot map covers one region: this node's or, if that has no replicas,
 * that of the first live member of a region that has some. */
static void choose_map_region(struct view_cache *cache)
{
    const struct region_counts *regions = &cache->topology->latest.regions;
    const char *rack = cache->entries[cache->members->self].rack;

    for (uint16_t i = 0; i < cache->members->count && region_counts_find(regions, rack) < 0; i++) {
        if (cache->entries[i].live) {
            rack = cache->entries[i].rack;
        }
    }
    bool has_region = region_counts_find(regions, rack) >= 0;
    for (uint16_t i = 0; i < cache->members->count; i++) {
        cache->entries[i].is_off_map = has_region && !region_is_same(cache->entries[i].rack, rack);
    }
}

/* A node that is cut off searches a live member for nearly every partition. */
static void fill_skipped(struct view_cache *cache, bool in_any_region)
{
    uint16_t skipped = 0;

    for (unsigned i = cache->members->count; i-- > 0;) {
        cache->entries[i].skipped[in_any_region] = skipped;
        skipped = view_member_takes_slots(&cache->entries[i], in_any_region)
                      ? 0
                      : (uint16_t)(skipped + 1);
    }
}

static void fill_small_share(struct view_cache *cache)
{
    const struct configuration *latest = &cache->topology->latest;
    struct cluster_view *view = &cache->view;

    if (cache->shares_number != latest->number) {
        cache->shares_number = latest->number;
        view->small_share = 0;
        view->small_share_member =
            (uint16_t)change_target_find_small_share(latest, &view->small_share);
    }
}

static void rebuild(struct view_cache *cache)
{
    const struct configuration *latest = &cache->topology->latest;
    struct node_env *env = cache->env;
    struct cluster_view *view = &cache->view;
    uint64_t partition_bytes =
        MAX(capacity_bytes_per_replica(cache->capacity, cache->live_replicas_count), (uint64_t)1);

    ASSERT(latest->partitions_count == env->options.partitions);
    if (view->members_count != cache->members->count) {
        mem_free(cache->entries);
        cache->entries = mem_alloc_zero(cache->members->count, sizeof(cache->entries[0]));
    }
    view->present_count = 0;
    for (uint16_t i = 0; i < cache->members->count; i++) {
        fill_member(cache, i, partition_bytes);
        view->present_count += !member_table_has_left(cache->members, i);
    }
    choose_map_region(cache);
    fill_skipped(cache, false /* in_any_region */);
    fill_skipped(cache, true /* in_any_region */);
    view->members = cache->entries;
    view->members_count = cache->members->count;
    view->self = cache->members->self;
    view->copies_left = latest->copies;
    view->stuck = view->moving > 0 ? progress_count_stuck(cache->progress) : 0;
    view->can_agree = force_recover_has_majority(cache->force_recover);
    view->cannot_change_users = !user_replication_has_majority(cache->user_replication);
    view->cleanups_left = progress_cleanups_left(cache->progress);
    view->copies_eta_s = progress_eta_s(cache->progress);
    if (view->copies_eta_s == ETA_UNKNOWN) {
        progress_describe_moves(cache->progress, cache->entries);
    }
    view->place = &cache->topology->place;
    view->agreed = latest;
    view->configuration = cache->topology->effective;
    memcpy(view->cluster_name, env->options.cluster_name, sizeof(view->cluster_name));
    view->is_regional = options_any_regional(&env->options);
    view->writable_databases = writable_databases(cache);
    fill_small_share(cache);
    /* A node without partitions is useful if it can forward to any partition. */
    bool has_quorum = view->partitions_count == 0 ? view->unserved < env->options.partitions
                                                  : cache->served_count > 0;
    if (!cache->had_quorum && env->state == NODE_SERVING &&
        (has_quorum || view->writable_databases != 0) && !awaits_announcement(cache)) {
        cache->had_quorum = true;
        cache->had_quorum_ns = env->now.ns;
    }
    cache->built_ns = env->now.ns;
}

/* A partition without a quorum cannot catch up. It is left out only once the other members have had
 * time to connect, so that a restart in a healthy cluster waits for all partitions. */
static bool is_caught_up(const struct view_cache *cache)
{
    const struct cluster_view *view = &cache->view;
    bool has_quorums = view->partitions_count == 0
                           ? view->lost == 0
                           : view->partitions_reachable == view->partitions_count;

    return view->ready && cache->catching_up == 0 &&
           (has_quorums || node_env_since_ms(cache->env, cache->had_quorum_ns) >= CONNECT_MS);
}

static void fill_statistics(struct view_cache *cache)
{
    const struct link_stats *stats = &cache->links->stats;
    struct cluster_view *view = &cache->view;

    view->peer_messages_sent = stats->messages_sent;
    view->peer_messages_received = stats->messages_received;
    view->peer_bytes_sent = stats->bytes_sent;
    view->peer_bytes_received = stats->bytes_received;
    view->peer_writes_dropped = stats->writes_dropped;
    view->peer_publishes_dropped = cache->bus->dropped;
    view->messages_passed_over = cache->bus->delivery->passed_over;
    if (cache->liveness->gossip != NULL) {
        gossip_stats(cache->liveness->gossip, &view->gossip);
    }
}

static bool first_member_is_up(const struct cluster_view *view)
{
    for (unsigned i = 0; i < view->members_count; i++) {
        if (view->members[i].status < MEMBER_REMOVED) {
            return view->members[i].self ? view->ready : view->members[i].live;
        }
    }
    return false;
}

/* The members of a new cluster come up in any order. The first one has not failed if it is late, so
 * no choice is kept against it. */
static void name_master(struct view_cache *cache)
{
    for (uint16_t i = 0; i < cache->view.members_count; i++) {
        cache->entries[i].named_master = cache->heartbeat->peers[i].named_master;
    }
    cache->keeps_master =
        cache->keeps_master || cache->identity->boot > 1 || first_member_is_up(&cache->view);
    const struct view_member *master = cache->keeps_master ? master_choose(&cache->view) : NULL;
    uint16_t named = master != NULL ? (uint16_t)(1 + (master - cache->entries)) : 0;

    cache->entries[cache->view.self].named_master = named;
    heartbeat_name_master(cache->heartbeat, named);
}

const struct cluster_view *view_cache_get(struct view_cache *cache)
{
    const struct durability *durability = cache->durability;
    struct node_env *env = cache->env;
    struct cluster_view *view = &cache->view;
    uint8_t n, r, w;

    bool is_dirty = node_env_take(env, DIRTY_VIEW) || view->members == NULL;
    bool is_outdated = is_dirty || env->now.ns - cache->built_ns >
                                       MAX(view->members_count, (unsigned)MAX_AGE_MS) * NS_PER_MS;
    if (is_outdated) {
        if (is_dirty || partitions_may_have_changed(cache)) {
            fill_partitions(cache);
        }
        rebuild(cache);
    }
    view->has_duplicate = link_is_refused(cache->links);
    view->other_side = split_other_side(cache->split);
    view->is_recovered_side = !cache->split->has_rejected;
    view->other_cluster = rejoin_other_cluster(cache->rejoin);
    view->rebuilding = durability->rebuilding;
    view->needs_recovery =
        durability->rebuilding && (durability->no_replicas || durability->deadlocked);
    view->users = user_replication_state(cache->user_replication);
    view->serving = env->state == NODE_SERVING && !view->rebuilding && !view->has_duplicate &&
                    users_allow_service(view->users);
    view->ready = view->serving && cache->had_quorum;
    view->has_caught_up = view->has_caught_up || is_caught_up(cache);
    view->waiting = view->ready ? NULL : not_ready_reason(cache);
    view->identity.store_epoch = durability->marker.epoch;
    memcpy(view->cluster_id, cache->identity->cluster_id, sizeof(view->cluster_id));
    memcpy(view->context_key, cache->identity->token_key, sizeof(view->context_key));
    view->identity.actor = cache->actor->id;
    view->disk_space = cache->disk_space->level;
    view->is_write_stalled = cache->disk_space->stall != WRITE_STALL_NONE;
    view->is_commit_queue_full = cache->disk_space->is_blocked;
    view->backup_ms = last_backup_wall_ms(cache->last_backup);
    view->backup_damage = last_backup_damage_count(cache->last_backup);
    view->newest_epoch = keyspace_newest_epoch(env->keyspace);
    keyspace_effective(env->keyspace, &n, &r, &w);
    view->n = n;
    view->r = r;
    view->w = w;
    fill_statistics(cache);
    if (node_env_take(env, DIRTY_MASTER) || is_outdated) {
        name_master(cache);
    }
    return view;
}

void view_cache_on_tick(struct view_cache *cache)
{
    if ((cache->env->dirty & (DIRTY_VIEW | DIRTY_MASTER)) != 0) {
        (void)view_cache_get(cache);
    }
}
