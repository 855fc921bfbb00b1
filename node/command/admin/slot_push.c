#include "node/command/dispatch.h"

#include "base/hash.h"
#include "ring/slot.h"

#include <stdio.h>

/* CLIENT MAINT_NOTIFICATIONS: a client of the cluster face that speaks RESP3 and has asked is told
 * when slots have another primary, as Redis Enterprise tells it:
 *
 *     >3 "SMIGRATED" :sequence *n ["from host:port" "to host:port" "0-511,600"] ...
 *
 * While anybody uses that face, the primaries are compared with those of the last look ten times a
 * second, and as soon as a member goes.
 *
 * What a client believes is older or newer than the last look: it has asked for the map meanwhile,
 * or asked a node that has just started. So when a member goes, all slots are told that it may have
 * been shown with, not only those that it had at the last look. */

enum { LOOK_MS = 100, SETTLE_MS = 5 * 1000, REPETITION_MS = 60 * 1000 };

struct migrations {
    uint64_t *given_ns;  /* When each partition was ours last, as told; 0: never. */
    uint16_t *primaries; /* Of each partition, as of the last look; */
    bool there[CONFIGURATION_MEMBERS_MAX]; /* and which members could be one. */
    uint32_t partitions_count;
    uint64_t look_ns;
};

void migrations_free(struct clients *clients)
{
    if (clients->migrations != NULL) {
        mem_free(clients->migrations->given_ns);
        mem_free(clients->migrations->primaries);
        mem_free(clients->migrations);
    }
}

uint64_t migrations_deadline_ns(const struct clients *clients)
{
    return clients->cluster_count == 0 ? UINT64_MAX : clients->migrations->look_ns;
}

void clients_look(struct clients *clients)
{
    if (clients->migrations != NULL) {
        clients->migrations->look_ns = 0;
    }
}

void migrations_on_open(struct clients *clients)
{
    if (clients->migrations == NULL) {
        clients->migrations = mem_alloc_zero(1, sizeof(*clients->migrations));
    }
    if (clients->cluster_count++ == 0) { /* Nobody has to know what moved before. */
        clients->migrations->partitions_count = 0;
        clients->migrations->look_ns = 0;
    }
}

static uint16_t primary_of(const struct view *view, uint32_t partition)
{
    return (uint16_t)slot_map_advertised(
        view, slot_partition_first(partition, view->place->partitions_count));
}

static bool is_there(const struct view *view, unsigned member)
{
    return member < view->members_count && view->members[member].live &&
           !view->members[member].stops;
}

static bool has_gone(const struct migrations *seen, const struct view *view, unsigned member)
{
    return seen->there[member] && !is_there(view, member);
}

/* Whether clients may take `member` for the primary of a partition. */
static bool was_shown(const struct migrations *seen, const struct view *view, uint32_t partition,
                      unsigned member)
{
    if (seen->primaries[partition] == member) {
        return true;
    }
    const uint16_t *owners = place_owners(view->place, partition);
    bool owner = false;
    for (unsigned i = 0; i < place_owners_count(view->place); i++) {
        owner = owner || owners[i] == member;
    }
    return owner && has_gone(seen, view, member);
}

/* Whose clients shall take a partition to be, who believe `before`. A member that has just come
 * back gets its slots again once it has stayed: node-redis 6.3.1 waits without end for a connection
 * to where slots are said to be, and lets those wait who had them. So who is away gets none: a node
 * that is left alone shows slots there, for clients that reach more than it does. */
static uint16_t told_primary(const struct view *view, uint32_t partition, uint16_t before)
{
    uint16_t now = primary_of(view, partition);

    if (now == before || now >= view->members_count || before >= view->members_count) {
        return now;
    }
    if (!is_there(view, now)) {
        return before;
    }
    bool settled = view->members[now].since_ms >= SETTLE_MS;
    return settled || !is_there(view, before) ? now : before;
}

