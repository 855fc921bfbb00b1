/* node/io/memory_budget.c - how much memory this process may take, and what follows from that. */
#include "node/io/memory_budget.h"
#include "node/io/ballast.h"
#include "node/io/process.h"

#include <malloc.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

enum {
    MEGABYTE = 1024 * 1024,
    PATH_SIZE = 4200, /* Of a control group. */
    /* Parts of the memory. The store takes up to seven of its buffers. */
    CACHE_PART = 8,
    WRITE_BUFFER_PART = 64,
    CLIENTS_PART = 4,
    OUTPUT_PART = 4, /* Of one connection; and large values that commands want in one piece. */
    PEER_QUEUE_PART = 16,
    RUNNING_BYTES = MEGABYTE, /* For each operation: its value has up to large-value-bytes. */
    KEPT_PART = 16,           /* What is free and may stay with the allocator, */
    KEPT_MAX = 64 * MEGABYTE, /* but no more than this. */
    LOOK_NS = 900000000,
    IDLE_US = 100000, /* Of processor time in a second. */
};

/* The number in a file; UINT64_MAX where there is none, as for "max". */
static uint64_t number_in(const char *directory, const char *name)
{
    char path[PATH_SIZE + 64];
    unsigned long long number;

    (void)snprintf(path, sizeof(path), "%s/%s", directory, name);
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return UINT64_MAX;
    }
    bool is_number = fscanf(file, "%llu", &number) == 1;
    fclose(file);
    return is_number ? number : UINT64_MAX;
}

/* The least limit of a control group and those above it. In a container its path may be the host's,
 * and only the topmost directory be there: that is the container's own then. */
static uint64_t group_limit(const char *root, const char *group, const char *name)
{
    char directory[PATH_SIZE];
    uint64_t least = UINT64_MAX;

    (void)snprintf(directory, sizeof(directory), "%s%s", root, group);
    do {
        least = MIN(least, number_in(directory, name));
        *strrchr(directory, '/') = '\0';
    } while (strlen(directory) >= strlen(root));
    return least;
}

/* Lines of /proc/self/cgroup: "4:memory:/group" of version 1, "0::/group" of version 2. */
static uint64_t groups_limit(void)
{
    char line[PATH_SIZE - 64];
    uint64_t least = UINT64_MAX;
    FILE *file = fopen("/proc/self/cgroup", "re");

    while (file != NULL && fgets(line, sizeof(line), file) != NULL) {
        line[strcspn(line, "\n")] = '\0';
        const char *kind = strchr(line, ':');
        const char *group = kind == NULL ? NULL : strchr(kind + 1, ':');
        if (group == NULL) {
            continue;
        }
        if (group == kind + 1) {
            least = MIN(least, group_limit("/sys/fs/cgroup", group + 1, "memory.max"));
            least = MIN(least, group_limit("/sys/fs/cgroup", group + 1, "memory.high"));
        } else if (strncmp(kind, ":memory:", strlen(":memory:")) == 0) {
            least = MIN(least,
                        group_limit("/sys/fs/cgroup/memory", group + 1, "memory.limit_in_bytes"));
        }
    }
    if (file != NULL) {
        fclose(file);
    }
    return least;
}

static uint64_t machine_bytes(void)
{
    long pages = sysconf(_SC_PHYS_PAGES);

    return pages <= 0 ? UINT64_MAX : (uint64_t)pages * (uint64_t)sysconf(_SC_PAGESIZE);
}

static uint64_t rlimit_bytes(void)
{
    struct rlimit space = {.rlim_cur = RLIM_INFINITY}, data = space;

    (void)getrlimit(RLIMIT_AS, &space);
    (void)getrlimit(RLIMIT_DATA, &data);
    return MIN(space.rlim_cur, data.rlim_cur);
}

static uint64_t usable_bytes(void)
{
    uint64_t least = MIN(machine_bytes(), groups_limit());

    return MAX(MIN(least, rlimit_bytes()), (uint64_t)16 * MEGABYTE);
}

