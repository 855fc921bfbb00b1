/* tests/unit/node/io/test_commit_shm.c - the last commit in shared memory. */
#include "node/io/commit_shm.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/lib/unit.h"

static char directory[64];
static struct last_commit found;

static void begin(void)
{
    memcpy(directory, "/tmp/ringfort-witness-XXXXXX", 29);
    ck_assert_ptr_nonnull(mkdtemp(directory));
    /* A killed test may have left a page for an earlier directory with the same inode. */
    commit_shm_close(commit_shm_open(directory, &found));
}

TEST(the_page_survives_a_kill_but_not_a_graceful_stop)
{
    begin();
    pid_t child = fork();
    if (child == 0) {
        struct commit_shm *page = commit_shm_open(directory, &found);
        commit_shm_note_closed(page, (struct commit_id){6, 60});
        commit_shm_note_closed(page, (struct commit_id){7, 70});
        commit_shm_note_written(page, (struct commit_id){6, 60});
        _exit(page != NULL && found.closed.commit == 0 ? 0 : 1);
    }
    int status;
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert_int_eq(status, 0);
    struct commit_shm *page = commit_shm_open(directory, &found);
    ck_assert_uint_eq(found.closed.commit, 7);
    ck_assert_uint_eq(found.closed.hash, 70);
    ck_assert_uint_eq(found.written.commit, 6);
    ck_assert_uint_eq(found.written.hash, 60);
    commit_shm_close(page);
    page = commit_shm_open(directory, &found);
    ck_assert_uint_eq(found.closed.commit, 0);
    commit_shm_close(page);
    ck_assert_int_eq(rmdir(directory), 0);
}

/* Version 2.2 stores only the first two numbers, after it has written the commit. */
TEST(the_commit_that_version_2_2_has_noted_counts_as_written)
{
    const uint64_t noted[] = {9, 90};
    struct stat status;
    char name[64];

    begin();
    struct commit_shm *earlier = commit_shm_open(directory, &found);
    commit_shm_note_closed(earlier, (struct commit_id){7, 70});
    commit_shm_note_written(earlier, (struct commit_id){6, 60});
    ck_assert_int_eq(stat(directory, &status), 0);
    (void)snprintf(name, sizeof(name), "/ringfort-%llx-%llx", (unsigned long long)status.st_dev,
                   (unsigned long long)status.st_ino);
    int fd = shm_open(name, O_RDWR, 0);
    ck_assert_int_eq(write(fd, noted, sizeof(noted)), sizeof(noted));
    close(fd);
    commit_shm_close(commit_shm_open(directory, &found));
    ck_assert_uint_eq(found.written.commit, 9);
    ck_assert_uint_eq(found.written.hash, 90);
    commit_shm_close(earlier);
    ck_assert_int_eq(rmdir(directory), 0);
}

TEST(a_missing_directory_yields_no_page)
{
    ck_assert_ptr_null(commit_shm_open("/nowhere/at/all", &found));
    commit_shm_note_closed(NULL, (struct commit_id){1, 1});
    commit_shm_note_written(NULL, (struct commit_id){1, 1});
    commit_shm_close(NULL);
}

UNIT_MAIN(the_page_survives_a_kill_but_not_a_graceful_stop,
          the_commit_that_version_2_2_has_noted_counts_as_written,
          a_missing_directory_yields_no_page)
