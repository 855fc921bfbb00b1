#include "redis/command/clients.h"

#include "base/hash.h"
#include "base/time_units.h"
#include "redis/acl/catalog.h"
#include "redis/activity/report.h"
#include "redis/command/admin/acl_log.h"
#include "redis/command/admin/config.h"
#include "redis/command/admin/flush_summary.h"
#include "redis/command/admin/latency.h"
#include "redis/command/admin/slowlog.h"
#include "redis/command/admin/users.h"
#include "redis/command/blocked.h"
#include "redis/command/client_search.h"
#include "redis/command/convergent.h"
#include "redis/command/data/channel_list.h"
#include "redis/command/data/largest_keys.h"
#include "redis/command/data/pubsub.h"
#include "redis/command/data/purge.h"
#include "redis/command/data/stored_code.h"
#include "redis/command/dispatch.h"
#include "redis/command/feature_hooks.h"
#include "redis/command/incoming.h"
#include "redis/command/paged_reads.h"
#include "redis/command/table.h"
#include "redis/command/trace_output.h"
#include "redis/command/transact.h"
#include "redis/command/wait_queue.h"
#include "redis/discovery/routing.h"
#include "redis/discovery/sentinel.h"
#include "redis/info/alerts.h"
#include "redis/info/audit.h"
#include "redis/info/command_stats.h"
#include "redis/info/metrics.h"
#include "redis/info/redis_sections.h"
#include "redis/pubsub/keyspace_events.h"
#include "redis/pubsub/outbox.h"
#include "redis/script/scripts.h"
#include "redis/session/admission.h"
#include "redis/session/call.h"
#include "redis/session/hold.h"
#include "redis/session/inflight.h"
#include "redis/session/lifecycle.h"
#include "redis/session/limits.h"
#include "redis/session/login.h"
#include "redis/session/operation.h"
#include "redis/session/output.h"
#include "redis/session/pipeline.h"
#include "redis/session/session.h"
#include "redis/session/symptoms.h"
#include "redis/tracking/tracking.h"
#include "redis/types/runner.h"

enum { ARENA_BLOCK_SIZE = 64 * 1024, SAMPLE_NS = NS_PER_SECOND };

static struct acl *load_users(const struct options *options, struct bytes users)
{
    struct acl *acl = acl_new(&COMMAND_TABLE, options->requirepass);
    struct buf error;

    buf_init(&error, 4096);
    bool is_valid = acl_load(acl, users, &error);
    ASSERT(is_valid); /* The users were validated when the configuration was loaded. */
    buf_release(&error);
    acl_catalog_init(acl);
    return acl;
}

static void log_for_script(void *context, enum script_log_level level, const char *text)
{
    static const enum log_level LEVELS[] = {[SCRIPT_DEBUG] = LOG_DEBUG,
                                            [SCRIPT_VERBOSE] = LOG_DEBUG,
                                            [SCRIPT_NOTICE] = LOG_INFO,
                                            [SCRIPT_WARNING] = LOG_WARNING};

    clients_log(context, LEVELS[level], text);
}

static void on_result(void *context, uint64_t token, const void *result);
static void on_trace(void *context, uint64_t token, const void *result);

static void enter(void *context, struct now now);
static void leave(void *context);

static void on_turn(void *context, struct timer *timer)
{
    (void)timer;
    sessions_wake(context, SESSIONS_YIELDED);
}

