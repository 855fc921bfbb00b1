#include "node/io/datadir.h"

#include "node/io/ballast.h"
#include "node/io/format.h"
#include "storage/directory.h"
#include "storage/rocks.h"
#include "storage/rocks_manifest.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum { PATH_SIZE = OPTIONS_TEXT_MAX + 64, FILES_OPEN = 16, MEGABYTE = 1024 * 1024 };

static const char DAMAGED[] = "store.damaged-";

static int remove_one(const char *path, const struct stat *status, int type, struct FTW *at)
{
    (void)status;
    (void)type;
    (void)at;
    return remove(path);
}

/* Bytes of files in a directory whose names begin with a digit, or with anything. There may be very
 * many: who needs to know no more than that it is `enough` does not wait for the rest. */
static uint64_t bytes_in(const char *path, bool all, uint64_t enough)
{
    DIR *dir = opendir(path);
    struct stat status;
    uint64_t bytes = 0;

    for (struct dirent *entry = dir == NULL ? NULL : readdir(dir); entry != NULL && bytes < enough;
         entry = readdir(dir)) {
        if ((all || isdigit((unsigned char)entry->d_name[0])) && entry->d_name[0] != '.' &&
            fstatat(dirfd(dir), entry->d_name, &status, AT_SYMLINK_NOFOLLOW) == 0) {
            bytes += (uint64_t)status.st_size;
        }
    }
    if (dir != NULL) {
        closedir(dir);
    }
    return bytes;
}

/* Table files and logs of a store, whose names are numbers, and large values. */
static uint64_t held_bytes(const char *store, uint64_t enough)
{
    char path[PATH_SIZE];

    (void)snprintf(path, sizeof(path), "%s/pieces", store);
    uint64_t bytes = bytes_in(store, false, enough);
    return bytes < enough ? bytes + bytes_in(path, true, enough - bytes) : bytes;
}

/* While the store merges table files both what it reads and what it writes are there: at most so
 * much, of 8 new files and 16 others as large as a write buffer. */
enum { MERGE_BUFFERS = 24 };

/* A merge takes all the room there is, and then a write that finds none ends the process; so after
 * a start none begins before there is enough for it. */
static uint64_t merge_needs(const struct options *options)
{
    uint64_t most = MERGE_BUFFERS * options->write_buffer_bytes;
    char path[PATH_SIZE];

    (void)snprintf(path, sizeof(path), "%s/store", options->data_dir);
    return MIN(held_bytes(path, most), most) + options->disk_reserve_bytes / 4;
}

/* Delete what was put aside before, but for a store that holds more than twice as much as the one
 * in `store`: that one has not caught up since, and the other may be the only copy there is. Return
 * 0 or errno. */
static int remove_damaged(struct log *log, const char *directory, const char *store)
{
    uint64_t holds = held_bytes(store, UINT64_MAX);
    DIR *dir = opendir(directory);
    int error = dir == NULL ? errno : 0;

    for (struct dirent *entry = error == 0 ? readdir(dir) : NULL; entry != NULL && error == 0;
         entry = readdir(dir)) {
        char path[PATH_SIZE];
        bool is_old =
            strncmp(entry->d_name, DAMAGED, sizeof(DAMAGED) - 1) == 0 &&
            snprintf(path, sizeof(path), "%s/%s", directory, entry->d_name) < (int)sizeof(path);
        if (is_old && held_bytes(path, UINT64_MAX) <= 2 * holds) {
            log_line(log, LOG_WARNING, "deleting %s: only the last damaged store is kept", path);
            error = nftw(path, remove_one, FILES_OPEN, FTW_DEPTH | FTW_PHYS) != 0 ? errno : 0;
        }
    }
    if (dir != NULL) {
        closedir(dir);
    }
    return error;
}

