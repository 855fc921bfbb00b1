#include "redis/info/alerts.h"

#include "config/cluster_settings.h"
#include "redis/acl/catalog.h"
#include "redis/info/format.h"
#include "redis/info/reachability.h"
#include "redis/session/login.h"
#include "ring/membership/change_request.h"
#include "ring/membership/change_target.h"
#include "ring/membership/redundancy.h"
#include "ring/slot.h"

#include <stdio.h>
#include <string.h>

typedef unsigned long long ull;

static const char *const NAMES[ALERT_KINDS_COUNT] = {
    [ALERT_NO_QUORUM] = "no_quorum",
    [ALERT_NEEDS_RECOVERY] = "needs_recovery",
    [ALERT_DUPLICATE_NODE] = "duplicate_node",
    [ALERT_CLUSTER_SPLIT] = "cluster_split",
    [ALERT_CHANGES_BLOCKED] = "changes_blocked",
    [ALERT_MEMBER_DOWN] = "member_down",
    [ALERT_REGION_DOWN] = "region_down",
    [ALERT_TOO_FEW_MEMBERS] = "too_few_members",
    [ALERT_TOO_FEW_RACKS] = "too_few_racks",
    [ALERT_TOO_FEW_HOSTS] = "too_few_hosts",
    [ALERT_TOO_FEW_COPIES] = "too_few_copies",
    [ALERT_TOO_FEW_PARTITIONS] = "too_few_partitions",
    [ALERT_UNEQUAL_REGIONS] = "unequal_regions",
    [ALERT_UNEQUAL_OPTIONS] = "unequal_options",
    [ALERT_HANDOFF_PAUSED] = "handoff_paused",
    [ALERT_HANDOFF_BLOCKED] = "handoff_blocked",
    [ALERT_HANDOFF_LACKS_SPACE] = "handoff_lacks_space",
    [ALERT_HANDOFF_STUCK] = "handoff_stuck",
    [ALERT_DISK_FULL] = "disk_full",
    [ALERT_DISK_HUNG] = "disk_hung",
    [ALERT_DISK_EVICTION] = "disk_eviction",
    [ALERT_CORRUPTION] = "corruption",
    [ALERT_CLOCK_SKEW] = "clock_skew",
    [ALERT_CERTIFICATE_EXPIRY] = "certificate_expiry",
    [ALERT_BACKUP_OVERDUE] = "backup_overdue",
    [ALERT_OVERLOAD] = "overload",
    [ALERT_LINK_DOWN] = "link_down",
    [ALERT_UDP_BLOCKED] = "udp_blocked",
    [ALERT_WRONG_SECRET] = "wrong_secret",
    [ALERT_MAX_CLIENTS] = "max_clients",
    [ALERT_HINTS_FULL] = "hints_full",
    [ALERT_REQUESTS_FAILING] = "requests_failing",
    [ALERT_REQUESTS_STALLED] = "requests_stalled",
};

/* The list of alerts under construction. */
struct collector {
    struct clients *clients;
    const struct cluster_view *view;
    struct arena *arena;
    struct alert **tail;
    const struct reachability *reachability;
    unsigned live_regions;  /* Bit i: item i of the counts per region has a live member. */
    unsigned advised_count; /* The members that are down and have got advice. */
};

static void add(struct collector *to, enum alert_kind kind, const char *text)
{
    struct alert *alert = arena_alloc(to->arena, sizeof(*alert));

    *alert = (struct alert){.kind = kind, .text = text};
    *to->tail = alert;
    to->tail = &alert->next;
}

static void check_quorum(struct collector *to)
{
    enum { NAMED_MAX = 8 };
    const struct cluster_view *view = to->view;
    unsigned named = 0, all = (unsigned)strlen(view->map);
    const char *numbers = "";

    if (view->lost == 0) {
        return;
    }
    for (unsigned p = 0; p < all && named < NAMED_MAX; p++) {
        if (view->map[p] == VIEW_LOST) {
            numbers = arena_printf(to->arena, "%s %u", numbers, p);
            named++;
        }
    }
    add(to, ALERT_NO_QUORUM,
        arena_printf(to->arena, "%u of %u partitions have no quorum:%s%s%s", view->lost, all,
                     numbers, view->lost > named ? " ..." : "",
                     view->unserved == 0 ? "; requests with the scope region still work here"
                                         : ""));
}

static void check_split(struct collector *to)
{
    const struct cluster_view *view = to->view;

    if (view->other_side != NULL) {
        add(to, ALERT_CLUSTER_SPLIT,
            arena_printf(
                to->arena,
                "%s %s: keep all data directories, and see \"A recovery was a mistake\" in "
                "docs/operating/troubleshooting.md",
                view->other_side,
                view->is_recovered_side
                    ? "is running, although `ringfort recover` has declared it lost"
                    : "is in a separate cluster since `ringfort recover` was run there"));
    }
    if (view->other_cluster != NULL) {
        add(to, ALERT_CLUSTER_SPLIT,
            arena_printf(to->arena,
                         "%s, a member of another cluster, dials this node: keep all data "
                         "directories, and see \"Another cluster dials a node\" in "
                         "docs/operating/troubleshooting.md",
                         view->other_cluster));
    }
}