struct clients *clients_new(struct options *options, struct bytes users,
                            const struct clients_io *io, struct now now, uint64_t seed)
{
    struct clients *clients = mem_alloc_zero(1, sizeof(*clients));

    clients->options = options;
    clients->io = *io;
    clients->hooks = (struct session_hooks){.execute = incoming_execute,
                                            .resume = dispatch_resume,
                                            .on_done = dispatch_on_done,
                                            .on_last_reply = lifecycle_close_after_replies,
                                            .on_blocked_close = blocked_on_close,
                                            .on_result = on_result,
                                            .on_trace = on_trace};
    feature_hooks_install(&clients->hooks);
    clients->commands = &COMMAND_TABLE;
    clients->now = now;
    clients->started_ns = now.ns;
    clients->seed = seed;
    prng_init(&clients->sampler, hash_seeded(BYTES_LITERAL("sampler"), seed));
    command_index_init(&clients->index, clients->commands);
    arena_init(&clients->arena, ARENA_BLOCK_SIZE);
    resp_args_init(&clients->args);
    clients->timers =
        timers_new((struct timers_options){enter, leave, clients, .rank = TIMER_RANK_CLIENTS});
    if (io->timers != NULL) {
        timers_join(clients->timers, io->timers);
    }
    clients->turn = (struct timer){.fire = on_turn, .context = clients};

    clients->acl = load_users(options, users);
    clients->accounts = accounts_new(clients);
    clients->sessions = sessions_new(io->session_number);
    clients->output = output_new();
    clients->logins = login_new(clients);
    limits_init(clients);
    lifecycle_init(clients);
    clients->pubsub = pubsub_new(clients);
    clients->sentinel_pubsub = pubsub_new(clients);
    clients->outbox = outbox_new(clients);
    clients->sentinel = sentinel_new(clients);
    clients->routing = routing_new(clients);
    clients->tracking = tracking_new(clients);
    clients->hold = hold_new(clients);
    clients->inflight = inflight_new(clients);
    clients->admission = admission_new(clients);
    clients->calls = calls_new(clients);
    clients->symptoms = symptoms_new();
    clients->scripts = scripts_new(&(struct scripts_io){.vm = {io->clock_ns, io->watch_script},
                                                        .log = log_for_script,
                                                        .context = clients,
                                                        .now_ns = &io->now->ns,
                                                        .member_counts = io->member_counts},
                                   hash_seeded(BYTES_LITERAL("math.random"), seed));
    map_init(&clients->ended_scripts);
    clients->paged_reads = paged_reads_new(seed);
    clients->runners = runners_new();
    clients->command_stats = command_stats_new(clients);
    clients->audit = audit_new(clients);
    clients->activity = activity_new(clients);
    clients->dispatcher = dispatch_new();
    clients->blocked = blocked_new(clients);
    clients->config = config_state_new(clients);
    return clients;
}

void clients_free(struct clients *clients)
{
    ASSERT(clients->depth == 0);
    timers_stop(clients->timers);
    LIST_FOR_SAFE (item, after, sessions_all(clients)) {
        lifecycle_detach(CONTAINER_OF(item, struct session, link));
    }
    pubsub_sweep_all(clients->pubsub);
    pubsub_sweep_all(clients->sentinel_pubsub);
    sessions_free_closed(clients);

    tracking_free(clients);
    blocked_free(clients);
    latency_monitor_release(clients);
    acl_log_release(clients);
    slowlog_release(clients);
    config_state_free(clients);
    dispatch_free(clients);
    activity_free(clients);
    audit_free(clients);
    command_stats_free(clients);
    runners_free(clients->runners);
    paged_reads_free(clients->paged_reads);
    map_release(&clients->ended_scripts);
    scripts_free(clients->scripts);
    outbox_free(clients);
    operation_abandon_all(clients);
    symptoms_free(clients);
    calls_free(clients);
    admission_free(clients);
    hold_free(clients);
    routing_free(clients);
    sentinel_free(clients);
    pubsub_free(clients->sentinel_pubsub);
    pubsub_free(clients->pubsub);
    login_free(clients);
    output_free(clients);
    sessions_free(clients);
    accounts_free(clients);
    acl_free(clients->acl);

    timers_free(clients->timers);
    resp_args_release(&clients->args);
    arena_release(&clients->arena);
    mem_free(clients);
}

/* ---- The frame around every event ---- */

