#include "node/peer/delivery.h"

#include "base/mutant.h"
#include "base/refbuf.h"
#include "base/time_units.h"

enum { HELD_SIZE_MAX = 32 * 1024 * 1024, PASSED_OVER_PER_TURN = 1024 };
enum { BEHIND_SIZE_MAX = 2 * HELD_SIZE_MAX }; /* With more, the queued messages are late. */

struct held {
    struct list link;       /* In `held`. */
    struct list waiting;    /* In `ready`, or in the ring of the id that it waits for. */
    struct heap_item order; /* In `waiting` of the module, unless the message is ready. */
    uint64_t arrived_ns, size;
    uint64_t first_turn; /* The `turns_count` of the module when the message became ready. */
    uint32_t next;       /* The ids before this one in `message.order.follows` are not awaited. */
    struct callback waiter;
    struct publication message; /* Its arrays follow the struct. */
};

/* An id that is older than the memory of this node has had its chance. */
static bool is_awaited(const struct delivery *delivery, uint64_t id)
{
    uint64_t forgotten = delivery->delivered.forgotten;

    return (forgotten == 0 || (int64_t)(id - forgotten) > 0) &&
           recent_map_get(&delivery->delivered, id) == 0 && !MUTANT(message_not_held);
}

static bool is_unknown(uint64_t id)
{
    return id == publication_unknown(id);
}

static void run_soon(struct delivery *delivery)
{
    timer_set_by(delivery->env->timers, &delivery->timer, delivery->env->now.ns);
}

/* Make a message wait for the next id that is missing, or else make it ready. */
static void advance(struct delivery *delivery, struct held *held)
{
    const struct publication_order *order = &held->message.order;

    heap_remove(&delivery->waiting, &held->order);
    while (held->next < order->follows_count && !is_awaited(delivery, order->follows[held->next])) {
        held->next++;
    }
    if (held->next == order->follows_count) {
        held->first_turn = delivery->turns_count;
        list_push_back(&delivery->ready, &held->waiting);
        run_soon(delivery);
        return;
    }
    uint64_t id = order->follows[held->next];
    struct held *first = map_get(&delivery->awaited, id);
    heap_insert(&delivery->waiting, &held->order, id);
    if (first != NULL) {
        list_insert_before(&first->waiting, &held->waiting);
    } else {
        (void)map_set(&delivery->awaited, id, held);
    }
}

static void note_delivered(struct delivery *delivery, uint64_t id)
{
    if (id == 0) {
        return;
    }
    recent_map_set(&delivery->delivered, id, id);
    for (struct held *held = map_remove(&delivery->awaited, id), *next; held != NULL; held = next) {
        next = list_empty(&held->waiting) ? NULL
                                          : CONTAINER_OF(held->waiting.next, struct held, waiting);
        list_remove(&held->waiting);
        advance(delivery, held);
    }
}

static void held_free(struct delivery *delivery, struct held *held)
{
    heap_remove(&delivery->waiting, &held->order);
    list_remove(&held->link);
    list_remove(&held->waiting);
    if (map_get(&delivery->by_id, held->message.order.id) == held) {
        (void)map_remove(&delivery->by_id, held->message.order.id);
    }
    delivery->held_size -= held->size;
    refbuf_release(held->message.share);
    mem_free(held);
}

/* Give up the lowest id that is awaited, or the beginning of its chain. Two messages of a key may
 * have arrived in any order, each behind one that is lost or unknown. Nothing may be ready. Only a
 * faulty peer can make a cycle, which is then broken anywhere. */
static void pass_over(struct delivery *delivery)
{
    const struct held *held = CONTAINER_OF(heap_first(&delivery->waiting), struct held, order);
    uint64_t id = 0;

    for (size_t left = delivery->by_id.count + 1; held != NULL && left > 0; left--) {
        id = held->message.order.follows[held->next];
        held = map_get(&delivery->by_id, id);
    }
    delivery->passed_over += !is_unknown(id);
    note_delivered(delivery, id);
}

/* Deliver the ready messages. Return false if the step has become long before the last one. */
static bool deliver_ready(struct delivery *delivery)
{
    for (bool is_first = true; !list_empty(&delivery->ready); is_first = false) {
        if (!is_first && delivery->step_is_long(delivery->context)) {
            delivery->is_behind = true;
            delivery->turns_count++;
            return false;
        }
        struct held *held = CONTAINER_OF(delivery->ready.next, struct held, waiting);
        held->message.is_late |= delivery->turns_count - held->first_turn > PUBLICATION_TURNS_MAX ||
                                 (delivery->is_behind && delivery->held_size > BEHIND_SIZE_MAX);
        callback_run(&held->waiter, &held->message);
        note_delivered(delivery, held->message.order.id);
        held_free(delivery, held);
    }
    delivery->is_behind = false;
    return true;
}

