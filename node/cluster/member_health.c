#include "node/cluster/member_health.h"

#include "base/mutant.h"
#include "keyspace/backlog.h"
#include "keyspace/maintenance.h"
#include "keyspace/membership.h"
#include "node/cluster/disk_space.h"

#include <string.h>

enum {
    LATE_DIVISOR = 8, /* Of request-timeout-ms. */
    /* However long the timeout, a hang must be late in the next sample, or the node could not
     * withdraw within five seconds. */
    LATE_MAX_MS = 900,
    LATE_SAMPLES = 3,             /* One late sample can be the result of a pause of the process. */
    SAMPLE_INTERVAL_MIN_MS = 900, /* Under heavy writes, the shell sends additional statistics. */
    RECOVERY_MS = 3000,
    LASTING_MS = 5000, /* Gossip suspects a member that has died within this time. */
};

void member_health_release(struct member_health *health)
{
    for (size_t i = 0; i < ARRAY_COUNT(health->reports); i++) {
        mem_free(health->reports[i].unreached);
        mem_free(health->heard[i].members);
    }
    mem_free(health->lasting.unreached);
}

static bool hint_reports_equal(const struct hint_report *a, const struct hint_report *b)
{
    return a->pending_count == b->pending_count && a->is_nearly_full == b->is_nearly_full &&
           memcmp(&a->delay, &b->delay, sizeof(a->delay)) == 0;
}

/* Make `stored` a copy of `report`. Return true if that changes it. */
static bool store(struct health_report *stored, struct health_report report)
{
    size_t size = report.unreached_count * sizeof(report.unreached[0]);

    if (stored->is_known == report.is_known && stored->disk_is_slow == report.disk_is_slow &&
        stored->disk_is_too_slow == report.disk_is_too_slow &&
        stored->disk_hangs == report.disk_hangs && stored->symptoms == report.symptoms &&
        stored->has_corrupt_file == report.has_corrupt_file &&
        stored->overdue_writes == report.overdue_writes &&
        hint_reports_equal(&stored->hints, &report.hints) &&
        memcmp(&stored->clients, &report.clients, sizeof(report.clients)) == 0 &&
        stored->unreached_count == report.unreached_count &&
        (size == 0 || memcmp(stored->unreached, report.unreached, size) == 0)) {
        return false;
    }
    mem_free(stored->unreached);
    *stored = report;
    stored->unreached = size > 0 ? memcpy(mem_alloc(size), report.unreached, size) : NULL;
    return true;
}

static bool is_other_member(const struct member_health *health, uint16_t member)
{
    return member != health->members->self && !member_table_has_left(health->members, member);
}

static bool is_partner(const struct member_health *health, uint16_t member)
{
    return is_other_member(health, member) && keyspace_is_partner(health->env->keyspace, member);
}

/* -- This node's disk. */

static bool disk_is_too_slow(const struct member_health *health)
{
    return health->late_count == LATE_SAMPLES;
}

/* Return true if no request that needs this disk can end in time. */
static bool disk_hangs(const struct member_health *health)
{
    return disk_is_too_slow(health) &&
           health->env->shell.disk_wait_ms >= health->env->options.request_timeout_ms;
}

/* A store that refuses all writes until compaction catches up is of no more use to a quorum than
 * one whose syncs are late. */
static bool disk_is_slow(const struct member_health *health)
{
    const struct node_env *env = health->env;
    uint64_t free_bytes = env->shell.disk_free_bytes;
    enum disk_space level =
        disk_space_level(DISK_SPACE_OK, free_bytes, env->options.disk_reserve_bytes);

    return health->late_count > 0 || disk_space_stall(&env->shell.storage, level, free_bytes,
                                                      &env->options) == WRITE_STALL_STOPPED;
}

static bool is_sample_late(const struct node_env *env)
{
    /* Rounding up keeps the limit above zero. */
    uint32_t limit_ms = (env->options.request_timeout_ms + LATE_DIVISOR - 1) / LATE_DIVISOR;

    if (MUTANT(slow_disk_is_prompt)) {
        limit_ms = LATE_MAX_MS;
    }
    return env->shell.disk_wait_ms >= MIN(limit_ms, (uint32_t)LATE_MAX_MS);
}