static void check_region_reach(struct collector *to)
{
    const struct region_counts *regions = &to->view->agreed->regions;
    unsigned present = 0;

    for (unsigned i = 0; regions->count > 0 && i < to->view->members_count; i++) {
        const struct view_member *member = &to->view->members[i];
        int index =
            member->status < MEMBER_REMOVED ? region_counts_find(regions, member->rack) : -1;
        present |= index >= 0 ? 1U << index : 0;
        to->live_regions |= index >= 0 && member->live ? 1U << index : 0;
    }
    for (unsigned i = 0; i < regions->count; i++) {
        if ((present & ~to->live_regions & 1U << i) != 0) {
            add(to, ALERT_REGION_DOWN,
                arena_printf(
                    to->arena,
                    "no member of region %s is reachable, but they may be running: "
                    "restore the link, or start them if they have stopped; if they cannot be "
                    "started, see \"When a region is lost\" in docs/operating/regions.md",
                    regions->items[i].name));
        }
    }
}

static void check_placement(struct collector *to)
{
    const struct cluster_view *view = to->view;
    const struct configuration *agreed = view->agreed;

    if (agreed->n > view->n) {
        add(to, ALERT_TOO_FEW_MEMBERS,
            arena_printf(to->arena,
                         "the cluster is configured for n %u, r %u, w %u, but each key has %u "
                         "replicas until more nodes join: add nodes, or run `ringfort set-n`",
                         agreed->n, agreed->r, agreed->w, view->n));
    }
    unsigned racks = configuration_count_racks(agreed, NULL, view->n);
    if (racks > 1 && racks < view->n) {
        add(to, ALERT_TOO_FEW_RACKS,
            arena_printf(to->arena,
                         "the members are in only %u racks, so several of the %u replicas of a key "
                         "share a rack: add a node in another rack",
                         racks, view->n));
    }
    unsigned hosts = configuration_count_hosts(agreed, view->n);
    if (hosts > 1 && hosts < view->n) {
        add(to, ALERT_TOO_FEW_HOSTS,
            arena_printf(to->arena,
                         "the members are on only %u hosts, so several of the %u replicas of a key "
                         "share a host: add a host",
                         hosts, view->n));
    }
}

static void check_regions(struct collector *to)
{
    const struct configuration *agreed = to->view->agreed;
    const char *weakness = region_counts_weakness(&agreed->regions);

    if (weakness != NULL) {
        add(to, ALERT_UNEQUAL_REGIONS, weakness);
    }
    for (unsigned i = 0; i < agreed->regions.count; i++) {
        const char *name = agreed->regions.items[i].name;
        unsigned n = agreed->regions.items[i].n;
        unsigned members = configuration_region_size(agreed, bytes_of(name), false);
        unsigned hosts = configuration_region_size(agreed, bytes_of(name), true);
        unsigned racks = configuration_count_racks(agreed, name, n);
        if (members < n) {
            add(to, ALERT_TOO_FEW_MEMBERS,
                arena_printf(to->arena,
                             "region %s has %u members for its %u replicas: add nodes with a rack "
                             "such as %s/a, or run `ringfort set-n`",
                             name, members, n, name));
        } else if (hosts > 1 && hosts < n) {
            add(to, ALERT_TOO_FEW_HOSTS,
                arena_printf(to->arena,
                             "region %s has only %u hosts for its %u replicas: add a host", name,
                             hosts, n));
        } else if (racks > 1 && racks < n) {
            add(to, ALERT_TOO_FEW_RACKS,
                arena_printf(
                    to->arena,
                    "region %s has only %u racks for its %u replicas: add a node in another rack",
                    name, racks, n));
        }
    }
}

/* A cluster on one host can have no other copy. */
static void check_copies(struct collector *to)
{
    const struct configuration *agreed = to->view->agreed;
    const char *single = redundancy_single_copy(agreed);

    if (configuration_count_hosts(agreed, 2) < 2) {
        return;
    }
    if (single != NULL) {
        add(to, ALERT_TOO_FEW_COPIES,
            arena_printf(to->arena, "%s: %s", single,
                         agreed->w == 1 ? "raise n and w with `ringfort set-n`" : "add a host"));
        return;
    }
    if (to->view->is_regional && redundancy_has_single_regional_copy(&agreed->regions)) {
        add(to, ALERT_TOO_FEW_COPIES,
            "a region has one replica, so the loss of one node can lose its regional writes: raise "
            "its count with `ringfort set-n`");
    }
    for (unsigned i = 0; i < OPTIONS_DATABASES_COUNT; i++) {
        if (to->clients->options->databases[i].w == 1) {
            add(to, ALERT_TOO_FEW_COPIES,
                arena_printf(
                    to->arena,
                    "one copy acknowledges a write in database %u, so the loss of one node "
                    "can lose data: raise db.%u.w",
                    i, i));
        }
    }
}

