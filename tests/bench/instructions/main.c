/* tests/bench/instructions/main.c - the workload whose instructions gate.py counts.
 *
 *     instructions REQUESTS VALUE_SIZE
 *
 * The program first creates the keys, which also caches them. Callgrind then counts one pass of
 * each command over those keys, and writes one profile per command. */
#include "tests/bench/instructions/cluster.h"

#include <stdio.h>
#include <valgrind/callgrind.h>

enum { SETTLE_MS = 20 }; /* Long enough for the slowest replica to apply the last write. */

/* Send a command once for each of `count` keys. `words` has its name, and the hash field and the
 * value or NULL. */
static void run_pass(struct cluster *cluster, int64_t count, const char *const words[3],
                     struct bytes expected)
{
    const char *command = words[0], *field = words[1], *value = words[2];
    struct buf requests[CLUSTER_CLIENTS];

    for (int64_t first = 0; first < count; first += CLUSTER_CLIENTS) {
        for (int client = 0; client < CLUSTER_CLIENTS; client++) {
            struct buf *request = &requests[client];
            buf_init(request, SIZE_MAX);
            buf_printf(request, "*%d\r\n$%zu\r\n%s\r\n$16\r\n%s:%012lld\r\n",
                       2 + (field != NULL) + (value != NULL), strlen(command), command,
                       field != NULL ? "map" : "key", (long long)(first + client));
            for (size_t i = 1; i < 3; i++) {
                if (words[i] != NULL) {
                    buf_printf(request, "$%zu\r\n%s\r\n", strlen(words[i]), words[i]);
                }
            }
        }
        cluster_call(cluster, requests, expected);
        for (int client = 0; client < CLUSTER_CLIENTS; client++) {
            buf_release(&requests[client]);
        }
    }
    cluster_run(cluster, SETTLE_MS);
}

static void count_pass(struct cluster *cluster, int64_t count, const char *const words[3],
                       struct bytes expected)
{
    CALLGRIND_ZERO_STATS;
    run_pass(cluster, count, words, expected);
    CALLGRIND_DUMP_STATS_AT(words[0]);
}

int main(int arguments_count, char **arguments)
{
    int64_t count, size;

    if (arguments_count != 3 || !bytes_to_i64(bytes_of(arguments[1]), &count) ||
        !bytes_to_i64(bytes_of(arguments[2]), &size) || count % CLUSTER_CLIENTS != 0 || size < 1) {
        fprintf(stderr, "usage: instructions REQUESTS VALUE_SIZE; REQUESTS is a multiple of %d\n",
                CLUSTER_CLIENTS);
        return 2;
    }
    char *value = memset(mem_alloc_zero((size_t)size + 1, 1), 'a', (size_t)size);
    const char *const set[] = {"SET", NULL, value}, *const get[] = {"GET", NULL, NULL};
    const char *const hset[] = {"HSET", "field", value};
    struct cluster *cluster = cluster_new();
    struct buf reply;

    run_pass(cluster, count, set, BYTES_LITERAL("+OK\r\n"));
    run_pass(cluster, count, hset, BYTES_LITERAL(":1\r\n"));
    value[0] = 'b'; /* A write of the same value could be skipped. */
    buf_init(&reply, SIZE_MAX);
    buf_printf(&reply, "$%lld\r\n%s\r\n", (long long)size, value);

    CALLGRIND_START_INSTRUMENTATION;
    count_pass(cluster, count, set, BYTES_LITERAL("+OK\r\n"));
    count_pass(cluster, count, get, buf_bytes(&reply));
    count_pass(cluster, count, hset, BYTES_LITERAL(":0\r\n"));
    CALLGRIND_STOP_INSTRUMENTATION;

    buf_release(&reply);
    cluster_free(cluster);
    mem_free(value);
    return 0;
}
