/* tests/unit/storage/test_directory.c - directory creation. tests/crash checks that the entries
 * survive a power failure. */
#include "storage/directory.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/lib/unit.h"

static char root[] = "/tmp/ringfort-directory-XXXXXX";
static char path[2 * PATH_MAX];

static const char *below(const char *name)
{
    snprintf(path, sizeof(path), "%s/%s", root, name);
    return path;
}

static void begin(void)
{
    snprintf(root, sizeof(root), "/tmp/ringfort-directory-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(root));
}

static void end(void)
{
    static const char *const LEFT[] = {"a/b/c", "a/b", "a", "file"};
    for (size_t i = 0; i < ARRAY_COUNT(LEFT); i++) {
        (void)remove(below(LEFT[i]));
    }
    ck_assert_int_eq(rmdir(root), 0);
}

static void make_file(const char *name)
{
    FILE *file = fopen(below(name), "w");
    ck_assert_ptr_nonnull(file);
    ck_assert_int_eq(fclose(file), 0);
}

TEST(missing_directories_are_created_with_mode_0700)
{
    struct stat status;
    begin();
    ck_assert_int_eq(directory_make(below("a/b/c")), 0);
    ck_assert_int_eq(stat(below("a/b/c"), &status), 0);
    ck_assert_uint_eq(status.st_mode & 0777, 0700);
    ck_assert_int_eq(stat(below("a"), &status), 0);
    ck_assert_uint_eq(status.st_mode & 0777, 0700);
    end();
}
END_TEST

TEST(an_existing_directory_is_unchanged)
{
    struct stat status;
    begin();
    ck_assert_int_eq(mkdir(below("a"), 0700), 0);
    ck_assert_int_eq(chmod(below("a"), 0755), 0);
    ck_assert_int_eq(directory_make(below("a")), 0);
    ck_assert_int_eq(directory_make(below("a//b/")), 0);
    ck_assert_int_eq(stat(below("a"), &status), 0);
    ck_assert_uint_eq(status.st_mode & 0777, 0755);
    end();
}
END_TEST

TEST(a_file_in_the_path_is_rejected)
{
    begin();
    make_file("file");
    ck_assert_int_eq(directory_make(below("file")), ENOTDIR);
    ck_assert_int_eq(directory_make(below("file/a")), ENOTDIR);
    end();
}
END_TEST

TEST(an_overlong_path_is_rejected)
{
    char longest[PATH_MAX + 1];
    begin();
    memset(longest, 'a', sizeof(longest));
    longest[PATH_MAX] = '\0';
    ck_assert_int_eq(directory_make(longest), ENAMETOOLONG);
    longest[PATH_MAX - 1] = '\0';
    ck_assert_int_eq(directory_make(longest), ENAMETOOLONG); /* Longer than NAME_MAX. */
    ck_assert_int_eq(directory_make(""), ENOENT);
    ck_assert_int_eq(directory_sync_parent(below("none/at/all")), ENOENT);
    end();
}
END_TEST

UNIT_MAIN(missing_directories_are_created_with_mode_0700, an_existing_directory_is_unchanged,
          a_file_in_the_path_is_rejected, an_overlong_path_is_rejected)
