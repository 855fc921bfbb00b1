/* node/identity/duplicate.c - two processes with one identity: none of them serves until one is
 * gone.
 *
 * A directory was copied, or a machine with all that it had, and both run. Every process draws a
 * *life* at its start and says it in HELLO. Each member notes of every other one which lives it has
 * heard of, and when each was alive for certain: it answered a PING that was sent then, or proved
 * itself on a connection that was opened then. Two lives are twins when each was alive after the
 * other had been heard of. So a restart is none, nor a process that was paused until its successor
 * came, nor what a network has held back.
 *
 *     hello of a life --- the member is connected under another one --> that one is asked (PING)
 *        |                                                                | it has answered
 *        | alone                                                          v
 *        v                     one is gone, or silent for TWIN_MS       both are *held*
 *     let in  <---- dials again <---- connection is closed <----------- and told so (TWIN)
 *
 * Of a connection that is held nothing counts but that its process lives: the member is down for
 * everybody. When it closes, that process is gone, and the other one is let in at once. Who is told
 * serves nothing. Whom one member refuses, all refuse: they tell each other in PONG.
 *
 * Whose twin was never let in has missed nothing, and goes on as it was. The other one has: it is
 * an amnesiac once it has been told so for TWIN_SURE_MS, and catches up before it counts. */
#include "node/env/state.h"

#include "base/mutant.h"
#include "base/pack.h"
#include "node/config/address.h"
#include "quorum/membership.h"

#include <stdio.h>
#include <string.h>

enum {
    TWIN_MS = 4000,
    TWIN_TELL_MS = 250,  /* Who is held is told so often, */
    TWIN_TOLD_MS = 1500, /* and serves nothing for so long after each time. */
    TWIN_SURE_MS = 2000,
    TELL_MS = 1500, /* Members tell each other who was alive within this. */
    ALIVE_MS = 1000,
    NOTHING_MISSED = 1, /* The request number of a TWIN whose receiver may go on as it was. */
};

/* What a life is to us that was heard of just now. */
enum judgement { JUDGED_ALONE, JUDGED_LATER, JUDGED_TWIN };

static uint64_t ago_ns(const struct node *node, uint64_t ms)
{
    return node->now.ns - MIN(node->now.ns, ms * 1000000);
}

/* -- Who lives. */

static struct sighting *find(struct node_member *member, uint64_t run_id)
{
    for (unsigned i = 0; i < ARRAY_COUNT(member->sightings); i++) {
        if (member->sightings[i].run_id == run_id) {
            return &member->sightings[i];
        }
    }
    return NULL;
}

/* A life that was heard of at `heard_ns` was alive at `alive_ns`. What is new takes the place of
 * who was silent for longest. */
static struct sighting *sight(struct node_member *member, uint64_t run_id, uint64_t heard_ns,
                              uint64_t alive_ns)
{
    struct sighting *it = find(member, run_id);

    ASSERT(run_id != 0);
    if (it == NULL) {
        it = &member->sightings[0];
        for (unsigned i = 1; i < ARRAY_COUNT(member->sightings); i++) {
            it = member->sightings[i].last_ns < it->last_ns ? &member->sightings[i] : it;
        }
        *it = (struct sighting){.run_id = run_id, .first_ns = heard_ns};
    }
    it->first_ns = MIN(it->first_ns, heard_ns);
    it->last_ns = alive_ns > it->gone_ns ? MAX(it->last_ns, alive_ns) : it->last_ns;
    return it;
}

static bool is_alive(const struct node *node, const struct sighting *it)
{
    return it->run_id != 0 && it->last_ns != 0 && it->last_ns >= ago_ns(node, TWIN_MS);
}

static bool has_twins(const struct node *node, const struct node_member *member)
{
    bool duplicated = false;

    for (unsigned i = 1; i < ARRAY_COUNT(member->sightings); i++) {
        const struct sighting *a = &member->sightings[i];
        for (unsigned j = 0; j < i && is_alive(node, a); j++) {
            const struct sighting *b = &member->sightings[j];
            duplicated = duplicated || (is_alive(node, b) && a->last_ns >= b->first_ns &&
                                        b->last_ns >= a->first_ns);
        }
    }
    return duplicated && !MUTANT(clone_accepted);
}

