/* node/cluster/view.c - what clients and people may know of the cluster. */
#include "node/cluster/handshake.h"
#include "node/config/address.h"
#include "node/env/state.h"
#include "quorum/membership.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { VIEW_FRESH_MS = 100, HEARD_MS = 1000 };

/* "host:port" to its parts; the port follows the last colon (IPv6). */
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

static const char *first_set(const char *a, const char *b)
{
    return a[0] != '\0' ? a : b;
}

/* Towards clients a node's id is 32 hex of the node id and 8 of the store epoch, from 1 on. */
static void view_id(const struct node_member *member, uint32_t epoch, char out[41])
{
    static const char HEX[] = "0123456789abcdef";
    for (unsigned i = 0; i < NODE_ID_SIZE; i++) {
        uint8_t byte = member->id_known ? member->id[i] : 0;
        out[i * 2] = HEX[byte >> 4];
        out[i * 2 + 1] = HEX[byte & 15];
    }
    (void)snprintf(out + 32, 9, "%08x", member->id_known ? 1 + epoch : 0U);
}

/* What clients are told beside a host name, which they may not be able to resolve. */
static void fill_cluster_ip(const struct node *node, uint16_t index, struct view_member *view)
{
    char ip[48];

    memcpy(view->cluster_ip, view->cluster_host, sizeof(view->cluster_ip));
    if (index == node->self) {
        hello_cluster_ip(node, node->own_ip, ip);
    } else {
        memcpy(ip, node->members[index].cluster_ip, sizeof(ip));
    }
    if (address_is_hostname(view->cluster_host) && ip[0] != '\0') {
        memcpy(view->cluster_ip, ip, sizeof(ip));
    }
}

/* `each`: bytes of a partition. */
static void fill_member(struct node *node, uint16_t index, uint64_t each)
{
    const struct node_member *member = &node->members[index];
    const struct options *options = &node->options;
    struct view_member *view = &node->view_members[index];
    bool self = index == node->self;
    const char *client =
        self ? first_set(options->advertise_client, options->client_listen) : member->advertise[0];
    const char *cluster = self ? first_set(options->advertise_cluster, options->cluster_listen)
                               : member->advertise[1];
    const char *peer = self ? first_set(options->advertise_peer, options->peer_listen)
                            : first_set(member->advertise[2], member->address);
    const struct connection *connection = member->connection;

    memcpy(view->name, member->ring.name, sizeof(view->name));
    memcpy(view->rack, member->ring.rack, sizeof(view->rack));
    view_id(member, quorum_store_epoch(node->quorum, index), view->id);
    split_address(client, view->client_host, &view->client_port);
    split_address(cluster, view->cluster_host, &view->cluster_port);
    fill_cluster_ip(node, index, view);
    split_address(peer, view->peer_host, &view->peer_port);
    view->weight = member->ring.weight;
    view->wall_ahead_ms = member->wall_ahead_ms;
    view->clock_skewed = member->clock_skewed;
    view->status = member->status;
    view->self = self;
    view->rebuilding = self ? node->memory.rebuilding : member->rebuilding;
    view->live = self || member->live;
    view->stops = self ? node->state == NODE_STOPPING : member->stops;
    view->duplicated = !self && twin_is_held(node, index);
    view->refuses = node->now.ns < member->refuses_until_ns;
    view->room = self ? node->room : member->room;
    view->incoming = share_incoming(node)[index];
    view->missing = share_missing(node, index, view->incoming, each);
    view->at_capacity = share_room(node, index) < each;
    /* Of a first start only HELLO has told. */
    view->boot = self ? node->boot : MAX(member->boot, member->recall.boot);
    view->connected = self || connection != NULL;
    view->ended = member->ended;
    view->bootstrapping =
        !view->live && connection != NULL && member->phase == PHASE_EMPTY &&
        node->now.ns - connection->heard_ns < (uint64_t)options->peer_alive_ms * 1000000;
    detect_verdict(node, index, &view->verdict);
    view->since_ms = (node->now.ns - member->changed_ns) / 1000000;
    uint64_t heard_ns = connection != NULL ? connection->heard_ns : member->heard_ns;
    view->waits_for_pong = member->pinged_ns > heard_ns;
    view->ping_ms_ago = (node->now.ns - member->pinged_ns) / 1000000;
    view->heard = heard_ns != 0;
    view->pong_ms_ago = (node->now.ns - heard_ns) / 1000000;
}

