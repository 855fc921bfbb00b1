#include "redis/command/admin/cluster.h"

#include "config/address.h"
#include "redis/info/format.h"
#include "redis/resp/slot_map.h"
#include "redis/session/invocation.h"
#include "ring/slot.h"

#include <stdio.h>
#include <string.h>

/* Return the last slot of the range that starts at `first` and is advertised at one node. */
static unsigned range_end(const struct cluster_view *view, unsigned first)
{
    uint32_t partitions_count = view->place->partitions_count;
    uint32_t partition = slot_partition((uint16_t)first, partitions_count) + 1U;
    unsigned primary = slot_map_advertised(view, first);

    while (partition < partitions_count &&
           slot_map_advertised(view, slot_partition_first(partition, partitions_count)) ==
               primary) {
        partition++;
    }
    return slot_partition_first(partition, partitions_count) - 1U;
}

struct slot_range {
    unsigned first, last;
    struct slot_range *next;
};

/* The ranges that are advertised at one member, in ascending order. */
struct shard {
    struct slot_range *first, *last;
    size_t count;
};

/* Return the shard of each member, in the arena of the command. */
static const struct shard *list_shards(struct invocation *in, const struct cluster_view *view)
{
    struct arena *arena = &in->clients->arena;
    struct shard *shards = arena_alloc_zero(arena, view->members_count * sizeof(*shards));

    for (unsigned slot = 0; view->place != NULL && slot < SLOTS_COUNT;) {
        struct shard *shard = &shards[slot_map_advertised(view, slot)];
        struct slot_range *range = arena_alloc(arena, sizeof(*range));
        *range = (struct slot_range){.first = slot, .last = range_end(view, slot)};
        *(shard->count == 0 ? &shard->first : &shard->last->next) = range;
        shard->last = range;
        shard->count++;
        slot = range->last + 1;
    }
    return shards;
}

/* Return whether clients are told of a member. Some clients send KEYS or DBSIZE to every node that
 * they know, and would get each key once per region. */
static bool is_listed(const struct view_member *member, const struct shard *shard)
{
    return (member->self || !member->is_off_map || shard->count > 0) &&
           member->status != MEMBER_GONE;
}

static unsigned count_listed(const struct cluster_view *view, const struct shard *shards,
                             bool must_be_live)
{
    unsigned count = 0;

    for (unsigned i = 0; i < view->members_count; i++) {
        count +=
            (view->members[i].live || !must_be_live) && is_listed(&view->members[i], &shards[i]);
    }
    return count;
}

/* The Ringfort alternative to each CLUSTER subcommand that changes slots or members. */
static const struct {
    const char *name, *alternative;
} REFUSED[] = {
    {"cluster|failover", "no failover is needed, because every replica accepts reads and writes"},
    {"cluster|forget", "use RF.REMOVE for a dead node, or RF.LEAVE for a live one"},
    {"cluster|meet", "use RF.JOIN, or 'ringfort join'"},
    {"cluster|replicate", "use RF.SETN to change the replication factor"},
    {"cluster|reset", "use RF.LEAVE"},
    {"cluster|bumpepoch", "epochs advance automatically"},
    {"cluster|saveconfig", "the configuration is saved automatically"},
    {"cluster|set-config-epoch", "epochs advance automatically"},
};

enum run run_cluster_refused(struct invocation *in)
{
    const char *name = in->command->name;
    const char *alternative = "use RF.REBALANCE to change node weights";

    if (!invocation_require_cluster_mode(in)) {
        return RUN_REPLIED;
    }
    for (size_t i = 0; i < ARRAY_COUNT(REFUSED); i++) {
        if (strcmp(REFUSED[i].name, name) == 0) {
            alternative = REFUSED[i].alternative;
        }
    }
    reply_error_printf(&in->reply,
                       "ERR CLUSTER %s is not possible: Ringfort manages nodes and slots itself; "
                       "%s",
                       strchr(name, '|') + 1, alternative);
    return RUN_REPLIED;
}

enum run run_cluster_connection_mode(struct invocation *in)
{
    if (invocation_require_cluster_mode(in)) {
        in->session->mode.readonly =
            strcmp(in->command->name, "readonly") == 0 ||
            (in->session->mode.readonly && strcmp(in->command->name, "asking") == 0);
        reply_ok(&in->reply);
    }
    return RUN_REPLIED;
}

static const char *self_id(const struct cluster_view *view)
{
    return view->members_count > 0 ? view->members[view->self].id
                                   : "0000000000000000000000000000000000000000";
}

enum run run_cluster_myid(struct invocation *in)
{
    if (invocation_require_cluster_mode(in)) {
        reply_bulk_text(&in->reply, self_id(clients_view(in->clients)));
    }
    return RUN_REPLIED;
}

enum run run_cluster_keyslot(struct invocation *in)
{
    if (invocation_require_cluster_mode(in)) {
        reply_integer(&in->reply, slot_of(in->argv[2]));
    }
    return RUN_REPLIED;
}

enum run run_cluster_info(struct invocation *in)
{
    const struct cluster_view *view = clients_view(in->clients);
    struct buf text;

