#include "node/io/cgroup.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { PATH_SIZE = 4200 };

/* Return the limit of the one group in `directory`. */
typedef uint64_t limit_reader(const char *directory);

/* Return the first or the second number in a file, or UINT64_MAX if there is none, as for "max" and
 * for -1. */
static uint64_t number_in(const char *directory, const char *name, bool is_second)
{
    char path[PATH_SIZE + 64], text[64] = "";

    (void)snprintf(path, sizeof(path), "%s/%s", directory, name);
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return UINT64_MAX;
    }
    bool is_read = fgets(text, sizeof(text), file) != NULL;
    (void)fclose(file);
    const char *word = is_second ? text + strcspn(text, " ") : text;
    char *end = NULL;
    uint64_t number = strtoull(word, &end, 10);
    return is_read && end != word ? number : UINT64_MAX;
}

static uint64_t memory_v1(const char *directory)
{
    return number_in(directory, "memory.limit_in_bytes", false);
}

static uint64_t memory_v2(const char *directory)
{
    uint64_t max = number_in(directory, "memory.max", false);
    uint64_t high = number_in(directory, "memory.high", false);

    return MIN(max, high);
}

static uint64_t cores_of(uint64_t quota, uint64_t period)
{
    return quota == UINT64_MAX || period == UINT64_MAX || period == 0
               ? UINT64_MAX
               : MAX(quota / period, (uint64_t)1);
}

static uint64_t cores_v1(const char *directory)
{
    return cores_of(number_in(directory, "cpu.cfs_quota_us", false),
                    number_in(directory, "cpu.cfs_period_us", false));
}

static uint64_t cores_v2(const char *directory)
{
    return cores_of(number_in(directory, "cpu.max", false), number_in(directory, "cpu.max", true));
}

/* Return the lowest limit of a group and its ancestors. Inside a container, the path may be the
 * host's; then only the top directory exists, and it is the container's group. */
static uint64_t group_limit(const char *root, const char *controller, const char *group,
                            limit_reader *read_limit)
{
    char directory[PATH_SIZE];
    uint64_t least = UINT64_MAX;

    (void)snprintf(directory, sizeof(directory), "%s/sys/fs/cgroup%s%s", root,
                   controller[0] == '\0' ? "" : "/", controller);
    size_t top_size = strlen(directory);
    (void)snprintf(directory + top_size, sizeof(directory) - top_size, "%s", group);
    while (strlen(directory) >= top_size) {
        uint64_t limit = read_limit(directory);
        least = MIN(least, limit);
        *strrchr(directory, '/') = '\0';
    }
    return least;
}

static bool has_controller(char *list, const char *controller)
{
    while (list != NULL) {
        if (strcmp(strsep(&list, ","), controller) == 0) {
            return true;
        }
    }
    return false;
}

/* /proc/self/cgroup has lines such as "3:cpu,cpuacct:/group" (version 1) and "0::/group" (2). */
static uint64_t lowest_limit(const char *root, const char *controller, limit_reader *read_v1,
                             limit_reader *read_v2)
{
    char line[PATH_SIZE];
    uint64_t least = UINT64_MAX;

    (void)snprintf(line, sizeof(line), "%s/proc/self/cgroup", root);
    FILE *file = fopen(line, "re");
    if (file == NULL) {
        return least;
    }
    while (fgets(line, sizeof(line), file) != NULL) {
        char *group = line;
        uint64_t limit = UINT64_MAX;
        line[strcspn(line, "\n")] = '\0';
        (void)strsep(&group, ":");
        char *controllers = strsep(&group, ":");
        if (group != NULL && controllers[0] == '\0') {
            limit = group_limit(root, "", group, read_v2);
        } else if (group != NULL && has_controller(controllers, controller)) {
            limit = group_limit(root, controller, group, read_v1);
        }
        least = MIN(least, limit);
    }
    (void)fclose(file);
    return least;
}

uint64_t cgroup_memory_bytes(const char *root)
{
    return lowest_limit(root, "memory", memory_v1, memory_v2);
}

uint64_t cgroup_cores(const char *root)
{
    return lowest_limit(root, "cpu", cores_v1, cores_v2);
}
