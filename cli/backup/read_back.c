/* cli/backup/read_back.c - compares a chain that a backup has written with its checksums. */
#include "cli/backup/read_back.h"

#include "cli/backup/chain.h"
#include "client/clock.h"
#include "client/interrupt.h"

enum { SHARE_SIZE = 8 << 20, SHARE_LAYERS = 2, PERIOD_MAX = 1024 };

static enum location_result read_layer(const struct layers *layers, const struct layer *layer,
                                       struct progress *progress)
{
    struct chain *chain = NULL;
    enum location_result result = chain_new_single(layers, layer, &chain);

    if (result == LOCATION_OK) {
        result = chain_check(chain, NULL, progress);
    }
    chain_free(chain);
    return result;
}

static enum read_back_result read_layers(struct read_back *state, const struct layer **unread,
                                         size_t count, const struct read_back_turn *turn)
{
    struct location *location = turn->layers->location;

    while (count > 0) {
        const struct layer *layer = unread[--count];
        if (count > 0) {
            (void)location_prefetch(location, unread[count - 1]->file);
        }
        enum location_result result = read_layer(turn->layers, layer, turn->progress);
        /* If a file cannot be fetched, a remote may recover, whereas a local disk has lost it. */
        if (result == LOCATION_FAILED && !location_is_local(location)) {
            return READ_BACK_FAILED;
        }
        if (result != LOCATION_OK) {
            layers_mark(turn->layers, layer, true /* is_damaged */);
            return READ_BACK_DAMAGED;
        }
        state->id = layer->name.id;
        if (count > 0 && (clock_now_ms() >= turn->end_ms || interrupt_is_requested())) {
            return READ_BACK_UNFINISHED;
        }
    }
    return READ_BACK_INTACT;
}

enum read_back_result read_back_chain(struct read_back *state, const struct layer *top,
                                      const struct read_back_turn *turn)
{
    const struct layer **unread = mem_alloc_zero(top->depth, sizeof(*unread));
    size_t count = 0;

    for (const struct layer *layer = top; layer != NULL && layer->name.id != state->id;
         layer = layer->base) {
        unread[count++] = layer;
    }
    progress_begin(turn->progress);
    enum read_back_result result = read_layers(state, unread, count, turn);
    progress_clear(turn->progress);
    location_cancel(turn->layers->location);
    if (result != READ_BACK_UNFINISHED && result != READ_BACK_FAILED) {
        state->id = 0;
    }
    mem_free(unread);
    return result;
}

bool read_back_is_due(const struct layer *top)
{
    const struct layer *previous = top->base;
    uint64_t period = 1;

    while (previous != NULL && !previous->name.is_complete) {
        previous = previous->base;
    }
    while (period < PERIOD_MAX &&
           (period * SHARE_SIZE < top->chain_size || period * SHARE_LAYERS < top->depth)) {
        period *= 2;
    }
    return top->depth / period > (previous != NULL ? previous->depth : 0) / period;
}
