/* tests/unit/node/io/test_datadir.c - opening a data directory whose store is unused, corrupt or of
 * another format. */
#include "node/io/datadir.h"

#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "config/options.h"
#include "node/io/log_output.h"
#include "node/node.h"
#include "ring/membership/feature_level.h"
#include "storage/rocks_blobs.h"
#include "tests/lib/unit.h"

static char directory[64];
static struct options options;
static struct log log_out;
static int log_fd;
static struct datadir datadir;

static int remove_one(const char *path, const struct stat *status, int type, struct FTW *at)
{
    (void)status;
    (void)type;
    (void)at;
    return remove(path);
}

static void write_file(const char *name, const char *text)
{
    char path[128];

    (void)snprintf(path, sizeof(path), "%s/%s", directory, name);
    FILE *file = fopen(path, "we");
    ck_assert_ptr_nonnull(file);
    ck_assert_int_ge(fputs(text, file), 0);
    ck_assert_int_eq(fclose(file), 0);
}

/* Simulate a power failure before the name of the first MANIFEST was synced. */
static void begin(const char *current)
{
    char path[128];

    memcpy(directory, "/tmp/ringfort-store-XXXXXX", 27);
    ck_assert_ptr_nonnull(mkdtemp(directory));
    (void)snprintf(path, sizeof(path), "%s/store", directory);
    ck_assert_int_eq(mkdir(path, 0700), 0);
    write_file("store/CURRENT", current);
    options_init(&options);
    (void)snprintf(options.data_dir, sizeof(options.data_dir), "%s", directory);
    options.disk_reserve_bytes = 0;
    log_init(&log_out, &options);
    log_fd = open("/dev/null", O_WRONLY | O_CLOEXEC);
    log_output_redirect(log_fd);
}

static void end(void)
{
    log_output_flush();
    close(log_fd);
    ck_assert_int_eq(nftw(directory, remove_one, 8, FTW_DEPTH | FTW_PHYS), 0);
}

static void open_and_close(void)
{
    ck_assert(datadir_open(&datadir, &log_out, &options));
    storage_close(datadir.storage);
    commit_marker_close(&datadir.file);
    commit_shm_close(datadir.shm);
}

TEST(a_store_that_was_never_open_is_replaced)
{
    begin("MANIFEST-000001\n");
    open_and_close();
    open_and_close(); /* The new store works normally. */
    end();
}

TEST(a_store_that_may_have_been_written_is_not_replaced)
{
    static const char *const files[] = {"commit-marker", "store/000004.log", "store/000008.sst"};

    for (size_t i = 0; i < ARRAY_COUNT(files); i++) {
        begin("MANIFEST-000001\n");
        write_file(files[i], "something that cannot be read");
        ck_assert(!datadir_open(&datadir, &log_out, &options));
        end();
    }
    begin("MANIFEST-000005\n");
    ck_assert(!datadir_open(&datadir, &log_out, &options));
    end();
}

TEST(an_opened_store_no_longer_uses_the_first_manifest)
{
    char path[128], name[32] = "";

    begin("MANIFEST-000001\n");
    open_and_close();
    (void)snprintf(path, sizeof(path), "%s/store/CURRENT", directory);
    FILE *file = fopen(path, "re");
    ck_assert_ptr_nonnull(file);
    ck_assert_ptr_nonnull(fgets(name, sizeof(name), file));
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_str_ne(name, "MANIFEST-000001\n");
    end();
}

static void set_format(uint8_t format)
{
    ck_assert(datadir_open(&datadir, &log_out, &options));
    storage_put(datadir.storage, STORAGE_META, BYTES_LITERAL("format"), (struct bytes){&format, 1});
    ck_assert_int_eq(storage_commit(datadir.storage), OK);
    storage_close(datadir.storage);
    commit_marker_close(&datadir.file);
    commit_shm_close(datadir.shm);
}

TEST(a_store_of_another_format_does_not_open)
{
    unsigned last = NODE_FORMAT_FIRST + feature_level_supported();

    for (uint8_t format = NODE_FORMAT_FIRST - 2; format <= last + 1; format++) {
        begin("MANIFEST-000001\n");
        set_format(format);
        if (format >= NODE_FORMAT_FIRST && format <= last) {
            open_and_close();
        } else {
            ck_assert(!datadir_open(&datadir, &log_out, &options));
        }
        end();
    }
}

