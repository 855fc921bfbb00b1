#include "cli/bench/options.h"

#include <string.h>

/* The limit on connections * pipeline * value size, which bounds the memory of the generator. */
static const double IN_FLIGHT_BYTES_MAX = 4e9;

/* Split `text` at spaces into a NULL-terminated list. */
static const char *const *split_words(const char *text, struct arena *arena)
{
    const char **words = arena_alloc_zero(arena, (strlen(text) + 1) * sizeof(*words));

    for (size_t count = 0; *(text += strspn(text, " ")) != '\0'; text += strcspn(text, " ")) {
        words[count++] = arena_printf(arena, "%.*s", (int)strcspn(text, " "), text);
    }
    return words;
}

/* Return what is wrong with the combination of options, or NULL. */
static const char *find_conflict(const struct bench_options *options)
{
    const struct workload_options *workload = &options->workload;
    bool is_zipf = strcmp(options->distribution, "zipf") == 0;

    if (!is_zipf && strcmp(options->distribution, "uniform") != 0) {
        return "--distribution must be uniform or zipf";
    }
    if (!is_zipf && workload->zipf_exponent > 0) {
        return "--zipf-exponent needs --distribution zipf";
    }
    if (workload->prefix[0] == '\0') {
        return "--prefix must not be empty, because it protects the other keys";
    }
    if (options->requests != BENCH_UNSET && options->duration_s > 0) {
        return "give either --requests or --duration";
    }
    if (options->preload_from != BENCH_UNSET && options->preload_from >= workload->keys_count) {
        return "--preload-from must be less than --keys";
    }
    if (workload->command != NULL && !workload_is_template(workload->command)) {
        return "--command must not contain an empty command";
    }
    if (workload->command != NULL && workload->read_percent != BENCH_UNSET) {
        return "give either --command or --reads";
    }
    if ((double)(options->connections * options->pipeline * workload->value_size) >
        IN_FLIGHT_BYTES_MAX) {
        return "--connections times --pipeline times --value-size must not exceed 4 GB";
    }
    return NULL;
}

/* Apply the defaults that depend on other options. */
static void complete(struct bench_options *options)
{
    if (options->requests == BENCH_UNSET && options->duration_s == 0) {
        options->duration_s = 10;
    }
    if (options->workload.read_percent == BENCH_UNSET) {
        options->workload.read_percent = options->command == NULL ? 50 : 0;
    }
    if (strcmp(options->distribution, "zipf") == 0 && options->workload.zipf_exponent == 0) {
        options->workload.zipf_exponent = 0.99; /* As in YCSB. */
    }
    if (options->preload && options->preload_from == BENCH_UNSET) {
        options->preload_from = 0;
    }
}

bool bench_options_parse(struct bench_options *options, struct target *target, int count,
                         char **arguments, struct arena *arena)
{
    struct workload_options *workload = &options->workload;
    const struct flag flags[] = {
        {"--nodes", .text = &options->nodes},
        {"--prefix", .text = &workload->prefix, .allows_empty = true},
        {"--command", .text = &options->command},
        {"--distribution", .text = &options->distribution},
        {"--zipf-exponent", .decimal = &workload->zipf_exponent, .min = 0.01, .max = 10},
        {"--keys", .integer = &workload->keys_count, .min = 1, .max = 1e12},
        {"--value-size", .integer = &workload->value_size, .max = 512 << 20},
        {"--reads", .integer = &workload->read_percent, .max = 100},
        {"--connections", .integer = &options->connections, .min = 1, .max = 10000},
        {"--pipeline", .integer = &options->pipeline, .min = 1, .max = 1000},
        {"--rate", .integer = &options->rate, .min = 1, .max = 1e8},
        {"--requests", .integer = &options->requests, .max = 1e12},
        {"--duration", .decimal = &options->duration_s, .min = 0.001, .max = 1e7},
        {"--timeout", .decimal = &options->timeout_s, .min = 0.1, .max = 3600},
        {"--preload", .is_set = &options->preload},
        {"--preload-from", .integer = &options->preload_from, .max = 1e12},
        {"--cleanup", .is_set = &options->cleanup},
        {"--latency-log", .text = &options->latency_log},
        {"--json", .is_set = &options->json},
        {"--quiet", .is_set = &options->quiet},
        {0},
    };

    *options = (struct bench_options){
        .workload = {.prefix = "ringfort-bench:",
                     .keys_count = 100000,
                     .value_size = 100,
                     .read_percent = BENCH_UNSET},
        .distribution = "uniform",
        .connections = 50,
        .pipeline = 1,
        .requests = BENCH_UNSET,
        .preload_from = BENCH_UNSET,
        .timeout_s = 10,
    };
    if (!target_parse(target, &(struct syntax){"bench", .flags = flags}, &count, arguments)) {
        return false;
    }
    if (options->command != NULL) {
        options->workload.command = split_words(options->command, arena);
    }
    const char *conflict = find_conflict(options);
    if (conflict != NULL) {
        return flags_refuse("bench", "%s", conflict);
    }
    complete(options);
    return true;
}