static void judge_disk(struct member_health *health, bool is_late)
{
    struct node_env *env = health->env;
    uint64_t since_ms = node_env_since_ms(env, health->late_ns);
    bool was_too_slow = disk_is_too_slow(health);

    if (is_late && since_ms >= SAMPLE_INTERVAL_MIN_MS) {
        health->late_count = MIN(health->late_count + 1, (unsigned)LATE_SAMPLES);
        health->late_ns = env->now.ns;
    } else if (since_ms >= RECOVERY_MS) {
        health->late_count = 0;
    }
    if (disk_is_too_slow(health) == was_too_slow) {
        return;
    }
    node_env_mark(env, DIRTY_VIEW);
    if (was_too_slow) {
        node_env_log_change(env, LOG_INFO, "the disk of this node is prompt again");
    } else {
        node_env_log_change(env, LOG_WARNING,
                            "the disk of this node hangs or is too slow: a write, sync or read has "
                            "taken %llu ms, and request-timeout-ms is %u; check the disk (dmesg, "
                            "iostat)",
                            (unsigned long long)env->shell.disk_wait_ms,
                            env->options.request_timeout_ms);
    }
}

/* A partner's slow disk may soon prove too slow, so it is no reason to withdraw. It is no reason to
 * return either, because that would move the clients back and forth. */
static bool can_take_clients(const struct member_health *health, uint16_t member)
{
    const struct member_table *members = health->members;
    const struct link_peer *peer = &health->links->peers[member];
    const struct health_report *report = &health->reports[member];
    bool is_no_better = health->is_withdrawn || health->clients.stops_soon
                            ? report->disk_is_too_slow
                            : report->disk_is_slow;

    if (!peer->live || peer->status.rebuilding || peer->status.stopping ||
        report->clients.stops_soon || (is_no_better && !MUTANT(all_hung_nodes_withdraw))) {
        return false;
    }
    /* The clients of a regional database must stay in their region. */
    return !options_any_regional(&health->env->options) ||
           region_is_same(members->items[member].ring.rack,
                          members->items[members->self].ring.rack);
}

static bool has_better_partner(const struct member_health *health)
{
    for (uint16_t i = 0; i < health->members->count; i++) {
        if (is_partner(health, i) && can_take_clients(health, i)) {
            return true;
        }
    }
    return false;
}

/* If all members stop together, each keeps its slots, so that the slot map stays complete. */
static void decide_on_clients(struct member_health *health)
{
    bool gives_up = false;

    for (uint16_t i = 0; health->clients.stops_soon && i < health->members->count; i++) {
        gives_up |= is_other_member(health, i) && can_take_clients(health, i);
    }
    if (gives_up != health->clients.gives_up_clients) {
        health->clients.gives_up_clients = gives_up;
        node_env_mark(health->env, DIRTY_VIEW | DIRTY_HEARTBEAT);
    }
}

void member_health_announce_stop(struct member_health *health)
{
    health->clients.stops_soon = true;
    node_env_mark(health->env, DIRTY_VIEW | DIRTY_HEARTBEAT);
    decide_on_clients(health);
}

void member_health_set_at_max_clients(struct member_health *health, bool is_at_max_clients)
{
    struct node_env *env = health->env;

    if (is_at_max_clients == health->clients.is_at_max_clients) {
        return;
    }
    health->clients.is_at_max_clients = is_at_max_clients;
    node_env_mark(env, DIRTY_VIEW);
    if (is_at_max_clients) {
        node_env_log_change(env, LOG_WARNING,
                            "this node has reached max-clients (%u), and refuses new clients",
                            env->options.max_clients);
    } else {
        node_env_log_change(env, LOG_INFO, "this node accepts new clients again");
    }
}

