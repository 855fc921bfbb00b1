#include "cli/bench/results.h"

#include "base/escape.h"
#include "base/json.h"

static const double PERCENTILES[] = {50, 90, 99, 99.9, 99.99};

void results_init(struct results *results)
{
    *results = (struct results){.all.histogram = histogram_new(RESULTS_STEPS),
                                .reads.histogram = histogram_new(RESULTS_STEPS),
                                .writes.histogram = histogram_new(RESULTS_STEPS)};
}

void results_release(struct results *results)
{
    mem_free(results->all.histogram);
    mem_free(results->reads.histogram);
    mem_free(results->writes.histogram);
}

static void add_latency(struct latencies *latency, uint64_t ns)
{
    histogram_add(latency->histogram, ns);
    latency->count++;
    latency->sum += ns;
    latency->max = MAX(latency->max, ns);
}

void results_add(struct results *results, enum workload_operation operation, uint64_t latency_ns)
{
    add_latency(&results->all, latency_ns);
    add_latency(operation == WORKLOAD_READ ? &results->reads : &results->writes, latency_ns);
}

/* Copy a server's text so that it is safe on a terminal. */
static void copy_printable(char *to, size_t size, const char *from)
{
    snprintf(to, size, "%s", from);
    escape_message(to, "");
}

void results_add_errors(struct results *results, const char *message, uint64_t count)
{
    char kind[sizeof(results->errors[0].kind)];
    unsigned at = 0;

    if (count == 0) {
        return;
    }
    copy_printable(kind, sizeof(kind), message);
    kind[strcspn(kind, " :")] = '\0';
    while (at < results->errors_count && at < RESULTS_ERROR_KINDS_MAX - 1 &&
           strcmp(results->errors[at].kind, kind) != 0) {
        at++;
    }
    struct results_error *error = &results->errors[at];
    if (at == results->errors_count) {
        results->errors_count++;
        snprintf(error->kind, sizeof(error->kind), "%s",
                 at == RESULTS_ERROR_KINDS_MAX - 1 ? "other" : kind);
        copy_printable(error->example, sizeof(error->example), message);
    }
    error->count += count;
    results->failed += count;
}

static double seconds(const struct results *results)
{
    return (double)MAX(results->elapsed_ns, 1) / 1e9;
}

static double mean_ms(const struct latencies *latency)
{
    return (double)latency->sum / (double)MAX(latency->count, 1) / 1e6;
}

static double percentile_ms(const struct latencies *latency, double percent)
{
    uint64_t ns = histogram_percentile(latency->histogram, percent);

    return (double)MIN(ns, latency->max) / 1e6;
}

static void print_row(const char *name, const struct latencies *latency, FILE *out)
{
    if (latency->count == 0) {
        return;
    }
    fprintf(out, "%-4s %10llu %8.3f", name, (unsigned long long)latency->count, mean_ms(latency));
    for (size_t i = 0; i < ARRAY_COUNT(PERCENTILES); i++) {
        fprintf(out, " %8.3f", percentile_ms(latency, PERCENTILES[i]));
    }
    fprintf(out, " %8.3f\n", (double)latency->max / 1e6);
}

void results_print(const struct results *results, bool is_mix, FILE *out)
{
    fprintf(out, "%llu requests succeeded and %llu failed in %.2f s: %.0f requests/s\n",
            (unsigned long long)results->all.count, (unsigned long long)results->failed,
            seconds(results), (double)results->all.count / seconds(results));
    if (results->all.count > 0) {
        fprintf(out, "\nLatency in milliseconds:\n%15s %8s", "requests", "mean");
        for (size_t i = 0; i < ARRAY_COUNT(PERCENTILES); i++) {
            char name[16];
            snprintf(name, sizeof(name), "p%g", PERCENTILES[i]);
            fprintf(out, " %8s", name);
        }
        fprintf(out, " %8s\n", "max");
    }
    if (is_mix) {
        print_row("GET", &results->reads, out);
        print_row("SET", &results->writes, out);
    }
    print_row("all", &results->all, out);
    if (results->misses > 0) {
        fprintf(out, "\n%llu GETs found no key. Use --preload to write every key first.\n",
                (unsigned long long)results->misses);
    }
    for (unsigned i = 0; i < results->errors_count; i++) {
        fprintf(out, "%s%15llu %s\n", i == 0 ? "\nErrors, with the first of each kind:\n" : "",
                (unsigned long long)results->errors[i].count, results->errors[i].example);
    }
}

static void put_json_latency(const char *name, const struct latencies *latency, struct buf *out)
{
    json_begin_object(out, name);
    json_put_u64(out, "requests", latency->count);
    json_put_double(out, "mean", mean_ms(latency), 4);
    for (size_t i = 0; i < ARRAY_COUNT(PERCENTILES); i++) {
        char label[16];
        snprintf(label, sizeof(label), "p%g", PERCENTILES[i]);
        json_put_double(out, label, percentile_ms(latency, PERCENTILES[i]), 4);
    }
    json_put_double(out, "max", (double)latency->max / 1e6, 4);
    json_end_object(out);
}

void results_put_json(const struct results *results, bool is_mix, struct buf *out)
{
    json_put_double(out, "seconds", seconds(results), 6);
    json_put_u64(out, "requests", results->all.count);
    json_put_u64(out, "failed", results->failed);
    json_put_u64(out, "misses", results->misses);
    json_put_double(out, "requests_per_second", (double)results->all.count / seconds(results), 1);
    json_begin_object(out, "latency_ms");
    put_json_latency("all", &results->all, out);
    if (is_mix) {
        put_json_latency("get", &results->reads, out);
        put_json_latency("set", &results->writes, out);
    }
    json_end_object(out);
    json_begin_object(out, "errors");
    for (unsigned i = 0; i < results->errors_count; i++) {
        json_begin_object(out, results->errors[i].kind);
        json_put_u64(out, "count", results->errors[i].count);
        json_put_text(out, "example", results->errors[i].example);
        json_end_object(out);
    }
    json_end_object(out);
}
