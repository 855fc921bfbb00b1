#include "node/command/clients.h"

#include "base/hash.h"
#include "node/command/dispatch.h"
#include "node/session/keyspace_events.h"
#include "node/session/session.h"

#include <string.h>

enum {
    ARENA_BLOCK_SIZE = 64 * 1024,
    SAMPLE_NS = 1000 * 1000 * 1000,
    TURNS_MAX = 256, /* In one call; then others come first. */
};

#define BUF_SIZE_MAX ((size_t)1 << 46)

struct clients *clients_new(struct options *options, const struct clients_io *io, struct now now,
                            uint64_t seed)
{
    struct clients *clients = mem_alloc_zero(1, sizeof(*clients));
    struct buf words;

    clients->options = options;
    clients->io = *io;
    clients->now = now;
    clients->started_ns = now.ns;
    clients->started_wall_ms = now.wall_ms;
    clients->seed = seed;
    clients->number_next = 1;
    pubsub_init(&clients->pubsub, hash_seeded(BYTES_LITERAL("pubsub"), seed));
    map_init(&clients->sessions);
    list_init(&clients->all);
    list_init(&clients->ready);
    list_init(&clients->burst);
    list_init(&clients->publishers);
    turns_init(clients);
    list_init(&clients->dead);
    list_init(&clients->unauthenticated);
    list_init(&clients->delayed);
    clients->delayed_at_ns = UINT64_MAX;
    list_init(&clients->calls_free);
    list_init(&clients->sleeping);
    list_init(&clients->flooded);
    list_init(&clients->larges);
    list_init(&clients->intakes);
    clients->large_at_ns = clients->large_until_ns = UINT64_MAX;
    arena_init(&clients->arena, ARENA_BLOCK_SIZE);
    resp_args_init(&clients->args);
    buf_init(&clients->out, BUF_SIZE_MAX);
    buf_init(&clients->sink, BUF_SIZE_MAX);
    buf_init(&clients->scratch, BUF_SIZE_MAX);
    clients->requests_max = options->requests_max;
    clients->max_clients_start = options->max_clients;
    clients->max_value_start = options->max_value_bytes;
    clients->requests = mem_alloc_zero(clients->requests_max, sizeof(*clients->requests));
    clients->command_stats = mem_alloc_zero(COMMANDS_COUNT, sizeof(*clients->command_stats));
    clients->latencies = mem_alloc_zero(COMMANDS_COUNT, sizeof(struct latency *));
    command_index_init(clients);
    clients->acl = acl_new(options->requirepass);
    buf_init(&words, 4096);
    bool good = acl_load(clients->acl, bytes_of(options->users), &words);
    ASSERT(good); /* config_file_finish has read them, too. */
    buf_release(&words);
    clients->uses = mem_alloc_zero(USES_COUNT, sizeof(*clients->uses));
    redis_settings_init(&clients->redis_settings, options);
    return clients;
}

static void free_dead(struct clients *clients)
{
    LIST_FOR_SAFE (item, after, &clients->dead) {
        session_free(CONTAINER_OF(item, struct session, link));
    }
}

/* Calls whose operations will never end now. */
static void free_calls(struct clients *clients)
{
    for (uint32_t i = 0; i < clients->requests_used; i++) {
        struct call *call = clients->requests[i].call;
        mem_free(clients->requests[i].notice);
        mem_free(clients->requests[i].guard);
        join_free(clients->requests[i].join);
        if (call != NULL && --call->requests == 0) {
            call_free(call);
        }
    }
    LIST_FOR_SAFE (item, after, &clients->sleeping) {
        call_free(CONTAINER_OF(item, struct call, sleep_link));
    }
    LIST_FOR_SAFE (item, after, &clients->calls_free) {
        call_free(CONTAINER_OF(item, struct call, link));
    }
}

void clients_free(struct clients *clients)
{
    ASSERT(clients->depth == 0);
    LIST_FOR_SAFE (item, after, &clients->all) {
        session_detach(CONTAINER_OF(item, struct session, link));
    }
    free_dead(clients);
    larges_free(clients);
    free_calls(clients);
    pubsub_release(&clients->pubsub);
    map_release(&clients->sessions);
    arena_release(&clients->arena);
    resp_args_release(&clients->args);
    buf_release(&clients->out);
    buf_release(&clients->sink);
    buf_release(&clients->scratch);
    mem_free(clients->requests);
    mem_free(clients->command_stats);
    latency_reset(clients);
    mem_free(clients->latencies);
    mem_free(clients->uses);
    mem_free(clients->latency_events);
    slowlog_reset(clients);
    mem_free(clients->slowlog);
    mem_free(clients->acl_log);
    acl_free(clients->acl);
    migrations_free(clients);
    mem_free(clients);
}

