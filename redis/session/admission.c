#include "redis/session/admission.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "redis/acl/acl.h"
#include "redis/session/call.h"
#include "redis/session/hold.h"
#include "redis/session/inflight.h"
#include "redis/session/invocation.h"
#include "redis/session/session.h"

enum {
    WINDOW_MIN = 32,
    WINDOW_OVERLOADED_MIN = 2, /* If clients give up on the requests that run. */
    WINDOW_INITIAL = 128,
    RESULTS_PER_STEP = 8, /* Fast results that move the window by one. */
    RESERVE_DIVISOR = 4,  /* A user with less than this part of the window in flight has little. */
    UNIT_US = 4,          /* What one key, or one unit of weight, costs a node. */
    PARSE_NS = 500,       /* What a request costs before it is executed. */
    /* A node's cost recurs at each replica, so a smaller factor would leave no time for others. */
    PAUSE_FACTOR = 4,
    SPARE_DIVISOR = 4,    /* A turn gets this part of the spare time: more work will follow. */
    LEARNING_DIVISOR = 8, /* The weight of a new sample in the moving average is 1/8. */
    /* A pipeline starts so many requests in a row. If the room were spread over all pipelines, each
     * request would take a commit and a system call of its own. */
    PIPELINE_GRANTS = 16,
    UNRIVALLED_GRANTS = 64,    /* The length of a row while only other pipelines wait. */
    POSTPONED_ONE_IN = 8,      /* The least share of a queue's admissions for postponed sessions. */
    WAIT_MAX_TIMES = 5,        /* Of request-timeout-ms: the longest wait without other signs. */
    LARGE_WAIT_MAX_TIMES = 30, /* Few large requests fit in the window, so their queue is slow. */
    GAVE_UP_DIVISOR = 4, /* Of request-timeout-ms: the longest wait of a client that gave up. */
};

/* A half-close follows the last request within this time. */
static const uint64_t HALF_CLOSE_NS = 20 * NS_PER_MS;
static const uint64_t ALERT_NS = 60 * NS_PER_SECOND;

/* Regional requests have a second set of the queues before QUEUE_KINDS, from that index on. */
enum queue_kind {
    QUEUE_SINGLE,
    QUEUE_PIPELINED,
    QUEUE_LARGE,
    QUEUE_KINDS,
    QUEUE_ANY = 2 * QUEUE_KINDS, /* The request has not been examined. */
};

static_assert(QUEUE_ANY + 1 == ADMISSION_QUEUES_COUNT, "each queue has a list");

struct admission {
    struct list waiting;       /* The accounts with queued sessions, in the order of service. */
    uint32_t queued_counts[3]; /* By queue / QUEUE_KINDS: global, regional, and QUEUE_ANY. */
    uint32_t window;
    uint32_t fast_results;  /* Since the last step. */
    uint32_t results_count; /* Wraps around. */
    uint64_t halved_ns;
    uint64_t alert_until_ns;
    bool fanout_waits; /* A multi-key command has been refused extra operations. */
};

struct admission *admission_new(struct clients *clients)
{
    struct admission *admission = mem_alloc_zero(1, sizeof(*admission));

    list_init(&admission->waiting);
    admission->window = MIN(clients->options->admitted_requests_max, (uint32_t)WINDOW_INITIAL);
    return admission;
}

void admission_free(struct clients *clients)
{
    mem_free(clients->admission);
}

static void on_overdue(void *context, struct timer *timer)
{
    (void)timer;
    session_enqueue(context, SESSIONS_READY);
}

void admission_attach(struct session *session)
{
    list_init(&session->admission.link);
    session->admission.overdue = (struct timer){.fire = on_overdue, .context = session};
}