void twin_gone(struct node *node, const struct connection *connection)
{
    struct sighting *it = find(&node->members[connection->member], connection->run_id);

    for (size_t i = 0; i < node->connections_count; i++) {
        const struct connection *other = node->connections[i];
        if (other != connection && other->established && other->member == connection->member &&
            other->run_id == connection->run_id) {
            return; /* It has dialed again meanwhile. */
        }
    }
    if (it != NULL && connection->run_id != 0) {
        it->last_ns = 0;
        it->gone_ns = node->now.ns;
    }
}

void twin_on_alive(struct node *node, const struct connection *connection, uint64_t alive_ns)
{
    if (connection->run_id != 0) {
        struct sighting *it =
            sight(&node->members[connection->member], connection->run_id, node->now.ns, alive_ns);
        it->let_in = it->let_in || !connection->held;
    }
}

/* -- Who is refused. */

static bool is_another(const struct node_member *member, uint64_t run_id)
{
    return member->connection != NULL && member->connection->run_id != 0 &&
           member->connection->run_id != run_id && !MUTANT(clone_accepted);
}

/* The member is connected under another life, and was heard of just now. */
static bool is_beside(const struct node *node, const struct node_member *member, uint64_t run_id)
{
    return is_another(member, run_id) && member->connection->heard_ns >= ago_ns(node, ALIVE_MS);
}

/* Another life of this member was let in, and was alive just now. Its connection was closed because
 * of a twin that is gone: it is on its way back, and must not find somebody else in its place. */
static bool is_awaited(const struct node *node, const struct node_member *member, uint64_t run_id)
{
    bool awaited = false;

    for (unsigned i = 0; i < ARRAY_COUNT(member->sightings); i++) {
        const struct sighting *it = &member->sightings[i];
        awaited = awaited || (it->run_id != run_id && it->let_in && is_alive(node, it) &&
                              it->last_ns >= ago_ns(node, ALIVE_MS));
    }
    return awaited && member->connection == NULL && !MUTANT(clone_accepted) &&
           !MUTANT(original_displaced);
}

static enum judgement judge(struct node *node, const struct connection *connection)
{
    struct node_member *member = &node->members[connection->member];
    uint64_t heard_ns = node->now.ns;

    if (connection->run_id == 0) {
        return JUDGED_ALONE; /* A version that does not tell. */
    }
    if (is_beside(node, member, connection->run_id)) {
        if (member->rival != connection->run_id) {
            member->rival = connection->run_id;
            member->rival_ns = node->now.ns;
            recall_ping(node, member->connection);
        }
        if (member->alive_ns < member->rival_ns) {
            return JUDGED_LATER; /* What was heard may have waited somewhere, or we have slept. */
        }
        heard_ns = member->rival_ns;
    } else if (find(member, connection->run_id) == NULL &&
               is_awaited(node, member, connection->run_id)) {
        return JUDGED_LATER;
    }
    (void)sight(member, connection->run_id, heard_ns, connection->opened_ns);
    return has_twins(node, member) ? JUDGED_TWIN : JUDGED_ALONE;
}

/* The other one was let in, by us or by others, and may have been told what this one was not. */
static bool has_missed(const struct node *node, const struct node_member *member, uint64_t run_id)
{
    bool missed = member->recall.known && member->recall.run_id != run_id;

    for (unsigned i = 0; i < ARRAY_COUNT(member->sightings); i++) {
        const struct sighting *it = &member->sightings[i];
        missed = missed || (it->run_id != run_id && it->let_in && is_alive(node, it));
    }
    return missed;
}

/* Say that there are two of it, and where the other one is, as far as we know. */
static void tell(struct node *node, struct connection *connection)
{
    const char *where = "";

    for (size_t i = 0; i < node->connections_count; i++) {
        const struct connection *other = node->connections[i];
        if (other->established && other->member == connection->member &&
            other->run_id != connection->run_id) {
            where = other->listens;
        }
    }
    bool missed = has_missed(node, &node->members[connection->member], connection->run_id);
    recall_ping(node, connection);
    peers_send_request(node, connection, WIRE_TWIN, missed ? 0 : NOTHING_MISSED, bytes_of(where));
}

