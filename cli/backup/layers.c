/* cli/backup/layers.c - the snapshots in a location, as the names of its files describe them. */
#include "cli/backup/layers.h"

#include "base/hash.h"
#include "base/map.h"

#include <fnmatch.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define LATEST "LATEST"
/* A new name must follow LAST, and has four digits for the year, so LAST ends in the year 9000. */
#define LAST_MS_MAX INT64_C(221845392000000)

enum {
    RUN_NAME_SIZE = sizeof("20260131T120000.000Z-0123456789ab-") - 1,
    STEM_SIZE = RUN_NAME_SIZE + sizeof("0000-0123456789abcdef") - 1,
    LATEST_SIZE = 96
};

/* ---- Names ---- */

static const char *format_time(int64_t time_ms, bool is_compact, char out[LAYER_TIME_SIZE])
{
    time_t seconds = (time_t)(time_ms / 1000);
    struct tm fields = {0};

    (void)gmtime_r(&seconds, &fields);
    size_t size = is_compact ? strftime(out, LAYER_TIME_SIZE, "%Y%m%dT%H%M%S", &fields)
                             : strftime(out, LAYER_TIME_SIZE, "%Y-%m-%dT%H:%M:%S", &fields);
    snprintf(out + size, LAYER_TIME_SIZE - size, ".%03dZ", (int)(time_ms % 1000));
    return out;
}

const char *layer_format_time(int64_t time_ms, char out[LAYER_TIME_SIZE])
{
    return format_time(time_ms, false /* is_compact */, out);
}

static uint64_t run_of(uint64_t id)
{
    return id >> LAYER_STEP_BITS;
}

const char *layer_manifest_name(const struct layer_name *name, char out[LAYER_NAME_SIZE])
{
    char time[LAYER_TIME_SIZE];

    snprintf(out, LAYER_NAME_SIZE, "%s-%012" PRIx64 "-%04x-%016" PRIx64 ".%s%s",
             format_time(name->time_ms, true, time), run_of(name->id), (uint16_t)name->id,
             name->base_id, name->is_complete ? "snapshot" : "partial",
             name->is_encrypted ? LOCATION_ENCRYPTED : "");
    return out;
}

static const char *format_copy(const struct layer_name *name, uint64_t mac,
                               char out[LAYER_NAME_SIZE])
{
    const char *suffix = name->is_complete ? "copy" : "partial-copy";

    (void)layer_manifest_name(name, out);
    if (name->is_encrypted) {
        snprintf(out + STEM_SIZE, LAYER_NAME_SIZE - STEM_SIZE,
                 "-%016" PRIx64 ".%s" LOCATION_ENCRYPTED, mac, suffix);
    } else {
        snprintf(out + STEM_SIZE, LAYER_NAME_SIZE - STEM_SIZE, ".%s", suffix);
    }
    return out;
}

const char *layer_copy_name(const struct location *location, const struct layer_name *name,
                            char out[LAYER_NAME_SIZE])
{
    uint8_t mac[LOCATION_MAC_SIZE] = {0};

    if (name->is_encrypted) {
        location_authenticate(location, bytes_of(layer_manifest_name(name, out)), mac);
    }
    return format_copy(name, be64_at(mac), out);
}

const char *layer_data_name(const struct layer_name *name, uint64_t number,
                            char out[LAYER_NAME_SIZE])
{
    char time[LAYER_TIME_SIZE];

    snprintf(out, LAYER_NAME_SIZE, "%s-%012" PRIx64 "-%" PRIu64 ".data%s",
             format_time(name->time_ms, true, time), run_of(name->id), number,
             name->is_encrypted ? LOCATION_ENCRYPTED : "");
    return out;
}

static const char *mark_name(const struct layer_name *name, char out[LAYER_NAME_SIZE])
{
    char time[LAYER_TIME_SIZE];

    snprintf(out, LAYER_NAME_SIZE, "%s-%012" PRIx64 "-%04x.damaged",
             format_time(name->time_ms, true, time), run_of(name->id), (uint16_t)name->id);
    return out;
}