uint64_t ration_cache_bytes(unsigned nodes_count)
{
    ASSERT(nodes_count > 0);
    uint64_t megabytes = usable_bytes() / CACHE_PART / nodes_count / MEGABYTE;

    return MIN(MAX(megabytes, (uint64_t)1), (uint64_t)MEGABYTE /* 1024gb */) * MEGABYTE;
}

static uint64_t lowered(uint64_t value, uint64_t initial, uint64_t part)
{
    return value == initial ? MIN(value, part) : value;
}

void ration_fit(struct ration *ration, struct options *options)
{
    struct options *initial = mem_alloc(sizeof(*initial));
    uint64_t memory = usable_bytes();

    *ration = (struct ration){.memory_bytes = memory};
    options_init(initial);
    if (options->cache_bytes == OPTIONS_AUTO) {
        options->cache_bytes = ration_cache_bytes(1);
    }
    options->write_buffer_bytes =
        lowered(options->write_buffer_bytes, initial->write_buffer_bytes,
                MIN(memory / WRITE_BUFFER_PART, spare_buffer_max(options)));
    options->clients_max_bytes =
        lowered(options->clients_max_bytes, initial->clients_max_bytes, memory / CLIENTS_PART);
    options->client_output_max_bytes = lowered(
        options->client_output_max_bytes, initial->client_output_max_bytes, memory / OUTPUT_PART);
    options->peer_queue_max_bytes = lowered(
        options->peer_queue_max_bytes, initial->peer_queue_max_bytes, memory / PEER_QUEUE_PART);
    options->running_max =
        (uint32_t)lowered(options->running_max, initial->running_max, memory / RUNNING_BYTES);
    mem_free(initial);
}

void ration_tell(const struct ration *ration, const struct options *options, struct log *log)
{
    log_line(log, LOG_INFO,
             "there are %llu MB of memory: cache-bytes %llu MB, write-buffer-bytes %llu KB, "
             "maxmemory-clients %llu MB, running-max %u",
             (unsigned long long)ration->memory_bytes / MEGABYTE,
             (unsigned long long)options->cache_bytes / MEGABYTE,
             (unsigned long long)options->write_buffer_bytes / 1024,
             (unsigned long long)options->clients_max_bytes / MEGABYTE, options->running_max);
}

/* Mostly what the allocator keeps. By what is resident alone nobody would see that a burst of
 * requests is over: their memory was in use when it was last asked, and is free now. */
static uint64_t unused_bytes(const struct shell_stats *stats, uint64_t used_bytes)
{
    uint64_t used = used_bytes + stats->storage.memory_bytes;

    return stats->resident_bytes - MIN(used, stats->resident_bytes);
}

bool ration_is_due(struct ration *ration, const struct shell_stats *stats, uint64_t used_bytes,
                   uint64_t now_ns)
{
    uint64_t cpu_us = stats->cpu_user_us + stats->cpu_system_us;
    uint64_t step = MIN(ration->memory_bytes / KEPT_PART, (uint64_t)KEPT_MAX);
    uint64_t unused = unused_bytes(stats, used_bytes);

    if (now_ns - ration->looked_ns < LOOK_NS) {
        return false;
    }
    bool is_idle = cpu_us - ration->cpu_us < IDLE_US;
    bool is_scarce = stats->resident_bytes > ration->memory_bytes / 2;
    ration->looked_ns = now_ns;
    ration->cpu_us = cpu_us;
    ration->kept_bytes = MIN(ration->kept_bytes, unused);
    return unused > ration->kept_bytes + step && (is_idle || is_scarce);
}

void ration_give_back(struct ration *ration, const struct shell_stats *stats, uint64_t now_ns)
{
    struct shell_stats after = *stats;

    if (ration_is_due(ration, stats, mem_used(), now_ns)) {
#ifdef __GLIBC__
        (void)malloc_trim(0);
#endif
        process_stats(&after);
        ration->kept_bytes = unused_bytes(&after, mem_used());
    }
}
