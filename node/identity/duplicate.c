#include "node/identity/duplicate.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "config/address.h"
#include "keyspace/membership.h"

#include <string.h>

enum {
    SILENT_MS = 4000,        /* A run that is silent for this long counts as exited. */
    RECENT_MS = 1000,        /* A run that was alive within this time is not displaced. */
    REPORT_MS = 1500,        /* A PONG lists the runs that were alive within this time. */
    NOTICE_MS = 250,         /* The interval between notices to a held process. */
    NOTICE_VALID_MS = 1500,  /* A process serves nothing for this long after a notice. */
    REBUILD_AFTER_MS = 2000, /* Notices of missed writes for this long start a rebuild. */
    REPORT_RUNS_MAX = 16,    /* The connections that one PONG covers. */
};

enum finding { FOUND_UNIQUE, FOUND_UNDECIDED, FOUND_DUPLICATE };

static uint64_t ago_ns(const struct duplicates *duplicates, uint64_t ms)
{
    return duplicates->env->now.ns - MIN(duplicates->env->now.ns, ms * NS_PER_MS);
}

static struct connection *connection_of(const struct duplicates *duplicates, uint16_t member)
{
    ASSERT(member < duplicates->members->count);
    return duplicates->links->peers[member].connection;
}

/* -- Sightings. */

static struct sighting *find(struct member_runs *runs, uint64_t run_id)
{
    ASSERT(run_id != 0);
    for (unsigned i = 0; i < ARRAY_COUNT(runs->sightings); i++) {
        if (runs->sightings[i].run_id == run_id) {
            return &runs->sightings[i];
        }
    }
    return NULL;
}

static bool was_alive_within(const struct duplicates *duplicates, const struct sighting *it,
                             uint64_t ms)
{
    ASSERT(ms <= SILENT_MS);
    return it->alive_ns != 0 && it->alive_ns >= ago_ns(duplicates, ms);
}

static bool has_duplicates(const struct duplicates *duplicates, uint16_t member)
{
    const struct member_runs *runs = &duplicates->runs[member];
    bool found = false;

    for (unsigned i = 1; i < ARRAY_COUNT(runs->sightings); i++) {
        const struct sighting *a = &runs->sightings[i];
        for (unsigned j = 0; j < i && was_alive_within(duplicates, a, SILENT_MS); j++) {
            const struct sighting *b = &runs->sightings[j];
            found = found || (was_alive_within(duplicates, b, SILENT_MS) &&
                              a->alive_ns >= b->first_ns && b->alive_ns >= a->first_ns);
        }
    }
    return found && !MUTANT(clone_accepted);
}

/* Record that a run was seen at `seen_ns` and alive at `alive_ns`. A new run replaces the entry
 * that has been silent longest. */
static struct sighting *record(struct duplicates *duplicates, uint16_t member, uint64_t run_id,
                               uint64_t seen_ns, uint64_t alive_ns)
{
    struct member_runs *runs = &duplicates->runs[member];
    struct sighting *it = find(runs, run_id);

    if (it == NULL) {
        it = &runs->sightings[0];
        for (unsigned i = 1; i < ARRAY_COUNT(runs->sightings); i++) {
            if (runs->sightings[i].alive_ns < it->alive_ns) {
                it = &runs->sightings[i];
            }
        }
        *it = (struct sighting){.run_id = run_id, .first_ns = seen_ns};
    }
    it->first_ns = MIN(it->first_ns, seen_ns);
    if (alive_ns > it->exited_ns) {
        it->alive_ns = MAX(it->alive_ns, alive_ns);
    }
    duplicates->may_have_found = duplicates->may_have_found || has_duplicates(duplicates, member);
    return it;
}

/* Return whether another run of the member was admitted and was alive within `ms`. */
static bool other_was_admitted(const struct duplicates *duplicates,
                               const struct connection *connection, uint64_t ms)
{
    const struct member_runs *runs = &duplicates->runs[connection->member];

    for (unsigned i = 0; i < ARRAY_COUNT(runs->sightings); i++) {
        const struct sighting *it = &runs->sightings[i];
        if (it->run_id != connection->run_id && it->admitted &&
            was_alive_within(duplicates, it, ms)) {
            return true;
        }
    }
    return false;
}