void admission_detach(struct session *session)
{
    struct session_admission *own = &session->admission;

    if (timer_at_ns(&own->overdue) != UINT64_MAX) {
        timer_cancel(session->clients->timers, &own->overdue);
    }
    if (!list_empty(&own->link)) {
        list_remove(&own->link);
        if (!own->is_postponed) {
            own->account->admission.queues[own->queue].count--;
        }
        session->clients->admission->queued_counts[own->queue / QUEUE_KINDS]--;
        if (--own->account->admission.queued_count == 0) {
            list_remove(&own->account->admission.link);
        }
    }
}

static bool is_empty(const struct admission_queue *queue)
{
    return queue->count == 0 && list_empty(&queue->postponed);
}

static struct session *first_of(const struct list *sessions)
{
    return list_empty(sessions) ? NULL
                                : CONTAINER_OF(sessions->next, struct session, admission.link);
}

/* Return the session that a queue, which must not be empty, serves next. */
static struct session *next_of(const struct admission_queue *queue)
{
    bool takes_postponed = !list_empty(&queue->postponed) &&
                           (queue->count == 0 || queue->served_count % POSTPONED_ONE_IN == 0);
    struct list *link = takes_postponed ? queue->postponed.next : queue->sessions.next;

    return CONTAINER_OF(link, struct session, admission.link);
}

static void insert(struct admission_queue *queue, struct session *session)
{
    struct session_admission *own = &session->admission;
    uint64_t now_ns = session->clients->now.ns;

    own->queued_ns = now_ns;
    own->is_postponed = session->input.request_start < own->postponed_end;
    if (own->is_postponed) {
        own->grants = 0;
        list_push_back(&queue->postponed, &own->link);
        return;
    }
    if (queue->count++ == 0) {
        overload_on_empty(&queue->overload, now_ns);
    }
    /* A session keeps its place until it has used its grants. If short pipelines took turns, all
     * would begin and none would end. */
    if (own->grants > 0) {
        list_push_front(&queue->sessions, &own->link);
    } else {
        list_push_back(&queue->sessions, &own->link);
    }
}

/* A session keeps its place if new input makes it parse its request again. */
static void enqueue(struct session *session, unsigned queue)
{
    struct admission *admission = session->clients->admission;
    struct account_admission *user = &session->account->admission;

    if (!list_empty(&session->admission.link)) {
        return;
    }
    /* Grants hold a place only in the queue that gave them. They would otherwise put each newcomer
     * before the sessions that wait in this one. An overload ends such a wait by shedding. */
    if (queue != session->admission.queue &&
        !overload_is_active(&user->queues[queue].overload, session->clients->now.ns)) {
        session->admission.grants = 0;
    }
    insert(&user->queues[queue], session);
    session->admission.account = session->account;
    session->admission.queue = queue;
    admission->queued_counts[queue / QUEUE_KINDS]++;
    if (user->queued_count++ == 0) {
        list_push_back(&admission->waiting, &user->link);
    }
}

/* Return the length of a turn. That of large commands does not grow with this node's spare time,
 * because one of them can keep another node busy for long. */
static uint64_t turn_us(const struct clients *clients, bool is_large)
{
    return clients->options->user_turn_us + (is_large ? 0 : *clients->io.spare_us / SPARE_DIVISOR);
}

/* ---- Every request ---- */

/* Return the time in which the user's token bucket gains one request, or 0 if it has no limit. */
static uint64_t token_ns(const struct account *account)
{
    uint32_t limit = account->user->limits[ACL_LIMIT_REQUESTS];

    return limit == 0 ? 0 : NS_PER_SECOND / limit;
}

/* Return the time from which the user may begin a request. The time of an event changes only after
 * the event loop has polled. */
static uint64_t request_ready_ns(const struct clients *clients, const struct account *account)
{
    const struct account_admission *user = &account->admission;
    uint64_t ready_ns =
        user->busy_ns >= turn_us(clients, false) * NS_PER_US ? user->polled_ns + 1 : 0;

    if (token_ns(account) > 0 && !hold_is_draining(clients)) {
        uint64_t full_ns = user->full_ns + token_ns(account);
        ready_ns = MAX(ready_ns, full_ns - MIN(full_ns, NS_PER_SECOND));
    }
    return ready_ns;
}

