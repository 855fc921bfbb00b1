#include "node/command/wait_queue.h"

#include "base/hash.h"
#include "node/session/call.h"
#include "node/types/effects.h"
#include "node/types/program.h"
#include "quorum/record/key.h"

enum {
    WINDOW_GROWTH = 4,
    WINDOW_MAX = 256,             /* Attempts of one round. */
    PAUSE_NS = 100 * 1000 * 1000, /* After a refused attempt. */
    ENTRIES_MAX = 1 << 20,        /* Pairs of a waiter and a key. */
};

struct wait_queues {
    struct map by_key;  /* Chains of queues, by the hash of the key. */
    struct list ready;  /* Queues that wait_queues_run must look at. */
    struct list paused; /* Queues, by paused_until_ns. */
    struct list delays; /* Oldest first. */
    uint32_t entries_count;
    void (*attempt)(struct waiter *, struct bytes key);
};

/* Changes are numbered from 1. A waiter is up to date once an attempt that began after the latest
 * change has found nothing: its own attempt, or that of any waiter that competes with it. */
struct wait_queue {
    struct list link;        /* In `ready` or `paused`, or in no list. */
    struct wait_queue *next; /* The next queue with the same key hash. */
    struct list entries;     /* In arrival order. */
    struct list holds;       /* Oldest first. */
    struct bytes key, group;
    uint64_t hash;
    enum value_type type;
    bool is_independent;
    uint64_t changes;
    uint64_t empty_at;        /* The latest change after which the key had nothing for anyone. */
    uint64_t paused_until_ns; /* 0 unless the queue is paused. */
    uint32_t window, attempts_count;
};

struct wait_entry {
    struct list link;
    struct wait_queue *queue;
    struct waiter *waiter;
    uint64_t attempt_at; /* queue->changes when the waiter's last attempt began. */
    uint64_t empty_at;   /* The latest change after which the key had nothing for this waiter. */
};

/* The delay of the reply to a write. */
struct delay {
    struct list link;
    struct call *call; /* NULL once the call has been resumed. */
    void (*resume)(struct call *);
    uint64_t since_ns, until_ns;
    uint32_t holds_count;
};

/* A delay lasts until the waiters that are older than it have seen change number `change`. */
struct delay_hold {
    struct list link;
    struct delay *delay;
    uint64_t change;
};

/* ---- Queues ---- */

void wait_queues_init(struct clients *clients,
                      void (*attempt)(struct waiter *waiter, struct bytes key))
{
    struct wait_queues *queues = mem_alloc_zero(1, sizeof(*queues));

    map_init(&queues->by_key);
    list_init(&queues->ready);
    list_init(&queues->paused);
    list_init(&queues->delays);
    queues->attempt = attempt;
    clients->wait_queues = queues;
}

bool wait_queues_are_empty(const struct clients *clients)
{
    return clients->wait_queues->entries_count == 0;
}

/* Return the first queue of `key` in a chain, or NULL. */
static struct wait_queue *match(struct wait_queue *queue, struct bytes key)
{
    while (queue != NULL && !bytes_equal(queue->key, key)) {
        queue = queue->next;
    }
    return queue;
}

static struct wait_queue *first_of(const struct clients *clients, struct bytes key)
{
    return match(map_get(&clients->wait_queues->by_key, hash_seeded(key, clients->seed)), key);
}

static void make_ready(struct wait_queues *queues, struct wait_queue *queue)
{
    if (list_empty(&queue->link)) {
        list_push_back(&queues->ready, &queue->link);
    }
}