void duplicate_on_closed(struct duplicates *duplicates, const struct connection *connection)
{
    const struct links *links = duplicates->links;

    ASSERT(connection->state >= CONNECTION_ESTABLISHED);
    if (connection->run_id == 0) {
        return;
    }
    for (size_t i = 0; i < links->connections_count; i++) {
        const struct connection *other = links->connections[i];
        if (other != connection && other->state >= CONNECTION_ESTABLISHED &&
            other->member == connection->member && other->run_id == connection->run_id) {
            return; /* The process has already reconnected. */
        }
    }
    struct sighting *it = find(&duplicates->runs[connection->member], connection->run_id);
    if (it != NULL) {
        it->alive_ns = 0;
        it->exited_ns = duplicates->env->now.ns;
    }
}

static void on_alive(struct duplicates *duplicates, const struct connection *connection,
                     uint64_t alive_ns)
{
    ASSERT(alive_ns <= duplicates->env->now.ns);
    if (connection->run_id != 0) {
        struct sighting *it = record(duplicates, connection->member, connection->run_id,
                                     duplicates->env->now.ns, alive_ns);
        it->admitted = it->admitted || connection->state == CONNECTION_ESTABLISHED;
    }
}

/* -- Refusing duplicates. */

static bool other_is_connected(const struct duplicates *duplicates, uint16_t member,
                               uint64_t run_id)
{
    const struct connection *current = connection_of(duplicates, member);

    return current != NULL && current->run_id != 0 && current->run_id != run_id &&
           !MUTANT(clone_accepted);
}

/* Return whether an admitted run is probably about to reconnect. Its connection was closed because
 * of a duplicate that has since exited, and a third run must not take its place. */
static bool other_is_returning(const struct duplicates *duplicates,
                               const struct connection *connection)
{
    return other_was_admitted(duplicates, connection, RECENT_MS) &&
           connection_of(duplicates, connection->member) == NULL && !MUTANT(clone_accepted) &&
           !MUTANT(original_displaced);
}

static enum finding examine(struct duplicates *duplicates, const struct connection *connection)
{
    uint16_t member = connection->member;
    struct member_runs *runs = &duplicates->runs[member];
    struct connection *current = connection_of(duplicates, member);
    uint64_t seen_ns = duplicates->env->now.ns;

    ASSERT(connection != current);
    if (other_is_connected(duplicates, member, connection->run_id) &&
        current->received_ns >= ago_ns(duplicates, RECENT_MS)) {
        if (runs->rival_id != connection->run_id) {
            runs->rival_id = connection->run_id;
            runs->rival_ns = seen_ns;
            duplicates->ping(duplicates->context, current);
        }
        /* Recent data may have been delayed. Only an answer to the new PING is proof of life. */
        if (duplicates->links->peers[member].acked_ns < runs->rival_ns) {
            return FOUND_UNDECIDED;
        }
        seen_ns = runs->rival_ns;
    } else if (find(runs, connection->run_id) == NULL &&
               other_is_returning(duplicates, connection)) {
        return FOUND_UNDECIDED;
    }
    (void)record(duplicates, member, connection->run_id, seen_ns, connection->opened_ns);
    return has_duplicates(duplicates, member) ? FOUND_DUPLICATE : FOUND_UNIQUE;
}

/* Send WIRE_DUPLICATE with the address of the other process, if that is known. */
static void send_notice(struct duplicates *duplicates, struct connection *connection)
{
    const struct peer_record *recorded = &duplicates->records->items[connection->member];
    struct links *links = duplicates->links;
    const char *address = "";

    ASSERT(connection->state == CONNECTION_HELD);
    for (size_t i = 0; i < links->connections_count; i++) {
        const struct connection *other = links->connections[i];
        if (other->state >= CONNECTION_ESTABLISHED && other->member == connection->member &&
            other->run_id != connection->run_id) {
            address = other->peer_address;
        }
    }
    /* If the other process was admitted, it may have received writes that this process lacks. */
    bool missed = (recorded->known && recorded->run_id != connection->run_id) ||
                  other_was_admitted(duplicates, connection, SILENT_MS);
    duplicates->ping(duplicates->context, connection);
    link_send_control(
        links, connection,
        (struct control){.type = WIRE_DUPLICATE, .duplicate = {bytes_of(address), missed}});
}

static void refuse(struct duplicates *duplicates, struct connection *connection)
{
    node_env_log(duplicates->env, LOG_WARNING,
                 "refused %s at %s: two processes run with this name and node id, and both are "
                 "refused until one exits; stop the copy",
                 member_table_name(duplicates->members, connection->member),
                 connection->peer_address);
    link_hold(duplicates->links, connection);
    send_notice(duplicates, connection);
}

