#include "node/cluster/user_replication.h"

#include "base/list.h"
#include "ring/host.h"

enum {
    RESEND_MS = 1000,
    REPLICA_WEIGHT = 720720, /* Divisible by every number up to 16. */
};

/* A change that waits for a majority. */
struct share {
    struct list link;
    struct callback waiter;
    uint64_t version, deadline_ns;
    uint16_t awaited; /* The members before this one were found down or up to date. */
};

/* Numbers of hosts by region. The first counts those that are in no region with replicas. */
struct hosts {
    unsigned counts[1 + REGION_REPLICAS_MAX];
};

/* How the members stand with respect to one version. */
struct census {
    uint64_t all;             /* The weight of all members. */
    uint64_t live;            /* That of the live members. */
    uint64_t intact;          /* That of the live members that have not lost data. */
    uint64_t stored;          /* That of the members that have stored the version or a newer one. */
    bool has_live_behind;     /* Some live member has not stored the version. */
    bool has_connected_ahead; /* Some connected member has a newer version. */
};

void user_replication_init(struct user_replication *sync)
{
    buf_init(&sync->catalog, SIZE_MAX);
    list_init(&sync->shares);
}

void user_replication_release(struct user_replication *sync)
{
    LIST_FOR_SAFE (item, after, &sync->shares) {
        mem_free(CONTAINER_OF(item, struct share, link));
    }
    buf_release(&sync->catalog);
}

static uint64_t version_of(struct bytes catalog)
{
    return catalog.size < sizeof(uint64_t) ? 0 : be64_at(catalog.data);
}

/* Return true if a member is known to have everything that it has stored. A peer's status is that
 * of its previous connection until it has answered a PING. */
static bool is_intact(const struct user_replication *sync, uint16_t member)
{
    const struct link_peer *peer = &sync->links->peers[member];

    if (member == sync->members->self) {
        return !sync->durability->rebuilding;
    }
    return peer->acked_ns != 0 && !peer->status.rebuilding;
}

/* Return the weight of `some` of the hosts. The hosts of a region share the weight of its replicas,
 * but none has more than that of one, so that no host is a majority by itself. The
 * result is exact for all hosts, and otherwise rounded down, so majorities still intersect. */
static uint64_t weigh(const struct region_counts *regions, const struct hosts *all,
                      const struct hosts *some)
{
    uint64_t weight = 0;
    bool has_regions = false;

    for (unsigned i = 0; i < regions->count; i++) {
        uint64_t hosts = all->counts[1 + i], replicas = MIN(hosts, (uint64_t)regions->items[i].n);
        if (hosts > 0) {
            weight += REPLICA_WEIGHT * replicas * some->counts[1 + i] / hosts;
            has_regions = true;
        }
    }
    return has_regions ? weight : some->counts[0];
}

static struct census take_census(const struct user_replication *sync, uint64_t version)
{
    const struct region_counts *regions = sync->regions;
    struct hosts all = {0}, live = {0}, intact = {0}, current = {0};
    struct census census = {0};

    for (uint16_t i = 0; i < sync->members->count; i++) {
        const struct member_entry *member = &sync->members->items[i];
        bool counts = (member->status == MEMBER_ACTIVE || member->status == MEMBER_LEAVING) &&
                      member->ring.weight > 0 && host_is_first(member->ring.name);
        int region = 1 + region_counts_find(regions, member->ring.rack);
        bool is_live = link_is_up(sync->links, i);
        uint64_t stored = i == sync->members->self                   ? sync->stored
                          : sync->links->peers[i].connection != NULL ? sync->peer_versions[i]
                                                                     : 0;
        all.counts[region] += counts;
        live.counts[region] += counts && is_live;
        intact.counts[region] += counts && is_live && is_intact(sync, i);
        current.counts[region] += counts && stored >= version;
        census.has_live_behind |= is_live && stored < version;
        census.has_connected_ahead |= stored > version;
    }
    census.all = weigh(regions, &all, &all);
    census.live = weigh(regions, &all, &live);
    census.intact = weigh(regions, &all, &intact);
    census.stored = weigh(regions, &all, &current);
    ASSERT(census.stored <= census.all);
    return census;
}