static void hold(struct node *node, struct connection *connection)
{
    struct node_member *member = &node->members[connection->member];

    connection->held = connection->established = true;
    connection->in.size_max = peers_frame_size_max(node);
    if (member->connection == connection) {
        member->connection = NULL;
        member->heard_ns = connection->heard_ns;
        member->dialing = connection->dialed; /* It is not dialed again meanwhile. */
        peers_set_live(node, connection->member);
        publish_on_closed(node, connection); /* Nobody waits for it any more. */
    }
}

static void refuse(struct node *node, struct connection *connection)
{
    node->strangers++;
    node_log(node, LOG_WARNING,
             "refused %s at %s: two processes run with this name and node id, and both are refused "
             "until one is gone: stop the one that is a copy",
             node->members[connection->member].ring.name, connection->listens);
    hold(node, connection);
    tell(node, connection);
}

/* The process that was let in, if there is one. */
static void refuse_member(struct node *node, struct node_member *member)
{
    if (member->connection != NULL && !MUTANT(duplicate_one_rejected)) {
        refuse(node, member->connection);
    }
}

bool twin_is_kept_out(struct node *node, struct connection *connection, bool knocks)
{
    struct node_member *member = &node->members[connection->member];
    enum judgement judgement = judge(node, connection);

    if (judgement == JUDGED_TWIN) {
        refuse(node, connection);
        refuse_member(node, member);
    } else if (judgement == JUDGED_LATER && knocks) {
        hold(node, connection); /* It would come again only after a while. */
    } else if (judgement == JUDGED_LATER || knocks) {
        if (judgement == JUDGED_ALONE && is_another(member, connection->run_id)) {
            peers_close(node, member->connection, true); /* Silent: we dial its successor. */
        }
        peers_close(node, connection, true); /* It comes again in a moment, or is dialed. */
    }
    return judgement != JUDGED_ALONE || knocks;
}

bool twin_may_be(const struct node *node, uint16_t index, uint64_t run_id)
{
    const struct node_member *member = &node->members[index];

    return is_another(member, run_id) || has_twins(node, member);
}

bool twin_on_timer(struct node *node, struct connection *connection)
{
    struct node_member *member = &node->members[connection->member];
    enum judgement judgement = judge(node, connection);

    if (judgement == JUDGED_ALONE) {
        peers_close(node, connection, true); /* Who is left dials again, or is dialed. */
        return false;
    }
    if (judgement == JUDGED_TWIN) {
        refuse_member(node, member);
    }
    if (judgement == JUDGED_TWIN && connection->sent_ns <= ago_ns(node, TWIN_TELL_MS)) {
        tell(node, connection);
    }
    return true;
}

void twin_on_frame(struct node *node, struct connection *connection, const struct frame *frame)
{
    if (frame->type == WIRE_PONG) {
        twin_on_alive(node, connection, MIN(frame->request, node->now.ns));
    } else if (frame->type == WIRE_TWIN) {
        twin_on_told(node, connection, frame);
    }
}

bool twin_is_held(const struct node *node, uint16_t index)
{
    bool held = false;

    for (size_t i = 0; i < node->connections_count; i++) {
        held = held || (node->connections[i]->held && node->connections[i]->member == index);
    }
    return held;
}

/* -- What members tell each other. */

void twin_look(struct node *node)
{
    for (uint16_t i = 0; i < node->members_count; i++) {
        if (has_twins(node, &node->members[i])) {
            refuse_member(node, &node->members[i]);
        }
    }
}

void twin_put_lives(const struct node *node, struct buf *out, bool let_in)
{
    uint64_t since_ns = ago_ns(node, TELL_MS);
    uint32_t count = 0;

    for (unsigned pass = 0; pass < 2; pass++) {
        for (size_t i = 0; i < node->connections_count; i++) {
            const struct connection *it = node->connections[i];
            if (!it->established || it->held == let_in || it->run_id == 0) {
                continue;
            }
            const struct sighting *sighting = find(&node->members[it->member], it->run_id);
            if (sighting == NULL || !is_alive(node, sighting) || sighting->last_ns < since_ns) {
                continue;
            }
            if (pass == 0) {
                count++;
            } else {
                pack_u64(out, it->member);
                pack_u64(out, it->run_id);
            }
        }
        if (pass == 0) {
            pack_array(out, 2 * count);
        }
    }
}