/* Rename the store at `path`, and say how in `aside`. Return false after words in the log. */
static bool set_aside(struct log *log, const char *directory, const char *path,
                      char aside[PATH_SIZE])
{
    int error = remove_damaged(log, directory, path);
    long long at = (long long)time(NULL);
    do { /* Another one may be of this second. */
        snprintf(aside, PATH_SIZE, "%s/%s%lld", directory, DAMAGED, at++);
    } while (access(aside, F_OK) == 0);
    if (error == 0 && rename(path, aside) != 0) {
        error = errno;
    }
    if (error == 0) {
        error = directory_sync_parent(path);
    }
    if (error != 0) {
        log_line(log, LOG_ERROR, "the damaged store %s cannot be put aside as %s: %s", path, aside,
                 strerror(error));
    }
    return error == 0;
}

/* In the store's own directory: it goes away with it. */
int store_condemn(const char *data_dir, const char *why)
{
    char path[PATH_SIZE];

    snprintf(path, sizeof(path), "%s/store/condemned", data_dir);
    FILE *file = fopen(path, "we");
    if (file == NULL) {
        return errno;
    }
    int error = fputs(why, file) < 0 || fflush(file) != 0 || fsync(fileno(file)) != 0 ? errno : 0;
    error = fclose(file) != 0 && error == 0 ? errno : error;
    return error != 0 ? error : directory_sync_parent(path);
}

/* Append why, or leave `why` empty. */
static void read_condemned(const char *data_dir, char why[256])
{
    char path[PATH_SIZE];

    why[0] = '\0';
    snprintf(path, sizeof(path), "%s/store/condemned", data_dir);
    FILE *file = fopen(path, "re");
    if (file != NULL) {
        if (fgets(why, 256, file) == NULL) {
            snprintf(why, 256, "a table file");
        }
        fclose(file);
    }
}

static void on_failed_file(void *context, const char *words)
{
    const struct store *store = context;
    spare_end(store->log, store->options, words,
              "a write or sync of a file in %s failed, so this node stops and acknowledges nothing "
              "more",
              store->options->data_dir);
}

static enum err open_storage(struct store *store, const struct options *options, struct buf *words)
{
    char path[PATH_SIZE];
    snprintf(path, sizeof(path), "%s/store", options->data_dir);
    uint64_t free_bytes = spare_room(options), needs = merge_needs(options);
    store->is_short = free_bytes < needs;
    store->compactions_failed = 0;
    const struct rocks_options rocks = {
        .directory = path,
        .cache_bytes = options->cache_bytes / 2,
        .files_open_max = options->table_files_max,
        .write_buffer_bytes = options->write_buffer_bytes,
        .sync = options->sync != SYNC_OS,
        .create = true,
        .low_space = store->is_short,
        .watcher = {on_failed_file, store},
    };
    enum err err = rocks_open(&rocks, &store->storage, words);
    if (err == OK && format_check(store->storage, options->data_dir, words) != OK) {
        storage_close(store->storage);
        return ERR_UNSUPPORTED;
    }
    if (err == OK && store->is_short) {
        log_line(
            store->log, LOG_WARNING,
            "%llu MB free on %s: what is deleted or overwritten gives its space back only once "
            "there are %llu MB, since the store needs them to merge its files",
            (unsigned long long)free_bytes / MEGABYTE, options->data_dir,
            (unsigned long long)needs / MEGABYTE + 1);
    }
    return err;
}

static bool can_merge(const struct store *store, uint64_t free_bytes,
                      const struct storage_stats *stats)
{
    uint64_t needs = MERGE_BUFFERS * store->options->write_buffer_bytes;

    return !store->is_short && free_bytes >= MIN(stats->disk_bytes, needs);
}

/* On a full disk nothing is written any more, and it is writes that make RocksDB merge: deletes
 * alone would give back nothing. Where clients go on and merges give room again and again there is
 * no need for this; so it begins after some looks, and ends some after there is room. */
static void give_back(struct store *store, uint64_t free_bytes, const struct storage_stats *stats)
{
    enum { PATIENCE = 12, MORE = 8 };
    uint64_t reserve = store->options->disk_reserve_bytes;

    if (free_bytes < reserve + reserve / 8) {
        store->short_looks = MIN(store->short_looks + 1, (unsigned)PATIENCE + MORE);
    } else if (store->short_looks <= PATIENCE || free_bytes / 2 >= reserve) {
        store->short_looks = 0;
    } else {
        store->short_looks--;
    }
    if (store->short_looks >= PATIENCE && can_merge(store, free_bytes, stats)) {
        rocks_reclaim_space(store->storage);
    }
}