TEST(the_number_of_compactions_follows_the_cores_the_memory_and_the_free_space)
{
    const uint64_t GB = 1ULL << 30, OUTPUT = 24ULL * (32 << 20); /* Of one compaction. */

    options_init(&options);
    options.instances = 1;
    options.memory_bytes = 64 * GB;
    ck_assert_uint_eq(datadir_count_compactions(&options, 1, UINT64_MAX), 1);
    ck_assert_uint_eq(datadir_count_compactions(&options, 3, UINT64_MAX), 1);
    ck_assert_uint_eq(datadir_count_compactions(&options, 32, UINT64_MAX), 16);
    ck_assert_uint_eq(datadir_count_compactions(&options, 32, 32 * OUTPUT), 16);
    ck_assert_uint_eq(datadir_count_compactions(&options, 32, 32 * OUTPUT - 1), 15);
    ck_assert_uint_eq(datadir_count_compactions(&options, 32, 0), 1);
    options.instances = 4;
    ck_assert_uint_eq(datadir_count_compactions(&options, 32, 32 * OUTPUT), 4);
    options.memory_bytes = 4 * GB;
    ck_assert_uint_eq(datadir_count_compactions(&options, 32, UINT64_MAX), 8);
    options.memory_bytes--;
    ck_assert_uint_eq(datadir_count_compactions(&options, 32, UINT64_MAX), 7);
}

