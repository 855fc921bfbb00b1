#include "redis/types/merge_sort.h"

#include <string.h>

enum { MOVES_PER_CHARGE = 16 }; /* Moving an item costs less than reading an element. */

/* One pass over all items. Sizes and offsets are in bytes. */
struct pass {
    uint8_t *from, *to;
    size_t size, item_size;
    size_t run_size; /* `from` consists of sorted runs of this size. */
    int (*compare)(struct data_call *, const void *, const void *);
    size_t moves_count;
};

/* Merge the two runs that begin at `start`. */
static void merge_runs(struct data_call *call, struct pass *pass, size_t start)
{
    size_t middle = MIN(start + pass->run_size, pass->size);
    size_t end = MIN(middle + pass->run_size, pass->size);
    size_t left = start, right = middle;

    for (size_t out = start; out < end; out += pass->item_size) {
        bool takes_left = right == end || (left < middle && pass->compare(call, pass->from + left,
                                                                          pass->from + right) <= 0);
        size_t *taken = takes_left ? &left : &right;
        memcpy(pass->to + out, pass->from + *taken, pass->item_size);
        *taken += pass->item_size;
        if (++pass->moves_count % MOVES_PER_CHARGE == 0) {
            data_charge(call, 1);
        }
    }
}

void merge_sort(struct data_call *call, void *items, size_t count, size_t item_size,
                int (*compare)(struct data_call *, const void *, const void *))
{
    if (count < 2) {
        return;
    }
    data_reserve(call, count * item_size);
    struct pass pass = {
        .from = items,
        .to = arena_alloc(data_temporary_arena(call), count * item_size),
        .size = count * item_size,
        .item_size = item_size,
        .compare = compare,
    };
    for (pass.run_size = item_size; pass.run_size < pass.size; pass.run_size *= 2) {
        for (size_t start = 0; start < pass.size; start += 2 * pass.run_size) {
            merge_runs(call, &pass, start);
        }
        uint8_t *merged = pass.to;
        pass.to = pass.from;
        pass.from = merged;
    }
    if (pass.from != items) {
        memcpy(items, pass.from, pass.size);
    }
}