/* Return what to do if too many members are missing. A recovery beside members that still run
 * would split the cluster, and lose the writes of one side. */
static const char *advice_for_outage(const struct collector *to)
{
    if (reachability_may_be_partitioned(to->reachability)) {
        return "the unreachable members may be running and serving clients, so reconnect them";
    }
    return "start the members that are down or, only if they are permanently lost, see `ringfort "
           "help recover`";
}

static void check_membership(struct collector *to)
{
    const struct cluster_view *view = to->view;
    const struct configuration *agreed = view->agreed;

    if (view->ready && !view->can_agree) {
        add(to, ALERT_CHANGES_BLOCKED,
            format_live_count(view) < view->present_count
                ? arena_printf(
                      to->arena,
                      "membership changes are blocked because too few members can vote: %s",
                      advice_for_outage(to))
                : "membership changes are blocked because too many members have lost their votes, "
                  "as after a restore: run `ringfort recover -p PORT --i-accept-data-loss` once");
    }
    (agreed->regions.count > 0 ? check_regions : check_placement)(to);
    if (view->small_share > 0) {
        add(to, ALERT_TOO_FEW_PARTITIONS,
            arena_printf(
                to->arena,
                "%s gets at most %u of the %u partitions, and with fewer than %d the load is "
                "uneven: use fewer members or more equal weights, or restore a backup into a "
                "cluster with more partitions",
                view->members[view->small_share_member].name, view->small_share,
                agreed->partitions_count, CHANGE_TARGET_SHARE_MIN));
    }
    if (agreed->paused) {
        add(to, ALERT_HANDOFF_PAUSED,
            arena_printf(to->arena, "handoff is paused with %u copies left: run `ringfort resume`",
                         view->copies_left));
    }
    if (view->stuck > 0) {
        add(to, ALERT_HANDOFF_STUCK,
            arena_printf(to->arena, "%u partitions have too few live replicas to copy from: %s",
                         view->stuck, advice_for_outage(to)));
    }
}

const struct view_member *alerts_find_differing_member(struct clients *clients, unsigned index)
{
    const struct cluster_view *view = clients_view(clients);

    for (unsigned i = 0; i < view->members_count; i++) {
        const struct view_member *member = &view->members[i];
        if (member->live && member->status < MEMBER_REMOVED &&
            common_options_set_has(&member->differing, index)) {
            return member;
        }
    }
    return NULL;
}

/* A setting of the cluster overrides all configurations. */
static void check_options(struct collector *to)
{
    const struct options *options = to->clients->options;
    struct bytes settings = acl_catalog_settings(acl_catalog_installed(to->clients->acl)), unused;
    const char *key;

    for (unsigned i = 0; (key = common_options_key(i)) != NULL; i++) {
        const struct view_member *member = alerts_find_differing_member(to->clients, i);
        if (member != NULL && !cluster_settings_find(settings, bytes_of(key), &unused)) {
            add(to, ALERT_UNEQUAL_OPTIONS,
                arena_printf(to->arena, "%s is '%s' on this node, but not on %s: %s", key,
                             options_get(options, key, to->arena), member->name,
                             common_options_can_change(key, options, options)
                                 ? "give all nodes the right value with CONFIG SET"
                                 : "correct the configuration, and restart the node"));
        }
    }
}

/* Add an alert that names `problem`, its partitions, and the command that accepts their loss. */
static void add_blocked(struct collector *to, const struct partition_list *list,
                        const char *problem)
{
    uint32_t partitions = to->view->place->partitions_count;
    uint32_t named = MIN(list->count, (uint32_t)ARRAY_COUNT(list->first));
    const char *names =
        arena_printf(to->arena, "partition%s %u", named > 1 ? "s" : "", list->first[0]);

    for (uint32_t i = 1; i < named; i++) {
        names = arena_printf(to->arena, "%s, %u", names, list->first[i]);
    }
    if (named < list->count) {
        names = arena_printf(to->arena, "%s and %u more", names, list->count - named);
    }
    add(to, ALERT_NEEDS_RECOVERY,
        arena_printf(to->arena,
                     "%s may hold the only copy of acknowledged writes in %s: to give them up, run "
                     "`ringfort repair --rebuild --slots %u-%u` on this node",
                     problem, names, (unsigned)slot_partition_first(list->first[0], partitions),
                     (unsigned)slot_partition_first(list->last + 1U, partitions) - 1));
}