/* Find or create a queue. Return NULL if the node cannot subscribe to another key. */
static struct wait_queue *open_queue(struct clients *clients, struct bytes key,
                                     const struct blocking_request *request)
{
    struct wait_queue *first = first_of(clients, key), *queue;

    for (queue = first; queue != NULL; queue = match(queue->next, key)) {
        if (queue->type == request->type && queue->is_independent == request->is_independent &&
            bytes_equal(queue->group, request->group)) {
            return queue;
        }
    }
    if (first == NULL && !clients->io.subscribe(clients->io.context, key)) {
        return NULL;
    }
    queue = mem_alloc(sizeof(*queue) + key.size + request->group.size);
    uint8_t *names = (uint8_t *)(queue + 1);
    *queue = (struct wait_queue){
        .key = {memcpy(names, key.data, key.size), key.size},
        .group = {memcpy(names + key.size, request->group.data, request->group.size),
                  request->group.size},
        .hash = hash_seeded(key, clients->seed),
        .type = request->type,
        .is_independent = request->is_independent,
        /* A write may have followed the first attempt. A new subscription reports that itself. */
        .changes = first != NULL ? 1 : 0,
        .window = 1,
    };
    list_init(&queue->link);
    list_init(&queue->entries);
    list_init(&queue->holds);
    queue->next = map_set(&clients->wait_queues->by_key, queue->hash, queue);
    return queue;
}

static void close_queue(struct clients *clients, struct wait_queue *queue)
{
    struct wait_queues *queues = clients->wait_queues;
    struct wait_queue *chain = map_remove(&queues->by_key, queue->hash), **at = &chain;

    ASSERT(list_empty(&queue->entries) && list_empty(&queue->holds));
    while (*at != queue) {
        at = &(*at)->next;
    }
    *at = queue->next;
    if (chain != NULL) {
        (void)map_set(&queues->by_key, queue->hash, chain);
    }
    if (match(chain, queue->key) == NULL) {
        clients->io.unsubscribe(clients->io.context, queue->key);
    }
    list_remove(&queue->link);
    mem_free(queue);
}

/* ---- Waiters ---- */

static struct wait_entry *entry_of(const struct list *link)
{
    return CONTAINER_OF(link, struct wait_entry, link);
}

bool wait_queues_add(struct waiter *waiter, const struct call *call,
                     const struct blocking_request *request)
{
    struct clients *clients = call->clients;
    struct wait_queues *queues = clients->wait_queues;

    ASSERT(waiter->entries == NULL);
    if (request->keys_count > ENTRIES_MAX - queues->entries_count) {
        return false;
    }
    waiter->arrived_ns = call->started_ns;
    waiter->entries = mem_alloc_zero(request->keys_count, sizeof(*waiter->entries));
    for (uint32_t i = 0; i < request->keys_count; i++) {
        struct bytes key = key_encode(&clients->arena, call->database, request->keys[i]);
        struct wait_queue *queue = open_queue(clients, key, request);
        if (queue == NULL) {
            wait_queues_remove(clients, waiter);
            return false;
        }
        struct list *next = &queue->entries; /* First attempts may end in any order. */
        while (next->prev != &queue->entries &&
               entry_of(next->prev)->waiter->arrived_ns > waiter->arrived_ns) {
            next = next->prev;
        }
        waiter->entries[i] = (struct wait_entry){.queue = queue, .waiter = waiter};
        list_insert_before(next, &waiter->entries[i].link);
        waiter->entries_count++;
        queues->entries_count++;
        make_ready(queues, queue);
    }
    return true;
}

void wait_queues_remove(struct clients *clients, struct waiter *waiter)
{
    struct wait_queues *queues = clients->wait_queues;

    ASSERT(waiter->attempting == NULL);
    for (uint32_t i = 0; i < waiter->entries_count; i++) {
        list_remove(&waiter->entries[i].link);
        make_ready(queues, waiter->entries[i].queue);
    }
    queues->entries_count -= waiter->entries_count;
    mem_free(waiter->entries);
    *waiter = (struct waiter){.entries = NULL};
}

static bool has_seen(const struct wait_entry *entry, uint64_t change)
{
    return MAX(entry->empty_at, entry->queue->empty_at) >= change;
}

/* ---- Delayed replies ---- */

static void resume_delayed(struct delay *delay)
{
    struct call *call = delay->call;

    if (call != NULL) {
        delay->call = NULL;
        list_remove(&delay->link);
        delay->resume(call);
    }
}

static void release_hold(struct delay_hold *hold)
{
    struct delay *delay = hold->delay;

    list_remove(&hold->link);
    mem_free(hold);
    if (--delay->holds_count == 0) {
        resume_delayed(delay);
        mem_free(delay);
    }
}