/* Return true if a file belongs to a run, and set the time and the first id of that run. */
static bool parse_run(const char *file, struct layer_name *name)
{
    struct tm fields = {0};
    const char *rest = strptime(file, "%Y%m%dT%H%M%S.", &fields);
    char again[LAYER_NAME_SIZE];
    unsigned ms;
    uint64_t run;

    if (rest == NULL || sscanf(rest, "%3uZ-%12" SCNx64, &ms, &run) != 2) {
        return false;
    }
    *name = (struct layer_name){.time_ms = (int64_t)timegm(&fields) * 1000 + ms,
                                .id = run << LAYER_STEP_BITS,
                                .is_encrypted = strstr(file, LOCATION_ENCRYPTED) != NULL};
    return strncmp(layer_data_name(name, 0, again), file, RUN_NAME_SIZE) == 0;
}

/* Return true if a file begins with TIME-RUN-STEP-BASE. */
static bool parse_stem(const char *file, struct layer_name *name)
{
    unsigned step;

    if (!parse_run(file, name) || strlen(file) <= STEM_SIZE ||
        sscanf(file + RUN_NAME_SIZE, "%4x-%16" SCNx64, &step, &name->base_id) != 2) {
        return false;
    }
    name->id |= step;
    name->is_complete = strstr(file, ".partial") == NULL;
    return true;
}

/* Return true if a file is the copy of a manifest, with a valid MAC if it is encrypted. */
static bool parse_copy(const struct location *location, const char *file, struct layer_name *name)
{
    char again[LAYER_NAME_SIZE];
    uint8_t mac[sizeof(uint64_t)];

    if (!parse_stem(file, name)) {
        return false;
    }
    be64_set(mac, strtoull(file + STEM_SIZE + 1, NULL, 16));
    return strcmp(format_copy(name, be64_at(mac), again), file) == 0 &&
           (!name->is_encrypted ||
            location_is_authentic(location, bytes_of(layer_manifest_name(name, again)),
                                  (struct bytes){mac, sizeof(mac)}));
}

static bool is_data(const char *file)
{
    char again[LAYER_NAME_SIZE];
    struct layer_name name;

    return parse_run(file, &name) &&
           strcmp(layer_data_name(&name, strtoull(file + RUN_NAME_SIZE, NULL, 10), again), file) ==
               0;
}

/* ---- LATEST ---- */

static struct bytes format_latest(int64_t last_ms, int64_t expired_ms, char out[LATEST_SIZE])
{
    size_t size = (size_t)snprintf(out, LATEST_SIZE, "ringfort-backup 2 %" PRId64 " %" PRId64 " ",
                                   last_ms, expired_ms);

    snprintf(out + size, LATEST_SIZE - size, "%016" PRIx64 "\n", hash_xxh3(bytes_of(out)));
    return bytes_of(out);
}

/* rclone deletes LATEST before it renames the new one. If LATEST is absent, its newest draft
 * therefore stands in for it. Return NULL if there is neither. */
static const char *find_latest(const struct layers *layers)
{
    const char *found = NULL;

    for (size_t i = 0; i < layers->files_count; i++) {
        const char *file = layers->files[i].name;
        if (strcmp(file, LATEST) == 0) {
            return file;
        }
        if (fnmatch("LATEST.*.tmp", file, 0) == 0) {
            found = file;
        }
    }
    return found;
}

static bool read_latest(struct layers *layers)
{
    const char *file = find_latest(layers);
    char again[LATEST_SIZE];
    int64_t last_ms, expired_ms;
    struct buf text;

    buf_init(&text, SIZE_MAX);
    bool is_ok = file == NULL || location_get(layers->location, file, &text) != LOCATION_FAILED;
    size_t size = text.size;
    buf_put_u8(&text, '\0');
    if (sscanf((char *)text.data, "ringfort-backup 2 %18" SCNd64 " %18" SCNd64, &last_ms,
               &expired_ms) == 2 &&
        last_ms <= LAST_MS_MAX &&
        bytes_equal(format_latest(last_ms, expired_ms, again), (struct bytes){text.data, size})) {
        layers->has_latest = true;
        layers->last_ms = last_ms;
        layers->expired_ms = expired_ms;
    }
    buf_release(&text);
    return is_ok;
}

static bool write_latest(struct layers *layers)
{
    char text[LATEST_SIZE];

    return location_put(layers->location, LATEST,
                        format_latest(layers->last_ms, layers->expired_ms, text)) &&
           location_sync(layers->location);
}

/* ---- The list ---- */

void layers_init(struct layers *layers, struct location *location)
{
    *layers = (struct layers){.location = location};
    arena_init(&layers->arena, 16 * 1024);
}