static void check_corrupt_files(struct collector *to, const struct quorum_stats *stats)
{
    if (stats->blocked_transfers.count > 0) {
        add_blocked(to, &stats->blocked_transfers,
                    "a transfer cannot finish, because a corrupt file of another replica");
    }
    if (stats->blocking_store.count > 0) {
        add_blocked(to, &stats->blocking_store,
                    "the corrupt store of this node is not rebuilt, because it");
    }
    if (stats->has_corrupt_file) {
        add(to, ALERT_CORRUPTION,
            to->view->n == 1
                ? "a data file is corrupt, and no other replica exists: restore a backup"
                : "a data file is corrupt: check the disk. This node serves its other records, and "
                  "rebuilds the damaged partitions or its store once all other members are healthy "
                  "and can supply its data");
    }
}

static void check_local_data(struct collector *to)
{
    const struct cluster_view *view = to->view;
    struct quorum_stats stats;

    if (view->has_duplicate || view->needs_recovery) {
        add(to, view->has_duplicate ? ALERT_DUPLICATE_NODE : ALERT_NEEDS_RECOVERY,
            arena_printf(to->arena, "this node is %s", view->waiting));
    }
    to->clients->io.quorum_stats(to->clients->io.context, &stats);
    check_corrupt_files(to, &stats);
    if (stats.scrub_rebuilds_pending + stats.records_quarantined > 0) {
        add(to, ALERT_CORRUPTION,
            arena_printf(to->arena,
                         "%llu partitions on this node need a rebuild, and %llu records cannot "
                         "be read: check the disk, and see `ringfort help repair`",
                         (ull)stats.scrub_rebuilds_pending, (ull)stats.records_quarantined));
    }
    if (stats.scrub_undecided > 0) {
        add(to, ALERT_CORRUPTION,
            arena_printf(
                to->arena,
                "the two replicas of %llu partitions differ: run `ringfort repair --rebuild` "
                "on the node that is corrupt",
                (ull)stats.scrub_undecided));
    }
    if (stats.scrub_slots_lost > 0 && view->n == 1) {
        add(to, ALERT_CORRUPTION,
            "records are missing from the disk, and no other replica exists: restore a backup");
    }
}

static void check_certificate(struct collector *to)
{
    enum { WARNING_MS = 14 * 24 * 3600 * 1000 };
    const struct shell_stats *shell = to->clients->io.shell_stats(to->clients->io.context);
    char left[FORMAT_DURATION_SIZE];

    if (shell == NULL || shell->certificate_expiry_ms == 0) {
        return;
    }
    int64_t left_ms = (int64_t)shell->certificate_expiry_ms - to->clients->now.wall_ms;
    if (left_ms < WARNING_MS) {
        format_duration((uint64_t)MAX(left_ms, (int64_t)0), left);
        add(to, ALERT_CERTIFICATE_EXPIRY,
            arena_printf(to->arena,
                         "a certificate in this node's tls-cert-file or tls-ca-cert-file %s%s: "
                         "replace the file",
                         left_ms > 0 ? "expires in " : "has expired", left_ms > 0 ? left : ""));
    }
}

/* A cluster that has never had a backup may need none. */
static void check_backup(struct collector *to)
{
    int64_t age_max_ms = (int64_t)to->clients->options->backup_max_age_s * 1000;
    int64_t age_ms = to->clients->now.wall_ms - (int64_t)to->view->backup_ms;
    char age[FORMAT_DURATION_SIZE];

    if (to->view->backup_damage % 2 == 1) {
        add(to, ALERT_BACKUP_OVERDUE,
            "a backup is damaged: run `ringfort backup --full`, unless a periodic backup does so");
    } else if (to->view->backup_ms != 0 && age_max_ms != 0 && age_ms > age_max_ms) {
        format_duration((uint64_t)age_ms, age);
        add(to, ALERT_BACKUP_OVERDUE,
            arena_printf(to->arena,
                         "the latest backup is %s old: run `ringfort backup`, or change "
                         "backup-max-age-s",
                         age));
    }
}

uint32_t alerts_symptoms_of(const struct clients *clients, const struct view_member *member)
{
    return member->self ? symptoms_at(clients, clients->now.ns) : member->symptoms;
}

enum alert_kind alerts_kind_of_symptom(enum symptom symptom)
{
    static const enum alert_kind BY_CLASS[SYMPTOM_CLASSES_COUNT] = {
        [SYMPTOM_CLASS_FAILING] = ALERT_REQUESTS_FAILING,
        [SYMPTOM_CLASS_STALLED] = ALERT_REQUESTS_STALLED,
        [SYMPTOM_CLASS_OVERLOADED] = ALERT_OVERLOAD,
    };

    return BY_CLASS[symptom_class_of(symptom)];
}

/* Return the symptoms of `set` that belong to an alert of `kind` as a list, or NULL if none does.
 */