static void on_timer(void *context, struct timer *timer)
{
    struct delivery *delivery = context;
    struct node_env *env = delivery->env;

    for (unsigned left = PASSED_OVER_PER_TURN; left > 0 && deliver_ready(delivery); left--) {
        if (list_empty(&delivery->held)) {
            return;
        }
        struct held *oldest = CONTAINER_OF(delivery->held.next, struct held, link);
        uint64_t until_ns = oldest->arrived_ns + PUBLICATION_WAIT_MS * NS_PER_MS;
        if ((until_ns > env->now.ns || oldest->arrived_ns >= delivery->received_ns) &&
            delivery->held_size <= HELD_SIZE_MAX) {
            timer_set(env->timers, timer, until_ns > env->now.ns ? until_ns : UINT64_MAX);
            return;
        }
        pass_over(delivery);
    }
    timer_set(env->timers, timer, env->now.ns + 1);
}

static struct bytes copy_to(uint8_t **at, struct bytes bytes)
{
    struct bytes copy = {*at, bytes.size};

    if (bytes.size > 0) {
        memcpy(*at, bytes.data, bytes.size);
    }
    *at += bytes.size;
    return copy;
}

static struct held *held_new(const struct publication *message)
{
    const struct bytes follows = {(const uint8_t *)message->order.follows,
                                  message->order.follows_count * sizeof(uint64_t)};
    size_t own_size = sizeof(struct held) + follows.size + message->channel.size;
    struct held *held = mem_alloc(own_size + (message->share == NULL ? message->message.size : 0));
    uint8_t *at = (uint8_t *)(held + 1);

    *held = (struct held){.size = own_size + message->message.size, .message = *message};
    list_init(&held->waiting);
    held->message.order.follows = (const void *)copy_to(&at, follows).data;
    held->message.channel = copy_to(&at, message->channel);
    if (refbuf_retain(message->share) == NULL) {
        held->message.message = copy_to(&at, message->message);
    }
    return held;
}

bool delivery_admit(struct delivery *delivery, const struct publication *message,
                    struct callback waiter)
{
    const struct publication_order *order = &message->order;
    uint32_t next = 0;

    if (order->id != 0 || order->follows_count > 0) {
        delivery->ordered_ns = delivery->env->now.ns;
    }
    while (next < order->follows_count && !is_awaited(delivery, order->follows[next])) {
        next++;
    }
    bool is_due = next == order->follows_count;
    if (is_due && !delivery->is_behind && !delivery->step_is_long(delivery->context)) {
        note_delivered(delivery, order->id);
        return true;
    }
    struct held *held = held_new(message);
    held->next = next;
    held->waiter = waiter;
    held->arrived_ns = delivery->env->now.ns;
    list_push_back(&delivery->held, &held->link);
    if (order->id != 0) {
        (void)map_set(&delivery->by_id, order->id, held);
    }
    delivery->held_size += held->size;
    advance(delivery, held);
    if (is_due) { /* Its successors queue behind it. */
        delivery->is_behind = true;
        note_delivered(delivery, order->id);
    }
    timer_set_by(delivery->env->timers, &delivery->timer,
                 node_env_after_ns(delivery->env,
                                   delivery->held_size > HELD_SIZE_MAX ? 0 : PUBLICATION_WAIT_MS));
    return false;
}

void delivery_set_received(struct delivery *delivery, uint64_t received_ns)
{
    delivery->received_ns = received_ns;
    if (!list_empty(&delivery->held)) {
        run_soon(delivery);
    }
}

void delivery_init(struct delivery *delivery)
{
    recent_map_init(&delivery->delivered, PUBLICATIONS_RECENT);
    list_init(&delivery->held);
    list_init(&delivery->ready);
    map_init(&delivery->by_id);
    map_init(&delivery->awaited);
    heap_init(&delivery->waiting);
    delivery->timer = (struct timer){.fire = on_timer, .context = delivery};
}

void delivery_release(struct delivery *delivery)
{
    while (!list_empty(&delivery->held)) {
        held_free(delivery, CONTAINER_OF(delivery->held.next, struct held, link));
    }
    recent_map_release(&delivery->delivered);
    map_release(&delivery->by_id);
    map_release(&delivery->awaited);
    heap_release(&delivery->waiting);
}
