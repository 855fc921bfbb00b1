#include "cli/bench/options.h"

#include "config/parse.h"

#include <stdio.h>
#include <stdlib.h>

#define FIELD(name) offsetof(struct bench_options, name)

/* The limit on connections * pipeline * value size, which bounds the memory of the generator. */
static const double IN_FLIGHT_BYTES_MAX = 4e9;

static const struct flag {
    const char *name;
    enum { FLAG_SWITCH, FLAG_TEXT, FLAG_INTEGER, FLAG_DECIMAL } kind;
    size_t offset;
    double min, max;
} FLAGS[] = {
    {"--nodes", FLAG_TEXT, FIELD(nodes), 0, 0},
    {"--prefix", FLAG_TEXT, FIELD(workload.prefix), 0, 0},
    {"--command", FLAG_TEXT, FIELD(command), 0, 0},
    {"--distribution", FLAG_TEXT, FIELD(distribution), 0, 0},
    {"--zipf-exponent", FLAG_DECIMAL, FIELD(workload.zipf_exponent), 0.01, 10},
    {"--keys", FLAG_INTEGER, FIELD(workload.keys_count), 1, 1e12},
    {"--value-size", FLAG_INTEGER, FIELD(workload.value_size), 0, 512 << 20},
    {"--reads", FLAG_INTEGER, FIELD(workload.read_percent), 0, 100},
    {"--connections", FLAG_INTEGER, FIELD(connections), 1, 10000},
    {"--pipeline", FLAG_INTEGER, FIELD(pipeline), 1, 1000},
    {"--rate", FLAG_INTEGER, FIELD(rate), 1, 1e8},
    {"--requests", FLAG_INTEGER, FIELD(requests), 0, 1e12},
    {"--duration", FLAG_DECIMAL, FIELD(duration_s), 0.001, 1e7},
    {"--timeout", FLAG_DECIMAL, FIELD(timeout_s), 0.1, 3600},
    {"--preload", FLAG_SWITCH, FIELD(preload), 0, 0},
    {"--preload-from", FLAG_INTEGER, FIELD(preload_from), 0, 1e12},
    {"--cleanup", FLAG_SWITCH, FIELD(cleanup), 0, 0},
    {"--json", FLAG_SWITCH, FIELD(json), 0, 0},
    {"--quiet", FLAG_SWITCH, FIELD(quiet), 0, 0},
};

static const char *flag_name(unsigned index)
{
    return index < ARRAY_COUNT(FLAGS) ? FLAGS[index].name : NULL;
}

/* Return NULL after printing an error. */
static const struct flag *find_flag(const char *name)
{
    for (size_t i = 0; i < ARRAY_COUNT(FLAGS); i++) {
        if (strcmp(name, FLAGS[i].name) == 0) {
            return &FLAGS[i];
        }
    }
    const char *nearest = parse_suggest(name, flag_name);
    fprintf(stderr, "ringfort bench: unknown option '%s'; %s%s%s\n", name,
            nearest == NULL ? "see ringfort help bench" : "did you mean ",
            nearest == NULL ? "" : nearest, nearest == NULL ? "" : "?");
    return NULL;
}

static bool set_number(const struct flag *flag, void *field, const char *text)
{
    bool is_integer = flag->kind == FLAG_INTEGER;
    char *end;
    double number = strtod(text, &end);
    bool is_number = end != text && *end == '\0' &&
                     text[strspn(text, is_integer ? "0123456789" : ".0123456789")] == '\0';

    if (!is_number || number < flag->min || number > flag->max) {
        fprintf(stderr, "ringfort bench: %s must be %s from %g to %.0f, not '%s'\n", flag->name,
                is_integer ? "an integer" : "a number", flag->min, flag->max, text);
        return false;
    }
    if (is_integer) {
        *(uint64_t *)field = (uint64_t)number;
    } else {
        *(double *)field = number;
    }
    return true;
}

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

bool bench_options_parse(struct bench_options *options, int count, char **arguments,
                         struct arena *arena)
{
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
    for (int i = 0; i < count; i++) {
        const struct flag *flag = find_flag(arguments[i]);
        if (flag == NULL) {
            return false;
        }
        void *field = (char *)options + flag->offset;
        if (flag->kind == FLAG_SWITCH) {
            *(bool *)field = true;
        } else if (++i == count) {
            fprintf(stderr, "ringfort bench: %s needs a value\n", flag->name);
            return false;
        } else if (flag->kind == FLAG_TEXT) {
            *(const char **)field = arguments[i];
        } else if (!set_number(flag, field, arguments[i])) {
            return false;
        }
    }
    if (options->command != NULL) {
        options->workload.command = split_words(options->command, arena);
    }
    const char *conflict = find_conflict(options);
    if (conflict != NULL) {
        fprintf(stderr, "ringfort bench: %s\n", conflict);
        return false;
    }
    complete(options);
    return true;
}