void layers_release(struct layers *layers)
{
    arena_release(&layers->arena);
}

static bool is_same_run(const struct layers *layers, size_t a, size_t b)
{
    return strncmp(layers->files[a].name, layers->files[b].name, RUN_NAME_SIZE) == 0;
}

/* Compute the sums of the layer whose manifest is the file at `index`. The data files of a run are
 * adjacent to its manifests, and count toward the first. */
static void add_sums(const struct layers *layers, size_t index, struct layer *layer)
{
    const struct layer *base = layer->base != NULL ? layer->base : &(struct layer){0};
    uint64_t size = 0, count = 0;
    char mark[LAYER_NAME_SIZE];
    size_t at = index;

    while ((uint16_t)layer->name.id == 0 && at > 0 && is_same_run(layers, at - 1, index)) {
        at--;
    }
    for (; (uint16_t)layer->name.id == 0 && at < layers->files_count &&
           is_same_run(layers, at, index);
         at++) {
        size += is_data(layers->files[at].name) ? layers->files[at].size : 0;
        count += is_data(layers->files[at].name);
    }
    layer->root = layer->base != NULL ? base->root : layer;
    layer->is_damaged = base->is_damaged || layers_have_file(layers, mark_name(&layer->name, mark));
    layer->chain_size = base->chain_size + size + layer->manifest_size;
    layer->is_broken = base->is_broken || (layer->base == NULL && layer->name.base_id != 0);
    layer->is_increment = base->is_increment || base->name.is_complete || layer->is_broken;
    layer->size = (base->name.is_complete ? 0 : base->size) + size + layers->files[index].size;
    layer->depth = base->depth + 1;
    layer->files_count = base->files_count + count;
    layer->full_size = base->full_size + (layer->is_increment ? 0 : size);
    layer->increments_size = base->increments_size + (layer->is_increment ? size : 0);
}

/* Collect the runs that a layer of the time layers->expired_ms or later builds on. */
static void find_needed_runs(const struct layers *layers, struct map *runs)
{
    struct layer_name name;

    map_init(runs);
    for (size_t i = layers->files_count; i-- > 0;) {
        if (parse_stem(layers->files[i].name, &name) &&
            (name.time_ms >= layers->expired_ms || map_get(runs, run_of(name.id)) != NULL)) {
            (void)map_set(runs, run_of(name.base_id), runs);
        }
    }
}

static bool has_expired(const struct layers *layers, const struct map *needed_runs,
                        const struct layer_name *name)
{
    return name->time_ms < layers->expired_ms && map_get(needed_runs, run_of(name->id)) == NULL;
}

/* A layer of which at least one file exists. */
struct candidate {
    struct layer layer;
    size_t index; /* Of that file. */
    bool counts;
};

static uint64_t hash_name(const struct layer_name *name)
{
    char file[LAYER_NAME_SIZE];

    return hash_xxh3(bytes_of(layer_manifest_name(name, file)));
}

/* Append the candidates that have not expired to an array, oldest first. */
static void find_candidates(struct layers *layers, struct buf *candidates)
{
    int64_t authenticated_ms = INT64_MAX;
    struct map needed_runs, copies;
    char file[LAYER_NAME_SIZE];
    struct layer_name name;

    find_needed_runs(layers, &needed_runs);
    map_init(&copies);
    layers->has_expired_layers = false;
    for (size_t i = 0; i < layers->files_count; i++) {
        if (parse_copy(layers->location, layers->files[i].name, &name)) {
            (void)map_set(&copies, hash_name(&name), &layers->files[i]);
            if (name.is_encrypted) {
                authenticated_ms = MIN(authenticated_ms, name.time_ms);
            }
        }
    }
    for (size_t i = 0; i < layers->files_count; i++) {
        if (!parse_stem(layers->files[i].name, &name)) {
            continue;
        }
        if (has_expired(layers, &needed_runs, &name)) {
            layers->has_expired_layers = true;
            continue;
        }
        const struct location_file *own =
            layers_find_file(layers, layer_manifest_name(&name, file));
        const struct location_file *copy = map_get(&copies, hash_name(&name));
        if (&layers->files[i] == (own != NULL ? own : copy)) {
            const struct layer layer = {
                .name = name,
                .file = own != NULL ? own->name : arena_printf(&layers->arena, "%s", file),
                .copy = copy != NULL ? copy->name : NULL,
                .lacks_file = own == NULL,
                .manifest_size = (own != NULL ? own->size : 0) + (copy != NULL ? copy->size : 0),
                .needs_mac = name.time_ms >= authenticated_ms};
            buf_put(candidates, &(struct candidate){layer, .index = i}, sizeof(struct candidate));
        }
    }
    map_release(&copies);
    map_release(&needed_runs);
}