    if (!invocation_require_cluster_mode(in)) {
        return RUN_REPLIED;
    }
    const struct shard *shards = list_shards(in, view);
    buf_init(&text, 4096);
    unsigned slots = view->place == NULL ? 0 : SLOTS_COUNT;
    unsigned lost = slots == 0 ? 0 : slots / view->place->partitions_count * view->unserved;
    bool ok = view->serving && lost < slots; /* This node can serve at least one slot. */
    buf_printf(&text, "cluster_state:%s\r\n", ok ? "ok" : "fail");
    buf_printf(&text, "cluster_slots_assigned:%u\r\ncluster_slots_ok:%u\r\n", slots, slots - lost);
    buf_printf(&text, "cluster_slots_pfail:0\r\ncluster_slots_fail:%u\r\n", lost);
    buf_printf(&text, "cluster_known_nodes:%u\r\ncluster_size:%u\r\n",
               count_listed(view, shards, false), count_listed(view, shards, true));
    buf_printf(&text, "cluster_current_epoch:%llu\r\ncluster_my_epoch:%llu\r\n",
               (unsigned long long)view->configuration, (unsigned long long)view->configuration);
    buf_printf(&text, "cluster_stats_messages_sent:%llu\r\n",
               (unsigned long long)view->peer_messages_sent);
    buf_printf(&text, "cluster_stats_messages_received:%llu\r\n",
               (unsigned long long)view->peer_messages_received);
    buf_printf(&text, "total_cluster_links_buffer_limit_exceeded:0\r\n");
    reply_verbatim(&in->reply, buf_bytes(&text));
    buf_release(&text);
    return RUN_REPLIED;
}

/* ---- CLUSTER SLOTS, CLUSTER SHARDS, CLUSTER NODES ---- */

enum run run_cluster_slots(struct invocation *in)
{
    const struct cluster_view *view = clients_view(in->clients);
    size_t count = 0;

    if (!invocation_require_cluster_mode(in) || slot_map_reply_if_down(&in->reply, view)) {
        return RUN_REPLIED;
    }
    unsigned slots = view->place == NULL ? 0 : SLOTS_COUNT;
    for (unsigned slot = 0; slot < slots; slot = range_end(view, slot) + 1) {
        count++;
    }
    reply_array(&in->reply, count);
    for (unsigned slot = 0; slot < slots;) {
        const struct view_member *member = view->members + slot_map_advertised(view, slot);
        unsigned last = range_end(view, slot);
        reply_array(&in->reply, 3);
        reply_integer(&in->reply, slot);
        reply_integer(&in->reply, last);
        reply_array(&in->reply, 4);
        reply_bulk_text(&in->reply, member->cluster_host);
        reply_integer(&in->reply, member->cluster_port);
        reply_bulk_text(&in->reply, member->id);
        bool more = strcmp(member->cluster_ip, member->cluster_host) != 0;
        reply_map(&in->reply, more);
        if (more) {
            reply_bulk_text(&in->reply, "ip");
            reply_bulk_text(&in->reply, member->cluster_ip);
        }
        slot = last + 1;
    }
    return RUN_REPLIED;
}

enum run run_cluster_shards(struct invocation *in)
{
    const struct cluster_view *view = clients_view(in->clients);
    struct reply *reply = &in->reply;

    if (!invocation_require_cluster_mode(in) || slot_map_reply_if_down(&in->reply, view)) {
        return RUN_REPLIED;
    }
    const struct shard *shards = list_shards(in, view);
    reply_array(reply, count_listed(view, shards, false));
    for (unsigned i = 0; i < view->members_count; i++) {
        const struct view_member *member = view->members + i;
        if (!is_listed(&view->members[i], &shards[i])) {
            continue;
        }
        reply_map(reply, 2);
        reply_bulk_text(reply, "slots");
        reply_array(reply, shards[i].count * 2);
        for (const struct slot_range *range = shards[i].first; range != NULL; range = range->next) {
            reply_integer(reply, range->first);
            reply_integer(reply, range->last);
        }
        reply_bulk_text(reply, "nodes");
        reply_array(reply, 1);
        bool named = address_is_hostname(member->cluster_host);
        reply_map(reply, named ? 8 : 7);
        reply_bulk_text(reply, "id");
        reply_bulk_text(reply, member->id);
        reply_bulk_text(reply, "port");
        reply_integer(reply, member->cluster_port);
        reply_bulk_text(reply, "ip");
        reply_bulk_text(reply, member->cluster_ip);
        reply_bulk_text(reply, "endpoint");
        reply_bulk_text(reply, member->cluster_host);
        if (named) {
            reply_bulk_text(reply, "hostname");
            reply_bulk_text(reply, member->cluster_host);
        }
        reply_bulk_text(reply, "role");
        reply_bulk_text(reply, "master");
        reply_bulk_text(reply, "replication-offset");
        reply_integer(reply, 0);
        reply_bulk_text(reply, "health");
        bool online = member->live && member->cluster_port != 0;
        reply_bulk_text(reply, !online ? "fail" : member->rebuilding ? "loading" : "online");
    }
    return RUN_REPLIED;
}