bool admission_must_wait(const struct session *session)
{
    const struct account *account = session->account;

    if (session->admission.verdict == ADMISSION_REFUSE) {
        return false;
    }
    return request_ready_ns(session->clients, account) > session->clients->now.ns ||
           (!is_empty(&account->admission.queues[QUEUE_ANY]) && session->admission.grants == 0);
}

void admission_wait(struct session *session)
{
    enqueue(session, QUEUE_ANY);
}

void admission_on_request(struct session *session)
{
    struct clients *clients = session->clients;
    struct account_admission *user = &session->account->admission;

    admission_detach(session); /* A queued request may have been rejected when parsed again. */
    if (session->admission.verdict == ADMISSION_REFUSE) {
        session->admission.verdict = ADMISSION_RUN;
        return;
    }
    if (session->admission.grants > 0) {
        session->admission.grants = session->input.has_more ? session->admission.grants - 1 : 0;
    }
    if (!session->login.is_counted) {
        return; /* The connection has yet to show whose it is. */
    }
    if (token_ns(session->account) > 0) {
        user->full_ns = MAX(user->full_ns, clients->now.ns) + token_ns(session->account);
    }
    if (account_has_rivals(clients, session->account)) {
        uint64_t began_ns = clients->clock_ns;
        if (user->polled_ns != clients->now.ns) {
            user->busy_ns = 0;
        }
        user->polled_ns = clients->now.ns;
        user->busy_ns += PARSE_NS + clients_read_clock(clients) - began_ns;
    }
}

/* ---- Costs ---- */

static uint32_t *learned_of(const struct session *session)
{
    const struct command_table *commands = session->clients->commands;
    struct account_admission *user = &session->account->admission;

    if (user->learned_us == NULL) {
        user->learned_us = mem_alloc_zero(commands->count, sizeof(user->learned_us[0]));
    }
    return &user->learned_us[command_number(commands, session->last_command)];
}

/* Return the estimated cost of a request. For EXEC, `in` is only one of its commands. */
static uint64_t cost_of(const struct invocation *in)
{
    const struct session *session = in->session;
    uint32_t keys_count = command_keys(in->command, in->argv, in->argc).count;
    uint32_t commands_count = session->multi != NULL ? session->multi->count : 0;
    uint64_t units = (uint64_t)inflight_weight_of(session->input.request_size) - 1 +
                     MAX(keys_count, MAX(commands_count, 1U));
    uint32_t learned_us = *learned_of(session);
    /* Nothing bounds the time of a new script, or tells what a scan makes the replicas read. */
    bool is_unknown = in->command->traits.transaction.script
                          ? learned_us == 0
                          : keys_count == 0 && in->command->path == PATH_HANDLER;

    return UNIT_US * units + (learned_us > 0 ? learned_us - 1 : 0) +
           (is_unknown ? in->clients->options->user_turn_us : 0);
}

void admission_on_call(struct call *call)
{
    call->ticket = call->session->admission.ticket;
    call->session->admission.ticket.turns = NULL;
    call->ticket.turns->running_us += call->ticket.cost_us;
    call->ticket.turns->running_count++;
}

void admission_end_ticket(struct admission_ticket *ticket)
{
    ASSERT(ticket->turns->running_us >= ticket->cost_us);
    ticket->turns->running_us -= ticket->cost_us;
    ticket->turns->running_count--;
    ticket->turns = NULL;
}

void admission_on_done(struct admission_ticket *ticket, uint64_t reply_size)
{
    uint64_t units = inflight_weight_of(MAX(reply_size, ticket->reply_size)) - 1;
    uint64_t sample_us = 1 + UNIT_US * units + ticket->execution_us;
    uint64_t before_us = *ticket->learned_us > 0 ? *ticket->learned_us : sample_us;
    uint64_t average_us = (before_us * (LEARNING_DIVISOR - 1) + sample_us) / LEARNING_DIVISOR;

    *ticket->learned_us = (uint32_t)MIN(average_us, (uint64_t)UINT32_MAX);
    admission_end_ticket(ticket);
}