void member_health_on_stats(struct member_health *health, uint32_t symptoms)
{
    struct node_env *env = health->env;
    bool is_late = is_sample_late(env);

    health->symptoms = symptoms;
    if (env->state != NODE_SERVING) {
        return;
    }
    judge_disk(health, is_late);
    /* If all disks recover together, the last node to notice must not withdraw. */
    bool withdraws =
        disk_is_too_slow(health) && (is_late || health->is_withdrawn) && has_better_partner(health);
    if (withdraws == health->is_withdrawn) {
        return;
    }
    health->is_withdrawn = withdraws;
    keyspace_set_withdrawn(env->keyspace, health->members->self, withdraws);
    node_env_mark(env, DIRTY_VIEW | DIRTY_HEARTBEAT);
    if (withdraws) {
        node_env_log_change(env, LOG_WARNING,
                            "this node passes its requests on, and accepts no traffic until its "
                            "disk is prompt");
    } else {
        node_env_log_change(env, LOG_INFO, "this node accepts traffic again%s",
                            disk_is_too_slow(health) ? ", because no partner has a better disk"
                                                     : "");
    }
}

bool member_health_stops_writes(const struct member_health *health)
{
    if (MUTANT(slow_replica_refuses_writes)) {
        return health->is_withdrawn;
    }
    return health->is_withdrawn && disk_hangs(health);
}

/* -- Reports. */

/* Return true if gossip has considered a member alive for at least `ms`. */
static bool is_alive_for(const struct member_health *health, uint16_t member, uint64_t ms)
{
    struct verdict verdict = {.is_known = false};

    liveness_describe(health->liveness, member, &verdict);
    return verdict.is_known && verdict.state == RUMOR_ALIVE && verdict.since_ms >= ms;
}

/* Of two members that this node cannot reach, return true if `member` is more likely than `other`
 * to serve clients now or soon. One that gossip considers dead may have returned, and other nodes
 * may know that first. */
static bool is_more_likely_up(const struct member_health *health, uint16_t member, uint16_t other)
{
    const struct link_peer *peers = health->links->peers;
    bool is_alive = is_alive_for(health, member, 0);

    if (is_alive != is_alive_for(health, other, 0)) {
        return is_alive;
    }
    return peers[member].changed_ns > peers[other].changed_ns;
}

/* Return true if a member that this node cannot reach has long been alive for the others. */
static bool is_loss_lasting(const struct member_health *health, uint16_t member)
{
    return is_alive_for(health, member, LASTING_MS) &&
           node_env_since_ms(health->env, health->links->peers[member].changed_ns) >= LASTING_MS;
}

static void store_heard(struct member_health *health, uint16_t member, const uint16_t *heard,
                        uint16_t count)
{
    struct heard_list *stored = &health->heard[member];
    size_t size = count * sizeof(heard[0]);

    if (stored->count == count && (size == 0 || memcmp(stored->members, heard, size) == 0)) {
        return;
    }
    mem_free(stored->members);
    *stored = (struct heard_list){count, size > 0 ? memcpy(mem_alloc(size), heard, size) : NULL};
    node_env_mark(health->env, DIRTY_VIEW);
}

static void update_heard(struct member_health *health, const struct health_report *own)
{
    uint16_t heard[CONFIGURATION_MEMBERS_MAX], count = 0;

    for (unsigned i = 0; i < own->unreached_count; i++) {
        if (liveness_udp_state(health->liveness, own->unreached[i]) != UDP_LIKE_TCP) {
            heard[count++] = own->unreached[i];
        }
    }
    store_heard(health, health->members->self, count > 0 ? heard : NULL, count);
}