/* Begin a line of CLUSTER NODES. The ping time is 0 unless a ping is outstanding.
 *
 *     <id> <ip>:<port>@<cport>[,<name>] <flags> - <ping> <pong> <epoch> <link> <slots...> */
static void put_node(struct buf *text, const struct clients *clients,
                     const struct cluster_view *view, unsigned index)
{
    const struct view_member *member = view->members + index;
    int64_t wall_ms = clients->now.wall_ms;
    int64_t ping_ms = member->waits_for_pong ? wall_ms - (int64_t)member->ping_ms_ago : 0;
    int64_t pong_ms = member->has_pong ? wall_ms - (int64_t)member->pong_ms_ago : 0;

    bool named = address_is_hostname(member->cluster_host);
    bool known = member->cluster_port != 0; /* False while joining, or without cluster-listen. */
    buf_printf(text, "%s %s:%u@%u%s%s %smaster%s%s - %lld %lld %llu %s", member->id,
               member->cluster_ip, member->cluster_port, known ? member->peer_port : 0,
               named ? "," : "", named ? member->cluster_host : "", member->self ? "myself," : "",
               (member->live || member->self) && !member->rebuilding ? "" : ",fail",
               known ? "" : ",noaddr", /* Clients skip such a node, but fail on port 0. */
               (long long)ping_ms, (long long)pong_ms, (unsigned long long)view->configuration,
               member->connected || member->self ? "connected" : "disconnected");
}

/* End a line of CLUSTER NODES. */
static void put_slots(struct buf *text, const struct shard *shard)
{
    for (const struct slot_range *range = shard->first; range != NULL; range = range->next) {
        buf_printf(text, range->first == range->last ? " %u" : " %u-%u", range->first, range->last);
    }
    buf_printf(text, "\n");
}

enum run run_cluster_nodes(struct invocation *in)
{
    const struct cluster_view *view = clients_view(in->clients);
    struct buf text;

    if (!invocation_require_cluster_mode(in)) {
        return RUN_REPLIED;
    }
    const struct shard *shards = list_shards(in, view);
    buf_init(&text, 64 * 1024 * 1024);
    for (unsigned i = 0; i < view->members_count; i++) {
        if (is_listed(&view->members[i], &shards[i])) {
            put_node(&text, in->clients, view, i);
            put_slots(&text, &shards[i]);
        }
    }
    reply_verbatim(&in->reply, buf_bytes(&text));
    buf_release(&text);
    return RUN_REPLIED;
}

/* ---- Subcommands for monitoring tools ---- */

static bool is_member(const struct cluster_view *view, struct bytes id)
{
    for (unsigned i = 0; i < view->members_count; i++) {
        if (view->members[i].status != MEMBER_GONE &&
            bytes_equal(id, bytes_of(view->members[i].id))) {
            return true;
        }
    }
    return false;
}

/* Return true if argv[2] is the id of a member. Otherwise reply with an error. */
static bool require_member(struct invocation *in)
{
    struct bytes id = in->argv[2];

    if (!is_member(clients_view(in->clients), id)) {
        reply_error_with_argument(&in->reply, "ERR Unknown node ", id, "");
        return false;
    }
    return true;
}

enum run run_cluster_count_failure_reports(struct invocation *in)
{
    if (invocation_require_cluster_mode(in) && require_member(in)) {
        reply_integer(&in->reply, 0);
    }
    return RUN_REPLIED;
}

enum run run_cluster_replicas(struct invocation *in)
{
    if (invocation_require_cluster_mode(in) && require_member(in)) {
        reply_array(&in->reply, 0);
    }
    return RUN_REPLIED;
}

enum run run_cluster_links(struct invocation *in)
{
    const struct cluster_view *view = clients_view(in->clients);
    struct reply *reply = &in->reply;
    size_t count = 0;

    if (!invocation_require_cluster_mode(in)) {
        return RUN_REPLIED;
    }
    for (unsigned i = 0; i < view->members_count; i++) {
        count += view->members[i].connected && !view->members[i].self;
    }
    reply_array(reply, count);
    for (unsigned i = 0; i < view->members_count; i++) {
        const struct view_member *member = view->members + i;
        if (!member->connected || member->self) {
            continue;
        }
        bool dialed = view->self < i;
        reply_map(reply, 6);
        reply_bulk_text(reply, "direction");
        reply_bulk_text(reply, dialed ? "to" : "from");
        reply_bulk_text(reply, "node");
        reply_bulk_text(reply, member->id);
        reply_bulk_text(reply, "create-time");
        reply_integer(reply, in->clients->now.wall_ms - (int64_t)member->since_ms);
        reply_bulk_text(reply, "events");
        reply_bulk_text(reply, "rw");
        reply_bulk_text(reply, "send-buffer-allocated");
        reply_integer(reply, 0);
        reply_bulk_text(reply, "send-buffer-used");
        reply_integer(reply, 0);
    }
    return RUN_REPLIED;
}

enum run run_cluster_myshardid(struct invocation *in)
{
    return run_cluster_myid(in);
}
