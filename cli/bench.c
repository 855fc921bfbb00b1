#include "cli/bench.h"

#include "base/json.h"
#include "cli/bench/generator.h"
#include "cli/bench/options.h"
#include "client/clock.h"
#include "client/interrupt.h"
#include "client/target.h"
#include "storage/file.h"

#include <errno.h>
#include <hiredis/hiredis.h>
#include <sys/resource.h>
#include <unistd.h>

/* Preloading and cleanup keep this much in flight on each connection. */
enum { PASS_PIPELINE_MAX = 32, PASS_BYTES = 256 << 10 };
/* A write of the log can delay requests, so it must be rare. */
enum { LOG_BUFFER_SIZE = 1 << 20 };

struct bench {
    struct bench_options options;
    struct target target;
    struct cluster_client cluster;
    struct redis_client **connections; /* NULL where closed. */
    struct workload workload;
    struct results *results;
    FILE *log; /* Of --latency-log, or NULL. */
};

static void print_progress(const struct generator_progress *progress)
{
    char left[32] = "unknown time";

    if (progress->seconds_left >= 0) {
        bool is_long = progress->seconds_left >= 100;
        snprintf(left, sizeof(left), "%.0f %s", progress->seconds_left / (is_long ? 60 : 1),
                 is_long ? "min" : "s");
    }
    /* On a terminal, the next output overwrites the line. */
    fprintf(stderr, "%3.0f%%  %llu done, %llu failed, %.0f/s, p99 %.2f ms, %s left%s",
            100 * progress->fraction, (unsigned long long)progress->succeeded,
            (unsigned long long)progress->failed, progress->requests_per_second, progress->p99_ms,
            left, isatty(STDERR_FILENO) ? "\033[K\r" : "\n");
}

/* List the entries of --nodes, or else the target alone. Return false after printing an error. */
static bool list_nodes(struct bench *bench)
{
    if (bench->options.nodes == NULL) {
        (void)cluster_client_add(&bench->cluster, "", bench->target.host, bench->target.port);
    } else if (!cluster_client_add_nodes(&bench->cluster, bench->options.nodes, "bench")) {
        return false;
    }
    if (bench->cluster.count > bench->options.connections) {
        fprintf(stderr, "ringfort bench: --connections must be at least the number of --nodes\n");
        return false;
    }
    return true;
}

/* Open the connections, round-robin over the nodes. Return false after printing an error. */
static bool connect_all(struct bench *bench)
{
    struct rlimit files;

    if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
        files.rlim_cur = files.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &files); /* A connect reports a limit that is too low. */
    }
    for (unsigned i = 0; i < bench->options.connections; i++) {
        struct target *target = &bench->target;
        target->options.is_operator = false; /* Leave the reserved connections to operators. */
        target->options.timeout_ms = (int)(bench->options.timeout_s * 1000);
        bench->connections[i] =
            target_connect_member(target, &bench->cluster.members[i % bench->cluster.count]);
        if (bench->connections[i] == NULL) {
            return false;
        }
        /* A reply shows that the server has admitted the connection. A user may lack PING. */
        redisReply *reply = redis_client_command(bench->connections[i], "PING");
        bool is_admitted = reply != NULL && (reply->type != REDIS_REPLY_ERROR ||
                                             redis_reply_has_code(reply, "NOPERM"));
        if (!is_admitted) {
            fprintf(stderr, "ringfort bench: %s:%d: %s\n", target->host, target->port,
                    redis_reply_problem(reply, bench->connections[i]));
        }
        freeReplyObject(reply);
        if (!is_admitted) {
            return false;
        }
    }
    return true;
}

/* Complete `plan` from the options and run it, replacing bench->results. */
static void run_plan(struct bench *bench, struct generator_plan plan)
{
    plan.timeout_ns = (uint64_t)(bench->options.timeout_s * 1e9);
    plan.report = bench->options.quiet ? NULL : print_progress;
    results_release(bench->results);
    results_init(bench->results);
    generator_run(bench->connections, (unsigned)bench->options.connections, &bench->workload, &plan,
                  bench->results);
    if (!bench->options.quiet && isatty(STDERR_FILENO)) {
        fputs("\033[K", stderr);
    }
}

/* Write or delete every key from `first_key` on. Return false after printing an error. */
static bool run_pass(struct bench *bench, enum workload_operation operation, uint64_t first_key)
{
    const struct workload_options *workload = &bench->options.workload;
    const char *action = operation == WORKLOAD_WRITE ? "Preloading" : "Deleting";
    unsigned long long count = workload->keys_count - first_key;
    uint64_t pipeline = 1 + PASS_BYTES / (workload->value_size + 1);

    if (!bench->options.quiet) {
        fprintf(stderr, "%s %llu keys with the prefix %s\n", action, count, workload->prefix);
    }
    run_plan(bench, (struct generator_plan){.requests_max = count,
                                            .pipeline = (unsigned)MIN(pipeline, PASS_PIPELINE_MAX),
                                            .is_sequential = true,
                                            .operation = operation,
                                            .first_key = first_key});
    if (bench->results->all.count < count) {
        fprintf(stderr, "ringfort bench: %s stopped after %llu of %llu keys: %s\n", action,
                (unsigned long long)bench->results->all.count, count,
                bench->results->failed > 0 ? bench->results->errors[0].example
                : interrupt_is_requested() ? "interrupted"
                                           : "no connection is left");
    }
    return bench->results->all.count == count;
}

