/* cli/backup/inventory.c - when the snapshots of a backup were taken, and what they hold. */
#include "cli/backup/inventory.h"

#include "base/map.h"
#include "cli/backup/chain.h"
#include "client/clock.h"
#include "redis/types/generic/export.h"
#include "ring/slot.h"

enum {
    /* The TIME of a layer is raised to 1 ms after the previous one if the clock is behind that. A
     * larger distance than this proves that it was not, even if some layers are missing. */
    RAISED_MS = 100,
    CLOCK_SLACK_MS = 60000,
    COUNTED_MAX = 100000, /* The records that are read to estimate the keys of a snapshot. */
    ALL_DATABASES = (1 << QUORUM_DATABASES) - 1,
};

struct known {
    struct layer_summary summary;
    bool is_unknown;    /* The manifest has not been read. */
    bool is_unreadable; /* The manifest is damaged or has another key. */
    bool is_unchanged;  /* The layer has the keys of its base. */
};

struct inventory {
    const struct layers *layers;
    struct map known; /* By the id of the layer. */
    struct arena arena;
    struct buf entries;
};

struct inventory *inventory_new(const struct layers *layers)
{
    struct inventory *inventory = mem_alloc_zero(1, sizeof(*inventory));

    inventory->layers = layers;
    map_init(&inventory->known);
    arena_init(&inventory->arena, 16 * 1024);
    buf_init(&inventory->entries, SIZE_MAX);
    return inventory;
}

void inventory_free(struct inventory *inventory)
{
    if (inventory != NULL) {
        buf_release(&inventory->entries);
        arena_release(&inventory->arena);
        map_release(&inventory->known);
        mem_free(inventory);
    }
}

/* ---- Summaries ---- */

static struct known *find(const struct inventory *inventory, const struct layer *layer)
{
    return map_get(&inventory->known, layer->name.id);
}

static void remember(struct inventory *inventory, struct known known)
{
    if (map_get(&inventory->known, known.summary.id) == NULL) {
        (void)map_set(&inventory->known, known.summary.id,
                      arena_copy(&inventory->arena, &known, sizeof(known)));
    }
}

/* Return what follows from a manifest of release 2.0, which has no summary. */
static struct known derive(const struct layer *layer, const struct manifest *manifest)
{
    bool is_raised = manifest->previous_ms > layer->name.time_ms - RAISED_MS &&
                     manifest->wall_ms > 0 && manifest->wall_ms < layer->name.time_ms;
    struct layer_summary summary = {.id = layer->name.id,
                                    .time_ms = is_raised ? manifest->wall_ms : layer->name.time_ms,
                                    .files_count = manifest->files_count};
    uint32_t everywhere = ALL_DATABASES, anywhere = 0;
    bool has_keys = false;

    for (uint32_t p = 0; p < manifest->partitions_count; p++) {
        uint32_t replaced = manifest->partitions[p].replaced;
        summary.flushed |= replaced != UINT32_MAX ? (uint16_t)replaced : 0;
        everywhere &= replaced;
        anywhere |= replaced;
    }
    for (size_t i = 0; i < manifest->segments_count; i++) {
        has_keys |= manifest->segments[i].stream % MANIFEST_STREAMS_COUNT == MANIFEST_KEYS;
    }
    summary.is_counted = !has_keys && everywhere == ALL_DATABASES;
    return (struct known){summary, .is_unchanged = !has_keys && anywhere == 0};
}

static bool has_key_for(const struct inventory *inventory, const struct layer *layer)
{
    return !layer->name.is_encrypted ||
           location_options(inventory->layers->location)->key_path != NULL;
}

static struct known unknown(const struct layer *layer)
{
    return (struct known){{.id = layer->name.id, .time_ms = layer->name.time_ms},
                          .is_unknown = true};
}

static void read_manifest(struct inventory *inventory, const struct layer *layer)
{
    struct known own = unknown(layer);
    enum location_result result = LOCATION_FAILED;
    struct layer_summary summary;
    struct manifest manifest;
    struct arena arena;

    arena_init(&arena, 16 * 1024);
    if (has_key_for(inventory, layer)) {
        result = manifest_get(inventory->layers->location, layer, &arena, &manifest);
    }
    own.is_unreadable = result == LOCATION_DAMAGED;
    if (result == LOCATION_OK) {
        own = manifest_summary(&manifest, &summary) ? (struct known){.summary = summary}
                                                    : derive(layer, &manifest);
        own.summary.id = layer->name.id;
    }
    remember(inventory, own);
    if (result == LOCATION_OK) {
        struct reader in = reader_of(manifest_earlier_summaries(&manifest));
        while (layer_summary_decode(&in, &summary)) {
            remember(inventory, (struct known){.summary = summary});
        }
    }
    arena_release(&arena);
}

static struct known *get(struct inventory *inventory, const struct layer *layer)
{
    const struct known *root = find(inventory, layer->root);

