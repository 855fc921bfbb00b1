/* tests/unit/node/io/test_commit_marker.c - the commit marker file after torn and lost writes. */
#include "node/io/commit_marker.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/lib/unit.h"

static char directory[64];
static struct commit_marker_file file;
static struct commit_marker found;
static bool is_found;
static unsigned syncs_count;

int fdatasync(int fd)
{
    syncs_count++;
    return fsync(fd);
}

static void begin(void)
{
    memcpy(directory, "/tmp/ringfort-marker-XXXXXX", 28);
    ck_assert_ptr_nonnull(mkdtemp(directory));
}

static void end(void)
{
    char path[128];

    commit_marker_close(&file);
    (void)snprintf(path, sizeof(path), "%s/commit-marker", directory);
    ck_assert_int_eq(unlink(path), 0);
    ck_assert_int_eq(rmdir(directory), 0);
}

static void reopen(void)
{
    commit_marker_close(&file);
    ck_assert_int_eq(commit_marker_open(&file, directory, &found, &is_found), 0);
}

static void write_commit(uint64_t commit, bool sync)
{
    const struct commit_marker commit_marker = {
        .name = "n1", .epoch = 2, .commit = commit, .hash = ~commit};

    ck_assert_int_eq(commit_marker_write(&file, &commit_marker), 0);
    if (sync) {
        ck_assert_int_eq(commit_marker_sync(&file, commit), 0);
    }
}

static void spoil(unsigned slot)
{
    uint8_t byte;
    off_t at = (off_t)slot * COMMIT_MARKER_SLOT_SIZE + 50;

    ck_assert_int_eq(pread(file.fd, &byte, 1, at), 1);
    byte ^= 4;
    ck_assert_int_eq(pwrite(file.fd, &byte, 1, at), 1);
}

TEST(the_last_write_is_found_again)
{
    begin();
    reopen();
    ck_assert(!is_found);
    ck_assert(file.is_new);
    for (uint64_t commit = 1; commit <= 9; commit++) {
        write_commit(commit, commit % 3 == 0);
        reopen();
        ck_assert(is_found);
        ck_assert(file.is_new); /* Its creator may have been killed before syncing it. */
        ck_assert_uint_eq(found.commit, commit);
        ck_assert_uint_eq(found.hash, ~commit);
        ck_assert_uint_eq(found.epoch, 2);
        ck_assert_str_eq(found.name, "n1");
    }
    end();
}

TEST(the_synced_slot_is_never_overwritten)
{
    begin();
    reopen();
    write_commit(1, true);
    unsigned synced = 1 - file.slot;
    for (uint64_t commit = 2; commit < 20; commit++) {
        write_commit(commit, false);
        ck_assert_uint_eq(file.slot, 1 - synced);
    }
    spoil(1 - synced); /* Simulate a power failure during the last write. */
    reopen();
    ck_assert(is_found);
    ck_assert_uint_eq(found.commit, 1);
    end();
}

TEST(a_slot_that_a_killed_process_has_left_is_synced_before_the_other_is_written)
{
    begin();
    reopen();
    write_commit(1, true);
    write_commit(2, false);
    syncs_count = 0;
    reopen();
    ck_assert_uint_eq(found.commit, 2);
    ck_assert_uint_eq(syncs_count, 1);
    end();
}

TEST(two_corrupt_slots_yield_no_marker)
{
    begin();
    reopen();
    write_commit(1, true);
    write_commit(2, true);
    spoil(0);
    spoil(1);
    reopen();
    ck_assert(!is_found);
    write_commit(3, true);
    reopen();
    ck_assert(is_found);
    ck_assert_uint_eq(found.commit, 3);
    end();
}

TEST(all_fields_round_trip_and_any_changed_byte_is_detected)
{
    struct commit_marker commit_marker = {.bootstrapped = true,
                                          .epoch = 7,
                                          .boot = 8,
                                          .commit = 9,
                                          .hash = 10},
                         out;
    uint8_t slot[COMMIT_MARKER_SLOT_SIZE];
    uint64_t serial = 0;

    memset(commit_marker.name, 'x', sizeof(commit_marker.name) - 1);
    memset(commit_marker.node_id, 1, 16);
    memset(commit_marker.cluster_id, 2, 16);
    memset(commit_marker.boot_id, 3, 16);
    commit_marker_encode(&commit_marker, 11, slot);
    ck_assert_int_eq(commit_marker_decode(slot, &out, &serial), OK);
    ck_assert_uint_eq(serial, 11);
    ck_assert_int_eq(memcmp(&out, &commit_marker, sizeof(out)), 0);
    for (size_t i = 0; i < sizeof(slot); i++) {
        slot[i] ^= 1;
        ck_assert_int_ne(commit_marker_decode(slot, &out, &serial), OK);
        slot[i] ^= 1;
    }
}

UNIT_MAIN(the_last_write_is_found_again, the_synced_slot_is_never_overwritten,
          a_slot_that_a_killed_process_has_left_is_synced_before_the_other_is_written,
          two_corrupt_slots_yield_no_marker, all_fields_round_trip_and_any_changed_byte_is_detected)