static void remember_members(struct migrations *seen, const struct view *view)
{
    for (unsigned i = 0; i < CONFIGURATION_MEMBERS_MAX; i++) {
        seen->there[i] = is_there(view, i);
    }
}

static void remember(struct migrations *seen, const struct view *view, uint64_t now_ns)
{
    uint32_t count = view->place->partitions_count;

    bool first = seen->partitions_count != count;
    if (first) {
        seen->primaries = mem_resize(seen->primaries, count * sizeof(uint16_t));
        mem_free(seen->given_ns);
        seen->given_ns = mem_alloc_zero(count, sizeof(uint64_t));
        seen->partitions_count = count;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (!first && seen->primaries[i] == view->self) {
            seen->given_ns[i] = now_ns;
        }
        seen->primaries[i] =
            first ? primary_of(view, i) : told_primary(view, i, seen->primaries[i]);
    }
    remember_members(seen, view);
}

bool routing_was_local(const struct session *session, uint32_t partition)
{
    const struct migrations *seen = session->clients->migrations;

    if (seen == NULL || partition >= seen->partitions_count) {
        return false;
    }
    return seen->primaries[partition] == clients_view(session->clients)->self ||
           (session->hint_ns != 0 && seen->given_ns[partition] >= session->hint_ns);
}

/* The slots that went from one member to another, as "0-511,600"; false: none. */
static bool put_moved(struct buf *text, const struct migrations *seen, const struct view *view,
                      unsigned from, unsigned to)
{
    uint32_t count = seen->partitions_count;

    for (uint32_t i = 0; i < count; i++) {
        uint32_t first = i;
        while (i < count && was_shown(seen, view, i, from) &&
               told_primary(view, i, seen->primaries[i]) == to) {
            i++;
        }
        if (i > first) {
            unsigned low = slot_partition_first(first, count);
            unsigned high = (i < count ? slot_partition_first(i, count) : SLOTS_COUNT) - 1;
            buf_printf(text, low == high ? "%s%u" : "%s%u-%u", text->size == 0 ? "" : ",", low,
                       high);
        }
    }
    return text->size > 0;
}

static void reply_address(struct reply *reply, const struct view_member *member)
{
    char text[160];

    snprintf(text, sizeof(text), "%s:%u", member->cluster_host, member->cluster_port);
    reply_bulk_text(reply, text);
}

/* All that has moved, as the elements of one array. Return how many. `lives`: the incarnations of
 * who went, or came back. */
static size_t put_moves(struct buf *out, const struct migrations *seen, const struct view *view,
                        uint64_t *lives)
{
    struct reply reply = {.buf = out, .resp = 3};
    size_t moves = 0;

    *lives = 0;
    for (unsigned from = 0; from < view->members_count; from++) {
        for (unsigned to = 0; to < view->members_count; to++) {
            struct buf slots;
            buf_init(&slots, 1024 * 1024);
            if (from != to && is_there(view, to) && put_moved(&slots, seen, view, from, to)) {
                moves++;
                *lives += view->members[is_there(view, from) ? to : from].verdict.incarnation;
                reply_array(&reply, 3);
                reply_address(&reply, view->members + from);
                reply_address(&reply, view->members + to);
                reply_bulk(&reply, buf_bytes(&slots));
            }
            buf_release(&slots);
        }
    }
    return moves;
}

static bool has_changed(const struct migrations *seen, const struct view *view, bool *from_dead)
{
    bool changed = false;

    *from_dead = false;
    for (unsigned i = 0; i < view->members_count; i++) {
        changed = changed || has_gone(seen, view, i);
        *from_dead = *from_dead || (seen->there[i] && !view->members[i].live);
    }
    for (uint32_t i = 0; i < seen->partitions_count && !changed; i++) {
        changed = seen->primaries[i] != told_primary(view, i, seen->primaries[i]);
    }
    return changed;
}

