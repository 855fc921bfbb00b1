#include "redis/info/reachability.h"

#include "redis/info/format.h"

#include <string.h>

/* When a member comes up or goes down, the others need this long to notice and report it. */
enum { SETTLE_MS = 3000 };
/* The time to allow instead if the reporting member tells this node only of lasting cuts. */
enum { LASTING_MS = 15000 };

static bool stores_data(const struct view_member *member)
{
    return member->status < MEMBER_REMOVED && member->weight > 0;
}

/* Return whether `reporter` still receives the datagrams of a member that it misses. */
static bool hears(const struct view_member *reporter, uint16_t missed)
{
    for (unsigned i = 0; i < reporter->heard_count; i++) {
        if (reporter->heard[i] == missed) {
            return true;
        }
    }
    return false;
}

/* -- Members. */

/* The replicas of a partition are partners, so each would report the other if it missed it. */
static void find_witnesses(struct reachability *all, const struct configured_set *replicas)
{
    for (unsigned i = 0; i < replicas->count; i++) {
        uint16_t index = replicas->members[i];
        const struct view_member *member = &all->view->members[index];
        if (member->live || member->since_ms < SETTLE_MS) {
            continue;
        }
        bool is_lasting = member->verdict.is_known && member->verdict.state == RUMOR_ALIVE &&
                          MIN(member->since_ms, member->verdict.since_ms) >= LASTING_MS;
        for (unsigned j = 0; j < replicas->count && all->witnesses[index] == NULL; j++) {
            const struct view_member *other = &all->view->members[replicas->members[j]];
            if (!other->self && other->has_health && (other->reports_all || is_lasting) &&
                !view_member_misses(other, index)) {
                all->witnesses[index] = other;
            }
        }
    }
}

static bool datagrams_arrive(const struct view_member *member)
{
    return member->udp == UDP_ONLY_ARRIVES || member->udp == UDP_WORKS;
}

enum process_state reachability_process(const struct reachability *all, uint16_t index)
{
    const struct view_member *member = &all->view->members[index];

    if (member->live || member->bootstrapping || all->witnesses[index] != NULL ||
        datagrams_arrive(member) || member->dial_failure == DIAL_REFUSED ||
        member->dial_failure == DIAL_WRONG_SECRET) {
        return PROCESS_RUNS;
    }
    /* A firewall can refuse connections too, but then the last one has ended in silence. */
    bool is_port_closed = member->dial_failure == DIAL_PORT_CLOSED ||
                          (member->dial_failure == DIAL_UNKNOWN && member->exited);
    return is_port_closed && !member->timed_out ? PROCESS_STOPPED : PROCESS_MAY_RUN;
}

bool reachability_may_be_partitioned(const struct reachability *all)
{
    for (uint16_t i = 0; i < all->view->members_count; i++) {
        const struct view_member *member = &all->view->members[i];
        if (!member->live && stores_data(member) &&
            reachability_process(all, i) != PROCESS_STOPPED) {
            return true;
        }
    }
    return false;
}

/* -- Links. */

/* Return the link between this node and a member that is not live. */
static struct broken_link own_link(const struct cluster_view *view, uint16_t index)
{
    const struct view_member *member = &view->members[index];
    uint16_t self = (uint16_t)view->self;

    if (member->udp == UDP_WORKS || member->dial_failure == DIAL_REFUSED ||
        member->dial_failure == DIAL_WRONG_SECRET) {
        return (struct broken_link){self, index, LINK_FAULT_NO_TCP};
    }
    if (member->udp == UDP_ONLY_ARRIVES) {
        return (struct broken_link){self, index, LINK_FAULT_ONE_WAY};
    }
    return (struct broken_link){index, self, LINK_FAULT_SILENT};
}

/* Return the link between a live member and a member that it reports as unreachable. TCP needs
 * both directions, so only the datagrams that still arrive tell which one has failed. */
static struct broken_link reported_link(const struct cluster_view *view, uint16_t reporter,
                                        uint16_t missed)
{
    const struct view_member *other = &view->members[missed];
    bool receives = hears(&view->members[reporter], missed);
    /* Only its partners learn that a member misses one with which it shares no partition. */
    bool is_known = other->live && other->has_health &&
                    (other->self || other->reports_all || view_member_misses(other, reporter));
    bool is_received = is_known && (!view_member_misses(other, reporter) || hears(other, reporter));

    if (receives && !is_known) {
        return (struct broken_link){reporter, missed, LINK_FAULT_NO_TCP};
    }
    if (receives) {
        return (struct broken_link){reporter, missed,
                                    is_received ? LINK_FAULT_NO_TCP : LINK_FAULT_ONE_WAY};
    }
    if (!is_known) {
        return (struct broken_link){missed, reporter, LINK_FAULT_SILENT};
    }
    if (is_received) {
        return (struct broken_link){missed, reporter, LINK_FAULT_ONE_WAY};
    }
    return (struct broken_link){reporter, missed, LINK_FAULT_BOTH};
}

static void add_link(struct reachability *all, struct broken_link link)
{
    if (all->links_count < BROKEN_LINKS_MAX) {
        all->links[all->links_count++] = link;
    }
}

static bool is_settled(const struct view_member *member)
{
    return member->status < MEMBER_REMOVED && !member->stopping &&
           (member->self || !member->live || member->since_ms >= SETTLE_MS);
}

/* Add the links from `reporter` to the members that it misses and that are live here, or else to
 * the rest.
 */