static const char *describe_symptoms(struct arena *arena, uint32_t set, enum alert_kind kind)
{
    static const char *const TEXTS[SYMPTOMS_COUNT] = {
        [SYMPTOM_TRYAGAIN] = "-TRYAGAIN (replicas or keys were not available in time)",
        [SYMPTOM_UNCERTAIN] = "-UNCERTAIN (replicas did not acknowledge in time)",
        [SYMPTOM_BUSY] = "-BUSY (a queue or the memory of clients is full, or writes are stalled)",
        [SYMPTOM_MISCONF] = "-MISCONF (disks are full)",
        [SYMPTOM_LOADING] = "-LOADING (it was not serving)",
        [SYMPTOM_CLUSTERDOWN] = "-CLUSTERDOWN (it had no slot map)",
        [SYMPTOM_OOM] = "-OOM (the data has reached maxmemory)",
        [SYMPTOM_NO_CONNECTION] = "refused connections (it had max-clients)",
        [SYMPTOM_PAUSED] = "CLIENT PAUSE (end it with CLIENT UNPAUSE)",
        [SYMPTOM_EVICTION] = "eviction that is behind (write less, or raise maxmemory)",
        [SYMPTOM_PUBLISHING] = "links that take no more published messages (check the network)",
        [SYMPTOM_EVENT_LOOP] = "a blocked event loop (see its SLOWLOG, CPU and swap)",
        [SYMPTOM_QUEUEING] = "kept requests in queues for longer than request-timeout-ms",
        [SYMPTOM_SHEDDING] = "shed requests",
    };
    const char *list = NULL;

    for (enum symptom symptom = 0; symptom < SYMPTOMS_COUNT; symptom++) {
        if ((set >> symptom & 1) != 0 && alerts_kind_of_symptom(symptom) == kind) {
            list = list == NULL ? TEXTS[symptom]
                                : arena_printf(arena, "%s and %s", list, TEXTS[symptom]);
        }
    }
    return list;
}

/* The symptoms come first, and the alerts after them name the causes that are known. */
static void check_symptoms(struct collector *to, const struct view_member *member)
{
    uint32_t set = alerts_symptoms_of(to->clients, member);
    const char *failures = describe_symptoms(to->arena, set, ALERT_REQUESTS_FAILING);
    const char *holds = describe_symptoms(to->arena, set, ALERT_REQUESTS_STALLED);
    const char *waits = describe_symptoms(to->arena, set, ALERT_OVERLOAD);

    if (failures != NULL) {
        add(to, ALERT_REQUESTS_FAILING,
            arena_printf(to->arena, "%s has just failed requests, with %s", member->name,
                         failures));
    }
    if (holds != NULL) {
        add(to, ALERT_REQUESTS_STALLED,
            arena_printf(to->arena, "%s has just kept requests waiting, because of %s",
                         member->name, holds));
    }
    if (waits != NULL) {
        add(to, ALERT_OVERLOAD,
            arena_printf(to->arena,
                         "%s has just %s: reduce the load, or add nodes; clients that retry on a "
                         "shared connection recover only if queue-max-time-ms is well below their "
                         "timeout",
                         member->name, waits));
    }
}

/* Return what to do about a member that has stopped. The advice names only a subcommand that the
 * cluster would accept. Finding that out visits all members, so only the first ones get it. */
static const char *advice_for_down(struct collector *to, const char *name)
{
    enum { ADVISED_MAX = 4 };
    struct change_request request = {.kind = CHANGE_REMOVE};

    if (!to->view->can_agree) {
        return "start it; too few members can vote to remove it";
    }
    if (to->advised_count++ >= ADVISED_MAX) {
        return "start it";
    }
    snprintf(request.member.ring.name, sizeof(request.member.ring.name), "%s", name);
    return arena_printf(to->arena,
                        change_request_error(to->view->agreed, &request) == NULL
                            ? "start it or, if it is permanently lost, run `ringfort remove %s`"
                            : "start it or, if it is permanently lost, start a new node with "
                              "`ringfort replace %s NEW-NAME HOST:PORT`",
                        name);
}

static enum alert_kind kind_of_down(const struct view_member *member, enum process_state process)
{
    if (member->dial_failure == DIAL_WRONG_SECRET) {
        return ALERT_WRONG_SECRET;
    }
    if (process == PROCESS_RUNS && !member->bootstrapping && member->dial_failure != DIAL_REFUSED) {
        return ALERT_LINK_DOWN;
    }
    return ALERT_MEMBER_DOWN;
}

/* Return true if a join has only just introduced this node and `member` to each other. */
static bool is_connecting(const struct cluster_view *view, const struct view_member *member)
{
    enum { CONNECT_MS = 10000 };
    bool is_joining =
        member->status == MEMBER_JOINING || view->members[view->self].status == MEMBER_JOINING;

    return member->since_ms < CONNECT_MS &&
           (is_joining || (view->copies_left > 0 && !member->has_pong));
}

