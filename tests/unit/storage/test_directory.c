/* Directories that are made with their names. That the names survive a power failure is shown by
 * tests/crash, which drops every name that was not synced. */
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

TEST(all_that_is_missing_is_made_for_the_owner_only)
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

TEST(what_is_there_is_left_as_it_is)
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

TEST(a_file_is_no_directory)
{
    begin();
    make_file("file");
    ck_assert_int_eq(directory_make(below("file")), ENOTDIR);
    ck_assert_int_eq(directory_make(below("file/a")), ENOTDIR);
    end();
}
END_TEST

TEST(a_path_that_the_system_has_no_room_for_is_refused)
{
    char longest[PATH_MAX + 1];
    begin();
    memset(longest, 'a', sizeof(longest));
    longest[PATH_MAX] = '\0';
    ck_assert_int_eq(directory_make(longest), ENAMETOOLONG);
    longest[PATH_MAX - 1] = '\0';
    ck_assert_int_eq(directory_make(longest), ENAMETOOLONG); /* Longer than a name may be. */
    ck_assert_int_eq(directory_make(""), ENOENT);
    ck_assert_int_eq(directory_sync_parent(below("none/at/all")), ENOENT);
    end();
}
END_TEST

UNIT_MAIN(all_that_is_missing_is_made_for_the_owner_only, what_is_there_is_left_as_it_is,
          a_file_is_no_directory, a_path_that_the_system_has_no_room_for_is_refused)