static const char *amnesiac_words(struct node *node)
{
    struct quorum_stats stats;

    quorum_stats(node->quorum, &stats);
    uint64_t left = stats.syncing[SYNC_DATA_LOSS];
    uint64_t all = left + stats.syncing[SYNC_TRUNCATED] + stats.syncing[SYNC_NONE];
    if (node->memory.lost) {
        return arena_printf(&node->step, "amnesiac: %s; see `ringfort help recover`",
                            node->memory.words);
    }
    return arena_printf(&node->step, "amnesiac: %llu of %llu partitions caught up%s",
                        (unsigned long long)(all - left), (unsigned long long)all,
                        node->memory.stuck ? ", and too many members are amnesiac at once: see "
                                             "`ringfort help recover`"
                                           : "");
}

static const char *waiting_words(struct node *node)
{
    char *words = arena_alloc(&node->step, 512);
    size_t size = 0;

    if (node->now.ns < node->memory.twin_until_ns) {
        return arena_printf(&node->step,
                            "one of two processes with the name %s and one node id%s%s: neither "
                            "serves until one of them is gone; stop the one that is a copy",
                            node->options.node_name,
                            node->memory.twin_at[0] != '\0' ? ", the other is at " : "",
                            node->memory.twin_at);
    }
    if (node->memory.rebuilding) {
        return amnesiac_words(node); /* A copy of a store that is in use often is that, too. */
    }
    if (node->state < NODE_FORMING) {
        return "recovering its data";
    }
    if (node->state == NODE_STOPPING) {
        return "stopping";
    }
    if (known_waits(node)) {
        return "listening whether a cluster knows it: this is its first start";
    }
    unsigned named = 0, dialers = 0;
    size = (size_t)snprintf(words, 512, "waiting for members");
    for (unsigned i = 0; i < node->members_count && size < 400; i++) {
        const struct node_member *member = &node->members[i];
        bool bootstrapping = node->phase == PHASE_EMPTY || member->phase != PHASE_EMPTY;
        bool missing = i != node->self && member->status != MEMBER_GONE &&
                       (member->connection == NULL || !bootstrapping);
        bool rebuilding = i != node->self && !missing && member->rebuilding;
        if (missing || rebuilding) {
            named++;
            dialers += i < node->self && member->connection == NULL;
            size += (size_t)snprintf(words + size, 512 - size, " %s%s", member->ring.name,
                                     rebuilding ? " (amnesiac)" : "");
        }
    }
    if (named > 0 && dialers == named) { /* The address that they know of us may be an old one. */
        (void)snprintf(words + size, 512 - size, " to connect to %.100s", hello_address(node));
    }
    return words;
}

static void count_reachable(struct node *node)
{
    struct view *view = &node->view;

    view->partitions_count = view->partitions_reachable = view->partitions_behind = view->lost = 0;
    node->view_map = mem_resize(node->view_map, node->options.partitions + 1);
    for (uint32_t p = 0; p < node->options.partitions; p++) {
        const struct replica_sets *owners = quorum_replica_sets(node->quorum, (uint16_t)p);
        bool reachable = quorum_partition_reachable(node->quorum, (uint16_t)p);
        bool moves = owners->old.count > 0 || owners->leaving_count > 0;
        if (replica_set_index(&owners->new, node->self) >= 0) {
            view->partitions_count++;
            view->partitions_reachable += reachable;
        }
        view->partitions_behind += quorum_partition_behind(node->quorum, (uint16_t)p);
        view->lost += !reachable;
        node->view_map[p] = (char)(!reachable ? VIEW_LOST : moves ? VIEW_MOVES : VIEW_QUORUM);
    }
    node->view_map[node->options.partitions] = '\0';
    view->map = node->view_map;
}

