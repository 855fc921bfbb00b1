#include "node/io/process.h"

#include "base/hex.h"
#include "base/time_units.h"
#include "node/io/cgroup.h"
#include "node/io/http.h"

#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

enum {
    FILES_OWN = 64,        /* Listeners, the store's log and manifest, name lookups, libraries. */
    FILES_PEERS_MORE = 16, /* Peer connections that are being closed. */
    MEMBERS_MORE = 16U,    /* Descriptors are reserved for at least this many members. */
    /* Connections beyond max-clients: subcommands, unauthenticated ones, those being closed. */
    FILES_CLIENTS_MORE = 64,
    /* The store's open table files get an eighth of the limit, within these bounds. */
    TABLES_MIN = 32,
    TABLES_MAX = 512,
    TABLES_DIVISOR = 8,
    /* Descriptors that no connection needs go to further table files, one for this much of
     * cache-bytes. An open file pins up to 32 KB in the block cache. */
    CACHE_BYTES_PER_TABLE = 128 * 1024,
    TABLES_MORE_MAX = 65536,
};

void process_boot_id(uint8_t out[16])
{
    uint8_t digits[32];
    size_t count = 0;
    FILE *file = fopen("/proc/sys/kernel/random/boot_id", "re");

    if (file != NULL) {
        for (int next; count < sizeof(digits) && (next = fgetc(file)) != EOF;) {
            digits[count] = (uint8_t)next;
            count += next != '-';
        }
        fclose(file);
    }
    if (count < sizeof(digits) || !hex_decode((struct bytes){digits, count}, out)) {
        memset(out, 0, 16);
    }
}

static uint64_t resident_bytes(void)
{
    unsigned long long size;
    unsigned long long resident = 0;
    FILE *file = fopen("/proc/self/statm", "re");
    if (file != NULL) {
        if (fscanf(file, "%llu %llu", &size, &resident) != 2) {
            resident = 0;
        }
        fclose(file);
    }
    return resident * (uint64_t)sysconf(_SC_PAGESIZE);
}

static uint64_t timeval_us(struct timeval time)
{
    return (uint64_t)time.tv_sec * US_PER_SECOND + (uint64_t)time.tv_usec;
}

void process_stats(struct shell_stats *stats)
{
    uint64_t pages = (uint64_t)MAX(sysconf(_SC_PHYS_PAGES), 0L);
    struct rusage usage;
    getrusage(RUSAGE_SELF, &usage);
    stats->resident_bytes = resident_bytes();
    stats->machine_bytes = pages * (uint64_t)sysconf(_SC_PAGESIZE);
    stats->process_id = (uint32_t)getpid();
    stats->cpu_user_us = timeval_us(usage.ru_utime);
    stats->cpu_system_us = timeval_us(usage.ru_stime);
}

unsigned process_fit_files(struct log *log, struct options *options, unsigned *http_max)
{
    rlim_t http_each = options->tls.http ? HTTPS_FILES_EACH : 1;
    rlim_t reserved = FILES_OWN + http_each * (HTTP_CONNECTIONS_MIN + HTTP_FILES_MORE) +
                      (options->tls.http ? HTTPS_HANDSHAKES_MAX : 0) + PEER_UNAUTHENTICATED_MAX +
                      FILES_PEERS_MORE + FILES_CLIENTS_MORE +
                      4 * (rlim_t)MAX(options->members_count, MEMBERS_MORE);
    rlim_t needed =
        MAX(reserved + TABLES_MAX + options->max_clients, (rlim_t)TABLES_MAX * TABLES_DIVISOR);
    rlim_t tables_more = MIN(options->cache_bytes / CACHE_BYTES_PER_TABLE, (rlim_t)TABLES_MORE_MAX);
    rlim_t without_more = needed + http_each * HTTP_CONNECTIONS_MAX;
    /* The cluster may have grown to any size, whatever initial-members says. */
    rlim_t wanted = without_more + tables_more + 4 * (rlim_t)OPTIONS_MEMBERS_MAX;
    struct rlimit limit;

    getrlimit(RLIMIT_NOFILE, &limit);
    if (limit.rlim_cur < wanted) {
        limit.rlim_cur = MIN(wanted, limit.rlim_max);
        (void)setrlimit(RLIMIT_NOFILE, &limit);
        getrlimit(RLIMIT_NOFILE, &limit);
    }
    rlim_t tables =
        MAX(MIN(limit.rlim_cur / TABLES_DIVISOR, (rlim_t)TABLES_MAX), (rlim_t)TABLES_MIN);
    if (limit.rlim_cur <= reserved + tables) {
        log_line(log, LOG_ERROR,
                 "only %llu files may be open, at least %llu are needed: raise ulimit -n",
                 (unsigned long long)limit.rlim_cur,
                 (unsigned long long)reserved * TABLES_DIVISOR / (TABLES_DIVISOR - 1) + 2);
        return 0;
    }
    rlim_t spare = limit.rlim_cur - MIN(without_more, limit.rlim_cur);
    options->table_files_max = (uint32_t)(tables + MIN(spare, tables_more));
    rlim_t clients_max = limit.rlim_cur - reserved - tables;
    if (clients_max < options->max_clients) {
        log_line(log, LOG_WARNING,
                 "max-clients is lowered from %u to %llu, because only %llu files may be open: "
                 "raise ulimit -n to %llu",
                 options->max_clients, (unsigned long long)clients_max,
                 (unsigned long long)limit.rlim_cur, (unsigned long long)needed);
        options->max_clients = (uint32_t)clients_max;
    }
    *http_max =
        (unsigned)MIN(HTTP_CONNECTIONS_MIN + (clients_max - options->max_clients) / http_each,
                      (rlim_t)HTTP_CONNECTIONS_MAX);
    return options->max_clients + FILES_CLIENTS_MORE;
}

unsigned process_count_cores(void)
{
    cpu_set_t set;
    long count = sched_getaffinity(0, sizeof(set), &set) == 0 ? CPU_COUNT(&set)
                                                              : sysconf(_SC_NPROCESSORS_ONLN);
    uint64_t cores = (uint64_t)MAX(count, 1L);
    uint64_t quota = cgroup_cores("");

    return (unsigned)MIN(cores, quota);
}

static void exit_on_signal(int number)
{
    _exit(128 + number);
}

void process_end_on_signals(void)
{
    if (getpid() == 1) {
        signal(SIGTERM, exit_on_signal);
        signal(SIGINT, exit_on_signal);
    }
}