/* Decide which candidates count. One that lacks a file never displaces one that has both. */
static void judge_candidates(const struct layers *layers, struct candidate *candidates,
                             size_t count)
{
    const struct location_options *options = location_options(layers->location);
    bool is_strict = options->key_path != NULL && !options->allows_unauthenticated;
    bool has_last = false;
    struct map found_ids, wanted_ids;

    map_init(&found_ids);
    map_init(&wanted_ids);
    for (size_t i = 0; i < count; i++) {
        const struct layer *layer = &candidates[i].layer;
        candidates[i].counts =
            !layer->lacks_file && (!is_strict || (layer->name.is_encrypted &&
                                                  (layer->copy != NULL || !layer->needs_mac)));
        if (candidates[i].counts) {
            (void)map_set(&found_ids, layer->name.id, &found_ids);
            has_last |= layer->name.is_complete && layer->name.time_ms == layers->last_ms;
        }
    }
    for (size_t i = count; layers->uses_copies && i-- > 0;) {
        const struct layer_name *name = &candidates[i].layer.name;
        bool is_last = layers->has_latest && !has_last && name->time_ms == layers->last_ms;
        bool may_be_lost = candidates[i].layer.lacks_file &&
                           (!layers->has_latest || name->time_ms < layers->last_ms);
        bool is_needed = map_get(&wanted_ids, name->id) != NULL || (name->is_complete && is_last);
        candidates[i].layer.is_orphan = !is_needed && name->is_complete && may_be_lost;
        candidates[i].counts |= (is_needed || candidates[i].layer.is_orphan) &&
                                map_get(&found_ids, name->id) == NULL &&
                                (name->is_encrypted || !is_strict);
        if (candidates[i].counts) {
            (void)map_set(&wanted_ids, name->base_id, &wanted_ids);
        }
    }
    map_release(&wanted_ids);
    map_release(&found_ids);
}

static void find_layers(struct layers *layers)
{
    struct buf found;
    struct map by_id;

    buf_init(&found, SIZE_MAX);
    find_candidates(layers, &found);
    struct candidate *candidates = (void *)found.data;
    size_t count = found.size / sizeof(*candidates);
    judge_candidates(layers, candidates, count);
    map_init(&by_id);
    layers->items = ARENA_ARRAY(&layers->arena, struct layer, count);
    layers->count = layers->ignored_count = 0;
    for (size_t i = 0; i < count; i++) {
        if (candidates[i].counts) {
            struct layer *layer = &layers->items[layers->count++];
            *layer = candidates[i].layer;
            if (!layers->uses_copies) {
                layer->copy = NULL;
            }
            layer->base = layer->name.base_id != 0 ? map_get(&by_id, layer->name.base_id) : NULL;
            add_sums(layers, candidates[i].index, layer);
            (void)map_set(&by_id, layer->name.id, layer);
        } else if (!candidates[i].layer.lacks_file) {
            layers->ignored_count++;
            layers->last_ignored = candidates[i].layer.name;
        }
    }
    map_release(&by_id);
    buf_release(&found);
}

static bool list_files(struct layers *layers)
{
    arena_reset(&layers->arena);
    bool is_ok =
        location_list(layers->location, &layers->arena, &layers->files, &layers->files_count);
    find_layers(layers);
    return is_ok;
}

bool layers_load(struct layers *layers)
{
    layers->has_latest = false;
    layers->last_ms = layers->expired_ms = 0;
    if (!list_files(layers)) {
        return false;
    }
    if (!read_latest(layers)) {
        return false;
    }
    find_layers(layers);
    /* If LATEST names a layer that the listing lacks, a writer may have added it in between. */
    if (layers_lack_last(layers) && !list_files(layers)) {
        return false;
    }
    /* If EXPIRED hides every snapshot, LATEST is wrong, because retention always keeps one. */
    if (layers->expired_ms > 0 && layers_at(layers, INT64_MAX) == NULL) {
        layers->expired_ms = 0;
        find_layers(layers);
    }
    return true;
}