/* Every node tells its own clients, and a client that has asked several of them must act once: it
 * knows a repetition by the number. So this is a hash of what has moved, of how often members have
 * started and of the minute: the same from all nodes, and another one when it happens again. Who
 * was only silent has not started, but had to refute that it is dead: so its incarnation counts
 * too. */
static int64_t sequence_of(const struct clients *clients, const struct view *view,
                           struct bytes contents, uint64_t lives)
{
    struct buf known;

    buf_init(&known, contents.size + 8 * (size_t)view->members_count + 24);
    buf_put_bytes(&known, contents);
    for (unsigned i = 0; i < view->members_count; i++) {
        buf_put_be64(&known, view->members[i].boot);
    }
    buf_put_be64(&known, lives);
    buf_put_be64(&known, (uint64_t)clients->now.wall_ms / REPETITION_MS);
    uint64_t hash = hash_xxh3(buf_bytes(&known));
    buf_release(&known);
    return (int64_t)(hash >> 12) + 1; /* JavaScript counts to 2^53. */
}

static void push(struct clients *clients, size_t moves, struct bytes contents, uint64_t lives)
{
    struct buf out;

    buf_init(&out, contents.size + 1024);
    struct reply reply = {.buf = &out, .resp = 3};
    reply_push(&reply, 3);
    reply_bulk_text(&reply, "SMIGRATED");
    reply_integer(&reply, sequence_of(clients, clients_view(clients), contents, lives));
    reply_array(&reply, moves);
    buf_put_bytes(&out, contents);
    LIST_FOR (item, &clients->all) {
        struct session *session = CONTAINER_OF(item, struct session, link);
        if (session->maint && session->resp >= 3) {
            output_push(session, buf_bytes(&out));
        }
    }
    buf_release(&out);
}

void migrations_on_timer(struct clients *clients)
{
    const struct view *view = clients_view(clients);
    struct migrations *seen = clients->migrations;
    struct buf moves;
    bool from_dead;

    if (clients->cluster_count == 0 || clients->now.ns < seen->look_ns) {
        return;
    }
    seen->look_ns = clients->now.ns + (uint64_t)LOOK_MS * 1000000;
    if (view->place == NULL) {
        return;
    }
    if (seen->partitions_count != view->place->partitions_count) {
        remember(seen, view, clients->now.ns);
        return;
    }
    if (!has_changed(seen, view, &from_dead)) {
        remember_members(seen, view);
        return;
    }
    buf_init(&moves, 64 * 1024 * 1024);
    uint64_t lives;
    size_t count = put_moves(&moves, seen, view, &lives);
    if (count > 0) {
        push(clients, count, buf_bytes(&moves), lives);
        hints_begin(clients, from_dead);
    }
    buf_release(&moves);
    remember(seen, view, clients->now.ns);
}

/* CLIENT MAINT_NOTIFICATIONS ON|OFF [moving-endpoint-type type] */
enum run run_client_maint_notifications(struct invocation *in)
{
    static const char *const TYPES[] = {"none", "internal-ip", "internal-fqdn", "external-ip",
                                        "external-fqdn"};
    struct session *session = in->session;
    bool on = bytes_match_option(in->argv[2], "ON");
    bool known = in->argc == 3;

    for (size_t i = 0; i < ARRAY_COUNT(TYPES) && in->argc == 5; i++) {
        known = known || (bytes_match_option(in->argv[3], "moving-endpoint-type") &&
                          bytes_match_option(in->argv[4], TYPES[i]));
    }
    if (!known || (!on && !bytes_match_option(in->argv[2], "OFF"))) {
        return invocation_syntax_error(in);
    }
    if (session->listener_mode ==
        LISTENER_STANDALONE) { /* Where no slots are shown none can move. */
        reply_ok(&in->reply);
        return RUN_REPLIED;
    }
    session->maint = on;
    reply_ok(&in->reply);
    return RUN_REPLIED;
}