/* Update the rates for INFO, at most once a second. */
static void sample_rates(struct clients *clients)
{
    struct clients_stats *stats = &clients->stats;
    uint64_t elapsed_ns = clients->now.ns - stats->sample_ns;

    if (elapsed_ns < SAMPLE_NS) {
        return;
    }
    double seconds = (double)elapsed_ns / SAMPLE_NS;
    stats->commands_per_second = (double)(stats->commands - stats->sample_commands) / seconds;
    stats->in_kbps = (double)(stats->in_bytes - stats->sample_in) / 1024 / seconds;
    stats->out_kbps = (double)(stats->out_bytes - stats->sample_out) / 1024 / seconds;
    stats->sample_ns = clients->now.ns;
    stats->sample_commands = stats->commands;
    stats->sample_in = stats->in_bytes;
    stats->sample_out = stats->out_bytes;
    stats->memory_peak = MAX(stats->memory_peak, mem_used());
}

static void enter(void *context, struct now now)
{
    struct clients *clients = context;

    clients->event_number += clients->depth == 0;
    clients->depth++;
    clients_set_now(clients, now);
    sample_rates(clients);
    activity_on_event(clients);
}

static void schedule_turn(struct clients *clients)
{
    uint64_t at_ns =
        sessions_first(clients, SESSIONS_YIELDED) != NULL ? 0 : admission_next_ns(clients);

    if (at_ns <= clients->now.ns) {
        at_ns = 0;
    }
    if (at_ns != timer_at_ns(&clients->turn)) {
        timer_set(clients->timers, &clients->turn, at_ns);
    }
}

/* Only the outermost call runs the ready sessions, so that no handler starts inside another. */
static void leave(void *context)
{
    struct clients *clients = context;

    if (clients->depth == 1) {
        (void)wait_queues_run(clients); /* Blocked clients come before new commands. */
        do {
            pipeline_run_ready(clients);
            limits_evict(clients);
            pipeline_resume_receiving(clients);
        } while (wait_queues_run(clients));
        output_flush(clients);
        sessions_free_closed(clients);
        arena_reset(&clients->arena);
        schedule_turn(clients);
    }
    clients->depth--;
}

/* ---- Connections ---- */

void clients_on_open(struct clients *clients, struct now now, uint64_t client,
                     enum listener_mode listener_mode, const char *address)
{
    enter(clients, now);
    lifecycle_open(clients, client, listener_mode, address);
    leave(clients);
}

void clients_on_bytes(struct clients *clients, struct now now, uint64_t client, struct bytes bytes)
{
    struct session *session = sessions_find(clients, client);

    if (session != NULL) {
        enter(clients, now);
        pipeline_on_bytes(session, bytes);
        leave(clients);
    }
}

void clients_on_blocked(struct clients *clients, struct now now, uint64_t client,
                        uint64_t unread_bytes)
{
    struct session *session = sessions_find(clients, client);

    if (session != NULL) {
        enter(clients, now);
        pipeline_on_backlog(session, unread_bytes);
        leave(clients);
    }
}

void clients_on_ended(struct clients *clients, struct now now, uint64_t client)
{
    struct session *session = sessions_find(clients, client);

    if (session != NULL) {
        enter(clients, now);
        pipeline_on_end(session);
        leave(clients);
    }
}

void clients_on_hung_up(struct clients *clients, struct now now, uint64_t client,
                        struct hang_up hang_up)
{
    struct session *session = sessions_find(clients, client);

    if (session != NULL) {
        enter(clients, now);
        lifecycle_on_left(session, hang_up);
        leave(clients);
    }
}

bool clients_is_open(const struct clients *clients, uint64_t client)
{
    return sessions_find(clients, client) != NULL;
}

void clients_on_closed(struct clients *clients, struct now now, uint64_t client)
{
    struct session *session = sessions_find(clients, client);

    if (session != NULL) {
        enter(clients, now);
        pipeline_on_closed(session);
        leave(clients);
    }
}

/* ---- Results ---- */

static void on_result(void *context, uint64_t token, const void *result)
{
    struct clients *clients = context;
    struct inflight_entry *entry = inflight_find(clients, token);

    if (entry != NULL) {
        enter(clients, *clients->io.now);
        if (result != NULL) {
            operation_on_result(clients, entry, token, result);
        } else {
            transact_on_batch(entry->call); /* See txn_request.reports_batch. */
        }
        leave(clients);
    }
}