/* ---- Commands on data ---- */

/* Return true if the user's operations leave room in its own part of the window. */
static bool has_own_room(const struct clients *clients, const struct account *account,
                         bool is_regional)
{
    uint64_t parts_count = MAX(accounts_count(clients), (size_t)RESERVE_DIVISOR);

    return account->admission.weights[is_regional] * parts_count < clients->admission->window;
}

/* Return the time from which the user may start a command, or UINT64_MAX if the window is full. */
static uint64_t command_ready_ns(const struct clients *clients, const struct account *account,
                                 bool is_regional, bool is_large)
{
    const struct admission_turns *turns = &account->admission.turns[is_regional][is_large];
    struct inflight_load load = inflight_load(clients, is_regional);
    uint32_t window = clients->admission->window;
    uint32_t limit = window + admission_stalled_count(clients);
    uint32_t link_waits = inflight_link_waits(clients, is_regional);

    /* An operation that waits for a link gives up its place, and keeps only the weight of its
     * bytes. If small requests alone could take that place, a large one would never find room. */
    load.running -= link_waits;
    load.weight -= link_waits;
    bool has_room = (is_large ? load.weight : load.running) < limit ||
                    has_own_room(clients, account, is_regional);
    if (!account_has_rivals(clients, account)) {
        return has_room ? 0 : UINT64_MAX;
    }
    if (!has_room &&
        (turns->running_count * RESERVE_DIVISOR >= window || load.running >= limit + window)) {
        return UINT64_MAX;
    }
    if (turns->used_us < turn_us(clients, is_large)) {
        return 0;
    }
    uint64_t spare_us = *clients->io.spare_us;
    uint64_t pause_us = PAUSE_FACTOR * turns->running_us;
    /* Spare time ends the pause of small commands. Large ones pause for what exceeds it. */
    pause_us -= spare_us > 0 && !is_large ? pause_us : MIN(pause_us, spare_us);
    /* The pause also ends when the other users become idle. */
    return MIN(turns->ended_ns + 1 + pause_us * NS_PER_US,
               account_rivals_until_ns(clients, account));
}

static bool has_competitors(const struct account *account, bool is_regional, bool is_large)
{
    const struct admission_queue *queues =
        &account->admission.queues[is_regional ? QUEUE_KINDS : 0];

    return is_large ? !is_empty(&queues[QUEUE_LARGE])
                    : !is_empty(&queues[QUEUE_SINGLE]) || !is_empty(&queues[QUEUE_PIPELINED]);
}

static void charge(const struct invocation *in, bool is_regional, bool is_large, uint64_t cost_us)
{
    struct admission_turns *turns = &in->session->account->admission.turns[is_regional][is_large];
    bool is_new_turn = turns->used_us >= turn_us(in->clients, is_large);

    turns->used_us = (is_new_turn ? 0 : turns->used_us) + cost_us;
    turns->ended_ns = in->clients->now.ns;
    if (in->path != PATH_BLOCKING) { /* A blocked client causes no work. */
        in->session->admission.ticket = (struct admission_ticket){
            .turns = turns, .cost_us = cost_us, .learned_us = learned_of(in->session)};
    }
}

bool admission_try(const struct invocation *in, bool is_regional)
{
    struct clients *clients = in->clients;
    struct session *session = in->session;
    struct account *account = session->account;

    account_set_active(clients, account);
    session->admission.has_pipelined |= session->input.has_more || session->calls.count > 0;
    if (!list_empty(&session->admission.link)) {
        return false;
    }
    session->admission.asked_ns = clients->now.ns;
    session->admission.results_before = clients->admission->results_count;
    uint64_t cost_us = account_has_rivals(clients, account) ? cost_of(in) : 0;
    bool is_large = inflight_weight_of(session->input.request_size) > 1 ||
                    cost_us >= clients->options->user_turn_us;
    if ((session->admission.grants > 0 || !has_competitors(account, is_regional, is_large)) &&
        command_ready_ns(clients, account, is_regional, is_large) <= clients->now.ns) {
        if (cost_us > 0) {
            charge(in, is_regional, is_large, cost_us);
        }
        return true;
    }
    unsigned kind = is_large                  ? QUEUE_LARGE
                    : session->input.has_more ? QUEUE_PIPELINED
                                              : QUEUE_SINGLE;
    enqueue(session, (is_regional ? QUEUE_KINDS : 0U) + kind);
    return false;
}