bool user_replication_has_majority(const struct user_replication *sync)
{
    struct census census = take_census(sync, sync->version);

    return 2 * census.live > census.all;
}

/* -- Storing and sending. */

static void store(struct user_replication *sync)
{
    ASSERT(sync->stored < sync->version);
    ASSERT(sync->storing_sequence == 0);
    node_env_put_meta(sync->env, BYTES_LITERAL(USER_REPLICATION_RECORD), sync->catalog.data,
                      sync->catalog.size);
    sync->storing = sync->version;
    sync->storing_sequence = keyspace_sequence(sync->env->keyspace);
}

/* Make `catalog` this node's catalog if it is newer. Return false if it is malformed. */
static bool adopt(struct user_replication *sync, struct bytes catalog)
{
    if (version_of(catalog) <= sync->version) {
        return true;
    }
    if (!sync->events.install(sync->events.context, catalog, &sync->names_users)) {
        return false;
    }
    buf_clear(&sync->catalog);
    buf_put_bytes(&sync->catalog, catalog);
    sync->version = version_of(catalog);
    sync->resend_ns = node_env_after_ns(sync->env, RESEND_MS);
    return true;
}

static bool learn(struct user_replication *sync, struct bytes catalog)
{
    bool is_valid = adopt(sync, catalog);

    if (sync->stored < sync->version && sync->storing_sequence == 0) {
        store(sync);
    }
    return is_valid;
}

enum err user_replication_load(struct user_replication *sync, struct bytes record)
{
    ASSERT(sync->version == 0);
    bool is_valid = adopt(sync, record) && sync->version > 0;
    sync->stored = sync->version;
    return is_valid ? OK : ERR_MALFORMED;
}

static void send_version(struct user_replication *sync, struct connection *connection,
                         bool with_catalog)
{
    struct bytes catalog = with_catalog ? buf_bytes(&sync->catalog) : (struct bytes){NULL, 0};

    link_send_control(sync->links, connection,
                      (struct control){.type = WIRE_USERS, .users = {sync->stored, catalog}});
}

/* A member that is not live may have a full send queue, and gets the catalog when it recovers. */
static void send_to_those_behind(struct user_replication *sync)
{
    for (uint16_t i = 0; i < sync->members->count; i++) {
        const struct link_peer *peer = &sync->links->peers[i];
        if (peer->connection != NULL && peer->live && sync->peer_versions[i] < sync->version) {
            send_version(sync, peer->connection, true);
        }
    }
    sync->resend_ns = node_env_after_ns(sync->env, RESEND_MS);
}

/* -- Changes that wait for a majority. */

/* Return true if a live member lacks the change. Each acknowledgement causes a call, so the search
 * continues where the last one has ended. */
static bool awaits_member(const struct user_replication *sync, struct share *share)
{
    for (; share->awaited < sync->members->count; share->awaited++) {
        if (sync->links->peers[share->awaited].live &&
            sync->peer_versions[share->awaited] < share->version) {
            return true;
        }
    }
    return false;
}

/* A callback may start another change, so the list is searched again after each one. */
static void finish_shares(struct user_replication *sync)
{
    while (!list_empty(&sync->shares)) {
        struct share *first = CONTAINER_OF(sync->shares.next, struct share, link);
        if (sync->env->now.ns < first->deadline_ns && awaits_member(sync, first)) {
            return;
        }
        struct census census = take_census(sync, first->version);
        bool has_majority = 2 * census.stored > census.all;
        struct callback waiter = first->waiter;
        if ((!has_majority || census.has_live_behind) && sync->env->now.ns < first->deadline_ns) {
            return;
        }
        list_remove(&first->link);
        mem_free(first);
        callback_run(&waiter, &has_majority);
    }
}

void user_replication_share(struct user_replication *sync, struct bytes catalog,
                            struct callback waiter)
{
    struct share *share = mem_alloc(sizeof(*share));
    bool is_valid = learn(sync, catalog);

    ASSERT(is_valid);
    *share = (struct share){
        .waiter = waiter,
        .version = version_of(catalog),
        .deadline_ns = node_env_after_ns(sync->env, sync->env->options.request_timeout_ms)};
    list_push_back(&sync->shares, &share->link);
    send_to_those_behind(sync);
    finish_shares(sync);
}

