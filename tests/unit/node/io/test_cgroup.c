/* tests/unit/node/io/test_cgroup.c - the limits of control groups, in a tree of ordinary files. */
#include "node/io/cgroup.h"

#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "tests/lib/unit.h"

static char root[] = "/tmp/ringfort-test-XXXXXX";

static void put(const char *name, const char *text)
{
    char path[256];

    (void)snprintf(path, sizeof(path), "%s/%s", root, name);
    for (char *at = strchr(path + strlen(root) + 1, '/'); at != NULL; at = strchr(at + 1, '/')) {
        *at = '\0';
        (void)mkdir(path, 0700);
        *at = '/';
    }
    FILE *file = fopen(path, "we");
    ck_assert_ptr_nonnull(file);
    ck_assert_int_ge(fputs(text, file), 0);
    ck_assert_int_eq(fclose(file), 0);
}

static int remove_entry(const char *path, const struct stat *status, int type, struct FTW *place)
{
    (void)status;
    (void)type;
    (void)place;
    return remove(path);
}

static void check_limits(uint64_t cores, uint64_t memory_bytes)
{
    ck_assert_uint_eq(cgroup_cores(root), cores);
    ck_assert_uint_eq(cgroup_memory_bytes(root), memory_bytes);
}

TEST(the_lowest_limit_of_a_group_and_its_ancestors_counts)
{
    ck_assert_ptr_nonnull(mkdtemp(root));
    check_limits(UINT64_MAX, UINT64_MAX);
    put("proc/self/cgroup", "0::/slice/unit\n");
    put("sys/fs/cgroup/slice/unit/cpu.max", "max 100000\n");
    put("sys/fs/cgroup/slice/unit/memory.max", "max\n");
    check_limits(UINT64_MAX, UINT64_MAX);
    put("sys/fs/cgroup/slice/unit/cpu.max", "450000 100000\n");
    put("sys/fs/cgroup/slice/unit/memory.max", "9000\n");
    check_limits(4, 9000);
    put("sys/fs/cgroup/slice/cpu.max", "5000 10000\n");
    put("sys/fs/cgroup/slice/memory.high", "8000\n");
    check_limits(1, 8000);

    /* A container with version 1 sees the host's path, and has its own group at the top. */
    put("proc/self/cgroup", "5:cpuset:/other\n4:memory:/docker/1\n3:cpuacct,cpu:/docker/1\n");
    put("sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000\n");
    put("sys/fs/cgroup/cpu/cpu.cfs_quota_us", "-1\n");
    check_limits(UINT64_MAX, UINT64_MAX);
    put("sys/fs/cgroup/cpu/cpu.cfs_quota_us", "200000\n");
    put("sys/fs/cgroup/memory/memory.limit_in_bytes", "7000\n");
    check_limits(2, 7000);
    ck_assert_int_eq(nftw(root, remove_entry, 8, FTW_DEPTH | FTW_PHYS), 0);
}

UNIT_MAIN(the_lowest_limit_of_a_group_and_its_ancestors_counts)