void layers_warn(const struct layers *layers)
{
    char file[LAYER_NAME_SIZE];

    if (layers->ignored_count > 0) {
        (void)location_report(
            layers->location,
            "warning: ignoring %zu manifests in %s that are not encrypted or not authenticated "
            "by this key, the last of which is %s; if you know who wrote them, "
            "`--allow-unauthenticated` reads them",
            layers->ignored_count, location_options(layers->location)->name,
            layer_manifest_name(&layers->last_ignored, file));
    }
}

static int compare_name(const void *name, const void *file)
{
    return strcmp(name, ((const struct location_file *)file)->name);
}

const struct location_file *layers_find_file(const struct layers *layers, const char *name)
{
    return layers->files_count == 0 ? NULL
                                    : bsearch(name, layers->files, layers->files_count,
                                              sizeof(*layers->files), compare_name);
}

bool layers_have_file(const struct layers *layers, const char *name)
{
    return layers_find_file(layers, name) != NULL;
}

const char *layers_foreign_file(const struct layers *layers)
{
    struct layer_name name;

    for (size_t i = 0; i < layers->files_count; i++) {
        const char *file = layers->files[i].name;
        if (!parse_run(file, &name) && strncmp(file, LATEST, strlen(LATEST)) != 0) {
            return file;
        }
    }
    return NULL;
}

const struct layer *layers_at(const struct layers *layers, int64_t at_ms)
{
    for (size_t i = layers->count; i-- > 0;) {
        if (layers->items[i].name.is_complete && layers->items[i].name.time_ms <= at_ms) {
            return &layers->items[i];
        }
    }
    return NULL;
}

const struct layer *layers_find(const struct layers *layers, uint64_t id)
{
    for (size_t i = layers->count; i-- > 0;) {
        if (layers->items[i].name.id == id) {
            return &layers->items[i];
        }
    }
    return NULL;
}

const struct layer *layers_tip(const struct layers *layers)
{
    const struct layer *tip = NULL, *complete_root = layers->items;

    for (size_t i = 0; i < layers->count; i++) {
        if (layers->items[i].root >= complete_root) {
            tip = &layers->items[i];
            if (tip->name.is_complete) {
                complete_root = tip->root;
            }
        }
    }
    return tip;
}

bool layers_lack(const struct layers *layers, int64_t time_ms)
{
    const struct layer *found = layers_at(layers, time_ms);
    struct layer_name oldest;

    return (found == NULL || found->name.time_ms != time_ms) && time_ms >= layers->expired_ms &&
           layers->files_count > 0 && parse_run(layers->files[0].name, &oldest) &&
           time_ms >= oldest.time_ms;
}

bool layers_have_run(const struct layers *layers, int64_t after_ms, int64_t until_ms)
{
    struct layer_name name;

    for (size_t i = 0; i < layers->files_count; i++) {
        if (parse_run(layers->files[i].name, &name) && name.time_ms > after_ms &&
            name.time_ms <= until_ms) {
            return true;
        }
    }
    return false;
}

bool layers_have_other_key(const struct layers *layers, int64_t time_ms)
{
    struct layer_name name;

    for (size_t i = 0; i < layers->files_count; i++) {
        const char *file = layers->files[i].name;
        if (fnmatch("*.copy" LOCATION_ENCRYPTED, file, 0) != 0 &&
            fnmatch("*.partial-copy" LOCATION_ENCRYPTED, file, 0) != 0) {
            continue;
        }
        if (parse_stem(file, &name) && name.time_ms == time_ms &&
            !parse_copy(layers->location, file, &name)) {
            return true;
        }
    }
    return false;
}

bool layers_lack_last(const struct layers *layers)
{
    const struct layer *last = layers_at(layers, INT64_MAX);

    return layers->last_ms > (last != NULL ? last->name.time_ms : 0);
}

/* ---- Changes ---- */

bool layers_create(struct layers *layers)
{
    location_create_bucket(layers->location);
    return write_latest(layers);
}

