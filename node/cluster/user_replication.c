#include "node/cluster/user_replication.h"

#include "base/list.h"
#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/record/tally.h"
#include "ring/host.h"

enum {
    RESEND_MS = 1000,
    REPLICA_WEIGHT = 720720, /* Divisible by every number up to 16. */
    RESERVE_TIMEOUTS = 3,    /* Times request-timeout-ms. */
    NAMED_MAX = 20,          /* The most members that a reply names. */
    BALLOT_CHANGES = 0xffff, /* The bits of a version that count the changes of one ballot. */
    BALLOT_MARK = 0xf000,    /* Above nearly every hash in a version of feature level 3. */
};

enum {
    STALE_AUTO_MS = 10000,
    QUIET_DETECTION_MS = 3000, /* The cut of a quiet link (heartbeat.h) is noticed in this time. */
    RESUME_WAIT_MS = 1000,
};

/* A change that waits for a ballot, or then for a majority. */
struct share {
    struct list link;
    struct callback waiter;
    uint64_t version, ballot, deadline_ns;
    uint16_t awaited; /* The members before this one were found down or up to date. */
    struct member_set confirmed;
};

/* Numbers of hosts by region. The first counts those that are in no region with replicas. */
struct hosts {
    unsigned counts[1 + REGION_REPLICAS_MAX];
};

/* The weight of some members, and that of all. */
struct weight {
    uint64_t some, all;
};

void user_replication_init(struct user_replication *sync)
{
    buf_init(&sync->catalog, SIZE_MAX);
    list_init(&sync->reservations);
    list_init(&sync->shares);
}

static struct share *first_of(const struct list *shares)
{
    return list_empty(shares) ? NULL : CONTAINER_OF(shares->next, struct share, link);
}

/* Remove and free the first of `shares`, and return its waiter. */
static struct callback take_first(struct list *shares)
{
    struct share *first = first_of(shares);
    struct callback waiter = first->waiter;

    list_remove(&first->link);
    mem_free(first);
    return waiter;
}