/* Without the log line, an operator who deletes keys would not know why no space is freed. */
TEST(pausing_and_resuming_compaction_for_disk_space_is_logged)
{
    char path[128], text[2048] = "";

    begin("MANIFEST-000001\n");
    log_output_flush();
    close(log_fd);
    (void)snprintf(path, sizeof(path), "%s/log", directory);
    log_fd = open(path, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    log_output_redirect(log_fd);
    options.disk_reserve_bytes = UINT64_MAX / 2;
    ck_assert(datadir_open(&datadir, &log_out, &options));
    static uint64_t shrinkage[STORAGE_RANGES_COUNT];
    datadir_tick(&datadir, 0, shrinkage);
    ck_assert(datadir.is_low_on_space);
    datadir_tick(&datadir, UINT64_MAX, shrinkage);
    ck_assert(!datadir.is_low_on_space);
    datadir_quiesce(&datadir);
    storage_close(datadir.storage);
    commit_marker_close(&datadir.file);
    commit_shm_close(datadir.shm);
    log_tick(&log_out, true /* all */);
    ck_assert_int_gt(pread(log_fd, text, sizeof(text) - 1, 0), 0);
    const char *output = strstr(text, "frees no space until ");
    ck_assert_msg(output != NULL && strstr(output, "compaction has resumed") != NULL, "%s", text);
    end();
}

TEST(blob_files_are_written_once_the_disk_is_known_to_have_space)
{
    static uint64_t shrinkage[STORAGE_RANGES_COUNT];
    static const uint8_t value[ROCKS_BLOB_SIZE_MIN];

    begin("MANIFEST-000001\n");
    ck_assert(datadir_open(&datadir, &log_out, &options));
    for (unsigned has_space = 0; has_space <= 1; has_space++) {
        storage_put(datadir.storage, STORAGE_DATA, BYTES_LITERAL("key"),
                    (struct bytes){value, sizeof(value)});
        ck_assert_int_eq(storage_commit(datadir.storage), OK);
        if (has_space) {
            datadir_tick(&datadir, UINT64_MAX, shrinkage);
        }
        ck_assert_int_eq(rocks_flush(datadir.storage), OK);
        ck_assert_uint_eq(rocks_blobs_totals(rocks_db_of(datadir.storage)).files_count, has_space);
    }
    datadir_quiesce(&datadir);
    storage_close(datadir.storage);
    datadir_close(&datadir);
    end();
}

static void tick(void)
{
    static uint64_t shrinkage[STORAGE_RANGES_COUNT];

    datadir_tick(&datadir, UINT64_MAX, shrinkage);
    uv_sleep(1);
}

/* Let the filters outgrow the cache, and wait until the store is reopened and rewritten. */
static void outgrow_filters(bool during_compact)
{
    struct storage_stats stats;
    char text[4096] = "";
    int ends[2];

    begin("MANIFEST-000001\n");
    ck_assert_int_eq(pipe2(ends, O_NONBLOCK | O_CLOEXEC), 0);
    log_output_flush();
    close(log_fd);
    log_fd = ends[1];
    log_output_redirect(log_fd);
    options.cache_bytes = 64 << 10;
    ck_assert(datadir_open(&datadir, &log_out, &options));
    if (during_compact) {
        compactor_request(&datadir.compactor);
    }
    for (uint32_t i = 0; i < 50000; i++) {
        uint8_t key[4];
        be32_set(key, i);
        storage_put(datadir.storage, STORAGE_DATA, (struct bytes){key, sizeof(key)}, bytes_of("v"));
    }
    ck_assert_int_eq(storage_commit(datadir.storage), OK);
    ck_assert_int_eq(rocks_flush(datadir.storage), OK);
    storage_stats(datadir.storage, &stats);
    ck_assert_uint_gt(stats.cache_bytes, options.cache_bytes);
    while (rocks_needs_reopen(datadir.storage) || rocks_needs_rewrite(datadir.storage)) {
        tick();
    }
    log_output_flush();
    ck_assert_int_gt(read(ends[0], text, sizeof(text) - 1), 0);
    close(ends[0]);
    ck_assert_ptr_nonnull(strstr(text, "to reopen its store"));
    ck_assert_ptr_nonnull(strstr(text, "rewriting the table files"));
    ck_assert_int_eq(datadir.compactor.report.state == COMPACTION_DONE, during_compact);
    storage_stats(datadir.storage, &stats);
    ck_assert_uint_lt(stats.cache_bytes, options.cache_bytes);
    datadir_quiesce(&datadir);
    storage_close(datadir.storage);
    datadir_close(&datadir);
    end();
}

TEST(a_store_that_outgrows_its_filters_is_reopened_and_rewritten)
{
    outgrow_filters(false);
    outgrow_filters(true);
}

enum { PROOF = 77 };

/* Leave an open store, and one that was set aside with `proof`. */
static void begin_with_old_store(uint64_t proof)
{
    begin("MANIFEST-000005\n");
    datadir = (struct datadir){.log = &log_out, .options = &options};
    ck_assert(datadir_set_aside(&datadir, "a test", proof));
    open_and_close();
}

static struct old_stores review(uint64_t free_bytes, uint64_t digest)
{
    return datadir_review_old_stores(
        &datadir, (struct datadir_review){.free_bytes = free_bytes, .digest = digest});
}

TEST(an_old_store_is_deleted_only_for_its_space_and_while_its_proof_holds)
{
    begin_with_old_store(PROOF);
    ck_assert_uint_eq(review(UINT64_MAX, PROOF).count, 1);
    ck_assert_uint_eq(review(0, 0).count, 1);
    ck_assert_uint_eq(review(0, PROOF + 1).count, 1);
    ck_assert(!review(0, 0).is_deleting);
    struct old_stores stores = review(0, PROOF);
    ck_assert(stores.count == 0 && stores.is_deleting);
    while (review(0, 0).is_deleting) {
        datadir_continue_deletion(&datadir);
    }
    end();
}

TEST(an_old_store_without_a_proof_outlasts_the_next_one)
{
    begin_with_old_store(0);
    struct old_stores before = review(0, 0);
    ck_assert(datadir_set_aside(&datadir, "a test", PROOF));
    ck_assert_uint_eq(review(0, 0).count, 2);
    struct old_stores after = review(0, PROOF);
    ck_assert(after.count == 1 && after.is_deleting);
    ck_assert_str_eq(after.first, before.first);
    end();
}

TEST(damage_on_another_replica_voids_a_proof_for_good)
{
    const struct datadir_review damaged = {.digest = PROOF, .sees_damage = true};

    begin_with_old_store(PROOF);
    ck_assert_uint_eq(datadir_review_old_stores(&datadir, damaged).count, 1);
    ck_assert_uint_eq(review(0, PROOF).count, 1);
    end();
}

/* The node has crashed before the renaming, and the store cannot be opened at the next start. */
TEST(a_start_removes_the_proof_of_a_store_that_is_still_in_place)
{
    char from[160], to[160];

    begin_with_old_store(PROOF);
    (void)snprintf(from, sizeof(from), "%s/%s/proof", directory, review(0, 0).first);
    (void)snprintf(to, sizeof(to), "%s/store/proof", directory);
    ck_assert_int_eq(rename(from, to), 0);
    write_file("store/CURRENT", "MANIFEST-999999");
    (void)snprintf(options.join, sizeof(options.join), "peer:1");
    open_and_close();
    struct old_stores stores = review(0, PROOF);
    ck_assert(stores.count == 2 && !stores.is_deleting);
    end();
}

UNIT_MAIN(an_old_store_is_deleted_only_for_its_space_and_while_its_proof_holds,
          an_old_store_without_a_proof_outlasts_the_next_one,
          damage_on_another_replica_voids_a_proof_for_good,
          a_start_removes_the_proof_of_a_store_that_is_still_in_place,
          a_store_that_outgrows_its_filters_is_reopened_and_rewritten,
          a_store_that_was_never_open_is_replaced,
          a_store_that_may_have_been_written_is_not_replaced,
          an_opened_store_no_longer_uses_the_first_manifest,
          a_store_of_another_format_does_not_open,
          blob_files_are_written_once_the_disk_is_known_to_have_space,
          the_number_of_compactions_follows_the_cores_the_memory_and_the_free_space,
          pausing_and_resuming_compaction_for_disk_space_is_logged)