/* `awaited` means that a handoff cannot finish without this member, and `is_partial` that its host
 * has a live one. A host or a region that is down has one alert, under its own name. */
static void check_down(struct collector *to, uint16_t index, bool awaited, bool is_partial)
{
    const struct view_member *member = &to->view->members[index];

    if (member->duplicated || member->refuses) {
        add(to, ALERT_DUPLICATE_NODE,
            arena_printf(to->arena, "two processes run as %s: stop one of them",
                         to->view->members[member->duplicated ? index : to->view->self].name));
        return;
    }
    char host[64];
    host_member_name(member->name, 0, host);
    if (is_connecting(to->view, member) ||
        (!is_partial && !host_is_first(member->name) && !awaited)) {
        return;
    }
    enum process_state process = reachability_process(to->reachability, index);
    const char *advice;
    if (process == PROCESS_RUNS) {
        advice = reachability_explain(to->reachability, index);
    } else if (process == PROCESS_MAY_RUN) {
        advice = arena_printf(to->arena,
                              "%s; if you have made sure that it will never run again, see \"A "
                              "member is not reachable\" in docs/operating/troubleshooting.md",
                              reachability_explain(to->reachability, index));
    } else if (is_partial) {
        advice = "other members of its host are live, so see the log of its service";
    } else {
        advice = arena_printf(
            to->arena,
            "its port is closed, so it has stopped, unless a firewall rejects this node: %s",
            advice_for_down(to, host));
    }
    int region = region_counts_find(&to->view->agreed->regions, member->rack);
    bool is_region_down = region >= 0 && (to->live_regions & 1U << region) == 0;
    if ((is_partial || host_is_first(member->name)) &&
        (!is_region_down || process == PROCESS_RUNS)) {
        add(to, kind_of_down(member, process),
            arena_printf(to->arena, "%s is not reachable: %s", member->name, advice));
    }
    if (awaited) {
        add(to, ALERT_HANDOFF_BLOCKED,
            arena_printf(to->arena, "handoff is waiting for %s, which is down: %s", member->name,
                         advice));
    }
}

/* Return what to do about a member whose disk holds up a handoff. If it leaves, the other members
 * must store its data. */
static const char *advice_for_full(struct collector *to, const struct view_member *full)
{
    struct change_request request = {.kind = CHANGE_LEAVE};
    bool others_have_space = true;

    for (unsigned i = 0; i < to->view->members_count; i++) {
        const struct view_member *other = &to->view->members[i];
        others_have_space &= other == full || !other->live || other->weight == 0 ||
                             other->status > MEMBER_ACTIVE || other->disk_space == DISK_SPACE_OK;
    }
    snprintf(request.member.ring.name, sizeof(request.member.ring.name), "%s", full->name);
    return others_have_space && full->status == MEMBER_ACTIVE &&
                   change_request_error(to->view->agreed, &request) == NULL
               ? "free disk space on it, or run `ringfort leave` for it"
               : "free disk space on it, or lower its disk-reserve";
}

/* A member may use disk-reserve to merge the data of a former replica, but not to copy one. */
static bool lacks_space_for_handoff(const struct cluster_view *view,
                                    const struct view_member *member)
{
    return member->disk_space == DISK_SPACE_FULL ||
           (member->disk_space != DISK_SPACE_OK &&
            (member->incoming > 0 || change_replication_copies_left(view->agreed) > 0));
}

/* The sizes are extrapolated from this node's own partitions. */
static void check_space(struct collector *to, const struct view_member *member, bool awaited)
{
    const struct shell_stats *shell = to->clients->io.shell_stats(to->clients->io.context);
    ull missing_mb = (ull)(member->missing >> 20) + 1;

    if (member->missing > 0 && member->at_capacity) {
        add(to, ALERT_HANDOFF_BLOCKED,
            arena_printf(to->arena,
                         "handoff is waiting for %s, which has no disk space for %u incoming "
                         "partitions: free about %llu MB on it, or run `ringfort cancel`",
                         member->name, member->incoming, missing_mb));
    } else if (member->missing > 0) {
        add(to, ALERT_HANDOFF_LACKS_SPACE,
            arena_printf(to->arena,
                         "%s has too little disk space for its %u incoming partitions: free about "
                         "%llu MB on it",
                         member->name, member->incoming, missing_mb));
    } else if (awaited && lacks_space_for_handoff(to->view, member)) {
        add(to, ALERT_HANDOFF_BLOCKED,
            arena_printf(to->arena, "handoff is waiting for %s, whose disk is nearly full: %s",
                         member->name, advice_for_full(to, member)));
    }
    if (member->disk_space != DISK_SPACE_OK && member->self && shell != NULL) {
        add(to, ALERT_DISK_FULL,
            arena_printf(to->arena,
                         "this node has %llu MB free and disk-reserve is %llu MB, so it stores "
                         "%s: free disk space",
                         (ull)shell->disk_free_bytes >> 20,
                         (ull)to->clients->options->disk_reserve_bytes >> 20,
                         member->disk_space != DISK_SPACE_FULL ? "only deletes" : "nothing"));
        if (shell->old_stores.count > 0) {
            add(to, ALERT_DISK_FULL,
                arena_printf(to->arena,
                             "the damaged store %s/%s is kept, because it may hold the only copy "
                             "of some writes: move it to another disk, or enlarge this one",
                             to->clients->options->data_dir, shell->old_stores.first));
        }
    } else if (member->disk_space != DISK_SPACE_OK) {
        add(to, ALERT_DISK_FULL,
            arena_printf(to->arena, "%s has less than disk-reserve free: free disk space on it",
                         member->name));
    }
}