bool layers_confirm(struct layers *layers, const struct layer_name *name, int64_t base_ms,
                    uint64_t files_count)
{
    char file[LAYER_NAME_SIZE], copy[LAYER_NAME_SIZE];

    if (!layers_load(layers)) {
        return false;
    }
    const struct layer *layer = layers_find(layers, name->id);
    if (layer == NULL || layer->is_broken || layer->files_count < files_count ||
        base_ms < layers->expired_ms) {
        (void)location_report(layers->location,
                              "files that this snapshot needs are being deleted from %s; only one "
                              "backup may write to a location",
                              location_options(layers->location)->name);
        const char *names[] = {layer_manifest_name(name, file),
                               layer_copy_name(layers->location, name, copy)};
        (void)!location_delete(layers->location, names, ARRAY_COUNT(names));
        return false;
    }
    layers->last_ms = MAX(layers->last_ms, name->time_ms);
    return write_latest(layers);
}

void layers_mark(const struct layers *layers, const struct layer *layer, bool is_damaged)
{
    struct location *location = layers->location;
    char name[LAYER_NAME_SIZE];

    if (layers_have_file(layers, mark_name(&layer->name, name)) == is_damaged) {
        return;
    }
    location_cancel(location);
    if (!location_begin_marking(location)) {
        return;
    }
    if (!is_damaged) {
        (void)!location_delete(location, &(const char *){name}, 1);
    } else if (location_put(location, name, BYTES_LITERAL("damaged\n"))) {
        (void)!location_sync(location);
    }
    location_cancel(location);
}

/* Append the names of the expired files to an array. */
static void find_expired_files(const struct layers *layers, struct buf *names)
{
    struct map needed_runs;
    struct layer_name name;

    buf_clear(names);
    find_needed_runs(layers, &needed_runs);
    for (size_t i = 0; i < layers->files_count; i++) {
        if (parse_run(layers->files[i].name, &name) && has_expired(layers, &needed_runs, &name)) {
            buf_put(names, &layers->files[i].name, sizeof(const char *));
        }
    }
    map_release(&needed_runs);
}

/* Return the snapshot of the time `from_ms`, or NULL unless the list has its whole chain. */
static const struct layer *first_kept(const struct layers *layers, int64_t from_ms)
{
    const struct layer *first = layers_at(layers, from_ms);

    return first != NULL && !first->is_broken ? first : NULL;
}

/* Return the value of EXPIRED that keeps `first`, and every chain that has begun after its own. */
static int64_t expiry_for(const struct layers *layers, const struct layer *first)
{
    const struct layer *layer = first->root;

    while (layer < first && layer->root <= first->root) {
        layer++;
    }
    return MAX(layers->expired_ms, layer->name.time_ms);
}

const struct layer *layers_replacement(const struct layers *layers, int64_t from_ms)
{
    const struct layer *first = first_kept(layers, from_ms), *last = first;
    struct layers after = *layers;
    struct map needed_runs;
    struct layer_name name;
    bool deletes = false;

    if (first == NULL) {
        return NULL;
    }
    after.expired_ms = expiry_for(layers, first);
    find_needed_runs(&after, &needed_runs);
    for (size_t i = 0; i < layers->files_count && !deletes; i++) {
        deletes =
            parse_stem(layers->files[i].name, &name) && has_expired(&after, &needed_runs, &name);
    }
    for (size_t i = 0; i < layers->count; i++) {
        const struct layer *layer = &layers->items[i];
        if (layer->root == first->root && layer->name.is_complete) {
            last = layer;
        }
    }
    map_release(&needed_runs);
    return deletes ? last : NULL;
}

bool layers_expire(struct layers *layers, int64_t from_ms)
{
    const struct layer *first = first_kept(layers, from_ms);
    struct buf names;

    if (first == NULL) {
        return true;
    }
    /* A remote has no lock, so files without a manifest may belong to a full snapshot that another
     * writer is taking. There, EXPIRED is raised only if a manifest expires too. */
    if (location_is_local(layers->location) || layers_replacement(layers, from_ms) != NULL) {
        layers->expired_ms = expiry_for(layers, first);
    }
    buf_init(&names, SIZE_MAX);
    find_expired_files(layers, &names);
    bool is_ok = true;
    if (names.size > 0) {
        /* LATEST warns other writers of the deletion, but a full disk has no room for it. In a
         * directory the deletion goes on without it, because the lock excludes other writers. */
        is_ok = write_latest(layers) || location_is_local(layers->location);
        is_ok = is_ok && list_files(layers);
    }
    if (is_ok && first_kept(layers, from_ms) != NULL) {
        find_expired_files(layers, &names);
        is_ok = location_delete(layers->location, (const void *)names.data,
                                names.size / sizeof(const char *));
    }
    buf_release(&names);
    return is_ok;
}
