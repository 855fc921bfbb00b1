#include "redis/session/admission.h"

#include "base/time_units.h"
#include "redis/session/inflight.h"
#include "redis/session/session.h"

enum {
    WINDOW_MIN = 32,
    WINDOW_INITIAL = 128,
    RESULTS_PER_STEP = 8, /* Fast results that move the window by one. */
};

/* Regional requests have a second set of these queues, from index QUEUE_KINDS on. */
enum admission_queue { QUEUE_SINGLE, QUEUE_PIPELINED, QUEUE_LARGE, QUEUE_KINDS };
enum { QUEUES_COUNT = 2 * QUEUE_KINDS };

struct admission {
    struct list queues[QUEUES_COUNT];
    unsigned last_served;
    uint32_t queued_count;
    uint32_t window;
    uint32_t fast_results; /* Since the last step. */
    uint64_t halved_ns;
    bool fanout_waits; /* A multi-key command has been refused extra operations. */
};

struct admission *admission_new(struct clients *clients)
{
    struct admission *admission = mem_alloc_zero(1, sizeof(*admission));

    for (size_t i = 0; i < QUEUES_COUNT; i++) {
        list_init(&admission->queues[i]);
    }
    admission->window = MIN(clients->options->admitted_requests_max, (uint32_t)WINDOW_INITIAL);
    return admission;
}

void admission_free(struct clients *clients)
{
    mem_free(clients->admission);
}

void admission_attach(struct session *session)
{
    list_init(&session->admission.link);
}

void admission_detach(struct session *session)
{
    if (!list_empty(&session->admission.link)) {
        list_remove(&session->admission.link);
        session->clients->admission->queued_count--;
    }
}

/* ---- Queues ---- */

static bool window_is_open(const struct clients *clients, bool is_regional, bool large)
{
    struct inflight_load load = inflight_load(clients, is_regional);

    return (large ? load.weight : load.running) <
           clients->admission->window + admission_stalled_count(clients);
}

static bool has_competitors(const struct admission *admission, bool is_regional, bool large)
{
    const struct list *queues = &admission->queues[is_regional ? QUEUE_KINDS : 0];

    return large ? !list_empty(&queues[QUEUE_LARGE])
                 : !list_empty(&queues[QUEUE_SINGLE]) || !list_empty(&queues[QUEUE_PIPELINED]);
}

bool admission_try(struct session *session, bool is_regional)
{
    struct admission *admission = session->clients->admission;
    bool large = inflight_weight_of(session->input.request_size) > 1;

    if (!list_empty(&session->admission.link)) {
        return false; /* New input made a queued session parse its request again. */
    }
    if ((session->admission.granted || !has_competitors(admission, is_regional, large)) &&
        window_is_open(session->clients, is_regional, large)) {
        session->admission.granted = false;
        return true;
    }
    enum admission_queue queue = large                     ? QUEUE_LARGE
                                 : session->input.has_more ? QUEUE_PIPELINED
                                                           : QUEUE_SINGLE;
    list_push_back(&admission->queues[(is_regional ? QUEUE_KINDS : 0) + queue],
                   &session->admission.link);
    admission->queued_count++;
    return false;
}

static bool can_serve(const struct clients *clients, unsigned queue)
{
    return !list_empty(&clients->admission->queues[queue]) &&
           window_is_open(clients, queue >= QUEUE_KINDS, queue % QUEUE_KINDS == QUEUE_LARGE);
}

bool admission_has_next(const struct clients *clients)
{
    for (unsigned i = 0; i < QUEUES_COUNT && clients->admission->queued_count > 0; i++) {
        if (can_serve(clients, i)) {
            return true;
        }
    }
    return false;
}

struct session *admission_next(struct clients *clients)
{
    struct admission *admission = clients->admission;

    if (!admission_has_next(clients)) {
        return NULL;
    }
    do {
        admission->last_served = (admission->last_served + 1) % QUEUES_COUNT;
    } while (!can_serve(clients, admission->last_served));
    struct list *first = admission->queues[admission->last_served].next;
    struct session *session = CONTAINER_OF(first, struct session, admission.link);
    admission_detach(session);
    session->admission.granted = true;
    return session;
}

/* ---- The window ---- */

void admission_on_result(struct clients *clients, uint32_t elapsed_ms)
{
    struct admission *admission = clients->admission;
    uint32_t window_max = clients->options->admitted_requests_max;
    uint32_t timeout_ms = clients->options->request_timeout_ms;

    if (elapsed_ms >= timeout_ms) {
        /* An operation that started before the last halving says nothing about the new window. */
        if (clients->now.ns >= admission->halved_ns + elapsed_ms * NS_PER_MS) {
            admission->window = MAX(admission->window / 2, MIN(window_max, (uint32_t)WINDOW_MIN));
            admission->halved_ns = clients->now.ns;
        }
    } else if (elapsed_ms < timeout_ms / 2 && ++admission->fast_results >= RESULTS_PER_STEP) {
        bool unused = MAX(inflight_load(clients, false).weight,
                          inflight_load(clients, true).weight) < admission->window / 2;
        if (admission->queued_count > 0 || admission->fanout_waits) {
            admission->window = MIN(admission->window + 1, window_max);
        } else if (unused && admission->window > WINDOW_INITIAL) {
            admission->window--;
        }
        admission->fast_results = 0;
        admission->fanout_waits = false;
    }
}

void admission_on_options_changed(struct clients *clients)
{
    struct admission *admission = clients->admission;
    uint32_t window = MAX(admission->window, (uint32_t)WINDOW_MIN);

    admission->window = MIN(window, clients->options->admitted_requests_max);
}

bool admission_has_spare(struct clients *clients, bool is_regional)
{
    struct admission *admission = clients->admission;
    bool spare =
        !has_competitors(admission, is_regional, false) &&
        !has_competitors(admission, is_regional, true) &&
        inflight_load(clients, is_regional).weight < admission->window - admission->window / 4;

    admission->fanout_waits = admission->fanout_waits || !spare;
    return spare;
}

uint32_t admission_stalled_count(const struct clients *clients)
{
    const struct quorum *quorum = clients_quorum(clients);

    return quorum != NULL ? quorum_suspect_waits(quorum) : 0;
}

uint32_t admission_window(const struct clients *clients)
{
    return clients->admission->window;
}

uint32_t admission_queued_count(const struct clients *clients)
{
    return clients->admission->queued_count;
}