/* ---- The limit on the wait ---- */

uint64_t admission_waiting_since_ns(const struct session *session, uint64_t arrived_ns)
{
    if (session == NULL) {
        return arrived_ns;
    }
    if (session->input.behind_ns != 0) {
        arrived_ns = MIN(arrived_ns, session->input.behind_ns);
    }
    uint64_t own_wait_ns = MAX(session->unblocked_ns, session->admission.released_ns);
    uint64_t hold_ns = MAX(session->backlog.reported_ns, session->input.held_ns);
    return MAX(arrived_ns, MAX(own_wait_ns, hold_ns));
}

static uint64_t overdue_ns(const struct session *session, uint64_t arrived_ns)
{
    uint32_t limit_ms = session->clients->options->queue_max_time_ms;
    uint64_t since_ns = admission_waiting_since_ns(session, arrived_ns);

    /* A batch waits for the node only while it is queued, and none of its commands runs. */
    if (session->input.is_batch) {
        bool is_held_up = session->calls.count == 0 && !list_empty(&session->admission.link);
        since_ns =
            MAX(since_ns, is_held_up ? session->calls.finished_ns : session->clients->now.ns);
    }
    return limit_ms == 0 ? UINT64_MAX : since_ns + limit_ms * NS_PER_MS;
}

bool admission_is_overdue(const struct session *session, uint64_t arrived_ns)
{
    return session->clients->now.ns >= overdue_ns(session, arrived_ns);
}

void admission_on_overdue(struct session *session)
{
    session->input.is_batch = false;
}

void admission_wake_when_overdue(struct session *session)
{
    timer_set(session->clients->timers, &session->admission.overdue,
              overdue_ns(session, session->input.arrived_ns));
}

bool admission_awaits_capacity(const struct session *session)
{
    const struct session_admission *own = &session->admission;

    if (list_empty(&own->link)) {
        return false;
    }
    if (own->queue == QUEUE_ANY) {
        return token_ns(own->account) == 0;
    }
    return own->queue % QUEUE_KINDS != QUEUE_LARGE ||
           inflight_link_waits(session->clients, own->queue >= QUEUE_KINDS) == 0;
}

/* ---- Shedding ---- */

static uint64_t timeout_ns(const struct clients *clients)
{
    return clients->options->request_timeout_ms * NS_PER_MS;
}

static struct overload_sample sample_of(const struct admission_queue *queue,
                                        const struct session *session)
{
    const struct clients *clients = session->clients;

    return (struct overload_sample){
        .now_ns = clients->now.ns,
        .timeout_ns = timeout_ns(clients),
        .waited_ns = clients->now.ns - session->input.arrived_ns,
        .queued_count = queue->count,
        .running_count = inflight_count(clients),
        .window = clients->admission->window,
        .results_count = clients->admission->results_count,
        .is_first = session->admission.served_ns <= session->input.arrived_ns,
    };
}

/* A client of an overloaded queue has given up. Shedding is not enough if the window itself holds
 * too much work. By Little's law, the right window is the throughput times the desired latency.
 * For example, if 30 operations have ended while the client waited for 600 ms, and a request should
 * take 400 ms, it is 20. A request that was slow for its own reasons changes nothing, because many
 * others have ended meanwhile. */