/* An amnesiac that has just been met tells in a moment which partitions it has to fill. Until then
 * they look whole. */
static bool is_to_hear(const struct node *node)
{
    bool is_new = false;

    for (unsigned i = 0; i < node->members_count; i++) {
        const struct node_member *member = &node->members[i];
        is_new = is_new || (member->rebuilding && member->connection != NULL &&
                            node->now.ns - member->changed_ns < (uint64_t)HEARD_MS * 1000000);
    }
    return is_new;
}

static void refresh(struct node *node)
{
    struct view *view = &node->view;
    uint64_t each = MAX(share_partition_bytes(node), (uint64_t)1);

    view->present_count = 0;
    for (uint16_t i = 0; i < node->members_count; i++) {
        fill_member(node, i, each);
        view->present_count += node->members[i].status != MEMBER_GONE;
    }
    view->moving = change_moving(&node->topology.known);
    view->copies_left = node->topology.known.copies;
    view->stuck = view->moving > 0 ? plan_stuck(node) : 0;
    view->can_agree = recover_can_agree(node);
    view->copies_eta_s = topology_eta_s(node);
    view->members = node->view_members;
    view->members_count = node->members_count;
    view->self = node->self;
    view->place = &node->place;
    view->agreed = &node->topology.known;
    view->configuration = node->topology.in_force;
    memcpy(view->cluster_name, node->options.cluster_name, sizeof(view->cluster_name));
    count_reachable(node);
    /* Who owns nothing, yet or any more, serves what others own. */
    bool is_reachable = view->partitions_count == 0 ? view->lost < node->options.partitions
                                                    : view->partitions_reachable > 0;
    node->was_reachable =
        node->was_reachable || (node->state == NODE_SERVING && !is_to_hear(node) && is_reachable);
    node->view_dirty = false;
    node->view_at_ns = node->now.ns;
}

const struct view *view_of(struct node *node)
{
    struct view *view = &node->view;
    bool stale = node->now.ns - node->view_at_ns > (uint64_t)VIEW_FRESH_MS * 1000000;
    uint8_t n, r, w;

    if (node->view_dirty || stale || view->members == NULL) {
        refresh(node);
    }
    view->has_duplicate = node->now.ns < node->memory.twin_until_ns;
    view->serving = node->state == NODE_SERVING && !node->memory.rebuilding && !view->has_duplicate;
    view->rebuilding = node->memory.rebuilding;
    view->needs_recovery = node->memory.rebuilding && (node->memory.lost || node->memory.stuck);
    view->store_epoch = node->memory.commit_marker.epoch;
    view->ready = view->serving && node->was_reachable;
    view->waiting = view->ready ? NULL : waiting_words(node);
    memcpy(view->cluster_id, node->cluster_id, sizeof(view->cluster_id));
    memcpy(view->context_key, node->context_key, sizeof(view->context_key));
    view->boot = node->boot;
    view->room = node->room;
    view->actor = node->actor;
    quorum_effective(node->quorum, &n, &r, &w);
    view->newest_epoch = quorum_newest_epoch(node->quorum);
    view->n = n;
    view->r = r;
    view->w = w;
    view->peer_messages_sent = node->messages_sent;
    view->peer_messages_received = node->messages_received;
    view->peer_bytes_sent = node->bytes_sent;
    view->peer_bytes_received = node->bytes_received;
    view->peer_writes_dropped = node->deltas_dropped;
    if (node->gossip != NULL) {
        gossip_stats(node->gossip, &view->gossip);
    }
    view->peer_publishes_dropped = node->publishes_dropped;
    return view;
}