void store_on_room(struct store *store, uint64_t free_bytes)
{
    struct storage_stats stats;

    storage_stats(store->storage, &stats);
    if (stats.compactions_failed >
        store->compactions_failed) { /* The next ones would fill the disk, too. */
        store->compactions_failed = stats.compactions_failed;
        store->is_short = rocks_set_compaction(store->storage, false) == OK || store->is_short;
    } else if (store->is_short && free_bytes >= merge_needs(store->options)) {
        /* If not now, then next time. */
        store->is_short = rocks_set_compaction(store->storage, true) != OK;
        if (!store->is_short) {
            log_line(store->log, LOG_INFO, "there is room to merge the store's files again");
        }
    }
    give_back(store, free_bytes, &stats);
    merger_look(&store->merger, store->storage, &stats, can_merge(store, free_bytes, &stats));
}

void store_check(const struct store *store)
{
    char path[PATH_SIZE];

    snprintf(path, sizeof(path), "%s/store/CURRENT", store->options->data_dir);
    if (access(path, F_OK) != 0 && (errno == ENOENT || errno == ENOTDIR)) {
        spare_end(store->log, store->options, strerror(errno),
                  "%s was deleted or moved away while this node ran, so it stops and acknowledges "
                  "nothing more",
                  path);
    }
}

/* Where the old store was. */
static bool open_empty(struct store *store, struct log *log, const struct options *options)
{
    struct buf words;

    buf_init(&words, ROCKS_MESSAGE_SIZE_MIN);
    enum err err = open_storage(store, options, &words);
    if (err != OK) {
        log_line(log, LOG_ERROR, "%.*s", (int)words.size, (const char *)words.data);
    }
    buf_release(&words);
    return err == OK;
}

bool store_replace(struct store *store, struct log *log, const struct options *options,
                   const char *why)
{
    char path[PATH_SIZE], aside[PATH_SIZE];
    bool can_fill = store->has_anchor || options->members_count > 1 || options->join[0] != '\0';

    snprintf(path, sizeof(path), "%s/store", options->data_dir);
    if (!can_fill) {
        log_line(log, LOG_ERROR,
                 "%s. This node has no peers to fill it again from: restore a backup of %s", why,
                 options->data_dir);
        return false;
    }
    if (!set_aside(log, options->data_dir, path, aside)) {
        return false;
    }
    log_line(log, LOG_ERROR,
             "the store is damaged (%s): it was put aside as %s, and an empty one takes its place. "
             "Once this node has caught up, delete it with: rm -r %s",
             why, aside, aside);
    return open_empty(store, log, options);
}

/* A power failure during the very first start can leave a store that was never open. Nothing can
 * have been acknowledged: that takes an open store, and an anchor since there are anchors. */
static bool begin_anew(struct store *store, struct log *log, const struct options *options)
{
    char path[PATH_SIZE], aside[PATH_SIZE];
    struct stat commit_marker;

    (void)snprintf(path, sizeof(path), "%s/store", options->data_dir);
    if (!rocks_manifest_is_first(path) || held_bytes(path, 1) > 0 ||
        fstat(store->file.fd, &commit_marker) != 0 || commit_marker.st_size > 0 ||
        !set_aside(log, options->data_dir, path, aside)) {
        return false;
    }
    log_line(log, LOG_WARNING,
             "the store in %s was begun and never used, as a power failure can leave it: a new one "
             "takes its place; delete the old one with: rm -r %s",
             options->data_dir, aside);
    return open_empty(store, log, options);
}

/* What a power failure can leave of RocksDB's list of files: a torn end, or one that was begun and
 * lacks its own name, or that of a file in it. Neither was in effect yet: mend it, and let RocksDB,
 * and then the anchor, judge what is left. What was found is kept beside it, for the case that it
 * was no power failure. Return true when the store is open. */