    if (find(inventory, layer) != NULL) {
        return find(inventory, layer);
    }
    /* If the root cannot be decrypted, the chain probably has another key. Reading each of its
     * layers would only repeat the message. */
    if (layer->name.is_encrypted && root != NULL && root->is_unreadable) {
        remember(inventory, unknown(layer));
        return find(inventory, layer);
    }
    read_manifest(inventory, layer);
    if (find(inventory, layer)->is_unreadable && find(inventory, layer->root) == NULL) {
        read_manifest(inventory, layer->root);
    }
    return find(inventory, layer);
}

/* Begin to fetch the unknown manifests from `index` back. */
static void prefetch(const struct inventory *inventory, size_t index)
{
    for (size_t i = index + 1; i-- > 0;) {
        const struct layer *layer = &inventory->layers->items[i];
        if (layer->name.is_complete &&
            (find(inventory, layer) != NULL || !has_key_for(inventory, layer) ||
             layer->lacks_file || !location_prefetch(inventory->layers->location, layer->file))) {
            break;
        }
    }
}

static void copy_counts(struct layer_summary *to, const struct layer_summary *from)
{
    memcpy(to->keys, from->keys, sizeof(to->keys));
    to->is_counted = from->is_counted;
    to->is_restoring = from->is_restoring;
}

/* Give the counts of a snapshot to its neighbours that have the same keys. */
static void spread_counts(struct inventory *inventory)
{
    const struct layers *layers = inventory->layers;

    for (size_t step = 0; step < 2 * layers->count; step++) {
        const struct layer *layer =
            &layers->items[step < layers->count ? step : 2 * layers->count - 1 - step];
        struct known *upper = find(inventory, layer);
        struct known *lower = layer->base != NULL ? find(inventory, layer->base) : NULL;
        if (upper == NULL || lower == NULL || !upper->is_unchanged) {
            continue;
        }
        if (lower->summary.is_counted && !upper->summary.is_counted) {
            copy_counts(&upper->summary, &lower->summary);
        } else if (upper->summary.is_counted && !lower->summary.is_counted) {
            copy_counts(&lower->summary, &upper->summary);
        }
    }
}

void inventory_load(struct inventory *inventory, size_t reads_max)
{
    const struct layers *layers = inventory->layers;
    struct progress progress = {0};
    bool reads_each = false;

    progress_begin(&progress);
    for (size_t i = layers->count; i-- > 0 && reads_max > 0;) {
        if (!layers->items[i].name.is_complete || find(inventory, &layers->items[i]) != NULL) {
            continue;
        }
        if (reads_each) {
            prefetch(inventory, i);
        }
        reads_each = get(inventory, &layers->items[i])->summary.chain_size == 0;
        reads_max--;
        progress_update(&progress, "reading manifests", 0, layers->count - i, layers->count);
    }
    progress_clear(&progress);
    location_cancel(layers->location);
    spread_counts(inventory);
}

const struct layer_summary *inventory_summary(const struct inventory *inventory,
                                              const struct layer *layer)
{
    static const struct layer_summary UNKNOWN;
    const struct known *known = find(inventory, layer);

    return known != NULL ? &known->summary : &UNKNOWN;
}

bool inventory_is_damaged(const struct inventory *inventory, const struct layer *layer)
{
    for (const struct layer *below = layer; below != NULL; below = below->base) {
        const struct known *known = find(inventory, below);
        if (known != NULL && ((known->is_unreadable && !below->name.is_encrypted) ||
                              !layer_summary_matches(&known->summary, below))) {
            return true;
        }
    }
    return layer->is_broken || layer->is_damaged;
}

/* ---- Counting ---- */

/* Count the live keys of the selected partitions in `summary`, or estimate them. */
static bool count_keys(const struct chain *chain, const bool *partitions,
                       struct layer_summary *summary)
{
    struct chain_pass *pass = chain_pass_new(chain, MANIFEST_KEYS, partitions);
    uint64_t read_count = 0, slots_count = 0, keys_count = 0;
    struct export_item item;
    struct object object;
    struct arena arena;
    struct bytes key;

    arena_init(&arena, 4096);
    while (chain_pass_next(pass, &key, &object)) {
        if (partitions == NULL && ++read_count > COUNTED_MAX && keys_count > 0 &&
            key_slot(key) >= slots_count) {
            for (unsigned i = 0; i < QUORUM_DATABASES; i++) {
                summary->keys[i] = summary->keys[i] * SLOTS_COUNT / key_slot(key);
            }
            break;
        }
        slots_count = key_slot(key) + 1U;
        arena_reset(&arena);
        enum export_kind kind =
            export_decode(key, &object, chain_manifest(chain)->wall_ms, &arena, &item);
        summary->is_restoring |= kind == EXPORT_MARKER;
        if (kind == EXPORT_KEY) {
            summary->keys[item.key.database]++;
            keys_count++;
        }
    }
    arena_release(&arena);
    return chain_pass_free(pass);
}