static void check_member(struct collector *to, uint16_t index, bool awaited, bool host_is_live)
{
    const struct cluster_view *view = to->view;
    const struct view_member *member = &view->members[index];
    const struct keyspace *keyspace = clients_keyspace(to->clients);

    if (member->live) {
        check_space(to, member, awaited);
    } else {
        check_down(to, index, awaited, host_is_live);
    }
    if (member->disk_is_too_slow) {
        add(to, ALERT_DISK_HUNG,
            arena_printf(to->arena, "the disk of %s hangs or is too slow%s: check that disk",
                         member->name,
                         member->is_withdrawn ? ", so that node passes its requests on" : ""));
    }
    if (member->has_corrupt_file && !member->self) {
        add(to, ALERT_CORRUPTION,
            arena_printf(to->arena,
                         "a data file of %s is corrupt: check its disk, and see its own status",
                         member->name));
    }
    if (member->disk_is_too_slow && awaited) {
        add(to, ALERT_HANDOFF_BLOCKED,
            arena_printf(to->arena,
                         "handoff is waiting for %s, whose disk hangs or is too slow: repair the "
                         "disk, or stop the node and then remove or replace it",
                         member->name));
    }
    if (member->live && keyspace != NULL && keyspace_evicts_for_disk(keyspace, index)) {
        add(to, ALERT_DISK_EVICTION,
            arena_printf(to->arena,
                         "%s evicts keys for lack of disk space: free disk space on it, or set a "
                         "lower maxmemory",
                         member->name));
    }
    if (member->self ? login_is_full(to->clients) : member->is_at_max_clients) {
        add(to, ALERT_MAX_CLIENTS,
            arena_printf(to->arena,
                         "%s has reached max-clients, and refuses new connections: look for an "
                         "application that leaks them, or raise max-clients",
                         member->name));
    }
    if (member->clock_skewed) {
        bool ahead = member->wall_ahead_ms > 0;
        char age[FORMAT_DURATION_SIZE];
        format_duration((uint64_t)(ahead ? member->wall_ahead_ms : -member->wall_ahead_ms), age);
        add(to, ALERT_CLOCK_SKEW,
            arena_printf(to->arena,
                         "the clock of %s is %s %s the other members: correct that clock",
                         member->name, age, ahead ? "ahead of" : "behind"));
    }
}

static void check_members(struct collector *to)
{
    const struct cluster_view *view = to->view;
    bool awaited[CONFIGURATION_MEMBERS_MAX] = {false}, is_live[CONFIGURATION_MEMBERS_MAX] = {false};
    uint16_t hosts[CONFIGURATION_MEMBERS_MAX];

    change_find_awaited(view->agreed, awaited);
    format_find_hosts(view, hosts);
    for (unsigned i = 0; i < view->members_count; i++) {
        is_live[hosts[i]] |= view->members[i].live;
    }
    for (uint16_t i = 0; i < view->members_count; i++) {
        const struct view_member *member = &view->members[i];
        if (member->status < MEMBER_REMOVED && (member->live || member->weight > 0)) {
            check_member(to, i, awaited[i], is_live[hosts[i]]);
        }
    }
}

/* The link to a member that is not live is part of that member's alert. */
static void check_links(struct collector *to)
{
    for (unsigned i = 0; i < to->reachability->links_count; i++) {
        struct broken_link link = to->reachability->links[i];
        if (!to->view->members[link.from].live || !to->view->members[link.to].live) {
            continue;
        }
        const char *text = reachability_describe_link(to->reachability, link);
        if (link.fault == LINK_FAULT_NO_UDP) {
            add(to, ALERT_UDP_BLOCKED,
                arena_printf(to->arena, "%s: open the peer ports for UDP, which gossip uses",
                             text));
        } else {
            add(to, ALERT_LINK_DOWN,
                arena_printf(to->arena, "%s: both members are running, so check the network",
                             text));
        }
    }
}