static void on_trace(void *context, uint64_t token, const void *result)
{
    struct clients *clients = context;

    enter(clients, *clients->io.now);
    trace_output_deliver(clients, token, result);
    leave(clients);
}

void clients_on_key_changed(struct clients *clients, struct now now, struct bytes key)
{
    enter(clients, now);
    wait_queues_on_change(clients, key);
    leave(clients);
}

bool clients_on_feed_event(struct clients *clients, struct now now, const struct feed_event *event)
{
    enter(clients, now);
    bool result = tracking_on_event(clients, event);
    leave(clients);
    return result;
}

enum txn_execution clients_txn_execute(struct clients *clients, struct now now,
                                       struct bytes program, struct txn_view *view,
                                       struct buf *output)
{
    (void)now; /* A program takes its time from the view. */
    return transact_execute(clients, program, view, output);
}

void clients_edit(struct clients *clients, const struct edit_input *input, struct arena *arena,
                  struct edit *edit)
{
    convergent_edit(clients, input, arena, edit);
}

/* ---- Requests of other nodes ---- */

static bool put_report(struct clients *clients, struct bytes request, struct buf *out)
{
    struct report_request decoded;
    bool is_valid = report_get_request(request, &decoded);

    if (is_valid) {
        report_put(clients, &decoded, out);
    }
    return is_valid;
}

bool clients_respond(struct clients *clients, struct now now, enum server_topic topic,
                     struct bytes request, struct buf *out)
{
    static bool (*const RESPONDERS[])(struct clients *, struct bytes, struct buf *) = {
        [SERVER_TOPIC_ACTIVITY] = put_report,
        [SERVER_TOPIC_CLIENTS] = client_search_respond,
        [SERVER_TOPIC_CHANNELS] = channel_list_respond,
        [SERVER_TOPIC_SUBSCRIBERS] = pubsub_numsub_respond,
        [SERVER_TOPIC_ACCOUNTS] = accounts_on_report,
        [SERVER_TOPIC_SLOWLOG] = slowlog_respond,
        [SERVER_TOPIC_LARGEST] = largest_keys_respond,
        [SERVER_TOPIC_FLUSHES] = flush_summary_respond,
    };

    ASSERT(topic < ARRAY_COUNT(RESPONDERS));
    enter(clients, now);
    bool is_valid = RESPONDERS[topic](clients, request, out);
    leave(clients);
    return is_valid;
}

/* ---- Users ---- */

bool clients_on_users(struct clients *clients, struct now now, struct bytes catalog)
{
    enter(clients, now);
    bool is_valid = users_install(clients, catalog);
    if (is_valid) {
        config_install(clients, acl_catalog_settings(catalog));
    }
    leave(clients);
    return is_valid;
}

bool clients_need_password(const struct clients *clients)
{
    return !acl_is_open(clients->acl);
}

void clients_on_users_expired(struct clients *clients, struct now now)
{
    enter(clients, now);
    users_expire(clients);
    leave(clients);
}

bool clients_have_passwords(const struct clients *clients)
{
    return acl_has_passwords(clients->acl);
}

/* ---- Pub/sub ---- */

void clients_on_published(struct clients *clients, struct now now,
                          const struct publication *message)
{
    enter(clients, now);
    pubsub_deliver(clients, message);
    leave(clients);
}

bool clients_step_is_long(struct clients *clients, struct now now)
{
    clients_set_now(clients, now);
    return clients_event_is_long(clients);
}

bool clients_have_unsent_messages(const struct clients *clients)
{
    return !outbox_is_empty(clients);
}

void clients_on_peers_writable(struct clients *clients, struct now now)
{
    if (sessions_first(clients, SESSIONS_PUBLISHING) != NULL) {
        enter(clients, now);
        sessions_wake(clients, SESSIONS_PUBLISHING);
        leave(clients);
    }
}

