/* cli/backup/losses.c - what the damage of a backup costs a reader, and what the operator can do.
 */
#include "cli/backup/losses.h"

#include "cli/backup/inventory.h"
#include "quorum/record/key.h"

#include <inttypes.h>

enum { CLIENT_DATABASES = (1 << QUORUM_DATABASES) - 1 };

/* Set `is_lost` to the slots that may lack selected keys, and return their number. */
static unsigned find_slots(const struct losses *losses, const struct selection *selection,
                           bool is_lost[SLOTS_COUNT])
{
    unsigned count = 0;

    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++) {
        uint32_t databases = losses->unreadable.databases[MANIFEST_KEYS][slot] & CLIENT_DATABASES;
        is_lost[slot] =
            !selection->skipped_slots[slot] && (databases & ~selection->skipped_databases) != 0;
        count += is_lost[slot];
    }
    return count;
}

/* Libraries are in an internal database, so an unreadable range there in any slot may have cost
 * one. */
static bool may_lack_libraries(const struct losses *losses, const struct selection *selection)
{
    for (unsigned slot = 0; slot < SLOTS_COUNT && !selection->skips_libraries; slot++) {
        if (losses->unreadable.databases[MANIFEST_KEYS][slot] > CLIENT_DATABASES) {
            return true;
        }
    }
    return false;
}

bool losses_affect(const struct losses *losses, const struct selection *selection)
{
    bool is_lost[SLOTS_COUNT];

    return losses->keys > 0 || find_slots(losses, selection, is_lost) > 0 ||
           may_lack_libraries(losses, selection);
}

/* Return a list such as "0-255,300", with memory from `arena`. */
static const char *list_of(const bool is_listed[SLOTS_COUNT], struct arena *arena)
{
    struct buf text = arena_buf(arena, SLOTS_COUNT * sizeof("16383"));

    selection_put_slots(is_listed, &text);
    buf_put_u8(&text, '\0');
    return (const char *)text.data;
}

void losses_print(const struct losses *losses, const struct selection *selection,
                  const struct chain *chain, const struct location *location)
{
    bool slots[SLOTS_COUNT], partitions[SLOTS_COUNT] = {false};
    unsigned count = find_slots(losses, selection, slots);
    struct arena arena;

    arena_init(&arena, 4096);
    for (uint16_t slot = 0; slot < SLOTS_COUNT; slot++) {
        partitions[slot_partition(slot, chain_manifest(chain)->partitions_count)] |= slots[slot];
    }
    if (count > 0) {
        (void)location_report(
            location, "keys may be missing in %u of the %d slots: slots %s (partitions %s)", count,
            SLOTS_COUNT, list_of(slots, &arena), list_of(partitions, &arena));
    }
    if (losses->keys > 0) {
        (void)location_report(
            location, "%" PRIu64 " keys are missing because their pages are lost, as listed above",
            losses->keys);
    }
    if (may_lack_libraries(losses, selection)) {
        (void)location_report(location, "function libraries may be missing");
    }
    (void)location_report(location,
                          "transactions and scripts that wrote the missing data may be incomplete");
    arena_release(&arena);
}

/* ---- The last intact snapshot ---- */

struct search {
    const struct layers *layers;
    const struct selection *selection;
    const struct chain *known; /* The damage that it has found is not read again. May be NULL. */
    enum { UNKNOWN, INTACT, LOST } * states; /* By layer, for it and those below it. */
    struct progress progress;
};

static enum location_result check_layer(struct search *search, const struct layer *layer)
{
    bool partitions[SLOTS_COUNT];

    if (search->known != NULL && chain_has_damage(search->known, layer)) {
        return LOCATION_DAMAGED;
    }
    struct chain *chain = chain_new(search->layers, layer, 1 /* depth */);
    if (chain == NULL) {
        return LOCATION_DAMAGED;
    }
    (void)selection_find_partitions(search->selection, chain_manifest(chain)->partitions_count,
                                    partitions);
    enum location_result result = chain_check(chain, partitions, &search->progress);
    chain_free(chain);
    return result;
}

/* Set the states of the layers of a snapshot, from the oldest on. Return false if a file cannot be
 * fetched. */
static bool check_snapshot(struct search *search, const struct layer *top)
{
    const struct layer **unknown = mem_alloc(top->depth * sizeof(*unknown)), *layer = top;
    const struct layer *items = search->layers->items;
    size_t count = 0;

    for (; layer != NULL && search->states[layer - items] == UNKNOWN; layer = layer->base) {
        unknown[count++] = layer;
    }
    enum location_result result =
        layer != NULL && search->states[layer - items] == LOST ? LOCATION_DAMAGED : LOCATION_OK;
    while (count > 0) {
        layer = unknown[--count];
        if (result == LOCATION_OK) {
            result = check_layer(search, layer);
        }
        search->states[layer - items] = result == LOCATION_OK ? INTACT : LOST;
    }
    mem_free(unknown);
    return result != LOCATION_FAILED;
}

/* Set `*found` to the last intact snapshot among the first `count` layers, or to NULL. */
static bool find_intact(struct search *search, size_t count, const struct layer **found)
{
    *found = NULL;
    while (count-- > 0 && *found == NULL) {
        const struct layer *layer = &search->layers->items[count];
        if (!layer->name.is_complete || layer->is_broken) {
            continue;
        }
        if (!check_snapshot(search, layer)) {
            return false;
        }
        *found = search->states[count] == INTACT ? layer : NULL;
    }
    return true;
}

void losses_advise(const struct losses *losses, const struct selection *selection,
                   const struct layers *layers, const struct layer *top, const struct chain *chain)
{
    struct search search = {layers, selection, chain,
                            .states = mem_alloc_zero(layers->count, sizeof(*search.states))};
    char time[LAYER_TIME_SIZE];
    bool slots[SLOTS_COUNT];
    const struct layer *intact;
    struct arena arena;

    progress_begin(&search.progress);
    bool is_known = find_intact(&search, (size_t)(top - layers->items), &intact);
    progress_clear(&search.progress);
    mem_free(search.states);
    if (intact == NULL) {
        (void)location_report(layers->location, is_known
                                                    ? "no earlier snapshot is intact"
                                                    : "the earlier snapshots could not be checked");
        return;
    }
    (void)inventory_format_time(layers, intact, time);
    (void)location_report(layers->location,
                          "the latest intact snapshot is from %s; `--at %s` selects it", time,
                          time);
    arena_init(&arena, 4096);
    if (losses != NULL && find_slots(losses, selection, slots) > 0) {
        (void)location_report(
            layers->location,
            "a restore with `--at %s --slots %s` adds the keys that only those slots had "
            "then, including any that were deleted later",
            time, list_of(slots, &arena));
    }
    arena_release(&arena);
}
