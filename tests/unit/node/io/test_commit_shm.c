/* tests/unit/node/io/test_commit_shm.c - the note of the last commit: found by the next process
 * only. */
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
    /* Who was killed may have left one for a directory that is gone, and whose inode this one has.
     */
    witness_close(witness_open(directory, &found));
}

TEST(a_killed_process_leaves_its_note_and_an_orderly_stop_none)
{
    begin();
    pid_t child = fork();
    if (child == 0) {
        struct witness_page *page = witness_open(directory, &found);
        witness_note(page, 6, 60);
        witness_note(page, 7, 70);
        _exit(page != NULL && found.commit == 0 ? 0 : 1);
    }
    int status;
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert_int_eq(status, 0);
    struct witness_page *page = witness_open(directory, &found);
    ck_assert_uint_eq(found.commit, 7);
    ck_assert_uint_eq(found.hash, 70);
    witness_close(page);
    page = witness_open(directory, &found);
    ck_assert_uint_eq(found.commit, 0);
    witness_close(page);
    ck_assert_int_eq(rmdir(directory), 0);
}

TEST(without_a_directory_there_is_no_note_and_nothing_happens)
{
    ck_assert_ptr_null(witness_open("/nowhere/at/all", &found));
    witness_note(NULL, 1, 1);
    witness_close(NULL);
}

UNIT_MAIN(a_killed_process_leaves_its_note_and_an_orderly_stop_none,
          without_a_directory_there_is_no_note_and_nothing_happens)
