#include "storage/rocks_pass.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "storage/rocks_wal.h"

enum {
    MARGIN_DIVISOR = 4,   /* A pass begins when this part of the maximum age is left, */
    DURATION_DIVISOR = 5, /* and takes this part. */
    FAMILY_AT = 8,
    KEY_SIZE_AT = 9,
    KEY_AT = 10,
    KEY_SIZE_MAX = 64,
    FILE_SIZE = KEY_AT + KEY_SIZE_MAX,
};

void rocks_pass_init(struct rocks_pass *pass, const char *directory, uint32_t age_s)
{
    *pass = (struct rocks_pass){.age_s = age_s};
    (void)snprintf(pass->directory, sizeof(pass->directory), "%s", directory);
    (void)snprintf(pass->path, sizeof(pass->path), "%s/compaction-pass", directory);
}

void rocks_pass_release(struct rocks_pass *pass)
{
    if (pass->plan.count > 0) {
        rocks_plan_release(&pass->plan);
    }
    pass->plan = (struct rocks_plan){0};
    pass->next = pass->done_bytes = 0;
}

static void save(const struct rocks_pass *pass)
{
    uint8_t file[FILE_SIZE] = {[FAMILY_AT] = STORAGE_FAMILIES_COUNT};

    be64_set(file, pass->began_s);
    if (pass->plan.count > 0) {
        const struct rocks_step *step = &pass->plan.steps[pass->next];
        file[FAMILY_AT] = (uint8_t)step->family;
        file[KEY_SIZE_AT] = (uint8_t)MIN(step->first.size, (size_t)KEY_SIZE_MAX);
        if (step->first.size > 0) {
            memcpy(file + KEY_AT, step->first.data, file[KEY_SIZE_AT]);
        }
    } else if (pass->blobs.count > 0) {
        file[KEY_SIZE_AT] = sizeof(pass->blobs.last);
        be64_set(file + KEY_AT, pass->blobs.last);
    }
    int fd = open(pass->path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd >= 0) {
        ssize_t written = write(fd, file, sizeof(file));
        (void)written;
        close(fd);
    }
}

/* Plan a pass, and skip the steps that end before `key` of `family`. */
static void begin_at(struct rocks_pass *pass, struct storage *storage, enum storage_family family,
                     struct bytes key)
{
    rocks_plan_all(storage, false /* rewrites_all */, &pass->plan);
    /* The last step of every family has an open end. */
    for (const struct rocks_step *step = pass->plan.steps;
         step->family < family || (step->last.size > 0 && bytes_compare(step->last, key) < 0);
         step++) {
        pass->done_bytes += step->bytes;
        pass->next++;
    }
}

static void load(struct rocks_pass *pass, struct storage *storage)
{
    uint8_t file[FILE_SIZE];
    int fd = open(pass->path, O_RDONLY | O_CLOEXEC);
    bool is_valid = fd >= 0 && read(fd, file, sizeof(file)) == FILE_SIZE &&
                    file[FAMILY_AT] <= STORAGE_FAMILIES_COUNT && file[KEY_SIZE_AT] <= KEY_SIZE_MAX;

    if (fd >= 0) {
        close(fd);
    }
    pass->is_loaded = true;
    pass->began_s = is_valid ? be64_at(file) : UINT64_MAX;
    if (is_valid && file[FAMILY_AT] < STORAGE_FAMILIES_COUNT) {
        begin_at(pass, storage, file[FAMILY_AT], (struct bytes){file + KEY_AT, file[KEY_SIZE_AT]});
    } else if (is_valid && file[KEY_SIZE_AT] == sizeof(pass->blobs.last)) {
        pass->blobs =
            (struct rocks_blob_files){.count = UINT64_MAX, .last = be64_at(file + KEY_AT)};
    }
}

size_t rocks_pass_count_due(struct rocks_pass *pass, struct storage *storage, uint64_t now_s)
{
    if (!pass->is_loaded) {
        load(pass, storage);
    }
    if (pass->began_s > now_s) { /* There was no file, or the clock has been set back. */
        pass->began_s = now_s;
        save(pass);
    }
    if (pass->plan.count == 0) {
        if (pass->blobs.count > 0 ||
            now_s - pass->began_s < pass->age_s - pass->age_s / MARGIN_DIVISOR) {
            return 0;
        }
        pass->began_s = now_s;
        /* A more recent file reaches the maximum age only after the next pass has begun. */
        rocks_wal_delete_dropped(pass->directory, now_s - MIN(now_s, pass->age_s / MARGIN_DIVISOR));
        begin_at(pass, storage, STORAGE_DATA, (struct bytes){0});
        save(pass);
    }
    bool has_blobs = rocks_blobs_totals(rocks_db_of(storage)).files_count > 0;
    double seconds_per_byte = (double)pass->age_s / DURATION_DIVISOR / (has_blobs ? 2 : 1) /
                              (double)MAX(pass->plan.bytes, 1);
    size_t end = pass->next;
    for (uint64_t bytes = pass->done_bytes;
         end < pass->plan.count &&
         (uint64_t)((double)bytes * seconds_per_byte) <= now_s - pass->began_s;
         end++) {
        bytes += pass->plan.steps[end].bytes;
    }
    return end - pass->next;
}

void rocks_pass_advance(struct rocks_pass *pass)
{
    ASSERT(pass->next < pass->plan.count);
    pass->done_bytes += pass->plan.steps[pass->next++].bytes;
    if (pass->next == pass->plan.count) {
        pass->blobs = pass->plan.gc.files;
        pass->blobs_count_first = 0;
        rocks_pass_release(pass);
    }
    save(pass);
}

bool rocks_pass_is_gc_due(const struct rocks_pass *pass, uint64_t now_s, struct rocks_gc *gc)
{
    uint64_t duration_s = pass->age_s / DURATION_DIVISOR;
    uint64_t left_s = duration_s - MIN(now_s - pass->began_s, duration_s);
    uint64_t files_max = pass->blobs_count_first * 2 * left_s / MAX(duration_s, 1);

    if (pass->blobs.count <= files_max) {
        return false;
    }
    /* The pace depends on the number of files, so the first collection only counts them. */
    bool only_counts = pass->blobs_count_first == 0 && left_s > 0;
    *gc =
        (struct rocks_gc){.files = pass->blobs, .files_max = only_counts ? UINT64_MAX : files_max};
    return true;
}

void rocks_pass_advance_gc(struct rocks_pass *pass, const struct rocks_gc *gc)
{
    pass->blobs = gc->files;
    if (pass->blobs_count_first == 0 && gc->files.count != UINT64_MAX) {
        pass->blobs_count_first = gc->files.count;
    }
    save(pass);
}
