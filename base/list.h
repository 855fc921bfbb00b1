/* base/list.h - an intrusive, circular, doubly linked list. The caller owns the items. */
#pragma once

#include "base/base.h"

struct list {
    struct list *next, *prev; /* The head of an empty list points to itself. */
};

/* Initialise an empty list, or an item that is in no list. */
static inline void list_init(struct list *head)
{
    head->next = head->prev = head;
}

/* Return whether the list has no items. */
static inline bool list_empty(const struct list *head)
{
    return head->next == head;
}

/* Insert `item` before `at`. */
static inline void list_insert_before(struct list *at, struct list *item)
{
    item->prev = at->prev;
    item->next = at;
    at->prev->next = item;
    at->prev = item;
}

/* Insert `item` at the end of the list. */
static inline void list_push_back(struct list *head, struct list *item)
{
    list_insert_before(head, item);
}

/* Insert `item` at the start of the list. */
static inline void list_push_front(struct list *head, struct list *item)
{
    list_insert_before(head->next, item);
}

/* Unlink `item` and reinitialise it, so that removing it again is harmless. */
static inline void list_remove(struct list *item)
{
    item->prev->next = item->next;
    item->next->prev = item->prev;
    list_init(item);
}

#define LIST_FOR(item, head)                                                                       \
    for (struct list *item = (head)->next; item != (head); item = item->next)
/* Like LIST_FOR, but the loop body may remove `item`. */
#define LIST_FOR_SAFE(item, after, head)                                                           \
    for (struct list *item = (head)->next, *after = item->next; item != (head);                    \
         item = after, after = item->next)