static void print_json(const struct bench *bench)
{
    const struct bench_options *options = &bench->options;
    struct buf out;

    buf_init(&out, SIZE_MAX);
    json_begin_object(&out, NULL);
    json_put_u64(&out, "nodes", bench->cluster.count);
    json_put_u64(&out, "connections", options->connections);
    json_put_u64(&out, "pipeline", options->pipeline);
    json_put_u64(&out, "rate", options->rate);
    json_put_u64(&out, "keys", options->workload.keys_count);
    json_put_u64(&out, "value_size", options->workload.value_size);
    json_put_u64(&out, "read_percent", options->workload.read_percent);
    json_put_double(&out, "zipf_exponent", options->workload.zipf_exponent, 6);
    results_put_json(bench->results, options->command == NULL, &out);
    json_end_object(&out);
    printf("%.*s\n", (int)out.size, (const char *)out.data);
    buf_release(&out);
}

/* Run the workload and print the results. Return whether every request succeeded. */
static bool measure(struct bench *bench)
{
    const struct bench_options *options = &bench->options;

    if (!options->quiet) {
        fprintf(stderr, "Running %s loop with %llu connections and a pipeline of %llu\n",
                options->rate > 0 ? "an open" : "a closed",
                (unsigned long long)options->connections, (unsigned long long)options->pipeline);
    }
    run_plan(bench, (struct generator_plan){.requests_max = options->requests,
                                            .duration_ns = (uint64_t)(options->duration_s * 1e9),
                                            .rate = options->rate,
                                            .pipeline = (unsigned)options->pipeline,
                                            .log = bench->log});
    if (options->json) {
        print_json(bench);
    } else {
        results_print(bench->results, options->command == NULL, stdout);
    }
    if (fflush(stdout) != 0) {
        perror("ringfort bench: cannot write the results");
        return false;
    }
    return bench->results->failed == 0;
}

static bool run(struct bench *bench)
{
    const struct bench_options *options = &bench->options;

    if (!connect_all(bench)) {
        return false;
    }
    interrupt_catch(); /* Ctrl-C ends the current phase. */
    bool is_ok = options->preload_from == BENCH_UNSET ||
                 run_pass(bench, WORKLOAD_WRITE, options->preload_from);
    is_ok = is_ok && (options->requests == 0 || measure(bench));
    interrupt_clear();
    return (!options->cleanup || run_pass(bench, WORKLOAD_DELETE, 0)) && is_ok;
}

/* Like `run`, with the file of --latency-log open if there is one. */
static bool run_with_log(struct bench *bench, struct arena *arena)
{
    const char *path = bench->options.latency_log;

    if (path == NULL) {
        return run(bench);
    }
    bench->log = file_create_stream(path);
    if (bench->log == NULL) {
        fprintf(stderr, "ringfort bench: cannot create %s: %s\n", path, file_error_text(errno));
        return false;
    }
    setvbuf(bench->log, arena_alloc(arena, LOG_BUFFER_SIZE), _IOFBF, LOG_BUFFER_SIZE);
    bool is_ok = run(bench), is_written = ferror(bench->log) == 0;
    if (fclose(bench->log) != 0 || !is_written) {
        fprintf(stderr, "ringfort bench: cannot write %s, so the log is incomplete\n", path);
        return false;
    }
    return is_ok;
}

int bench_main(int count, char **arguments)
{
    struct bench bench = {0};
    struct arena arena;
    int status = 2;

    arena_init(&arena, 4096);
    if (bench_options_parse(&bench.options, &bench.target, count, arguments, &arena) &&
        list_nodes(&bench)) {
        bench.connections =
            arena_alloc_zero(&arena, bench.options.connections * sizeof(*bench.connections));
        bench.results = arena_alloc_zero(&arena, sizeof(*bench.results));
        workload_init(&bench.workload, &bench.options.workload,
                      clock_now_ms() << 22 | (uint64_t)getpid());
        status = run_with_log(&bench, &arena) ? 0 : 1;
        for (unsigned i = 0; i < bench.options.connections; i++) {
            redis_client_free(bench.connections[i]);
        }
        workload_release(&bench.workload);
        results_release(bench.results);
    }
    cluster_client_release(&bench.cluster);
    arena_release(&arena);
    return status;
}
