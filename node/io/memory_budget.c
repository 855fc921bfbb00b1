#include "node/io/memory_budget.h"
#include "node/io/ballast.h"
#include "node/io/cgroup.h"

#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

enum {
    MEGABYTE = 1024 * 1024,
    /* Fractions of memory-bytes. docs/reference/resources.md adds them up. */
    CACHE_DIVISOR = 8,
    WRITE_BUFFER_DIVISOR = 64,
    CLIENTS_DIVISOR_MIN = 2,
    CLIENTS_DIVISOR_MAX = 4,
    OUTPUT_DIVISOR = 8, /* The output of one connection. */
    PEER_QUEUE_DIVISOR = 32,
    COMMIT_QUEUE_DIVISOR = 16,
    VALUE_DIVISOR = 8, /* A value of up to this part can be written and read, */
    VALUE_COPIES = 3,  /* because maxmemory-clients has room for so many copies. */
    WRITE_BUFFERS = 9, /* Seven for memtables, and two for compactions and open table files. */
    PEER_QUEUES = 2,   /* The other replicas of a key. */
    FIXED_BYTES = 134 * MEGABYTE,  /* The program, the partitions' state and HTTP bodies. */
    REPLY_SLACK_BYTES = 64 * 1024, /* What a reply adds to its value. */
    REQUEST_BYTES = MEGABYTE,      /* Per admitted request. */
};

const char *malloc_conf = "dirty_decay_ms:2000,background_thread:true,max_background_threads:1";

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

uint64_t memory_budget_usable_bytes(void)
{
    uint64_t least = MIN(machine_bytes(), cgroup_memory_bytes(""));

    return MAX(MIN(least, rlimit_bytes()), (uint64_t)16 * MEGABYTE);
}

static uint64_t cache_bytes_of(uint64_t memory)
{
    uint64_t megabytes = memory / CACHE_DIVISOR / MEGABYTE;

    return MIN(MAX(megabytes, (uint64_t)1), (uint64_t)MEGABYTE /* 1024gb */) * MEGABYTE;
}

uint64_t memory_budget_cache_bytes(unsigned nodes_count)
{
    ASSERT(nodes_count > 0);
    return cache_bytes_of(memory_budget_usable_bytes() / nodes_count);
}

/* Return the size of the largest value for which the defaults must have room. */
static uint64_t value_bytes(const struct options *options)
{
    return MIN(options->max_value_bytes, options->memory_bytes / VALUE_DIVISOR);
}

uint64_t memory_budget_queue_bytes(const struct options *options)
{
    return MAX(options->memory_bytes / COMMIT_QUEUE_DIVISOR, value_bytes(options) * 5 / 4);
}

/* Return what the other uses of memory leave for clients. The caches count one and a half times:
 * the record cache may exceed its limit by an eighth, and its hash table and the allocator's size
 * classes add up to a third for small records. */
static uint64_t clients_bytes(const struct options *options)
{
    uint64_t memory = options->memory_bytes;
    uint64_t others = FIXED_BYTES + options->cache_bytes * 3 / 2 +
                      WRITE_BUFFERS * options->write_buffer_bytes +
                      PEER_QUEUES * options->peer_queue_max_bytes +
                      options->client_output_max_bytes + memory_budget_queue_bytes(options);
    uint64_t left = memory - MIN(others, memory);
    uint64_t least = MAX(memory / CLIENTS_DIVISOR_MAX, VALUE_COPIES * value_bytes(options));

    return MIN(MAX(left, least), memory / CLIENTS_DIVISOR_MIN);
}

static uint64_t lowered(uint64_t value, uint64_t initial, uint64_t part)
{
    return value == initial ? MIN(value, part) : value;
}

/* Raise the defaults that must have room for the largest value in proportion to max-value-bytes,
 * both in `options` and in `initial`. */
static void follow_value_size(struct options *options, struct options *initial)
{
    uint64_t times = (options->max_value_bytes - 1) / initial->max_value_bytes + 1;
    uint64_t *const sizes[][2] = {
        {&options->max_request_bytes, &initial->max_request_bytes},
        {&options->txn_bytes_max, &initial->txn_bytes_max},
        {&options->client_output_max_bytes, &initial->client_output_max_bytes},
        {&options->clients_max_bytes, &initial->clients_max_bytes},
    };

    for (size_t i = 0; i < ARRAY_COUNT(sizes); i++) {
        if (*sizes[i][0] == *sizes[i][1]) {
            *sizes[i][0] = *sizes[i][1] *= times;
        }
    }
    if (options->txn_time_max_ms == initial->txn_time_max_ms) {
        options->txn_time_max_ms *= (uint32_t)times;
    }
}

void memory_budget_init(struct options *options)
{
    struct options *initial = mem_alloc(sizeof(*initial));

    options_init(initial);
    follow_value_size(options, initial);
    if (options->memory_bytes == OPTIONS_AUTO) {
        options->memory_bytes = memory_budget_usable_bytes();
    }
    uint64_t memory = options->memory_bytes;
    if (options->cache_bytes == OPTIONS_AUTO) {
        options->cache_bytes = cache_bytes_of(memory);
    }
    options->write_buffer_bytes =
        lowered(options->write_buffer_bytes, initial->write_buffer_bytes,
                MIN(memory / WRITE_BUFFER_DIVISOR, ballast_write_buffer_max(options)));
    options->client_output_max_bytes =
        lowered(options->client_output_max_bytes, initial->client_output_max_bytes,
                MAX(memory / OUTPUT_DIVISOR, value_bytes(options) + REPLY_SLACK_BYTES));
    options->peer_queue_max_bytes = lowered(
        options->peer_queue_max_bytes, initial->peer_queue_max_bytes, memory / PEER_QUEUE_DIVISOR);
    options->clients_max_bytes =
        lowered(options->clients_max_bytes, initial->clients_max_bytes, clients_bytes(options));
    options->admitted_requests_max = (uint32_t)lowered(
        options->admitted_requests_max, initial->admitted_requests_max, memory / REQUEST_BYTES);
    mem_free(initial);
}

void memory_budget_log(const struct options *options, struct log *log)
{
    log_line(log, LOG_INFO,
             "usable memory is %llu MB: cache-bytes %llu MB, write-buffer-bytes %llu KB, "
             "maxmemory-clients %llu MB, admitted-requests-max %u",
             (unsigned long long)options->memory_bytes / MEGABYTE,
             (unsigned long long)options->cache_bytes / MEGABYTE,
             (unsigned long long)options->write_buffer_bytes / 1024,
             (unsigned long long)options->clients_max_bytes / MEGABYTE,
             options->admitted_requests_max);
}