static struct delay_hold *oldest_hold(const struct wait_queue *queue)
{
    return list_empty(&queue->holds) ? NULL
                                     : CONTAINER_OF(queue->holds.next, struct delay_hold, link);
}

static bool is_satisfied(const struct wait_queue *queue, const struct delay_hold *hold)
{
    if (queue->paused_until_ns != 0 || queue->empty_at >= hold->change) {
        return true;
    }
    LIST_FOR (item, &queue->entries) {
        if (!has_seen(entry_of(item), hold->change)) {
            return entry_of(item)->waiter->arrived_ns > hold->delay->since_ns;
        }
    }
    return true;
}

/* Count a change in each queue of `key`. If `delay` is not NULL, make it wait for those queues. */
static void count_change(struct clients *clients, struct bytes key, struct delay *delay)
{
    for (struct wait_queue *queue = first_of(clients, key); queue != NULL;
         queue = match(queue->next, key)) {
        queue->changes++;
        make_ready(clients->wait_queues, queue);
        if (delay != NULL && queue->paused_until_ns == 0) {
            struct delay_hold *hold = mem_alloc(sizeof(*hold));
            *hold = (struct delay_hold){.delay = delay, .change = queue->changes};
            list_push_back(&queue->holds, &hold->link);
            delay->holds_count++;
        }
    }
}

static void count_writes(struct clients *clients, struct bytes results, struct delay *delay)
{
    struct reader in = reader_of(results);
    struct program_result result;
    struct side_effect effect;

    while (program_next_result(&in, &result)) {
        for (struct reader effects = reader_of(result.effects); effects_next(&effects, &effect);) {
            if (effect.kind == EFFECT_WRITTEN) {
                count_change(clients, effect.first, delay);
            }
        }
    }
}

void wait_queues_on_change(struct clients *clients, struct bytes key)
{
    count_change(clients, key, NULL);
}

bool wait_queues_on_write(struct call *call, struct bytes results, void (*resume)(struct call *))
{
    struct clients *clients = call->clients;

    if (wait_queues_are_empty(clients)) {
        return false;
    }
    struct delay *delay = mem_alloc(sizeof(*delay));
    *delay = (struct delay){
        .call = call,
        .resume = resume,
        .since_ns = clients->now.ns,
        .until_ns = clients->now.ns + (uint64_t)clients->options->request_timeout_ms * 1000000 / 4,
    };
    count_writes(clients, results, delay);
    if (delay->holds_count == 0) {
        mem_free(delay);
        return false;
    }
    list_push_back(&clients->wait_queues->delays, &delay->link);
    return true;
}

void wait_queues_on_attempt_write(struct clients *clients, const struct waiter *waiter,
                                  struct bytes results)
{
    const struct delay_hold *cause = oldest_hold(waiter->attempting);

    count_writes(clients, results, cause != NULL ? cause->delay : NULL);
}

/* ---- Rounds of attempts ---- */

void wait_queues_end_attempt(struct clients *clients, struct waiter *waiter,
                             enum attempt_result result)
{
    struct wait_queues *queues = clients->wait_queues;
    struct wait_queue *origin = waiter->attempting;

    ASSERT(origin->attempts_count > 0);
    origin->attempts_count--;
    waiter->attempting = NULL;
    if (result != ATTEMPT_SERVED) {
        origin->window = 1;
    }
    if (result == ATTEMPT_REFUSED && origin->paused_until_ns == 0) {
        origin->paused_until_ns = clients->now.ns + PAUSE_NS;
    }
    for (uint32_t i = 0; i < waiter->entries_count; i++) {
        struct wait_entry *entry = &waiter->entries[i];
        struct wait_queue *queue = entry->queue;
        if (result == ATTEMPT_EMPTY) {
            entry->empty_at = entry->attempt_at;
            queue->empty_at = queue->is_independent ? 0 : MAX(queue->empty_at, entry->empty_at);
        }
        make_ready(queues, queue);
    }
}