static bool mend(struct store *store, struct log *log, const struct options *options)
{
    char path[PATH_SIZE], aside[PATH_SIZE], manifest[PATH_SIZE + 64], kept[PATH_SIZE + 64];
    char changed[PATH_SIZE + 64];
    uint64_t at = 0;
    struct buf words;

    (void)snprintf(path, sizeof(path), "%s/store", options->data_dir);
    bool torn = rocks_manifest_is_torn(path, manifest, sizeof(manifest), &at);
    if (!torn && !rocks_manifest_has_previous(path, manifest, sizeof(manifest))) {
        return false;
    }
    (void)snprintf(changed, sizeof(changed), "%s%s", path,
                   torn ? strrchr(manifest, '/') : "/CURRENT");
    (void)snprintf(aside, sizeof(aside), "%s/%s%lld", options->data_dir, DAMAGED,
                   (long long)time(NULL));
    (void)snprintf(kept, sizeof(kept), "%s%s", aside, strrchr(changed, '/'));
    int error = remove_damaged(log, options->data_dir, path);
    error = error != 0 ? error : rocks_manifest_back_up(path, aside);
    error = error != 0 ? error
            : torn     ? rocks_manifest_truncate(manifest, at)
                       : rocks_manifest_set_current(path, manifest);
    if (error != 0) {
        log_line(log, LOG_ERROR, "%s cannot be mended: %s", changed, strerror(error));
        return false;
    }
    buf_init(&words, ROCKS_MESSAGE_SIZE_MIN);
    enum err err = open_storage(store, options, &words);
    buf_release(&words);
    if (err == OK) {
        log_line(log, LOG_WARNING,
                 "%s %s, as a power failure can leave it: %s. The store as it was found is kept in "
                 "%s; if this node serves, delete it with: rm -r %s",
                 changed,
                 torn ? "ended in a torn record" : "named a list with files that are not there",
                 torn ? "that was cut off" : "the one before it counts", aside, aside);
        return true;
    }
    if (rename(kept, changed) != 0) { /* It was something else: leave it as it was. */
        log_line(log, LOG_ERROR, "%s cannot be put back as it was: %s", changed, strerror(errno));
    }
    return false;
}

/* An open store that is to be put aside. Alone it is better than none. */
static bool replace_condemned(struct store *store, struct log *log, const struct options *options)
{
    char why[256];

    read_condemned(options->data_dir, why);
    if (why[0] == '\0' || options->members_count < 2) {
        return true;
    }
    storage_close(store->storage);
    return store_replace(store, log, options, why);
}

bool store_open(struct store *store, struct log *log, const struct options *options)
{
    *store = (struct store){.file.fd = -1, .log = log, .options = options};
    int error = directory_make(options->data_dir);
    if (error == 0 && access(options->data_dir, R_OK | W_OK | X_OK) != 0) {
        error = errno;
    }
    if (error != 0) {
        log_line(log, LOG_ERROR, "data-dir %s cannot be used: %s; %s", options->data_dir,
                 strerror(error), storage_advice(strerror(error)));
        return false;
    }
    struct buf words;
    buf_init(&words, ROCKS_MESSAGE_SIZE_MIN);
    enum err err = open_storage(store, options, &words);
    /* Only now: the store's lock keeps a second process from the anchor too. */
    if (err == OK || err == ERR_CORRUPT) {
        error =
            anchor_open(&store->file, options->data_dir, &store->commit_marker, &store->has_anchor);
    }
    bool is_open = err == OK && error == 0;
    if (error != 0) {
        log_line(log, LOG_ERROR, "the file %s/anchor cannot be used: %s; %s", options->data_dir,
                 strerror(error), storage_advice(strerror(error)));
    } else if (err == ERR_CORRUPT) {
        char why[PATH_SIZE + 512];
        snprintf(why, sizeof(why), "%.*s", (int)MIN(words.size, sizeof(why) - 1),
                 (const char *)words.data);
        is_open = mend(store, log, options) || begin_anew(store, log, options) ||
                  store_replace(store, log, options, why);
    } else if (err != OK) {
        buf_put_u8(&words, 0);
        store->is_full = spare_failed_start(log, options, (const char *)words.data);
    } else {
        is_open = replace_condemned(store, log, options);
    }
    buf_release(&words);
    if (is_open) {
        store->last_commit = witness_open(options->data_dir, &store->last);
    } else {
        anchor_close(&store->file);
    }
    return is_open;
}
