#include "gossip/news.h"

#include "base/mutant.h"

#include <string.h>

enum { NEWS_IDLE = 0xff };

void news_init(struct news *news, uint16_t capacity)
{
    ASSERT(capacity > 0);
    news->items = mem_alloc(capacity * sizeof(news->items[0]));
    for (unsigned i = 0; i < capacity; i++) {
        news->items[i] = (struct news_item){ROSTER_NONE, ROSTER_NONE, NEWS_IDLE};
    }
    memset(news->first, 0xff, sizeof(news->first));
    memset(news->last, 0xff, sizeof(news->last));
    news->count = 0;
    news->capacity = capacity;
}

void news_release(struct news *news)
{
    mem_free(news->items);
    news->items = NULL;
}

void news_remove(struct news *news, uint16_t member)
{
    ASSERT(member < news->capacity);
    struct news_item *item = &news->items[member];
    if (item->told == NEWS_IDLE) {
        return;
    }
    *(item->prev == ROSTER_NONE ? &news->first[item->told] : &news->items[item->prev].next) =
        item->next;
    *(item->next == ROSTER_NONE ? &news->last[item->told] : &news->items[item->next].prev) =
        item->prev;
    item->told = NEWS_IDLE;
    news->count--;
}

static void append(struct news *news, uint16_t member, unsigned told)
{
    struct news_item *item = &news->items[member];

    ASSERT(item->told == NEWS_IDLE);
    ASSERT(told < NEWS_TELLS_MAX);
    *item = (struct news_item){ROSTER_NONE, news->last[told], (uint8_t)told};
    *(item->prev == ROSTER_NONE ? &news->first[told] : &news->items[item->prev].next) = member;
    news->last[told] = member;
    news->count++;
}

void news_add(struct news *news, uint16_t member)
{
    news_remove(news, member);
    append(news, member, 0);
}

unsigned news_list(const struct news *news, uint16_t *out, unsigned max)
{
    unsigned count = 0;
    unsigned all = MIN(max, (unsigned)news->count);

    for (unsigned told = 0; told < NEWS_TELLS_MAX && count < all; told++) {
        for (uint16_t at = news->first[told]; at != ROSTER_NONE && count < all;
             at = news->items[at].next) {
            out[count++] = at;
        }
    }
    ASSERT(count == all);
    return count;
}

void news_told(struct news *news, uint16_t member, unsigned tells_max)
{
    ASSERT(member < news->capacity);
    ASSERT(news->items[member].told != NEWS_IDLE);
    unsigned told = news->items[member].told + 1U;
    news_remove(news, member);
    if (told < MIN(tells_max, (unsigned)NEWS_TELLS_MAX) && !MUTANT(gossip_told_once)) {
        append(news, member, told);
    }
}