static void refuse_established(struct duplicates *duplicates, uint16_t member)
{
    if (connection_of(duplicates, member) != NULL && !MUTANT(duplicate_one_rejected)) {
        refuse(duplicates, connection_of(duplicates, member));
    }
}

bool duplicate_admit(struct duplicates *duplicates, struct connection *connection, bool is_reverse)
{
    uint16_t member = connection->member;

    ASSERT(connection->state == CONNECTION_GREETED);
    ASSERT(member_table_is_peer(duplicates->members, member));
    enum finding finding = examine(duplicates, connection);
    if (finding == FOUND_UNIQUE && !is_reverse) {
        return true;
    }
    if (finding == FOUND_DUPLICATE) {
        refuse(duplicates, connection);
        refuse_established(duplicates, member);
    } else if (finding == FOUND_UNDECIDED && is_reverse) {
        link_hold(duplicates->links, connection); /* A reverse dial is not repeated soon. */
    } else {
        if (finding == FOUND_UNIQUE && other_is_connected(duplicates, member, connection->run_id)) {
            /* The previous process is silent. This node will dial its successor. */
            link_close(duplicates->links, connection_of(duplicates, member));
        }
        link_close(duplicates->links, connection);
    }
    return false;
}

bool duplicate_is_possible(const struct duplicates *duplicates, uint16_t member, uint64_t run_id)
{
    return other_is_connected(duplicates, member, run_id) || has_duplicates(duplicates, member);
}

void duplicate_on_established(struct duplicates *duplicates, uint16_t member)
{
    ASSERT(member_table_is_peer(duplicates->members, member));
    duplicates->runs[member].rival_id = 0;
}

void duplicate_forget_member(struct duplicates *duplicates, uint16_t member)
{
    ASSERT(connection_of(duplicates, member) == NULL);
    duplicates->runs[member] = (struct member_runs){0};
}

bool duplicate_on_tick(struct duplicates *duplicates, struct connection *connection)
{
    ASSERT(connection->state == CONNECTION_HELD);
    enum finding finding = examine(duplicates, connection);
    if (finding == FOUND_UNIQUE) {
        link_close(duplicates->links, connection); /* The remaining process reconnects. */
        return false;
    }
    if (finding == FOUND_DUPLICATE) {
        refuse_established(duplicates, connection->member);
        if (connection->sent_ns <= ago_ns(duplicates, NOTICE_MS)) {
            send_notice(duplicates, connection);
        }
    }
    return true;
}

void duplicate_on_held_frame(struct duplicates *duplicates, struct connection *connection,
                             const struct control *control)
{
    ASSERT(connection->state == CONNECTION_HELD);
    if (control->type == WIRE_PONG) {
        on_alive(duplicates, connection, MIN(control->request, duplicates->env->now.ns));
    } else if (control->type == WIRE_DUPLICATE) {
        duplicate_on_notice(duplicates, connection, control);
    }
}

/* -- Exchanging run ids. */

void duplicate_refuse_known(struct duplicates *duplicates)
{
    if (!duplicates->may_have_found) {
        return;
    }
    duplicates->may_have_found = false;
    for (uint16_t i = 0; i < duplicates->members->count; i++) {
        if (has_duplicates(duplicates, i)) {
            duplicates->may_have_found = true;
            refuse_established(duplicates, i);
        }
    }
}

static bool is_reported(struct duplicates *duplicates, const struct connection *connection,
                        enum connection_state state)
{
    if (connection->state != state || connection->run_id == 0) {
        return false;
    }
    const struct sighting *it = find(&duplicates->runs[connection->member], connection->run_id);
    return it != NULL && was_alive_within(duplicates, it, REPORT_MS);
}

const struct control_run *duplicate_list_runs(struct duplicates *duplicates,
                                              enum connection_state state, uint32_t *count)
{
    const struct links *links = duplicates->links;
    struct control_run *runs =
        ARENA_ARRAY(&duplicates->env->step, struct control_run, REPORT_RUNS_MAX);
    size_t all = links->connections_count;
    /* A multiplicative hash of the time moves the window evenly over all connections. */
    size_t first = all > REPORT_RUNS_MAX ? (duplicates->env->now.ns * 2654435761U >> 16) % all : 0;