/* Choose the waiters of the next round, mark them, and return their number. */
static uint32_t choose_round(struct wait_queue *queue, struct waiter *round[WINDOW_MAX])
{
    uint32_t count = 0, window = queue->is_independent ? WINDOW_MAX : queue->window;

    LIST_FOR (item, &queue->entries) {
        struct waiter *waiter = entry_of(item)->waiter;
        if (count == window || (waiter->attempting != NULL && !queue->is_independent)) {
            break; /* Nobody overtakes a waiter whose attempt for another key may find nothing. */
        }
        if (waiter->attempting == NULL && !has_seen(entry_of(item), queue->changes)) {
            waiter->attempting = queue;
            for (uint32_t i = 0; i < waiter->entries_count; i++) {
                waiter->entries[i].attempt_at = waiter->entries[i].queue->changes;
            }
            round[count++] = waiter;
        }
    }
    return count;
}

static void run_queue(struct clients *clients, struct wait_queue *queue)
{
    struct wait_queues *queues = clients->wait_queues;
    struct waiter *round[WINDOW_MAX];

    if (queue->attempts_count > 0) {
        return; /* The end of each attempt makes the queue ready. */
    }
    while (oldest_hold(queue) != NULL && is_satisfied(queue, oldest_hold(queue))) {
        release_hold(oldest_hold(queue));
    }
    if (list_empty(&queue->entries)) {
        close_queue(clients, queue);
    } else if (queue->paused_until_ns != 0) {
        list_remove(&queue->link);
        queue->paused_until_ns = clients->now.ns + PAUSE_NS; /* Keeps the list sorted. */
        list_push_back(&queues->paused, &queue->link);
    } else if (queue->empty_at < queue->changes) {
        uint32_t count = choose_round(queue, round);
        queue->attempts_count = count;
        if (count == queue->window) {
            queue->window = MIN(count * WINDOW_GROWTH, (uint32_t)WINDOW_MAX);
        }
        for (uint32_t i = 0; i < count; i++) {
            queues->attempt(round[i], queue->key);
        }
    }
}

bool wait_queues_run(struct clients *clients)
{
    struct list *ready = &clients->wait_queues->ready;
    bool has_work = !list_empty(ready);

    while (!list_empty(ready)) {
        struct wait_queue *queue = CONTAINER_OF(ready->next, struct wait_queue, link);
        list_remove(&queue->link);
        run_queue(clients, queue);
    }
    return has_work;
}

/* ---- Time ---- */

static struct wait_queue *first_paused(const struct wait_queues *queues)
{
    return list_empty(&queues->paused) ? NULL
                                       : CONTAINER_OF(queues->paused.next, struct wait_queue, link);
}

static struct delay *first_delay(const struct wait_queues *queues)
{
    return list_empty(&queues->delays) ? NULL
                                       : CONTAINER_OF(queues->delays.next, struct delay, link);
}

uint64_t wait_queues_deadline_ns(const struct clients *clients)
{
    const struct wait_queue *queue = first_paused(clients->wait_queues);
    const struct delay *delay = first_delay(clients->wait_queues);

    return MIN(queue != NULL ? queue->paused_until_ns : UINT64_MAX,
               delay != NULL ? delay->until_ns : UINT64_MAX);
}

static void end_pauses(struct wait_queues *queues, uint64_t until_ns)
{
    struct wait_queue *queue;

    while ((queue = first_paused(queues)) != NULL && queue->paused_until_ns <= until_ns) {
        queue->paused_until_ns = 0;
        list_remove(&queue->link);
        make_ready(queues, queue);
    }
}

void wait_queues_on_timer(struct clients *clients)
{
    struct delay *delay;

    end_pauses(clients->wait_queues, clients->now.ns);
    while ((delay = first_delay(clients->wait_queues)) != NULL &&
           delay->until_ns <= clients->now.ns) {
        resume_delayed(delay);
    }
}

void wait_queues_release(struct clients *clients)
{
    struct wait_queues *queues = clients->wait_queues;

    ASSERT(queues->entries_count == 0);
    LIST_FOR (item, &queues->delays) {
        CONTAINER_OF(item, struct delay, link)->resume = call_free;
    }
    end_pauses(queues, UINT64_MAX);
    (void)wait_queues_run(clients);
    ASSERT(queues->by_key.count == 0 && list_empty(&queues->delays));
    map_release(&queues->by_key);
    mem_free(queues);
}