/* ---- Every call from outside begins and ends here ---- */

/* Rates for INFO: over the time since the last sample, at least a second. */
static void sample(struct clients *clients)
{
    struct clients_stats *stats = &clients->stats;
    uint64_t passed_ns = clients->now.ns - stats->sample_ns;

    if (passed_ns < SAMPLE_NS) {
        return;
    }
    double seconds = (double)passed_ns / SAMPLE_NS;
    stats->commands_per_second = (double)(stats->commands - stats->sample_commands) / seconds;
    stats->in_kbps = (double)(stats->in_bytes - stats->sample_in) / 1024 / seconds;
    stats->out_kbps = (double)(stats->out_bytes - stats->sample_out) / 1024 / seconds;
    stats->sample_ns = clients->now.ns;
    stats->sample_commands = stats->commands;
    stats->sample_in = stats->in_bytes;
    stats->sample_out = stats->out_bytes;
    stats->memory_peak = MAX(stats->memory_peak, mem_used());
}

uint64_t clients_read_clock(struct clients *clients)
{
    clients->clock_ns = clients->io.clock_ns != NULL ? clients->io.clock_ns() : clients->now.ns;
    return clients->clock_ns;
}

static void enter(struct clients *clients, struct now now)
{
    clients->calls_begun += clients->depth == 0;
    clients->depth++;
    clients->now = now;
    sample(clients);
}

static void run_ready(struct clients *clients)
{
    while (!list_empty(&clients->ready)) {
        struct list *item = clients->ready.next;
        list_remove(item);
        session_run(CONTAINER_OF(item, struct session, ready_link), (struct bytes){NULL, 0});
    }
}

/* Sessions whose blocked command may go on do so in the outermost call only, so that no handler is
 * entered from within another. */
static void leave(struct clients *clients)
{
    if (clients->depth == 1) {
        run_ready(clients);
        for (unsigned i = 0; i < TURNS_MAX; i++) {
            struct session *next = session_next_turn(clients);
            if (next == NULL) {
                break;
            }
            session_run(next, (struct bytes){NULL, 0});
            run_ready(clients);
        }
        while (!list_empty(&clients->flooded)) {
            session_kill(CONTAINER_OF(clients->flooded.next, struct session, flooded_link));
        }
        sessions_evict(clients);
        clients_flush(clients);
        free_dead(clients);
        clients->out_session = NULL;
        arena_reset(&clients->arena);
    }
    clients->depth--;
}

void clients_on_open(struct clients *clients, struct now now, uint64_t client,
                     enum listener_mode listener_mode, const char *address)
{
    enter(clients, now);
    ASSERT(map_get(&clients->sessions, client) == NULL);
    if (!login_admit(clients, address)) {
        clients->stats.connections_rejected++;
        clients->io.send(clients->io.context, client, BYTES_LITERAL("-" CLIENTS_FULL_ERROR "\r\n"));
        clients->io.close(clients->io.context, client);
    } else {
        struct session *session = session_new(clients, client, listener_mode, address);
        map_set(&clients->sessions, client, session);
        clients->sessions_count++;
        clients->stats.connections++;
        clients->stats.clients_peak = MAX(clients->stats.clients_peak, clients->sessions_count);
    }
    leave(clients);
}

void clients_on_bytes(struct clients *clients, struct now now, uint64_t client, struct bytes bytes)
{
    struct session *session = map_get(&clients->sessions, client);

    if (session == NULL) {
        return; /* We closed it; what was on its way does not count. */
    }
    enter(clients, now);
    clients->stats.in_bytes += bytes.size;
    clients->stats.reads++;
    session->active_ns = session->read_ns = now.ns;
    session_run(session, bytes);
    leave(clients);
}