static void fit_window(const struct session *session, const struct overload *overload)
{
    struct clients *clients = session->clients;
    struct admission *admission = clients->admission;
    uint64_t waited_ns = clients->now.ns - session->admission.asked_ns;
    uint64_t run_max_ns = overload_run_max_ns(overload);

    if (waited_ns <= run_max_ns || MUTANT(window_ignores_client_timeouts)) {
        return;
    }
    uint32_t ended_count = admission->results_count - session->admission.results_before;
    uint32_t fitting = (uint32_t)(ended_count * run_max_ns / waited_ns);
    /* The window is shared, so one user's short timeouts must leave room for the others. */
    uint32_t least =
        account_has_rivals(clients, session->account) ? WINDOW_MIN : WINDOW_OVERLOADED_MIN;
    admission->window = MIN(admission->window, MAX(fitting, least));
}

void admission_on_end(struct session *session, uint64_t silent_ns)
{
    struct session_admission *own = &session->admission;
    struct admission_queue *queue = &session->account->admission.queues[own->queue];

    if (silent_ns < HALF_CLOSE_NS || session->wait.call != NULL) {
        return;
    }
    own->gave_up = true;
    bool is_running = session->calls.count > 0 && own->asked_ns >= session->input.arrived_ns;
    if (own->is_postponed || (list_empty(&own->link) && !is_running)) {
        return;
    }
    struct overload_sample sample = sample_of(queue, session);
    sample.waited_ns = silent_ns;
    overload_on_gave_up(&queue->overload, &sample);
    if (overload_is_active(&queue->overload, sample.now_ns) && own->queue != QUEUE_ANY) {
        fit_window(session, &queue->overload);
    }
}

/* Return true if a queued request is a lone command on data, whose client would see an error. While
 * a socket is not being read, it may hold the rest of a pipeline. */
static bool may_refuse(const struct session *session)
{
    bool may_be_pipeline = session->admission.has_pipelined || session->paused;

    return (!may_be_pipeline || MUTANT(pipeline_is_refused)) &&
           session->admission.queue != QUEUE_ANY && !multi_queue_is_running(session->multi) &&
           !session->mode.reply_off && !session->mode.reply_skip;
}

/* A shorter queue moves into the window when the running operations end or time out. */
static bool exceeds_window(const struct clients *clients, const struct admission_queue *queue)
{
    return queue->count > clients->admission->window;
}

/* Return true if a queued session's client is taken to have left. A client that has closed its
 * socket looks like one that has half-closed it, so only a queue that is behind assumes this. */
static bool has_left(const struct admission_queue *queue, const struct session *session)
{
    const struct clients *clients = session->clients;
    const struct session_admission *own = &session->admission;

    if (!own->gave_up && !(session->input.ended && may_refuse(session))) {
        return false;
    }
    if (own->is_postponed || overload_is_active(&queue->overload, clients->now.ns)) {
        return true;
    }
    uint64_t wait_max_ns = timeout_ns(clients) / (own->gave_up ? GAVE_UP_DIVISOR : 1);
    return exceeds_window(clients, queue) && clients->now.ns >= own->queued_ns + wait_max_ns;
}

/* Return when the first session that is not postponed will have waited too long, or UINT64_MAX. */
static uint64_t wait_ends_ns(const struct clients *clients, const struct admission_queue *queue)
{
    const struct session *first = first_of(&queue->sessions);

    if (first == NULL) {
        return UINT64_MAX;
    }
    if (overload_is_active(&queue->overload, clients->now.ns)) {
        return first->admission.queued_ns + overload_wait_max_ns(&queue->overload);
    }
    if (!exceeds_window(clients, queue)) {
        return UINT64_MAX;
    }
    bool is_large = first->admission.queue % QUEUE_KINDS == QUEUE_LARGE;
    uint64_t times = is_large ? LARGE_WAIT_MAX_TIMES : WAIT_MAX_TIMES;
    return first->admission.queued_ns + times * timeout_ns(clients);
}

static struct session *shed(const struct admission_queue *queue, struct session *session)
{
    struct clients *clients = session->clients;