bool member_health_update(struct member_health *health)
{
    uint16_t all[CONFIGURATION_MEMBERS_MAX], lost[CONFIGURATION_MEMBERS_MAX];
    uint16_t other = MEMBER_NONE;
    bool is_too_slow = disk_is_too_slow(health);
    struct health_report own = {
        .disk_is_slow = disk_is_slow(health), .disk_is_too_slow = is_too_slow, .unreached = all};
    struct health_report lasting = {
        .disk_is_slow = is_too_slow, .disk_is_too_slow = is_too_slow, .unreached = lost};

    decide_on_clients(health);
    own.clients = lasting.clients = health->clients;
    own.disk_hangs = lasting.disk_hangs = disk_hangs(health);
    own.symptoms = lasting.symptoms = health->symptoms;
    own.has_corrupt_file = lasting.has_corrupt_file =
        keyspace_has_corrupt_file(health->env->keyspace);
    own.hints = lasting.hints = keyspace_hint_report(health->env->keyspace);
    lasting.hints.pending_count = own.hints.pending_count > 0; /* A new count alone is no news. */
    own.overdue_writes = keyspace_overdue_writes(health->env->keyspace);
    lasting.overdue_writes = own.overdue_writes > 0;
    for (uint16_t i = 0; i < health->members->count; i++) {
        if (link_is_up(health->links, i) || !is_other_member(health, i) ||
            MUTANT(cut_link_not_reported)) {
            continue;
        }
        if (is_partner(health, i)) {
            all[own.unreached_count++] = i;
            if (is_loss_lasting(health, i)) {
                lost[lasting.unreached_count++] = i;
            }
        } else if (other == MEMBER_NONE || is_more_likely_up(health, i, other)) {
            other = i;
        }
    }
    if (other != MEMBER_NONE) {
        all[own.unreached_count++] = other;
    }
    update_heard(health, &own);
    if (store(&health->reports[health->members->self], own)) {
        node_env_mark(health->env, DIRTY_VIEW);
    }
    return store(&health->lasting, lasting);
}

struct control_health member_health_report_to(const struct member_health *health, uint16_t member)
{
    const struct health_report *report =
        is_partner(health, member) ? &health->reports[health->members->self] : &health->lasting;
    const struct heard_list *heard = &health->heard[health->members->self];
    const struct health_report *own = &health->reports[health->members->self];
    const struct hint_report *hints = &own->hints;
    uint16_t *unreached = ARENA_ARRAY(&health->env->step, uint16_t, report->unreached_count);
    uint32_t count = 0;

    /* A link may have come up since the last tick, as has that of a connection's first PING. A
     * member that is no partner stays listed, because it may stand for others. */
    for (unsigned i = 0; i < report->unreached_count; i++) {
        if (!link_is_up(health->links, report->unreached[i]) ||
            !is_partner(health, report->unreached[i])) {
            unreached[count++] = report->unreached[i];
        }
    }
    return (struct control_health){.disk_is_slow = report->disk_is_slow,
                                   .disk_hangs = report->disk_is_too_slow,
                                   .has_corrupt_file = report->has_corrupt_file,
                                   .is_at_max_clients = report->clients.is_at_max_clients,
                                   .stops_soon = report->clients.stops_soon,
                                   .gives_up_clients = report->clients.gives_up_clients,
                                   .disk_responds = report->disk_is_too_slow && !report->disk_hangs,
                                   .symptoms = report->symptoms,
                                   .hints_count = hints->pending_count,
                                   .hints_are_nearly_full = hints->is_nearly_full,
                                   .hints_awaited = hints->delay.members,
                                   .hints_awaited_count = hints->delay.count,
                                   .overdue_writes = own->overdue_writes,
                                   .unreached = unreached,
                                   .unreached_count = count,
                                   .heard = heard->members,
                                   .heard_count = heard->count};
}

static struct hint_report hints_of(const struct control_health *report, uint16_t members_count)
{
    struct hint_report hints = {.pending_count = report->hints_count,
                                .is_nearly_full = report->hints_are_nearly_full};

    for (uint32_t i = 0; i < report->hints_awaited_count; i++) {
        if (report->hints_awaited[i] < members_count &&
            hints.delay.count < HINT_DELAY_MEMBERS_MAX) {
            hints.delay.members[hints.delay.count++] = report->hints_awaited[i];
        }
    }
    return hints;
}

