#include "node/io/memory_budget.h"
#include "node/io/ballast.h"

#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

enum {
    MEGABYTE = 1024 * 1024,
    PATH_SIZE = 4200, /* For the path of a cgroup. */
    /* Fractions of the usable memory. The store uses up to seven write buffers. */
    CACHE_DIVISOR = 8,
    WRITE_BUFFER_DIVISOR = 64,
    CLIENTS_DIVISOR = 2,
    OUTPUT_DIVISOR = 8, /* The output of one connection. */
    PEER_QUEUE_DIVISOR = 16,
    REQUEST_BYTES = MEGABYTE, /* Per admitted request, whose value has up to large-value-bytes. */
};

const char *malloc_conf = "dirty_decay_ms:2000,background_thread:true,max_background_threads:1";

/* Return the number in a file, or UINT64_MAX if there is none, as for "max". */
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

/* Return the lowest limit of a cgroup and its ancestors. Inside a container, the path may be the
 * host's; then only the root directory exists, and it is the container's cgroup. */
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

/* Return the lowest memory limit of this process's cgroups. /proc/self/cgroup has lines such as
 * "4:memory:/group" (version 1) and "0::/group" (version 2). */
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

uint64_t memory_budget_cache_bytes(unsigned nodes_count)
{
    ASSERT(nodes_count > 0);
    uint64_t megabytes = usable_bytes() / CACHE_DIVISOR / nodes_count / MEGABYTE;

    return MIN(MAX(megabytes, (uint64_t)1), (uint64_t)MEGABYTE /* 1024gb */) * MEGABYTE;
}

static uint64_t lowered(uint64_t value, uint64_t initial, uint64_t part)
{
    return value == initial ? MIN(value, part) : value;
}

void memory_budget_init(struct options *options)
{
    struct options *initial = mem_alloc(sizeof(*initial));
    uint64_t memory = usable_bytes();

    options_init(initial);
    if (options->cache_bytes == OPTIONS_AUTO) {
        options->cache_bytes = memory_budget_cache_bytes(1);
    }
    options->write_buffer_bytes =
        lowered(options->write_buffer_bytes, initial->write_buffer_bytes,
                MIN(memory / WRITE_BUFFER_DIVISOR, ballast_write_buffer_max(options)));
    options->clients_max_bytes =
        lowered(options->clients_max_bytes, initial->clients_max_bytes, memory / CLIENTS_DIVISOR);
    options->client_output_max_bytes =
        lowered(options->client_output_max_bytes, initial->client_output_max_bytes,
                memory / OUTPUT_DIVISOR);
    options->peer_queue_max_bytes = lowered(
        options->peer_queue_max_bytes, initial->peer_queue_max_bytes, memory / PEER_QUEUE_DIVISOR);
    options->admitted_requests_max = (uint32_t)lowered(
        options->admitted_requests_max, initial->admitted_requests_max, memory / REQUEST_BYTES);
    mem_free(initial);
}

void memory_budget_log(const struct options *options, struct log *log)
{
    log_line(log, LOG_INFO,
             "usable memory is %llu MB: cache-bytes %llu MB, write-buffer-bytes %llu KB, "
             "maxmemory-clients %llu MB, admitted-requests-max %u",
             (unsigned long long)usable_bytes() / MEGABYTE,
             (unsigned long long)options->cache_bytes / MEGABYTE,
             (unsigned long long)options->write_buffer_bytes / 1024,
             (unsigned long long)options->clients_max_bytes / MEGABYTE,
             options->admitted_requests_max);
}
