/* tests/unit/storage/test_file.c - no file is written through a name that another user may have
 * planted. Only root can give a link away, so the cases with another owner need root. */
#include "storage/file.h"

#include "storage/directory.h"
#include "tests/lib/unit.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

enum { NOBODY = 65534 };

static char root[PATH_MAX];

static void put(const char *path, bool appends, const char *text)
{
    int fd = file_create(path, appends);

    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(file_write_all(fd, bytes_of(text)), 0);
    ck_assert_int_eq(close(fd), 0);
}

static void expect_contents(const char *path, const char *expected)
{
    char text[64] = "";
    int fd = open(path, O_RDONLY);

    ck_assert_int_ge(fd, 0);
    ck_assert_int_ge(read(fd, text, sizeof(text) - 1), 0);
    ck_assert_int_eq(close(fd), 0);
    ck_assert_str_eq(text, expected);
}

static void begin(void)
{
    ck_assert_int_gt(snprintf(root, sizeof(root), "/tmp/ringfort-file-XXXXXX"), 0);
    ck_assert_ptr_nonnull(mkdtemp(root));
    ck_assert_int_eq(chdir(root), 0);
    put("precious", false /* appends */, "intact");
}

static void end(void)
{
    expect_contents("precious", "intact");
    ck_assert_int_eq(chdir("/"), 0);
    ck_assert_int_eq(directory_remove(root), 0);
}

TEST(a_link_at_the_name_is_replaced)
{
    begin();
    for (int i = 0; i < 4; i++) {
        struct stat status;
        ck_assert_int_eq(i < 2 ? symlink("precious", "out") : link("precious", "out"), 0);
        put("out", i % 2 == 1, "new");
        expect_contents("out", "new");
        ck_assert(lstat("out", &status) == 0 && (status.st_mode & 07777) == 0600);
        ck_assert_int_eq(unlink("out"), 0);
    }
    ck_assert(symlink("precious", "out") == 0 && symlink("precious", "out.new") == 0);
    ck_assert_int_eq(file_replace("out", BYTES_LITERAL("replaced")), 0);
    expect_contents("out", "replaced");
    end();
}

TEST(only_a_file_of_this_user_is_continued)
{
    begin();
    put("log", true /* appends */, "a");
    put("log", true /* appends */, "b");
    expect_contents("log", "ab");
    put("log", false /* appends */, "c");
    expect_contents("log", "c");
    struct stat status;
    ck_assert_int_eq(chmod("log", 0644), 0);
    put("log", false /* appends */, "c");
    ck_assert(stat("log", &status) == 0 && (status.st_mode & 07777) == 0600);
    if (geteuid() == 0 && chown("log", NOBODY, NOBODY) == 0) {
        put("log", true /* appends */, "d");
        expect_contents("log", "d");
    }
    end();
}

TEST(a_path_follows_only_the_links_of_this_user)
{
    begin();
    int directory = file_open_directory("a//b/", true /* creates */);
    ck_assert(directory >= 0 && close(directory) == 0);
    ck_assert(symlink("a/b", "near") == 0 && symlink(root, "far") == 0);
    put("far/near/../b/out", false /* appends */, "x");
    expect_contents("a/b/out", "x");
    ck_assert(file_create("missing/out", false /* appends */) < 0 && errno == ENOENT);
    ck_assert(file_create("precious/out", false /* appends */) < 0 && errno == ENOTDIR);
    ck_assert_int_eq(symlink("loop", "loop"), 0);
    ck_assert(file_create("loop/out", false /* appends */) < 0 && errno == ELOOP);
    if (geteuid() == 0 && lchown("far", NOBODY, NOBODY) == 0) {
        ck_assert(file_create("far/precious", false /* appends */) < 0 && errno == ELOOP);
    }
    end();
}

TEST(a_descriptor_can_be_named_as_the_output)
{
    char path[32], text[2] = "";
    int ends[2];

    ck_assert_int_eq(pipe(ends), 0);
    ck_assert_int_gt(snprintf(path, sizeof(path), "/proc/self/fd/%d", ends[1]), 0);
    put(path, false /* appends */, "x");
    ck_assert(read(ends[0], text, 1) == 1 && text[0] == 'x');
    ck_assert(close(ends[0]) == 0 && close(ends[1]) == 0);
}

TEST(a_device_and_a_link_of_this_user_to_one_are_kept)
{
    struct stat status;

    begin();
    ck_assert_int_eq(symlink("/dev/null", "link"), 0);
    put("link", false /* appends */, "x");
    ck_assert(lstat("link", &status) == 0 && S_ISLNK(status.st_mode));
    if (geteuid() == 0 && lchown("link", NOBODY, NOBODY) == 0) {
        put("link", false /* appends */, "x");
        expect_contents("link", "x");
    }
    if (stat("/dev/null", &status) == 0 && mknod("null", S_IFCHR | 0666, status.st_rdev) == 0) {
        int fd = file_create("null", false /* appends */); /* The mount may forbid devices. */
        ck_assert(fd < 0 || close(fd) == 0);
        ck_assert(lstat("null", &status) == 0 && S_ISCHR(status.st_mode));
    }
    end();
}

TEST(a_file_of_this_user_that_cannot_be_replaced_is_emptied_and_made_private)
{
    struct stat status;

    begin();
    put("out", false /* appends */, "older");
    ck_assert(chmod("out", 0644) == 0 && chmod(".", 0555) == 0);
    bool has_changed_user = geteuid() == 0 && chown("out", NOBODY, NOBODY) == 0;
    ck_assert(!has_changed_user || seteuid(NOBODY) == 0);
    put("out", false /* appends */, "new");
    ck_assert(!has_changed_user || seteuid(0) == 0);
    ck_assert_int_eq(chmod(".", 0700), 0);
    expect_contents("out", "new");
    ck_assert(stat("out", &status) == 0 && (status.st_mode & 07777) == 0600);
    end();
}

TEST(a_draft_that_fails_leaves_the_old_file_and_nothing_else)
{
    struct file_draft draft;

    begin();
    ck_assert_int_eq(file_draft_begin(&draft, AT_FDCWD, "precious", ".tmp"), 0);
    ck_assert_int_eq(file_write_all(draft.fd, BYTES_LITERAL("half")), 0);
    ck_assert_int_eq(file_draft_end(&draft, ENOSPC, true /* syncs */), ENOSPC);
    ck_assert_int_ne(access("precious.tmp", F_OK), 0);
    end();
}

UNIT_MAIN(a_link_at_the_name_is_replaced, only_a_file_of_this_user_is_continued,
          a_path_follows_only_the_links_of_this_user, a_descriptor_can_be_named_as_the_output,
          a_device_and_a_link_of_this_user_to_one_are_kept,
          a_file_of_this_user_that_cannot_be_replaced_is_emptied_and_made_private,
          a_draft_that_fails_leaves_the_old_file_and_nothing_else)