void member_health_on_report(struct member_health *health, uint16_t member,
                             const struct control_health *report)
{
    const struct member_table *members = health->members;
    uint16_t unreached[CONFIGURATION_MEMBERS_MAX];
    struct health_report checked = {.is_known = report != NULL, .unreached = unreached};

    if (report != NULL) {
        checked.disk_is_slow = report->disk_is_slow || report->disk_hangs;
        checked.disk_is_too_slow = report->disk_hangs;
        checked.disk_hangs = report->disk_hangs && !report->disk_responds;
        checked.symptoms = report->symptoms;
        checked.hints = hints_of(report, members->count);
        checked.overdue_writes = report->overdue_writes;
        checked.has_corrupt_file = report->has_corrupt_file;
        checked.clients = (struct client_state){.is_at_max_clients = report->is_at_max_clients,
                                                .stops_soon = report->stops_soon,
                                                .gives_up_clients = report->gives_up_clients};
        health->has_seen_corrupt_partner |= report->has_corrupt_file && is_partner(health, member);
        store_heard(health, member, report->heard, (uint16_t)report->heard_count);
        for (uint32_t i = 0; i < report->unreached_count; i++) {
            if (report->unreached[i] < members->count && report->unreached[i] != member) {
                unreached[checked.unreached_count++] = report->unreached[i];
            }
        }
        if (report->disk_hangs != health->reports[member].disk_is_too_slow) {
            node_env_log_change(health->env, report->disk_hangs ? LOG_WARNING : LOG_INFO,
                                "the disk of %s %s", member_table_name(members, member),
                                report->disk_hangs ? "hangs or is too slow" : "is prompt again");
        }
    }
    if (store(&health->reports[member], checked)) {
        node_env_mark(health->env, DIRTY_VIEW);
    }
}

static bool is_sound(const struct member_health *health, uint16_t member)
{
    const struct peer_status *status = &health->links->peers[member].status;
    const struct health_report *report = &health->reports[member];

    for (unsigned i = 0; i < report->unreached_count; i++) {
        if (is_partner(health, report->unreached[i])) {
            return false;
        }
    }
    return report->is_known && !report->has_corrupt_file && status->phase == PHASE_SERVING &&
           !status->rebuilding;
}

bool member_health_partners_are_sound(const struct member_health *health)
{
    for (uint16_t i = 0; i < health->members->count; i++) {
        if (is_partner(health, i) && !is_sound(health, i)) {
            return false;
        }
    }
    return true;
}

bool member_health_has_seen_corrupt_partner(const struct member_health *health)
{
    return health->has_seen_corrupt_partner;
}

void member_health_describe(const struct member_health *health, uint16_t member,
                            struct view_member *out)
{
    static const struct health_report NONE;
    const struct health_report *report =
        link_is_up(health->links, member) ? &health->reports[member] : &NONE;

    out->heard = health->heard[member].members;
    out->heard_count = health->heard[member].count;
    out->reports_all = is_partner(health, member);
    out->has_corrupt_file = report->has_corrupt_file;
    out->hints = report->hints;
    out->overdue_writes = report->overdue_writes;
    out->unreached = report->unreached;
    out->unreached_count = report->unreached_count;
    if (member == health->members->self) { /* A single node has no tick, and so no report. */
        out->has_health = true;
        out->disk_is_slow = disk_is_slow(health);
        out->disk_is_too_slow = disk_is_too_slow(health);
        out->disk_hangs = disk_hangs(health);
        out->is_withdrawn = health->is_withdrawn;
    } else {
        out->has_health = report->is_known;
        out->disk_is_slow = report->disk_is_slow;
        out->disk_is_too_slow = report->disk_is_too_slow;
        out->disk_hangs = report->disk_hangs;
        out->symptoms = report->symptoms;
        out->is_withdrawn = health->links->peers[member].status.is_withdrawn;
    }
    struct client_state clients =
        member == health->members->self ? health->clients : report->clients;
    out->is_at_max_clients = clients.is_at_max_clients;
    out->stops_soon = clients.stops_soon;
    out->is_withdrawn |= clients.gives_up_clients;
}