void twin_on_lives(struct node *node, struct unpack *in, uint64_t sent_ns, bool let_in)
{
    uint64_t told_ns = sent_ns - MIN(sent_ns, TELL_MS * 1000000ULL);
    uint32_t count = unpack_array(in);

    for (uint32_t i = 0; i + 2 <= count && !in->failed; i += 2) {
        uint64_t index = unpack_u64(in);
        uint64_t run_id = unpack_u64(in);
        if (!in->failed && index < node->members_count && index != node->self && run_id != 0) {
            struct sighting *it = sight(&node->members[index], run_id, node->now.ns, told_ns);
            it->let_in = it->let_in || let_in;
        }
    }
}

/* -- Being told. */

/* The other one has gone on under our identity, and we cannot know with what. */
static void forget(struct node *node)
{
    struct memory *memory = &node->memory;
    uint8_t n, r, w;

    quorum_effective(node->quorum, &n, &r, &w);
    if (memory->rebuilding || n == 1 || MUTANT(duplicate_not_rebuilt) ||
        memory->twin_since_ns > ago_ns(node, TWIN_SURE_MS)) {
        return;
    }
    memory->twin_since_ns = UINT64_MAX; /* Once is enough, until it is let in. */
    memory_forget(node, memory->commit_marker.epoch + 1,
                  "another process has run with this node's name and id");
    start_new_actor(node);
}

void twin_on_let_in(struct node *node, uint16_t index)
{
    if (node->memory.twin_until_ns == 0) {
        return;
    }
    node->members[index].refuses_until_ns = node->memory.twin_until_ns = 0;
    for (uint16_t i = 0; i < node->members_count; i++) {
        node->memory.twin_until_ns =
            MAX(node->memory.twin_until_ns, node->members[i].refuses_until_ns);
    }
    if (node->memory.twin_until_ns == 0) {
        node->memory.twin_missed_ns = 0;
    }
    node->view_dirty = true;
    peers_set_live(node, index);
}

/* Where the other one listens, if this member knows. Clients are told, so it must be an address. */
static void take_address(struct node *node, struct bytes said)
{
    struct memory *memory = &node->memory;
    char where[sizeof(memory->twin_at)] = "", host[128];
    bool clean = said.size > 0 && said.size < sizeof(where);
    uint16_t port;

    for (size_t i = 0; i < said.size && clean; i++) {
        where[i] = (char)said.data[i];
        clean = said.data[i] > ' ' && said.data[i] <= '~';
    }
    if (clean && address_parse(where, host, &port)) {
        memcpy(memory->twin_at, where, sizeof(where));
    } else if (node->now.ns >= memory->twin_until_ns) {
        memory->twin_at[0] = '\0';
    }
}

void twin_on_told(struct node *node, struct connection *connection, const struct frame *frame)
{
    struct memory *memory = &node->memory;
    uint64_t told_ns = (uint64_t)TWIN_TOLD_MS * 1000000;

    take_address(node, frame->body);
    node_log(node, node->now.ns < memory->twin_until_ns ? LOG_DEBUG : LOG_ERROR,
             "%s says that another process runs with our name and node id%s%s; neither serves "
             "until one of them is gone: stop the one that is a copy",
             node->members[connection->member].ring.name, memory->twin_at[0] != '\0' ? ", at " : "",
             memory->twin_at);
    memory->twin_until_ns = node->now.ns + told_ns;
    node->members[connection->member].refuses_until_ns = memory->twin_until_ns;
    node->view_dirty = true;
    peers_set_live(node, connection->member);
    if (frame->request == NOTHING_MISSED) {
        return;
    }
    if (memory->twin_missed_ns == 0 || node->now.ns - memory->twin_missed_ns > told_ns) {
        memory->twin_since_ns = node->now.ns;
    }
    memory->twin_missed_ns = node->now.ns;
    forget(node);
}
