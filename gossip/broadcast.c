#include "gossip/broadcast.h"

#include "base/mutant.h"

#include <string.h>

enum { BROADCAST_IDLE = 0xff };

void broadcast_init(struct broadcast *broadcast, uint16_t capacity)
{
    ASSERT(capacity > 0);
    broadcast->items = mem_alloc(capacity * sizeof(broadcast->items[0]));
    for (unsigned i = 0; i < capacity; i++) {
        broadcast->items[i] = (struct broadcast_item){ROSTER_NONE, ROSTER_NONE, BROADCAST_IDLE};
    }
    memset(broadcast->first, 0xff, sizeof(broadcast->first));
    memset(broadcast->last, 0xff, sizeof(broadcast->last));
    broadcast->count = 0;
    broadcast->capacity = capacity;
}

void broadcast_release(struct broadcast *broadcast)
{
    mem_free(broadcast->items);
    broadcast->items = NULL;
}

void broadcast_remove(struct broadcast *broadcast, uint16_t member)
{
    ASSERT(member < broadcast->capacity);
    struct broadcast_item *item = &broadcast->items[member];
    if (item->transmits == BROADCAST_IDLE) {
        return;
    }
    *(item->prev == ROSTER_NONE ? &broadcast->first[item->transmits]
                                : &broadcast->items[item->prev].next) = item->next;
    *(item->next == ROSTER_NONE ? &broadcast->last[item->transmits]
                                : &broadcast->items[item->next].prev) = item->prev;
    item->transmits = BROADCAST_IDLE;
    broadcast->count--;
}

static void append(struct broadcast *broadcast, uint16_t member, unsigned transmits)
{
    struct broadcast_item *item = &broadcast->items[member];

    ASSERT(item->transmits == BROADCAST_IDLE);
    ASSERT(transmits < BROADCAST_TRANSMITS_MAX);
    *item = (struct broadcast_item){ROSTER_NONE, broadcast->last[transmits], (uint8_t)transmits};
    *(item->prev == ROSTER_NONE ? &broadcast->first[transmits]
                                : &broadcast->items[item->prev].next) = member;
    broadcast->last[transmits] = member;
    broadcast->count++;
}

void broadcast_add(struct broadcast *broadcast, uint16_t member)
{
    broadcast_remove(broadcast, member);
    append(broadcast, member, 0);
}

unsigned broadcast_list(const struct broadcast *broadcast, uint16_t *out, unsigned max)
{
    unsigned count = 0;
    unsigned all = MIN(max, (unsigned)broadcast->count);

    for (unsigned transmits = 0; transmits < BROADCAST_TRANSMITS_MAX && count < all; transmits++) {
        for (uint16_t at = broadcast->first[transmits]; at != ROSTER_NONE && count < all;
             at = broadcast->items[at].next) {
            out[count++] = at;
        }
    }
    ASSERT(count == all);
    return count;
}

void broadcast_mark_sent(struct broadcast *broadcast, uint16_t member, unsigned transmits_max)
{
    ASSERT(member < broadcast->capacity);
    ASSERT(broadcast->items[member].transmits != BROADCAST_IDLE);
    unsigned transmits = broadcast->items[member].transmits + 1U;
    broadcast_remove(broadcast, member);
    if (transmits < MIN(transmits_max, (unsigned)BROADCAST_TRANSMITS_MAX) &&
        !MUTANT(gossip_no_retransmit)) {
        append(broadcast, member, transmits);
    }
}
