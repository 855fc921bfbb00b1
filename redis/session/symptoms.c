#include "redis/session/symptoms.h"

#include "base/time_units.h"
#include "keyspace/eviction/size_limit.h"
#include "redis/session/admission.h"
#include "redis/session/call.h"
#include "redis/session/outcome.h"
#include "redis/session/session.h"

#include <string.h>

/* Under heavy writes, the shell sends additional statistics. */
static const uint64_t SAMPLE_INTERVAL_MIN_NS = 900 * NS_PER_MS;
/* The span exceeds the default of txn-max-time-ms, so that one client whose transactions all time
 * out is noticed. */
static const uint64_t SPAN_MIN_NS = 15 * NS_PER_SECOND;
static const uint64_t SHEDDING_NS = 60 * NS_PER_SECOND; /* As admission_has_shed_recently. */

struct symptoms {
    uint64_t sampled_ns;
    uint64_t counts[SYMPTOMS_COUNT];        /* Since the last sample. */
    uint64_t seen_until_ns[SYMPTOMS_COUNT]; /* When the last count of each is forgotten. */
    struct {
        uint64_t seen_until_ns, reported_until_ns;
    } classes[SYMPTOM_CLASSES_COUNT];
    uint64_t progress_ns;                   /* The latest progress of an upload or a slow commit. */
    uint64_t failed_session, failed_offset; /* The last request that has counted as a failure. */
    struct duration_histogram steps;        /* Those of the event loop, at the last sample. */
};

enum symptom_class symptom_class_of(enum symptom symptom)
{
    switch (symptom) {
    case SYMPTOM_PAUSED:
    case SYMPTOM_EVICTION:
    case SYMPTOM_PUBLISHING:
    case SYMPTOM_EVENT_LOOP:
        return SYMPTOM_CLASS_STALLED;
    case SYMPTOM_QUEUEING:
    case SYMPTOM_SHEDDING:
        return SYMPTOM_CLASS_OVERLOADED;
    default:
        return SYMPTOM_CLASS_FAILING;
    }
}

struct symptoms *symptoms_new(void)
{
    return mem_alloc_zero(1, sizeof(struct symptoms));
}

void symptoms_free(struct clients *clients)
{
    mem_free(clients->symptoms);
}

static uint64_t timeout_ns(const struct clients *clients)
{
    return clients->options->request_timeout_ms * NS_PER_MS;
}

void symptoms_note(struct clients *clients, enum symptom symptom)
{
    bool is_wait =
        symptom_class_of(symptom) == SYMPTOM_CLASS_STALLED || symptom == SYMPTOM_QUEUEING;
    uint64_t *count = &clients->symptoms->counts[symptom];

    *count = is_wait ? 1 : *count + 1;
}

/* ---- Errors ---- */

/* Return the symptom with the prefix of `error`, or SYMPTOMS_COUNT if there is none. */
static enum symptom symptom_of_error(const char *error)
{
    static const char *const PREFIXES[] = {
        [SYMPTOM_TRYAGAIN] = "TRYAGAIN ", [SYMPTOM_UNCERTAIN] = "UNCERTAIN ",
        [SYMPTOM_BUSY] = "BUSY ",         [SYMPTOM_MISCONF] = "MISCONF ",
        [SYMPTOM_LOADING] = "LOADING ",   [SYMPTOM_CLUSTERDOWN] = "CLUSTERDOWN ",
        [SYMPTOM_OOM] = "OOM ",
    };

    for (enum symptom symptom = 0; symptom < ARRAY_COUNT(PREFIXES); symptom++) {
        if (strncmp(error, PREFIXES[symptom], strlen(PREFIXES[symptom])) == 0) {
            return symptom;
        }
    }
    return SYMPTOMS_COUNT;
}

static bool is_clients_own_error(const struct call *call, enum symptom symptom)
{
    const struct clients *clients = call->clients;
    uint32_t timeout_ms = call->consistency.timeout_ms;

    /* The limit of a database is a quota of its application. */
    if (symptom == SYMPTOM_OOM) {
        return clients->options->maxmemory == 0 || clients_keyspace(clients) == NULL ||
               !keyspace_is_out_of_memory(clients_keyspace(clients), LIMIT_CLUSTER);
    }
    bool has_short_timeout = timeout_ms != 0 && timeout_ms < clients->options->request_timeout_ms;
    return call->has_script_reply || strcmp(clients->errors.last, ERROR_CLIENT_LEFT) == 0 ||
           (has_short_timeout && (symptom == SYMPTOM_TRYAGAIN || symptom == SYMPTOM_UNCERTAIN));
}

/* The administrative commands also answer -TRYAGAIN, when they wait for an earlier change. */
static bool is_work_of_application(const struct command *command)
{
    return command_accesses_data(command) || command->in_multi == IN_MULTI_EXEC ||
           command->traits.access.publishes;
}

void symptoms_on_error(const struct call *call, const struct command *command)
{
    struct symptoms *symptoms = call->clients->symptoms;
    enum symptom symptom = symptom_of_error(call->clients->errors.last);

    if (symptom == SYMPTOMS_COUNT || !is_work_of_application(command) ||
        is_clients_own_error(call, symptom)) {
        return;
    }
    if (call->session != NULL) {
        if (symptoms->failed_session == call->session->number &&
            symptoms->failed_offset == call->request_start) {
            return;
        }
        symptoms->failed_session = call->session->number;
        symptoms->failed_offset = call->request_start;
    }
    symptoms_note(call->clients, symptom);
}

/* ---- Waits ---- */

void symptoms_on_progress(struct clients *clients)
{
    clients->symptoms->progress_ns = clients->now.ns;
}