void clients_on_removed(struct clients *clients, struct now now, struct bytes key,
                        enum purge_kind kind)
{
    enter(clients, now);
    keyspace_events_on_removed(clients, key, kind);
    leave(clients);
}

struct purge_result clients_on_purged(struct clients *clients, struct now now,
                                      const struct txn_result *result)
{
    enter(clients, now);
    struct purge_result purged = purge_on_result(clients, result);
    leave(clients);
    return purged;
}

struct client_counts clients_count(const struct clients *clients)
{
    return redis_sections_count_clients(clients);
}

/* ---- Time, HTTP and the cluster ---- */

void clients_on_stats(struct clients *clients, struct now now)
{
    scripts_tick(clients->scripts, now.ns);
    stored_code_refresh(clients);
    accounts_report(clients);
    clients_set_now(clients, now);
    login_on_stats(clients);
    symptoms_sample(clients);
    activity_on_stats(clients);
    calls_log_cut_off(clients);
}

uint32_t clients_symptoms(const struct clients *clients, struct now now)
{
    return symptoms_at(clients, now.ns);
}

bool clients_are_at_limit(const struct clients *clients)
{
    return login_is_full(clients);
}

unsigned clients_page(struct clients *clients, struct now now, struct bytes path, struct buf *out)
{
    ASSERT(clients->depth == 0);
    clients_set_now(clients, now);
    unsigned status = metrics_http_get(clients, path, out);
    arena_reset(&clients->arena);
    return status;
}

bool clients_is_ready(struct clients *clients, struct now now, struct buf *out)
{
    ASSERT(clients->depth == 0);
    clients_set_now(clients, now);
    const char *problem = alerts_why_not_ready(clients);
    buf_printf(out, "%s\n", problem == NULL ? "ready" : problem);
    arena_reset(&clients->arena);
    return problem == NULL;
}

bool clients_accept_traffic(struct clients *clients, struct now now)
{
    ASSERT(clients->depth == 0);
    clients_set_now(clients, now);
    const struct cluster_view *view = clients_view(clients);
    /* The instances of a host share a disk, and their common port must still answer the checks. */
    bool passes_on = view->ready && (view->members[view->self].is_withdrawn ||
                                     view->members[view->self].stops_soon);
    bool accepts = passes_on || alerts_why_no_own_traffic(clients) == NULL;
    arena_reset(&clients->arena);
    return accepts;
}

void clients_on_suspect_wait(struct clients *clients)
{
    schedule_turn(clients);
}

void clients_on_transit(struct clients *clients, struct now now)
{
    clients_set_now(clients, now);
    inflight_on_transit(clients);
    symptoms_on_progress(clients);
    schedule_turn(clients);
}

void clients_on_member_down(struct clients *clients)
{
    routing_check_soon(clients);
}

/* ---- Graceful shutdown ---- */

void clients_drain(struct clients *clients, struct now now, bool was_serving)
{
    enter(clients, now);
    hold_drain(clients, was_serving);
    routing_drain(clients);
    sentinel_check(clients);
    calls_drain(clients);
    blocked_drain(clients);
    audit_flush(clients);
    leave(clients);
}

void clients_close_standalone(struct clients *clients, struct now now)
{
    enter(clients, now);
    LIST_FOR_SAFE (item, after, sessions_all(clients)) {
        struct session *session = CONTAINER_OF(item, struct session, link);
        if (session->listener_mode == LISTENER_STANDALONE && !session->closing) {
            lifecycle_close_after_replies(session);
        }
    }
    leave(clients);
}

bool clients_are_idle(const struct clients *clients)
{
    return admission_queued_count(clients) == 0 &&
           sessions_first(clients, SESSIONS_YIELDED) == NULL && calls_count(clients) == 0 &&
           inflight_count(clients) == 0 && outbox_is_empty(clients) && output_is_empty(clients);
}

bool clients_are_redirected(const struct clients *clients, uint64_t since_ns)
{
    return routing_is_quiet(clients, since_ns);
}