    ASSERT(state >= CONNECTION_ESTABLISHED);
    *count = 0;
    for (size_t i = 0; i < MIN(all, (size_t)REPORT_RUNS_MAX); i++) {
        const struct connection *connection = links->connections[(first + i) % all];
        if (is_reported(duplicates, connection, state)) {
            runs[(*count)++] = (struct control_run){
                .member = connection->member,
                .admitted = duplicates->members->items[connection->member].admitted,
                .run_id = connection->run_id,
            };
        }
    }
    return runs;
}

void duplicate_on_run(struct duplicates *duplicates, enum connection_state state, uint64_t sent_ns,
                      const struct control_run *run)
{
    uint64_t alive_ns = sent_ns - MIN(sent_ns, REPORT_MS * NS_PER_MS);

    ASSERT(state >= CONNECTION_ESTABLISHED);
    if (run->member < duplicates->members->count &&
        duplicates->members->items[run->member].admitted == run->admitted &&
        run->member != duplicates->members->self && run->run_id != 0) {
        struct sighting *it =
            record(duplicates, run->member, run->run_id, duplicates->env->now.ns, alive_ns);
        it->admitted = it->admitted || state == CONNECTION_ESTABLISHED;
    }
}

/* -- This node as a duplicate. */

void duplicate_on_pong(struct duplicates *duplicates, const struct connection *connection,
                       uint64_t sent_ns)
{
    struct links *links = duplicates->links;

    ASSERT(connection->state == CONNECTION_ESTABLISHED);
    on_alive(duplicates, connection, sent_ns);
    if (links->refused_until_ns == 0) {
        return;
    }
    link_set_refused(links, connection->member, 0);
    if (links->refused_until_ns == 0) {
        duplicates->missed_last_ns = 0;
    }
}

/* Clients are shown the address, so anything that is not a valid address is discarded. */
static void set_other_address(struct duplicates *duplicates, struct bytes text)
{
    char address[sizeof(duplicates->other_address)] = "", host[128];
    bool is_printable = text.size > 0 && text.size < sizeof(address);
    uint16_t port;

    for (size_t i = 0; i < text.size && is_printable; i++) {
        address[i] = (char)text.data[i];
        is_printable = text.data[i] > ' ' && text.data[i] <= '~';
    }
    if (is_printable && address_parse(address, host, &port)) {
        memcpy(duplicates->other_address, address, sizeof(address));
    } else if (!link_is_refused(duplicates->links)) {
        duplicates->other_address[0] = '\0';
    }
}

/* The other process may have acknowledged writes under this node's id. */
static void on_missed_writes(struct duplicates *duplicates)
{
    struct durability *durability = duplicates->durability;
    uint64_t now_ns = duplicates->env->now.ns;
    uint8_t n, r, w;

    ASSERT(link_is_refused(duplicates->links));
    if (duplicates->missed_last_ns == 0 ||
        now_ns - duplicates->missed_last_ns > NOTICE_VALID_MS * NS_PER_MS) {
        duplicates->missed_first_ns = now_ns;
    }
    duplicates->missed_last_ns = now_ns;
    keyspace_effective(duplicates->env->keyspace, &n, &r, &w);
    if (durability->rebuilding || n == 1 || MUTANT(duplicate_not_rebuilt) ||
        duplicates->missed_first_ns > ago_ns(duplicates, REBUILD_AFTER_MS)) {
        return;
    }
    duplicates->missed_first_ns = UINT64_MAX; /* One rebuild per series of notices suffices. */
    durability_begin_rebuild(durability, durability->marker.epoch + 1,
                             "another process has run with this node's name and id");
    actor_replace(duplicates->actor);
}

void duplicate_on_notice(struct duplicates *duplicates, struct connection *connection,
                         const struct control *control)
{
    uint16_t member = connection->member;

    ASSERT(control->type == WIRE_DUPLICATE);
    set_other_address(duplicates, control->duplicate.address);
    node_env_log(duplicates->env, link_is_refused(duplicates->links) ? LOG_DEBUG : LOG_ERROR,
                 "%s reports that another process runs with this node's name and node id%s%s; "
                 "neither serves until one exits, so stop the copy",
                 member_table_name(duplicates->members, member),
                 duplicates->other_address[0] != '\0' ? ", at " : "", duplicates->other_address);
    link_set_refused(duplicates->links, member,
                     node_env_after_ns(duplicates->env, NOTICE_VALID_MS));
    if (control->duplicate.missed) {
        on_missed_writes(duplicates);
    }
}