void user_replication_release(struct user_replication *sync)
{
    while (!list_empty(&sync->reservations)) {
        (void)take_first(&sync->reservations);
    }
    while (!list_empty(&sync->shares)) {
        (void)take_first(&sync->shares);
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

static struct weight weigh_members(const struct user_replication *sync,
                                   const struct member_set *set)
{
    const struct region_counts *regions = sync->regions;
    struct hosts all = {0}, some = {0};

    for (uint16_t i = 0; i < sync->members->count; i++) {
        const struct member_entry *member = &sync->members->items[i];
        bool counts = (member->status == MEMBER_ACTIVE || member->status == MEMBER_LEAVING) &&
                      member->ring.weight > 0 && host_is_first(member->ring.name);
        int region = 1 + region_counts_find(regions, member->ring.rack);
        all.counts[region] += counts;
        some.counts[region] += counts && member_set_has(set, i);
    }
    return (struct weight){weigh(regions, &all, &some), weigh(regions, &all, &all)};
}

static bool is_majority(const struct user_replication *sync, const struct member_set *set)
{
    struct weight weight = weigh_members(sync, set);

    return 2 * weight.some > weight.all;
}

bool user_replication_has_majority(const struct user_replication *sync)
{
    struct member_set live = {0};

    for (uint16_t i = 0; i < sync->members->count; i++) {
        if (link_is_up(sync->links, i)) {
            member_set_add(&live, i);
        }
    }
    return is_majority(sync, &live);
}

/* Return the version of the newest catalog that a connected member has. */
static uint64_t newest_version(const struct user_replication *sync)
{
    uint64_t version = 0;

    for (uint16_t i = 0; i < sync->members->count; i++) {
        if (sync->links->peers[i].connection != NULL) {
            version = MAX(version, sync->peers[i].stored.version);
        }
    }
    return version;
}

static bool is_behind(const struct user_replication *sync)
{
    return newest_version(sync) > sync->version;
}

/* -- Storing and sending. */

/* Begin to write what is not durable yet, unless a write is in progress. */
static void store(struct user_replication *sync)
{
    bool has_catalog = sync->stored.version < sync->version;
    bool has_ballot = sync->stored.promised < sync->promised;

    if (sync->storing_sequence != 0 || (!has_catalog && !has_ballot)) {
        return;
    }
    if (has_catalog) {
        node_env_put_meta(sync->env, BYTES_LITERAL(USER_REPLICATION_RECORD), sync->catalog.data,
                          sync->catalog.size);
    }
    if (has_ballot) {
        node_env_put_meta_u64(sync->env, BYTES_LITERAL(USER_REPLICATION_BALLOT_RECORD),
                              sync->promised);
    }
    sync->storing = (struct users_report){sync->version, sync->promised};
    sync->storing_sequence = keyspace_sequence(sync->env->keyspace);
}

/* Return true if a live peer lacks `version`. The search begins at `*member`, and ends there. */
static bool awaits_member(const struct user_replication *sync, uint64_t version, uint16_t *member)
{
    for (; *member < sync->members->count; ++*member) {
        if (sync->links->peers[*member].live && sync->peers[*member].stored.version < version) {
            return true;
        }
    }
    return false;
}

static void plan_resend(struct user_replication *sync)
{
    sync->resend_version = sync->version;
    sync->resend_ns = node_env_after_ns(sync->env, RESEND_MS);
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
    /* The node that has made the change sends it to all. A peer that still lacks an earlier one is
     * not kept waiting for that. */
    if (!awaits_member(sync, sync->resend_version, &(uint16_t){0})) {
        plan_resend(sync);
    }
    return true;
}

static void promise(struct user_replication *sync, uint64_t ballot)
{
    if (ballot > sync->promised) {
        sync->promised = ballot;
        sync->promised_ns = sync->env->now.ns;
    }
}

enum err user_replication_load(struct user_replication *sync, struct bytes record)
{
    ASSERT(sync->version == 0);
    bool is_valid = adopt(sync, record) && sync->version > 0;
    sync->stored.version = sync->version;
    return is_valid ? OK : ERR_MALFORMED;
}

enum err user_replication_load_ballot(struct user_replication *sync, struct bytes record)
{
    sync->stored.promised = sync->promised = version_of(record);
    return record.size == sizeof(uint64_t) ? OK : ERR_MALFORMED;
}

/* Return true if this node serves nothing after its time in a minority. */
static bool stops_all(const struct user_replication *sync)
{
    uint32_t limit_ms = sync->env->options.users_max_stale_ms;

    return limit_ms != 0 && limit_ms != OPTIONS_USERS_STALE_AUTO;
}

static void send_version(struct user_replication *sync, struct connection *connection,
                         bool with_catalog)
{
    const struct control_users users = {
        .stored = sync->stored.version,
        .catalog = with_catalog ? buf_bytes(&sync->catalog) : (struct bytes){NULL, 0},
        .promised = sync->stored.promised,
        .stops_all = stops_all(sync),
    };

    link_send_control(sync->links, connection,
                      (struct control){.type = WIRE_USERS, .users = users});
}

static void report_to_all(struct user_replication *sync)
{
    sync->reported_stops_all = stops_all(sync);
    for (uint16_t i = 0; i < sync->members->count; i++) {
        if (sync->links->peers[i].connection != NULL) {
            send_version(sync, sync->links->peers[i].connection, false /* with_catalog */);
        }
    }
}

/* A member that is not live may have a full send queue, and gets the catalog when it recovers. */
static void send_to_those_behind(struct user_replication *sync, uint64_t version)
{
    for (uint16_t i = 0; i < sync->members->count; i++) {
        const struct link_peer *peer = &sync->links->peers[i];
        if (peer->connection != NULL && peer->live && sync->peers[i].stored.version < version) {
            send_version(sync, peer->connection, true);
        }
    }
    plan_resend(sync);
}

/* -- Changes that wait for a majority. */

static const struct users_report *report_of(const struct user_replication *sync, uint16_t member)
{
    return member == sync->members->self ? &sync->stored : &sync->peers[member].stored;
}

/* Count a report toward a change. A member that has promised a later ballot may have let that one
 * begin without the change. A version of feature level 3 has no ballot, and any newer one has it.
 */
static void confirm(const struct user_replication *sync, struct share *share, uint16_t member)
{
    const struct users_report *report = report_of(sync, member);
    bool has_forgotten = member == sync->members->self
                             ? sync->durability->rebuilding
                             : sync->links->peers[member].status.rebuilding;
    bool is_in_time = share->ballot == 0 ? report->promised <= share->version
                                         : report->promised == share->ballot && !has_forgotten &&
                                               report->version <= (share->ballot | BALLOT_CHANGES);

    if (report->version >= share->version && (is_in_time || MUTANT(users_late_store_counts))) {
        member_set_add(&share->confirmed, member);
    }
}

static void confirm_all(struct user_replication *sync, uint16_t member)
{
    LIST_FOR (item, &sync->shares) {
        confirm(sync, CONTAINER_OF(item, struct share, link), member);
    }
}

/* Return the `unconfirmed` of struct users_shared. A member that has never reported its limit is
 * assumed to have that of this node. */
static const char *name_unconfirmed(const struct user_replication *sync, uint64_t version)
{
    struct arena *arena = &sync->env->step;
    const char *names = NULL;
    unsigned count = 0;

    if (options_quorum_databases(&sync->env->options) == 0) {
        return NULL;
    }
    for (uint16_t i = 0; i < sync->members->count; i++) {
        const struct users_peer *peer = &sync->peers[i];
        if (i == sync->members->self || member_table_has_left(sync->members, i) ||
            peer->stored.version >= version ||
            (peer->has_reported ? peer->stops_all : stops_all(sync)) || ++count > NAMED_MAX) {
            continue;
        }
        const char *name = member_table_name(sync->members, i);
        names = names == NULL ? name : arena_printf(arena, "%s %s", names, name);
    }
    return count > NAMED_MAX ? arena_printf(arena, "%s and %u more", names, count - NAMED_MAX)
                             : names;
}

static void finish_shares(struct user_replication *sync)
{
    for (struct share *first; (first = first_of(&sync->shares)) != NULL;) {
        bool is_late = sync->env->now.ns >= first->deadline_ns;
        if (!is_late && awaits_member(sync, first->version, &first->awaited)) {
            return;
        }
        bool has_majority = is_majority(sync, &first->confirmed);
        if (!is_late && (!has_majority || sync->stored.version < first->version)) {
            return;
        }
        const struct users_shared shared = {has_majority, name_unconfirmed(sync, first->version)};
        struct callback waiter = take_first(&sync->shares);
        callback_run(&waiter, &shared);
    }
}

/* -- Ballots. */

/* Return true if a new ballot could make the changes of the last one fail. */
static bool is_ballot_in_progress(const struct user_replication *sync)
{
    uint16_t owner = (uint16_t)((sync->promised >> 16) - BALLOT_MARK), member = 0;
    bool is_coming = sync->version < sync->promised && member_table_is_peer(sync->members, owner) &&
                     link_is_up(sync->links, owner);

    return !list_empty(&sync->shares) || (node_env_since_ms(sync->env, sync->promised_ns) <
                                              sync->env->options.request_timeout_ms &&
                                          (is_coming || sync->stored.version < sync->version ||
                                           awaits_member(sync, sync->version, &member)));
}

/* Of two ballots that begin together, that of the node with more failed attempts wins. */
static void begin_ballot(struct user_replication *sync)
{
    uint64_t count = (MAX(sync->promised, sync->version) >> 32) + ++sync->attempts_count;

    sync->ballot = count << 32 | (uint64_t)(BALLOT_MARK | sync->members->self) << 16;
    promise(sync, sync->ballot);
}

/* Return true if a majority has promised this node's ballot, and this node has their catalogs. The
 * other live members get a moment too, because one of them may be beginning a higher ballot. */
static bool has_promises(const struct user_replication *sync)
{
    bool is_patient =
        node_env_since_ms(sync->env, sync->promised_ns) < sync->env->options.request_timeout_ms / 2;
    struct member_set promisers = {0};

    for (uint16_t i = 0; i < sync->members->count; i++) {
        const struct users_report *report = report_of(sync, i);
        if (!link_is_up(sync->links, i)) {
            continue;
        }
        if (report->promised != sync->ballot && is_patient) {
            return false;
        }
        if (report->promised == sync->ballot && is_intact(sync, i)) {
            member_set_add(&promisers, i);
        }
    }
    return is_majority(sync, &promisers) && (!is_behind(sync) || MUTANT(users_base_outdated));
}

static void answer_reservation(struct user_replication *sync, uint64_t version)
{
    struct callback waiter = take_first(&sync->reservations);

    callback_run(&waiter, &version);
}

static void serve_reservations(struct user_replication *sync)
{
    while (!list_empty(&sync->reservations) &&
           (sync->env->now.ns >= first_of(&sync->reservations)->deadline_ns ||
            sync->env->state == NODE_STOPPING || !user_replication_has_majority(sync))) {
        answer_reservation(sync, 0);
    }
    if (sync->ballot < MAX(sync->promised, sync->version) || list_empty(&sync->reservations)) {
        sync->ballot = 0;
    }
    if (sync->ballot != 0 && has_promises(sync)) {
        for (uint64_t i = 0; i <= BALLOT_CHANGES && !list_empty(&sync->reservations); i++) {
            answer_reservation(sync, sync->ballot + i);
        }
        sync->ballot = sync->attempts_count = 0;
        send_to_those_behind(sync, sync->version);
    }
    if (sync->ballot == 0 && !list_empty(&sync->reservations) && !is_ballot_in_progress(sync)) {
        begin_ballot(sync);
        store(sync);
    }
}

/* A callback may start another change, which the loops of the outer call then find. */
static void advance(struct user_replication *sync)
{
    if (!sync->is_advancing) {
        sync->is_advancing = true;
        finish_shares(sync);
        serve_reservations(sync);
        sync->is_advancing = false;
    }
}

static struct share *add_share(struct user_replication *sync, struct list *shares,
                               struct callback waiter, uint32_t timeouts_count)
{
    struct share *share = mem_alloc(sizeof(*share));
    uint32_t timeout_ms = timeouts_count * sync->env->options.request_timeout_ms;

    *share =
        (struct share){.waiter = waiter, .deadline_ns = node_env_after_ns(sync->env, timeout_ms)};
    list_push_back(shares, &share->link);
    return share;
}

void user_replication_reserve(struct user_replication *sync, struct callback waiter)
{
    (void)add_share(sync, &sync->reservations, waiter, RESERVE_TIMEOUTS);
    advance(sync);
}

/* The changes of one ballot are sent together, by serve_reservations. */
void user_replication_share(struct user_replication *sync, struct bytes catalog,
                            struct callback waiter)
{
    bool is_valid = adopt(sync, catalog);
    struct share *share = add_share(sync, &sync->shares, waiter, 1);

    ASSERT(is_valid);
    share->version = version_of(catalog);
    store(sync);
    if (sync->ballot != 0 && share->version - sync->ballot <= BALLOT_CHANGES) {
        share->ballot = sync->ballot;
        return;
    }
    for (uint16_t i = 0; i < sync->members->count; i++) {
        if (link_is_up(sync->links, i)) {
            confirm(sync, share, i);
        }
    }
    send_to_those_behind(sync, sync->version);
    advance(sync);
}

/* -- Whether the users are current. */

static bool has_users(const struct user_replication *sync)
{
    const struct options *options = &sync->env->options;

    return sync->names_users || options_has_password(options) || options->users_file[0] != '\0';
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
    if (sync->env->now.ns < sync->regional_from_ns || stops_all(sync) ||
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
    return intact_count >= tally_majority_size(members_count);
}

/* Return a time before which a live peer has sent everything that this node has received from it.
 * An answer that has waited in a socket during a pause proves nothing about the present. */
static uint64_t heard_ns(const struct user_replication *sync, uint16_t member)
{
    const struct link_peer *peer = &sync->links->peers[member];
    uint64_t now_ns = sync->env->now.ns;

    if (MUTANT(users_answer_renews)) {
        return now_ns;
    }
    if (peer->connection == NULL ||
        peer->acked_ns < MAX(peer->connection->asked_ns, sync->links->resumed_ns)) {
        return peer->acked_ns;
    }
    return MAX(peer->acked_ns, now_ns - MIN(now_ns, QUIET_DETECTION_MS * NS_PER_MS));
}

static uint32_t stale_max_ms(const struct user_replication *sync)
{
    uint32_t limit_ms = sync->env->options.users_max_stale_ms;

    return limit_ms == OPTIONS_USERS_STALE_AUTO ? STALE_AUTO_MS : limit_ms;
}

/* Return whether half of the members have answered within `window_ms`, and set `*oldest_ns` to the
 * time of the oldest such answer. */
static bool half_have_answered(const struct user_replication *sync, uint64_t window_ms,
                               uint64_t *oldest_ns)
{
    struct member_set heard = {0};

    *oldest_ns = sync->env->now.ns;
    for (uint16_t i = 0; i < sync->members->count; i++) {
        if (!link_is_up(sync->links, i) || !is_intact(sync, i)) {
            continue;
        }
        uint64_t at_ns = i == sync->members->self ? sync->env->now.ns : heard_ns(sync, i);
        if (node_env_since_ms(sync->env, at_ns) <= window_ms) {
            member_set_add(&heard, i);
            *oldest_ns = MIN(*oldest_ns, at_ns);
        }
    }
    struct weight weight = weigh_members(sync, &heard);
    return 2 * weight.some >= weight.all;
}

/* Return true, and advance confirmed_ns, if half of the members confirm this node's catalog. An old
 * answer holds that time back, so it counts only if the recent ones are too few. */
static bool renew(struct user_replication *sync)
{
    uint64_t oldest_ns;
    bool has_half = half_have_answered(sync, QUIET_DETECTION_MS, &oldest_ns) ||
                    half_have_answered(sync, stale_max_ms(sync), &oldest_ns);

    /* A node that gets a stream of changes through others is always behind. Once it has the version
     * that was the newest at some time, its users are confirmed as of that time. */
    if (sync->version >= sync->awaited_version) {
        sync->confirmed_ns = MAX(sync->confirmed_ns, sync->awaited_ns);
    }
    if (!has_half) {
        return false;
    }
    if (!is_behind(sync)) {
        sync->confirmed_ns = MAX(sync->confirmed_ns, oldest_ns);
        return true;
    }
    if (sync->version >= sync->awaited_version) {
        sync->awaited_version = newest_version(sync);
        sync->awaited_ns = oldest_ns;
    }
    return false;
}

/* Return the state of a node that has been serving, and has not confirmed its users in time. */
static enum users_state judge_expired(struct user_replication *sync)
{
    const struct options *options = &sync->env->options;
    uint16_t exempt = stops_all(sync) ? 0 : options_quorum_databases(options);
    bool has_limit = stops_all(sync) ? has_users(sync) || is_behind(sync)
                                     : sync->events.has_passwords(sync->events.context);

    if (!has_limit || exempt == UINT16_MAX || MUTANT(users_never_expire) || renew(sync)) {
        return USERS_CURRENT;
    }
    if (sync->state == USERS_CURRENT && sync->links->resumed_ns != 0 &&
        node_env_since_ms(sync->env, sync->links->resumed_ns) < RESUME_WAIT_MS) {
        return USERS_RESUMING;
    }
    return exempt != 0 ? USERS_STALE : USERS_UNCONFIRMED;
}

enum users_state user_replication_state(struct user_replication *sync)
{
    const struct node_env *env = sync->env;
    uint32_t limit_ms = stale_max_ms(sync);

    if (!sync->is_confirmed) {
        if (env->state < NODE_SERVING) {
            bool waits = env->state <= NODE_LOADING_META || has_users(sync) || is_behind(sync);
            return waits ? USERS_LOADING : USERS_CURRENT;
        }
        if (!renew(sync) &&
            (is_behind(sync) || (has_users(sync) && !is_confirmed_by_region(sync)))) {
            return USERS_UNCONFIRMED;
        }
        sync->is_confirmed = true;
    }
    if (limit_ms == 0 ||
        (sync->confirmed_ns != 0 && node_env_since_ms(env, sync->confirmed_ns) < limit_ms)) {
        return USERS_CURRENT;
    }
    if (node_env_since_ms(env, sync->judged_ns) > 0) { /* That takes a pass over the members. */
        sync->judged = judge_expired(sync);
        sync->judged_ns = env->now.ns;
    }
    return sync->judged;
}

static void watch_state(struct user_replication *sync)
{
    (void)renew(sync);
    enum users_state state = user_replication_state(sync);

    if (!sync->is_confirmed || state == sync->state || state == USERS_RESUMING) {
        return;
    }
    sync->state = state;
    node_env_mark(sync->env, DIRTY_VIEW);
    if (state == USERS_CURRENT) {
        node_env_log_change(sync->env, LOG_INFO, "the users are confirmed again");
        return;
    }
    node_env_log_change(sync->env, LOG_WARNING,
                        "too few members have confirmed the users (users-max-stale-ms): this node "
                        "serves %s until half of them do",
                        state == USERS_STALE ? "only its quorum databases" : "no data");
    if (state == USERS_UNCONFIRMED) {
        sync->events.expired(sync->events.context);
    }
}

/* -- Events. */

void user_replication_on_established(struct user_replication *sync, struct connection *connection,
                                     uint64_t version)
{
    ASSERT(member_table_is_peer(sync->members, connection->member));
    sync->peers[connection->member] = (struct users_peer){.stored.version = version};
    /* The version in this node's HELLO may be out of date by now. */
    if (sync->version > 0 || sync->promised > 0) {
        send_version(sync, connection, version < sync->version);
    }
}

void user_replication_on_frame(struct user_replication *sync, struct connection *connection,
                               const struct control *control)
{
    const struct control_users *users = &control->users;

    ASSERT(control->type == WIRE_USERS);
    if (!sync->is_confirmed) {
        /* A node that has just begun to serve was up to date until this frame, even if no tick or
         * client has asked since. */
        (void)user_replication_state(sync);
    }
    if (!adopt(sync, users->catalog)) {
        link_close_malformed(sync->links, connection, control->type);
        return;
    }
    sync->peers[connection->member] =
        (struct users_peer){.stored = {users->stored, users->promised},
                            .has_reported = true,
                            .stops_all = users->stops_all};
    /* A node that learns late of the end of each ballot must still compete for the next one. */
    if (users->promised > sync->promised && sync->version >= sync->promised &&
        !list_empty(&sync->reservations)) {
        begin_ballot(sync);
    }
    promise(sync, users->promised);
    store(sync);
    confirm_all(sync, connection->member);
    advance(sync);
}

void user_replication_on_durable(struct user_replication *sync, uint64_t sequence)
{
    if (sync->storing_sequence == 0 || sequence < sync->storing_sequence) {
        return;
    }
    sync->stored = sync->storing;
    sync->storing_sequence = 0;
    if (sync->env->state != NODE_STOPPING) {
        store(sync);
    }
    report_to_all(sync);
    confirm_all(sync, sync->members->self);
    advance(sync);
}

void user_replication_on_tick(struct user_replication *sync)
{
    if (sync->version > 0 && sync->env->now.ns >= sync->resend_ns) {
        send_to_those_behind(sync, sync->resend_version);
    }
    if (sync->reported_stops_all != stops_all(sync)) {
        report_to_all(sync);
    }
    advance(sync);
    if (sync->env->state == NODE_SERVING) {
        watch_state(sync);
    }
}
