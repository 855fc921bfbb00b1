#include "redis/types/selection.h"

#include "redis/types/merge_sort.h"

enum { UNSORTED_COUNT_MIN = 32 }; /* Fewer new items are not worth a sort. */

/* The memory of the text of one slot. */
struct text {
    size_t capacity;
    uint8_t data[];
};

/* Return memory for `size` bytes, which is `text` if that is large enough. `text` may be NULL. */
static struct text *text_fit(struct data_call *call, struct text *text, size_t size)
{
    if (text != NULL && size <= text->capacity) {
        return text;
    }
    size_t capacity = text == NULL ? size : MAX(size, 2 * text->capacity);
    text = data_alloc_array(call, 1, sizeof(*text) + capacity);
    text->capacity = capacity;
    return text;
}

void *selection_add(struct selection *selection, const void *item)
{
    const struct bytes *original = item;

    if (selection->count / 2 >= MAX(selection->count_max, (uint64_t)UNSORTED_COUNT_MIN)) {
        selection_sort(selection);
    }
    bool is_new_slot = selection->count == selection->slots_count;
    if (is_new_slot) {
        selection->items = data_grow_array(selection->call, selection->items,
                                           selection->slots_count++, selection->item_size);
    }
    struct bytes *slot =
        (void *)((uint8_t *)selection->items + selection->count++ * selection->item_size);
    struct text *text =
        text_fit(selection->call,
                 is_new_slot ? NULL : CONTAINER_OF((uintptr_t)slot->data, struct text, data),
                 original->size);
    if (original->size > 0) {
        memcpy(text->data, original->data, original->size);
    }
    memcpy(slot, item, selection->item_size);
    slot->data = text->data;
    data_charge_bytes(selection->call, original->size);
    return slot;
}

void selection_sort(struct selection *selection)
{
    merge_sort(selection->call, selection->items, selection->count, selection->item_size,
               selection->compare);
    selection->count = MIN(selection->count, selection->count_max);
}