static void add_reported_links(struct reachability *all, uint16_t reporter, bool to_live)
{
    const struct cluster_view *view = all->view;
    const struct view_member *member = &view->members[reporter];

    if (member->self || !member->live || !is_settled(member)) {
        return;
    }
    for (unsigned at = 0; at < member->unreached_count && all->links_count < BROKEN_LINKS_MAX;
         at++) {
        uint16_t i = member->unreached[at];
        const struct view_member *other = &view->members[i];
        if (other->live != to_live || !is_settled(other)) {
            continue;
        }
        bool is_listed = other->live && i < reporter && view_member_misses(other, reporter);
        if (!is_listed && reachability_process(all, i) != PROCESS_STOPPED) {
            add_link(all, reported_link(view, reporter, i));
        }
    }
}

static void add_own_link(struct reachability *all, uint16_t index)
{
    const struct view_member *member = &all->view->members[index];

    if (member->live) {
        if (member->udp == UDP_BLOCKED && member->status == MEMBER_ACTIVE && is_settled(member)) {
            add_link(all,
                     (struct broken_link){(uint16_t)all->view->self, index, LINK_FAULT_NO_UDP});
        }
    } else if (stores_data(member) && !member->bootstrapping && !member->duplicated &&
               !member->refuses && reachability_process(all, index) != PROCESS_STOPPED) {
        add_link(all, own_link(all->view, index));
    }
}

const struct reachability *reachability_examine(const struct cluster_view *view,
                                                struct arena *arena)
{
    struct reachability *all = arena_alloc_zero(arena, sizeof(*all));

    all->view = view;
    all->arena = arena;
    all->witnesses = arena_alloc_zero(arena, (view->members_count + 1) * sizeof(*all->witnesses));
    if (format_live_count(view) < view->present_count) {
        for (uint32_t p = 0; p < view->agreed->partitions_count; p++) {
            find_witnesses(all, &view->agreed->partitions[p].new);
        }
    }
    for (uint16_t i = 0; i < view->members_count; i++) {
        add_reported_links(all, i, true /* to_live */);
    }
    for (uint16_t i = 0; i < view->members_count; i++) {
        add_own_link(all, i);
    }
    for (uint16_t i = 0; i < view->members_count; i++) {
        add_reported_links(all, i, false /* to_live */);
    }
    return all;
}

/* -- Texts. */

const char *reachability_describe_link(const struct reachability *all, struct broken_link link)
{
    static const struct {
        const char *before, *between, *after;
    } TEXTS[] = {
        [LINK_FAULT_ONE_WAY] = {"the link from", "to", "is down, while the other direction works"},
        [LINK_FAULT_BOTH] = {"the link between", "and", "is down in both directions"},
        [LINK_FAULT_SILENT] = {"the link from", "to", "is down, and perhaps the other direction"},
        [LINK_FAULT_NO_TCP] = {"the link between", "and",
                               "passes some packets, but no TCP connection works"},
        [LINK_FAULT_NO_UDP] = {"UDP between", "and", "is blocked, while TCP works"},
    };

    return arena_printf(all->arena, "%s %s %s %s %s", TEXTS[link.fault].before,
                        all->view->members[link.from].name, TEXTS[link.fault].between,
                        all->view->members[link.to].name, TEXTS[link.fault].after);
}

const char *reachability_fault_name(enum link_fault fault)
{
    static const char *const NAMES[] = {
        [LINK_FAULT_ONE_WAY] = "one_way", [LINK_FAULT_BOTH] = "both_ways",
        [LINK_FAULT_SILENT] = "silent",   [LINK_FAULT_NO_TCP] = "no_tcp",
        [LINK_FAULT_NO_UDP] = "no_udp",
    };

    return NAMES[fault];
}

static const char *explain_silence(const struct view_member *member)
{
    if (member->dial_failure == DIAL_CLOSED) {
        return "it may be running, because its address accepts connections and then closes them: "
               "check the network, and that either both nodes have a secret-file or neither";
    }
    if (member->dial_failure == DIAL_PORT_CLOSED) {
        return "it fell silent, and its address now refuses connections, so it may be running "
               "behind a firewall: check the network, and start it if it has stopped";
    }
    if (member->connected || member->dial_failure == DIAL_SILENT) {
        return "its connection is open but silent, so it may be running: check the network, and "
               "whether its process is paused or overloaded";
    }
    return "nothing arrives from it, but it may be running behind a network partition: check the "
           "network and its host";
}

const char *reachability_explain(const struct reachability *all, uint16_t index)
{
    const struct view_member *member = &all->view->members[index];
    const struct view_member *witness = all->witnesses[index];

    if (member->dial_failure == DIAL_WRONG_SECRET) {
        return "it is running, but its cluster secret differs from this node's: give both the same "
               "secret-file";
    }
    if (member->dial_failure == DIAL_REFUSED && member->refusal[0] == '\0') {
        return "it runs a version before 2.3, which cannot share a cluster with this one: see "
               "docs/operating/upgrade.md";
    }
    if (member->dial_failure == DIAL_REFUSED) {
        return arena_printf(all->arena, "the node at its address refuses this node: %.*s",
                            (int)strcspn(member->refusal, "\r\n"), member->refusal);
    }
    if (member->bootstrapping) {
        return "it is running, and waits for the other members";
    }
    if (reachability_process(all, index) != PROCESS_RUNS) {
        return explain_silence(member);
    }
    return arena_printf(all->arena, "it is running (%s), but %s: check the network",
                        witness != NULL ? arena_printf(all->arena, "%s reaches it", witness->name)
                                        : "its gossip arrives",
                        reachability_describe_link(all, own_link(all->view, index)));
}