static void check_hints(struct collector *to, const struct view_member *member)
{
    if (member->hints.is_nearly_full) {
        add(to, ALERT_HINTS_FULL,
            arena_printf(to->arena,
                         "the hints on %s take over %u%% of hint-bytes-max, at which sloppy writes "
                         "fail: start the replicas that are down, or raise that limit",
                         member->name, (unsigned)HINT_WARNING_PERCENT));
    }
    if (member->status == MEMBER_LEAVING && member->hints.pending_count > 0 &&
        format_live_count(to->view) < to->view->present_count) {
        add(to, ALERT_HANDOFF_BLOCKED,
            arena_printf(to->arena,
                         "%s cannot leave before it has delivered its hints: start or remove the "
                         "members that are down",
                         member->name));
    }
}

const struct alert *alerts_list(struct clients *clients)
{
    struct alert *first = NULL;
    struct collector to = {clients, clients_view(clients), &clients->arena, .tail = &first};

    to.reachability = reachability_examine(to.view, to.arena);
    for (unsigned i = 0; i < to.view->members_count; i++) {
        check_symptoms(&to, &to.view->members[i]);
    }
    check_quorum(&to);
    check_split(&to);
    check_local_data(&to);
    check_membership(&to);
    check_copies(&to);
    check_options(&to);
    check_region_reach(&to);
    check_members(&to);
    for (unsigned i = 0; i < to.view->members_count; i++) {
        check_hints(&to, &to.view->members[i]);
    }
    check_links(&to);
    check_certificate(&to);
    check_backup(&to);
    return first;
}

unsigned alerts_count(const struct alert *list, enum alert_kind kind)
{
    unsigned count = 0;

    for (; list != NULL; list = list->next) {
        count += kind == ALERT_KINDS_COUNT || list->kind == kind;
    }
    return count;
}

const char *alerts_kind_name(enum alert_kind kind)
{
    ASSERT(kind < ALERT_KINDS_COUNT);
    return NAMES[kind];
}

const char *alerts_why_not_ready(struct clients *clients)
{
    const struct cluster_view *view = clients_view(clients);

    if (!view->ready) {
        return view->waiting != NULL ? view->waiting : "starting";
    }
    if (view->members[view->self].stops_soon) {
        return "it is about to stop";
    }
    if (view->members[view->self].is_withdrawn) {
        return "its disk hangs or is too slow";
    }
    if (view->partitions_reachable < view->partitions_count) {
        return arena_printf(&clients->arena, "%u of %u partitions have a quorum",
                            view->partitions_reachable, view->partitions_count);
    }
    if (view->members[view->self].weight == 0 && view->lost > 0) { /* A router needs them all. */
        return arena_printf(&clients->arena, "%u partitions have no quorum", view->lost);
    }
    if (view->partitions_behind > 0) {
        return arena_printf(&clients->arena,
                            "%u partitions have not caught up with the other replicas",
                            view->partitions_behind);
    }
    return NULL;
}

/* Return why the node cannot take the clients of all `databases`, which is a mask. If one of them
 * `is_regional`, its quorums suffice. */
static const char *why_no_traffic(struct clients *clients, uint16_t databases, bool is_regional)
{
    const struct cluster_view *view = clients_view(clients);
    unsigned unusable = is_regional ? view->unserved : view->lost;

    if (!view->ready || !view->has_caught_up || view->members[view->self].is_withdrawn ||
        view->members[view->self].stops_soon) {
        return alerts_why_not_ready(clients);
    }
    if (view->users == USERS_STALE && !is_regional &&
        (options_quorum_databases(clients->options) & databases) != databases) {
        return "it serves only its quorum databases, until half of the members have confirmed its "
               "users; /readyz?db=N checks one database";
    }
    if (unusable == 0 || unusable < strlen(view->map) ||
        (view->writable_databases & databases) == databases) {
        return NULL;
    }
    if (view->writable_databases == 0) {
        return "no partition has a quorum";
    }
    return arena_printf(&clients->arena,
                        "no partition has a quorum, but /readyz?db=%d passes: that database can "
                        "still be written",
                        __builtin_ctz(view->writable_databases));
}

/* Return `problem`, or else why the node's host is not ready. A rolling update asks one member of a
 * host, and must not stop the next host while another member is still down. */
static const char *or_host_is_starting(struct clients *clients, const char *problem)
{
    if (problem == NULL && clients->io.shell_stats(clients->io.context)->is_host_starting) {
        return "not all members of this host have caught up since its start";
    }
    return problem;
}

const char *alerts_why_no_own_traffic(struct clients *clients)
{
    return why_no_traffic(clients, UINT16_MAX, clients_view(clients)->is_regional);
}

const char *alerts_why_no_traffic(struct clients *clients)
{
    return or_host_is_starting(clients, alerts_why_no_own_traffic(clients));
}

const char *alerts_why_no_traffic_in(struct clients *clients, unsigned database)
{
    bool is_regional = options_database_regional(clients->options, database);

    return or_host_is_starting(clients,
                               why_no_traffic(clients, (uint16_t)(1U << database), is_regional));
}