/* -- Whether the users are current. */

static bool has_users(const struct user_replication *sync)
{
    const struct options *options = &sync->env->options;

    return sync->names_users || options_has_password(options) || options->users[0] != '\0';
}

/* Return true if this node may start with the users of its region alone. The wait lets the other
 * regions report a change first, if they can be reached. */
static bool is_confirmed_by_region(struct user_replication *sync)
{
    enum { OTHER_REGIONS_WAIT_MS = 2000 };
    const struct options *options = &sync->env->options;
    const struct member_entry *items = sync->members->items;
    unsigned members_count = 0, intact_count = 0;

    if (sync->regional_from_ns == 0) {
        sync->regional_from_ns = node_env_after_ns(sync->env, OTHER_REGIONS_WAIT_MS);
    }
    if (sync->env->now.ns < sync->regional_from_ns || options->users_max_stale_ms != 0 ||
        !options_any_regional(options)) {
        return false;
    }
    for (uint16_t i = 0; i < sync->members->count; i++) {
        if (member_table_stores(sync->members, i) && host_is_first(items[i].ring.name) &&
            region_is_same(items[i].ring.rack, items[sync->members->self].ring.rack)) {
            members_count++;
            intact_count += link_is_up(sync->links, i) && is_intact(sync, i);
        }
    }
    return 2 * intact_count > members_count;
}

enum users_state user_replication_state(struct user_replication *sync)
{
    const struct node_env *env = sync->env;
    uint32_t stale_max_ms = env->options.users_max_stale_ms;

    if (sync->is_confirmed &&
        (stale_max_ms == 0 || node_env_since_ms(env, sync->confirmed_ns) <= stale_max_ms)) {
        return USERS_CURRENT;
    }
    if (env->state <= NODE_LOADING_META) {
        return USERS_LOADING;
    }
    struct census census = take_census(sync, sync->version);
    if (env->state < NODE_SERVING) {
        return has_users(sync) || census.has_connected_ahead ? USERS_LOADING : USERS_CURRENT;
    }
    if (census.has_connected_ahead ||
        (has_users(sync) && 2 * census.intact < census.all && !is_confirmed_by_region(sync))) {
        return USERS_UNCONFIRMED;
    }
    sync->is_confirmed = true;
    sync->confirmed_ns = env->now.ns;
    return USERS_CURRENT;
}

/* -- Events. */

void user_replication_on_established(struct user_replication *sync, struct connection *connection,
                                     uint64_t version)
{
    ASSERT(member_table_is_peer(sync->members, connection->member));
    sync->peer_versions[connection->member] = version;
    if (sync->version > 0) { /* The version in this node's HELLO may be out of date by now. */
        send_version(sync, connection, version < sync->version);
    }
}

void user_replication_on_frame(struct user_replication *sync, struct connection *connection,
                               const struct control *control)
{
    ASSERT(control->type == WIRE_USERS);
    sync->peer_versions[connection->member] = control->users.stored;
    if (learn(sync, control->users.catalog)) {
        finish_shares(sync);
    } else {
        link_close_malformed(sync->links, connection, control->type);
    }
}

void user_replication_on_durable(struct user_replication *sync, uint64_t sequence)
{
    if (sync->storing_sequence == 0 || sequence < sync->storing_sequence) {
        return;
    }
    ASSERT(sync->stored < sync->storing);
    sync->stored = sync->storing;
    sync->storing_sequence = 0;
    if (sync->stored < sync->version && sync->env->state != NODE_STOPPING) {
        store(sync);
    }
    for (uint16_t i = 0; i < sync->members->count; i++) {
        if (sync->links->peers[i].connection != NULL) {
            send_version(sync, sync->links->peers[i].connection, false);
        }
    }
    finish_shares(sync);
}

void user_replication_on_tick(struct user_replication *sync)
{
    if (sync->version > 0 && sync->env->now.ns >= sync->resend_ns) {
        send_to_those_behind(sync);
    }
    finish_shares(sync);
    if (user_replication_state(sync) == USERS_CURRENT && sync->is_confirmed) {
        struct census census = take_census(sync, sync->version);
        if (2 * census.intact >= census.all) {
            sync->confirmed_ns = sync->env->now.ns;
        }
    }
}
