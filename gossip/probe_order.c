#include "gossip/probe_order.h"

void probe_order_init(struct probe_order *order, uint16_t capacity)
{
    *order = (struct probe_order){
        .members = mem_alloc_zero(capacity, sizeof(order->members[0])),
        .capacity = capacity,
    };
}

void probe_order_release(struct probe_order *order)
{
    mem_free(order->members);
    *order = (struct probe_order){0};
}

void probe_order_add(struct probe_order *order, struct prng *prng, uint16_t member)
{
    ASSERT(order->count < order->capacity);
    ASSERT(order->next <= order->count);
    uint64_t left = (uint64_t)(order->count - order->next);
    uint64_t at = order->next + prng_below(prng, left + 1);
    order->members[order->count++] = order->members[at];
    order->members[at] = member;
}

void probe_order_remove(struct probe_order *order, uint16_t member)
{
    for (unsigned i = 0; i < order->count; i++) {
        if (order->members[i] != member) {
            continue;
        }
        unsigned hole = i;
        if (hole < order->next) { /* Fill the hole with a member that has also had its turn. */
            order->members[hole] = order->members[--order->next];
            hole = order->next;
        }
        order->members[hole] = order->members[--order->count];
        ASSERT(order->next <= order->count);
        return;
    }
}

/* Fisher-Yates shuffle. */
static void shuffle(struct probe_order *order, struct prng *prng)
{
    for (unsigned i = order->count; i > 1; i--) {
        uint64_t j = prng_below(prng, i);
        uint16_t member = order->members[i - 1];
        order->members[i - 1] = order->members[j];
        order->members[j] = member;
    }
}

uint16_t probe_order_next(struct probe_order *order, struct prng *prng)
{
    ASSERT(order->count > 0);
    if (order->next == order->count) {
        shuffle(order, prng);
        order->next = 0;
    }
    return order->members[order->next++];
}