void clients_on_blocked(struct clients *clients, struct now now, uint64_t client,
                        uint64_t unread_bytes)
{
    struct session *session = map_get(&clients->sessions, client);

    if (session == NULL) {
        return;
    }
    enter(clients, now);
    session->unread_bytes = unread_bytes;
    session_weigh(session);
    clients->large_at_ns = 0; /* A large value may go on. */
    if (unread_bytes > 0 && !session_is_known(session)) {
        clients->stats.evicted++; /* An unauthenticated client gets no output buffer. */
        session_kill(session);
    } else if (unread_bytes == 0 &&
               (session->block == BLOCK_FULL || !list_empty(&session->woken))) {
        session_ready(session); /* The commands behind it may go on. */
    }
    leave(clients);
}

void clients_on_ended(struct clients *clients, struct now now, uint64_t client)
{
    struct session *session = map_get(&clients->sessions, client);

    if (session == NULL) {
        return;
    }
    enter(clients, now);
    session_end(session);
    leave(clients);
}

void clients_on_closed(struct clients *clients, struct now now, uint64_t client)
{
    struct session *session = map_get(&clients->sessions, client);

    if (session == NULL) {
        return;
    }
    enter(clients, now);
    session_detach(session);
    leave(clients);
}

/* NULL for a token that is not in flight: an answer that comes twice must not complete somebody
 * else's call. */
static struct request *request_of(const struct clients *clients, uint64_t token)
{
    uint32_t index = (uint32_t)token;

    if (index >= clients->requests_used) {
        return NULL;
    }
    struct request *request = clients->requests + index;
    bool fits = request->call != NULL && request->generation == (uint32_t)(token >> 32);
    return fits ? request : NULL;
}

/* Take the request out of the table. NULL: as request_of. */
static struct call *request_end(struct clients *clients, uint64_t token, struct request *ended)
{
    uint32_t index = (uint32_t)token;
    struct request *request = request_of(clients, token);

    if (request == NULL) {
        return NULL;
    }
    struct call *call = request->call;
    *ended = *request;
    request->join = NULL;
    request->notice = NULL;
    request->guard = NULL;
    request->call = NULL;
    request->next_free = clients->request_free;
    clients->request_free = index;
    ASSERT(clients->requests_count > 0);
    clients->requests_count--;
    clients->requests_weight -= ended->weight;
    clients->joined_count -= ended->weight == 0;
    ASSERT(call->requests > 0);
    call->requests--;
    return call;
}

void call_on_op(struct clients *clients, uint64_t token, const struct op_result *result)
{
    struct request ended;
    struct call *call = request_end(clients, token, &ended);

    ASSERT(call != NULL);
    if (!guard_end(ended.guard, call, ended.part, result)) {
        mem_free(ended.notice); /* The next attempt has its own. */
        return;
    }
    notice_end(ended.notice, call, result);
    if (ended.looks && result->outcome == OUTCOME_DONE) {
        clients->stats.hits += result->found;
        clients->stats.misses += !result->found;
    }
    if (!large_takes_result(call, ended.part, result)) {
        uint32_t waited_ms = call->terms.waited_ms + result->waited_ms;
        call->starved = call->starved || (result->outcome == OUTCOME_NO_QUORUM &&
                                          waited_ms >= call->terms.timeout_ms);
        call->on_op(call, ended.part, result);
    }
}

void clients_on_op(struct clients *clients, struct now now, uint64_t token,
                   const struct op_result *result)
{
    const struct request *request = request_of(clients, token);

    if (request == NULL) {
        return;
    }
    enter(clients, now);
    turns_on_end(clients, result->waited_ms);
    if (request->join != NULL) {
        join_on_op(clients, request->join, result);
    } else {
        call_on_op(clients, token, result);
    }
    leave(clients);
}

void clients_on_piece(struct clients *clients, struct now now, uint64_t token, enum err err,
                      struct bytes piece)
{
    enter(clients, now);
    large_on_piece(clients, token, err, piece);
    leave(clients);
}

/* What a call waits for that is no operation has come. NULL: nobody waits for it; else leave() has
 * to follow. */
static struct call *enter_for(struct clients *clients, struct now now, uint64_t token)
{
    struct request ended;
    struct call *call = request_end(clients, token, &ended);

    if (call != NULL) {
        ASSERT(ended.notice == NULL);
        enter(clients, now);
    }
    return call;
}

void clients_on_listed(struct clients *clients, struct now now, uint64_t token,
                       const struct list_result *result)
{
    struct call *call = enter_for(clients, now, token);

    if (call != NULL) {
        call->on_listed(call, result);
        leave(clients);
    }
}

void clients_on_counted(struct clients *clients, struct now now, uint64_t token,
                        const struct count_result *result)
{
    struct call *call = enter_for(clients, now, token);

    if (call != NULL) {
        call->on_counted(call, result);
        leave(clients);
    }
}