    session->admission.verdict = may_refuse(session) ? ADMISSION_REFUSE : ADMISSION_CLOSE;
    session->admission.grants = 0;
    admission_detach(session);
    clients->stats.shed++;
    /* The requests of a program that has merely exited are no reason for an alert. */
    if (overload_is_active(&queue->overload, clients->now.ns)) {
        clients->admission->alert_until_ns = clients->now.ns + ALERT_NS;
    }
    return session;
}

static void postpone(struct admission_queue *queue, struct session *session)
{
    list_remove(&session->admission.link);
    queue->count--;
    session->admission.postponed_end = session->input.received;
    insert(queue, session);
}

/* Dequeue and return a session that is refused or closed, or NULL. Postpone those before it that
 * have waited too long and cannot be refused. */
static struct session *shed_next(struct clients *clients, struct admission_queue *queue)
{
    struct session *session;

    while ((session = first_of(&queue->sessions)) != NULL) {
        if (has_left(queue, session)) {
            overload_on_shed(&queue->overload, clients->now.ns);
            return shed(queue, session);
        }
        if (clients->now.ns < wait_ends_ns(clients, queue)) {
            break;
        }
        if (!overload_is_active(&queue->overload, clients->now.ns)) {
            overload_begin(&queue->overload, clients->now.ns, timeout_ns(clients));
        }
        overload_on_shed(&queue->overload, clients->now.ns);
        if (may_refuse(session)) {
            return shed(queue, session);
        }
        postpone(queue, session);
    }
    session = first_of(&queue->postponed);
    return session != NULL && has_left(queue, session) ? shed(queue, session) : NULL;
}

bool admission_has_shed_recently(const struct clients *clients, uint64_t now_ns)
{
    return now_ns < clients->admission->alert_until_ns;
}

/* ---- Serving the queues ---- */

static uint64_t queue_ready_ns(const struct clients *clients, const struct account *account,
                               unsigned queue)
{
    uint64_t request_ns = request_ready_ns(clients, account);
    uint64_t command_ns = queue == QUEUE_ANY
                              ? 0
                              : command_ready_ns(clients, account, queue >= QUEUE_KINDS,
                                                 queue % QUEUE_KINDS == QUEUE_LARGE);
    return MAX(request_ns, command_ns);
}

uint64_t admission_next_ns(const struct clients *clients)
{
    uint64_t next_ns = UINT64_MAX;

    LIST_FOR (item, &clients->admission->waiting) {
        const struct account *account = CONTAINER_OF(item, struct account, admission.link);
        for (unsigned queue = 0; queue < ADMISSION_QUEUES_COUNT; queue++) {
            if (is_empty(&account->admission.queues[queue])) {
                continue;
            }
            uint64_t ready_ns = queue_ready_ns(clients, account, queue);
            uint64_t shed_ns = wait_ends_ns(clients, &account->admission.queues[queue]);
            next_ns = MIN(next_ns, MIN(ready_ns, shed_ns));
        }
        if (next_ns <= clients->now.ns) {
            break;
        }
    }
    return next_ns;
}

/* Return how many requests a session that has just left `queue` may start in a row. The queues of a
 * user alternate, so a long row would leave the others only a small share. */
static unsigned grants_for(const struct session *session, const struct account *account,
                           unsigned queue)
{
    const struct admission_queue *from = &account->admission.queues[queue];

    if (account_has_rivals(session->clients, account)) {
        return PIPELINE_GRANTS;
    }
    if (session->admission.is_postponed) {
        return 1;
    }
    if (overload_is_active(&from->overload, session->clients->now.ns)) {
        return PIPELINE_GRANTS;
    }
    bool only_pipelines_wait =
        queue % QUEUE_KINDS == QUEUE_PIPELINED && account->admission.queued_count == from->count;
    return only_pipelines_wait ? UNRIVALLED_GRANTS : 1;
}

/* Dequeue the next session of a queue, and make its user the last to be served. */
static struct session *serve(struct clients *clients, struct account *account, unsigned queue)
{
    struct account_admission *user = &account->admission;
    struct admission_queue *from = &user->queues[queue];
    struct session *session = next_of(from);