static bool count_chain(const struct chain *chain, struct layer_summary *summary)
{
    uint32_t count = chain_manifest(chain)->partitions_count;
    struct layer_summary marker = {0};
    struct arena arena;

    arena_init(&arena, 4096);
    bool *partitions = arena_alloc_zero(&arena, count);
    const struct bytes key = key_encode(&arena, 0, BYTES_LITERAL(RESTORE_MARKER_KEY));
    partitions[slot_partition(key_slot(key), count)] = true;
    bool is_ok = count_keys(chain, NULL, summary) && count_keys(chain, partitions, &marker);
    summary->is_restoring = marker.is_restoring;
    arena_release(&arena);
    return is_ok;
}

const struct layer_summary *inventory_count(struct inventory *inventory, const struct layer *layer)
{
    struct known *known = get(inventory, layer);
    struct layer_summary counted = {.is_counted = true};

    if (known->summary.is_counted || known->is_unknown || layer->is_broken) {
        return &known->summary;
    }
    struct chain *chain = chain_new(inventory->layers, layer, layer->depth);
    if (chain != NULL && count_chain(chain, &counted)) {
        copy_counts(&known->summary, &counted);
        spread_counts(inventory);
    }
    chain_free(chain);
    return &known->summary;
}

/* ---- Times ---- */

int64_t inventory_time_ms(struct inventory *inventory, const struct layer *layer)
{
    const struct layer *previous = layer == inventory->layers->items ? NULL : layer - 1;

    while (previous != NULL && previous->name.time_ms == layer->name.time_ms) {
        previous = previous == inventory->layers->items ? NULL : previous - 1;
    }
    bool may_be_raised =
        layer->name.time_ms > clock_unix_ms() ||
        (previous != NULL ? layer->name.time_ms - previous->name.time_ms < RAISED_MS
                          : inventory->layers->expired_ms > 0);
    return may_be_raised ? get(inventory, layer)->summary.time_ms : layer->name.time_ms;
}

const char *inventory_format_time(const struct layers *layers, const struct layer *layer,
                                  char out[LAYER_TIME_SIZE])
{
    struct inventory *inventory = inventory_new(layers);

    (void)layer_format_time(inventory_time_ms(inventory, layer), out);
    inventory_free(inventory);
    return out;
}

/* A clock may have jumped between snapshots. A time is wrong if it precedes that of an earlier
 * snapshot, or if the clock has come back from it: with the next one, or from the future. */
static void find_misdated(struct inventory_entry *entries, size_t count)
{
    int64_t future_ms = clock_unix_ms() + CLOCK_SLACK_MS, last_ms = 0;

    for (size_t i = 0; i < count; i++) {
        int64_t time_ms = entries[i].time_ms;
        int64_t next_ms = i + 1 < count ? entries[i + 1].time_ms : INT64_MAX;
        entries[i].is_misdated = time_ms < last_ms ||
                                 (last_ms > 0 && next_ms >= last_ms && next_ms < time_ms) ||
                                 (time_ms > future_ms && time_ms > entries[count - 1].time_ms);
        if (!entries[i].is_misdated) {
            last_ms = time_ms;
        }
    }
}

const struct inventory_entry *inventory_entries(struct inventory *inventory, size_t *count)
{
    const struct layers *layers = inventory->layers;

    /* In a periodic backup, the summaries of deleted layers pile up, so the cache is emptied. */
    if (inventory->known.count > 2 * layers->count + MANIFEST_SUMMARIES_SIZE_MAX) {
        map_release(&inventory->known);
        map_init(&inventory->known);
        arena_reset(&inventory->arena);
    }
    buf_clear(&inventory->entries);
    for (size_t i = 0; i < layers->count; i++) {
        if (layers->items[i].name.is_complete) {
            const struct inventory_entry entry = {.layer = &layers->items[i]};
            buf_put(&inventory->entries, &entry, sizeof(entry));
        }
    }
    struct inventory_entry *entries = (void *)inventory->entries.data;
    *count = inventory->entries.size / sizeof(*entries);
    for (size_t i = *count; i-- > 0;) {
        entries[i].time_ms = inventory_time_ms(inventory, entries[i].layer);
    }
    find_misdated(entries, *count);
    return entries;
}

const struct layer *inventory_at(struct inventory *inventory, int64_t at_ms)
{
    const struct layer *found = NULL;
    size_t count;

    if (at_ms == INT64_MAX) {
        return layers_at(inventory->layers, at_ms);
    }
    const struct inventory_entry *entries = inventory_entries(inventory, &count);
    for (size_t i = count; i-- > 0;) {
        if (entries[i].time_ms == at_ms || entries[i].layer->name.time_ms == at_ms) {
            return entries[i].layer;
        }
        if (found == NULL && !entries[i].is_misdated && entries[i].time_ms < at_ms) {
            found = entries[i].layer;
        }
    }
    return found;
}

const struct layer *inventory_first_kept(struct inventory *inventory, int64_t from_ms)
{
    const struct layer *found = NULL;
    size_t count;
    const struct inventory_entry *entries = inventory_entries(inventory, &count);

    for (size_t i = 0; i < count && (entries[i].is_misdated || entries[i].time_ms <= from_ms);
         i++) {
        if (!entries[i].is_misdated) {
            found = entries[i].layer;
        }
    }
    return found;
}