void symptoms_on_done(const struct call *call, const struct call_duration *duration)
{
    struct clients *clients = call->clients;
    const uint32_t *waits_us = duration->waits.us;
    uint64_t limit_ns = MAX(timeout_ns(clients), call->consistency.timeout_ms * NS_PER_MS);
    uint64_t since_ns = admission_waiting_since_ns(call->session, call->arrived_ns);

    if (clients->now.ns < since_ns + limit_ns || call->command->path == PATH_BLOCKING ||
        !is_work_of_application(call->command)) {
        return;
    }
    /* A request that has outlasted its timeout at replicas and disks must have made progress. */
    if (!call->failed &&
        ((uint64_t)waits_us[WAIT_REPLICA] + waits_us[WAIT_DISK]) * NS_PER_US >= limit_ns) {
        symptoms_on_progress(clients);
    }
    uint64_t before_start_ns = call->timing.clock_ns - MIN(since_ns, call->timing.clock_ns);
    uint64_t after_start_ns = call->timing.stopwatch.waits.us[WAIT_QUEUE] * NS_PER_US;
    if (before_start_ns + after_start_ns >= limit_ns &&
        clients->now.ns >= clients->symptoms->progress_ns + limit_ns) {
        symptoms_note(clients, SYMPTOM_QUEUEING);
    }
}

/* Return the symptom for a session that the node holds, or SYMPTOMS_COUNT. Any other session waits
 * for admission, for its own client or its earlier requests, or briefly while the node starts. */
static enum symptom symptom_of_hold(const struct session *session)
{
    switch (session->block) {
    case BLOCK_PAUSE:
        return SYMPTOM_PAUSED;
    case BLOCK_EVICTION:
        return SYMPTOM_EVICTION;
    case BLOCK_PEERS:
        return SYMPTOM_PUBLISHING;
    default:
        return SYMPTOMS_COUNT;
    }
}

void symptoms_on_left(const struct session *session)
{
    if (session->admission.gave_up && symptom_of_hold(session) != SYMPTOMS_COUNT) {
        symptoms_note(session->clients, symptom_of_hold(session));
    }
}

static void examine_session(const struct session *session)
{
    struct clients *clients = session->clients;
    enum symptom hold = symptom_of_hold(session);

    if (hold != SYMPTOMS_COUNT) {
        if (clients->now.ns >= session->input.blocked_ns + timeout_ns(clients)) {
            symptoms_note(clients, hold);
        }
    } else if (admission_awaits_capacity(session)) {
        uint64_t since_ns = admission_waiting_since_ns(session, session->input.arrived_ns);
        if (clients->now.ns >= since_ns + timeout_ns(clients)) {
            symptoms_note(clients, SYMPTOM_QUEUEING);
        }
    }
}

/* The requests that arrive during a long step wait in their sockets, where nothing times them. */
static void examine_event_loop(struct clients *clients)
{
    const struct shell_stats *shell = clients->io.shell_stats(clients->io.context);
    struct duration_histogram *before = &clients->symptoms->steps;

    if (shell == NULL) {
        return;
    }
    for (unsigned i = 1; i < DURATION_BUCKETS; i++) {
        if (shell->steps.counts[i] > before->counts[i] &&
            duration_histogram_bound_us(i - 1) * NS_PER_US >= timeout_ns(clients)) {
            symptoms_note(clients, SYMPTOM_EVENT_LOOP);
        }
    }
    *before = shell->steps;
}

/* ---- Judging ---- */

static void judge(struct symptoms *symptoms, enum symptom_class kind, uint64_t span_ns)
{
    uint64_t now_ns = symptoms->sampled_ns, count = 0, until_ns = 0;

    for (enum symptom symptom = 0; symptom < SYMPTOMS_COUNT; symptom++) {
        if (symptom_class_of(symptom) != kind) {
            continue;
        }
        if (symptoms->counts[symptom] > 0) {
            count += symptoms->counts[symptom];
            symptoms->counts[symptom] = 0;
            symptoms->seen_until_ns[symptom] =
                now_ns + (symptom == SYMPTOM_SHEDDING ? SHEDDING_NS : span_ns);
        }
        until_ns = MAX(until_ns, symptoms->seen_until_ns[symptom]);
    }
    if (count == 0) {
        return;
    }
    if (count > 1 || now_ns < symptoms->classes[kind].seen_until_ns) {
        symptoms->classes[kind].reported_until_ns = until_ns;
    }
    symptoms->classes[kind].seen_until_ns = now_ns + span_ns;
}

void symptoms_sample(struct clients *clients)
{
    struct symptoms *symptoms = clients->symptoms;
    uint64_t span_ns = MAX(SPAN_MIN_NS, 2 * timeout_ns(clients));

    if (clients->now.ns < symptoms->sampled_ns + SAMPLE_INTERVAL_MIN_NS) {
        return;
    }
    symptoms->sampled_ns = clients->now.ns;
    LIST_FOR (item, sessions_all(clients)) {
        examine_session(CONTAINER_OF(item, struct session, link));
    }
    examine_event_loop(clients);
    for (enum symptom_class kind = 0; kind < SYMPTOM_CLASSES_COUNT; kind++) {
        judge(symptoms, kind, span_ns);
    }
}

uint32_t symptoms_at(const struct clients *clients, uint64_t now_ns)
{
    const struct symptoms *symptoms = clients->symptoms;
    uint32_t set = admission_has_shed_recently(clients, now_ns) ? 1U << SYMPTOM_SHEDDING : 0;

    for (enum symptom symptom = 0; symptom < SYMPTOMS_COUNT; symptom++) {
        if (now_ns < symptoms->seen_until_ns[symptom] &&
            now_ns < symptoms->classes[symptom_class_of(symptom)].reported_until_ns) {
            set |= 1U << symptom;
        }
    }
    return set;
}