    from->served_count++;
    if (!session->admission.is_postponed) {
        struct overload_sample sample = sample_of(from, session);
        overload_on_admitted(&from->overload, &sample);
    }
    user->last_served = queue;
    list_remove(&user->link);
    list_push_back(&clients->admission->waiting, &user->link);
    admission_detach(session);
    session->admission.served_ns = clients->now.ns;
    if (session->admission.grants == 0) {
        session->admission.grants = grants_for(session, account, queue);
    }
    if (queue == QUEUE_ANY && token_ns(account) > 0) {
        session->admission.released_ns = clients->now.ns;
    }
    return session;
}

struct session *admission_next(struct clients *clients)
{
    LIST_FOR (item, &clients->admission->waiting) {
        struct account *account = CONTAINER_OF(item, struct account, admission.link);
        for (unsigned i = 1; i <= ADMISSION_QUEUES_COUNT; i++) {
            unsigned queue = (account->admission.last_served + i) % ADMISSION_QUEUES_COUNT;
            if (is_empty(&account->admission.queues[queue])) {
                continue;
            }
            struct session *session = shed_next(clients, &account->admission.queues[queue]);
            if (session != NULL) {
                return session;
            }
            if (queue_ready_ns(clients, account, queue) <= clients->now.ns) {
                return serve(clients, account, queue);
            }
        }
    }
    return NULL;
}

/* ---- The window ---- */

void admission_on_result(struct clients *clients, uint32_t elapsed_ms)
{
    struct admission *admission = clients->admission;
    uint32_t window_max = clients->options->admitted_requests_max;
    uint32_t timeout_ms = clients->options->request_timeout_ms;
    /* Slow operations alone are no reason for a window below WINDOW_MIN. */
    bool may_grow = elapsed_ms < timeout_ms / 2 || admission->window < WINDOW_MIN;

    admission->results_count++;
    if (elapsed_ms >= timeout_ms && !may_grow) {
        /* An operation that started before the last halving says nothing about the new window. */
        if (clients->now.ns >= admission->halved_ns + elapsed_ms * NS_PER_MS) {
            admission->window = MAX(admission->window / 2, (uint32_t)WINDOW_MIN);
            admission->halved_ns = clients->now.ns;
        }
    } else if (may_grow && ++admission->fast_results >= RESULTS_PER_STEP) {
        bool unused = MAX(inflight_load(clients, false).weight,
                          inflight_load(clients, true).weight) < admission->window / 2;
        if (admission->queued_counts[0] + admission->queued_counts[1] > 0 ||
            admission->fanout_waits) {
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
    if (clients->options->queue_max_time_ms == 0) {
        return;
    }
    LIST_FOR (item, sessions_all(clients)) {
        struct session *session = CONTAINER_OF(item, struct session, link);
        if (session->block == BLOCK_ADMISSION) {
            session_enqueue(session, SESSIONS_READY); /* It keeps its place unless it is overdue. */
        }
    }
}

bool admission_has_spare(const struct call *call)
{
    const struct clients *clients = call->clients;
    struct admission *admission = clients->admission;
    bool is_regional = call->consistency.regional;
    bool spare =
        admission->queued_counts[is_regional] == 0 &&
        inflight_load(clients, is_regional).weight < admission->window - admission->window / 4;

    admission->fanout_waits = admission->fanout_waits || !spare;
    return spare && (*clients->io.spare_us > 0 || !account_has_rivals(clients, call->account));
}

uint32_t admission_stalled_count(const struct clients *clients)
{
    const struct keyspace *keyspace = clients_keyspace(clients);

    return keyspace != NULL ? keyspace_suspect_waits(keyspace) : 0;
}

uint32_t admission_window(const struct clients *clients)
{
    return clients->admission->window;
}

uint32_t admission_queued_count(const struct clients *clients)
{
    const uint32_t *counts = clients->admission->queued_counts;

    return counts[0] + counts[1] + counts[2];
}
