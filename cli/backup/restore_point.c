/* cli/backup/restore_point.c - one snapshot of a backup, in the format of any release. */
#include "cli/backup/restore_point.h"

#include "cli/backup/legacy.h"
#include "cli/backup/values.h"

struct restore_point {
    struct location *location;
    const char *name;    /* Of the location. */
    struct chain *chain; /* NULL for a backup of release 1.0. */
    struct legacy legacy;
    int64_t time_ms;
    const char *identity;
    struct bytes users;
    struct arena arena;
};

/* Return true if `problem` is NULL. Otherwise print it, unless it is empty. */
static bool check(const struct restore_point *point, const char *problem)
{
    return problem == NULL ||
           (problem[0] != '\0' && location_report(point->location, "%s", problem));
}

static bool refuse_time(const struct restore_point *point, int64_t at_ms)
{
    char time[LAYER_TIME_SIZE];

    return location_report(point->location,
                           "%s has no snapshot at or before %s; see ringfort backup --list",
                           point->name, layer_format_time(at_ms, time));
}

static bool open_legacy(struct restore_point *point, int64_t at_ms)
{
    if (!location_is_local(point->location)) {
        return location_report(
            point->location, "%s is a backup of release 1.0; copy it to a directory", point->name);
    }
    if (!check(point, legacy_open(point->name, &point->legacy, &point->arena))) {
        return false;
    }
    point->time_ms = point->legacy.wall_ms;
    point->identity = point->legacy.checksum;
    return (point->time_ms <= at_ms || refuse_time(point, at_ms)) &&
           check(point,
                 legacy_read_users(point->name, &point->legacy, &point->arena, &point->users));
}

static bool open_chain(struct restore_point *point, const struct layers *layers, int64_t at_ms)
{
    const struct layer *layer = layers_at(layers, at_ms);
    char time[LAYER_TIME_SIZE];

    if (layers_lack_last(layers) && at_ms >= layers->last_ms) {
        return location_report(point->location,
                               "the snapshot of %s is missing from %s; --at selects an earlier one",
                               layer_format_time(layers->last_ms, time), point->name);
    }
    if (layers_at(layers, RESTORE_POINT_LATEST) == NULL) {
        return location_report(point->location, "%s has no complete snapshot", point->name);
    }
    if (layer == NULL) {
        return refuse_time(point, at_ms);
    }
    if ((point->chain = chain_new(layers, layer, layer->depth)) == NULL) {
        return false;
    }
    point->time_ms = layer->name.time_ms;
    point->identity = layer->file;
    point->users = chain_manifest(point->chain)->users;
    return true;
}

struct restore_point *restore_point_new(const struct layers *layers, int64_t at_ms)
{
    struct restore_point *point = mem_alloc_zero(1, sizeof(*point));

    point->location = layers->location;
    point->name = location_options(layers->location)->name;
    arena_init(&point->arena, 4096);
    if (!(layers_have_file(layers, LEGACY_MANIFEST) ? open_legacy(point, at_ms)
                                                    : open_chain(point, layers, at_ms))) {
        restore_point_free(point);
        return NULL;
    }
    return point;
}

void restore_point_free(struct restore_point *point)
{
    if (point != NULL) {
        chain_free(point->chain);
        arena_release(&point->arena);
        mem_free(point);
    }
}

int64_t restore_point_time_ms(const struct restore_point *point)
{
    return point->time_ms;
}

const char *restore_point_identity(const struct restore_point *point)
{
    return point->identity;
}

uint8_t restore_point_feature_level(const struct restore_point *point)
{
    return point->chain != NULL ? chain_manifest(point->chain)->feature_level : 0;
}

struct bytes restore_point_users(const struct restore_point *point)
{
    return point->users;
}

bool restore_point_check(struct restore_point *point, struct progress *progress)
{
    progress_begin(progress);
    return point->chain != NULL
               ? chain_check(point->chain, progress)
               : check(point, legacy_check(point->name, &point->legacy, progress, &point->arena));
}

bool restore_point_read(struct restore_point *point, const char *verb, struct value_reader *reader)
{
    progress_begin(reader->progress);
    bool is_ok =
        point->chain != NULL
            ? values_read(point->location, point->chain, verb, reader)
            : check(point, legacy_read(point->name, &point->legacy, verb, reader, &point->arena));
    progress_clear(reader->progress);
    return is_ok;
}