void clients_on_stamped(struct clients *clients, struct now now, uint64_t token,
                        const struct stamp_result *result)
{
    struct call *call = enter_for(clients, now, token);

    if (call != NULL) {
        call->on_stamped(call, result);
        leave(clients);
    }
}

void clients_on_listeners(struct clients *clients, struct now now, uint64_t token,
                          const uint64_t *counts)
{
    struct call *call = enter_for(clients, now, token);

    if (call != NULL) {
        call->on_listeners(call, counts);
        leave(clients);
    }
}

uint64_t clients_listeners(const struct clients *clients, enum channel_kind kind,
                           struct bytes channel)
{
    return pubsub_count(&clients->pubsub, kind, channel);
}

void clients_on_published(struct clients *clients, struct now now,
                          const struct publication *publication)
{
    enter(clients, now);
    pubsub_deliver(clients, publication);
    leave(clients);
}

void clients_on_room(struct clients *clients, struct now now)
{
    if (list_empty(&clients->publishers)) {
        return;
    }
    enter(clients, now);
    while (!list_empty(&clients->publishers)) {
        session_ready(CONTAINER_OF(clients->publishers.next, struct session, ready_link));
    }
    leave(clients);
}

void clients_on_expired(struct clients *clients, struct now now, struct bytes key)
{
    enter(clients, now);
    notice_expired(clients, key);
    leave(clients);
}

void clients_on_timer(struct clients *clients, struct now now)
{
    enter(clients, now);
    while (!list_empty(&clients->burst)) {
        session_ready(CONTAINER_OF(clients->burst.next, struct session, ready_link));
    }
    calls_wake(clients, false);
    larges_on_timer(clients);
    intakes_on_timer(clients);
    pause_on_timer(clients);
    hold_on_timer(clients);
    migrations_on_timer(clients);
    idle_on_timer(clients);
    logins_on_timer(clients);
    leave(clients);
}

/* Operations carry their own timeouts, and idle connections may stay. */
uint64_t clients_deadline_ns(const struct clients *clients)
{
    if (session_turn_is_free(clients) || !list_empty(&clients->burst)) {
        return 0;
    }
    uint64_t deadline = MIN(migrations_deadline_ns(clients), clients->large_at_ns);
    deadline = MIN(deadline, intakes_deadline_ns(clients));
    deadline = MIN(deadline, idle_deadline_ns(clients));
    deadline = MIN(deadline, clients->delayed_at_ns);

    if (!list_empty(&clients->sleeping)) {
        const struct call *first = CONTAINER_OF(clients->sleeping.next, struct call, sleep_link);
        deadline = MIN(deadline, first->wake_ns);
    }
    if (clients->held_at_ns != 0) {
        deadline = MIN(deadline, clients->held_at_ns);
    }
    return clients->pause_until_ns == 0 ? deadline : MIN(deadline, clients->pause_until_ns);
}

void clients_drain(struct clients *clients, struct now now, bool served)
{
    enter(clients, now);
    clients->draining = true;
    clients->drained_ns = now.ns;
    bool finishes = served && clients->pause_until_ns == 0; /* What is paused shall not be done. */
    LIST_FOR (item, &clients->all) {
        struct session *session = CONTAINER_OF(item, struct session, link);
        session->finishes = finishes ? session->received : 0;
    }
    clients->sent_on_ns = now.ns; /* They may be about to send something. */
    calls_wake(clients, true);
    clients->pause_until_ns = 0;
    larges_drain(clients);
    sessions_go_on(clients);
    leave(clients);
}

void clients_close_plain(struct clients *clients, struct now now)
{
    enter(clients, now);
    LIST_FOR_SAFE (item, after, &clients->all) {
        struct session *session = CONTAINER_OF(item, struct session, link);
        if (session->listener_mode == LISTENER_STANDALONE && !session->closing) {
            session_close_later(session);
        }
    }
    leave(clients);
}

bool clients_idle(const struct clients *clients)
{
    bool none_waits = clients->queued_count == 0 && list_empty(&clients->burst);

    return none_waits && clients->calls_count == 0 && clients->requests_count == 0 &&
           clients->out.size == 0;
}

bool clients_gone_on(const struct clients *clients, uint64_t since_ns)
{
    return clients->cluster_count == 0 || clients->sent_on_ns < since_ns;
}
