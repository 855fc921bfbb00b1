/* tests/unit/node/io/test_commit_shm.c - the last commit in shared memory. */
#include "node/io/commit_shm.h"

#include <stdlib.h>
#include <string.h>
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
        commit_shm_write(page, 6, 60);
        commit_shm_write(page, 7, 70);
        _exit(page != NULL && found.commit == 0 ? 0 : 1);
    }
    int status;
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert_int_eq(status, 0);
    struct commit_shm *page = commit_shm_open(directory, &found);
    ck_assert_uint_eq(found.commit, 7);
    ck_assert_uint_eq(found.hash, 70);
    commit_shm_close(page);
    page = commit_shm_open(directory, &found);
    ck_assert_uint_eq(found.commit, 0);
    commit_shm_close(page);
    ck_assert_int_eq(rmdir(directory), 0);
}

TEST(a_missing_directory_yields_no_page)
{
    ck_assert_ptr_null(commit_shm_open("/nowhere/at/all", &found));
    commit_shm_write(NULL, 1, 1);
    commit_shm_close(NULL);
}

UNIT_MAIN(the_page_survives_a_kill_but_not_a_graceful_stop, a_missing_directory_yields_no_page)
