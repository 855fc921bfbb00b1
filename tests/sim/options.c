#include "tests/sim/options.h"

#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "quorum/record/replicas.h"

enum { RUNS_DEFAULT = 100, JOBS_MAX = 64 };

static const char USAGE[] =
    "usage: %s [--seed S] [--runs N | --minutes M] [OPTIONS]\n"
    "  --seed S          first seed (default 1, random with --minutes); alone, run only this seed\n"
    "  --runs N          number of consecutive seeds to run (default 100)\n"
    "  --minutes M       run seeds in parallel for M minutes. Without --aim, --shape and --with,\n"
    "                    they are divided among all fault profiles\n"
    "  --jobs J          processes for --minutes and --mutants, 1..64 (default: all cores)\n"
    "  --failures FILE   where --minutes appends failing seeds (default sim-failures.txt)\n"
    "  --nodes K         cluster size, 1..12; requires --shape\n"
    "  --shape n,r,w     replication settings: n 1..7, r and w 1..n, r + w > n\n"
    "  --aim NAME        use one fault profile (see tests/sim/faults/profile.h): resend,\n"
    "                    holes, ties, crash, blackout, restart, deletes, unreadable, expiry,\n"
    "                    sloppy, strict, logs, clocks, forget, old, members, moves, count, rot,\n"
    "                    heal, vanish, clone, pipeline, siblings, mixed, retire, msets,\n"
    "                    transactions, recovery, isolation, ballots, outages, overload,\n"
    "                    collections, settling, caches, scans, convergent, regions, outdated,\n"
    "                    bystanders, hung, changes, racks, transfers, undo, quiet, overwrites,\n"
    "                    hot, sparse, unsynced, abandoned, bridge, flushes, evictions, copysets,\n"
    "                    commits, large, unwritten, paths, hints, retries, upgrade, fills,\n"
    "                    users, founding, or random, with which the seed decides\n"
    "  --with A,B,...    add these faults if the cluster can tolerate them: kill, power,\n"
    "                    power-all, stop, pause, partition, link, reset, half-open, stall,\n"
    "                    latency, clock, disk-slow, disk-read, disk-commit, client, clone,\n"
    "                    forget (loss of synced data), rot (record corruption),\n"
    "                    vanish (silent loss of a record)\n"
    "  --without A,B,... disable these faults\n"
    "  --clients N       use at most N clients\n"
    "  --ops N           send at most N commands\n"
    "  --load-ms N       run the workload for at most N virtual milliseconds\n"
    "  --trace           print the last events of a failed run\n"
    "  --trace-all       print every event\n"
    "  --verify          run each seed twice and compare the events\n"
    "  --marks           print the coverage marks, and fail if one was not reached\n"
    "  --require MARK    run seeds until one reaches this coverage mark; fail if none of --runs\n"
    "                    does. Marks in production code need ringfort-sim-mutants\n"
    "  --excuses DOCS    check that the manual in DOCS allows each excuse, and that the excuse\n"
    "                    hides no error that is injected on another key or at another time\n"
    "  --mutants[=A,B]   enable known bugs one at a time; each must be detected within --runs\n"
    "                    seeds (default 5000)\n";

static bool parse_number(const char *text, uint64_t low, uint64_t high, uint64_t *out)
{
    char *end = NULL;
    errno = 0;
    uint64_t number = strtoull(text, &end, 0);
    if (errno != 0 || end == text || *end != '\0' || number < low || number > high) {
        (void)fprintf(stderr, "'%s' is not a number from %" PRIu64 " to %" PRIu64 "\n", text, low,
                      high);
        return false;
    }
    *out = number;
    return true;
}

static bool parse_unsigned(const char *text, unsigned low, unsigned high, unsigned *out)
{
    uint64_t number = 0;
    bool good = parse_number(text, low, high, &number);
    *out = (unsigned)number;
    return good;
}

static bool parse_shape(const char *text, struct shape *shape)
{
    char rest;
    bool good = sscanf(text, "%u,%u,%u%c", &shape->n, &shape->r, &shape->w, &rest) == 3;
    good = good && shape->n >= 1 && shape->n <= REPLICA_SET_MAX && shape->r >= 1 &&
           shape->r <= shape->n && shape->w >= 1 && shape->w <= shape->n;
    if (!good) {
        (void)fprintf(stderr, "invalid --shape '%s': expected n,r,w with n 1..%d, r and w 1..n\n",
                      text, REPLICA_SET_MAX);
    }
    return good;
}

/* Validate --nodes and --shape together, after both have been parsed. */
static bool shape_fits(struct shape *shape)
{
    if (shape->nodes == 0 && shape->n == 0) {
        return true;
    }
    if (shape->n == 0) {
        (void)fprintf(stderr, "--nodes requires --shape n,r,w\n");
        return false;
    }
    if (shape->nodes == 0) {
        shape->nodes = shape->n;
    }
    if (shape->r + shape->w <= MIN(shape->n, shape->nodes) || shape->r > shape->nodes ||
        shape->w > shape->nodes) {
        (void)fprintf(stderr,
                      "invalid shape %u,%u,%u for %u nodes: need r + w > n, and r and w <= nodes\n",
                      shape->n, shape->r, shape->w, shape->nodes);
        return false;
    }
    return true;
}

static bool parse_kinds(const char *text, uint32_t *out)
{
    char list[256];
    (void)snprintf(list, sizeof(list), "%s", text);
    for (char *rest = list, *name; (name = strsep(&rest, ",")) != NULL;) {
        enum fault_kind kind = 0;
        while (kind < FAULTS_COUNT && strcmp(name, fault_name(kind)) != 0) {
            kind++;
        }
        if (kind == FAULTS_COUNT) {
            (void)fprintf(stderr, "unknown fault '%s'; see the list under --with\n", name);
            return false;
        }
        *out |= 1U << kind;
    }
    return true;
}

static bool parse_profile(const char *name, enum profile *out)
{
    *out = profile_by_name(name);
    if (*out == PROFILES_COUNT) {
        (void)fprintf(stderr, "unknown fault profile '%s'; see the list under --aim\n", name);
    }
    return *out != PROFILES_COUNT;
}

static bool parse_minutes(const char *text, double *out)
{
    char *end = NULL;
    *out = strtod(text, &end);
    bool good = end != text && *end == '\0' && *out > 0 && *out <= 7 * 24 * 60;
    if (!good) {
        (void)fprintf(
            stderr, "invalid --minutes '%s': expected a number above 0, at most one week\n", text);
    }
    return good;
}

static const struct option OPTIONS[] = {
    {"seed", required_argument, NULL, 's'},
    {"runs", required_argument, NULL, 'r'},
    {"minutes", required_argument, NULL, 'm'},
    {"jobs", required_argument, NULL, 'j'},
    {"failures", required_argument, NULL, 'f'},
    {"nodes", required_argument, NULL, 'n'},
    {"shape", required_argument, NULL, 'h'},
    {"aim", required_argument, NULL, 'i'},
    {"with", required_argument, NULL, 'W'},
    {"without", required_argument, NULL, 'w'},
    {"clients", required_argument, NULL, 'c'},
    {"ops", required_argument, NULL, 'o'},
    {"load-ms", required_argument, NULL, 'l'},
    {"trace", no_argument, NULL, 't'},
    {"trace-all", no_argument, NULL, 'a'},
    {"verify", no_argument, NULL, 'v'},
    {"marks", no_argument, NULL, 'k'},
    {"require", required_argument, NULL, 'q'},
    {"mutants", optional_argument, NULL, 'u'},
    {"excuses", required_argument, NULL, 'e'},
    {NULL, 0, NULL, 0},
};

static bool parse_one(int c, struct sim_arguments *out)
{
    struct swarm_options *swarm = &out->run.swarm;
    switch (c) {
    case 's':
        out->seed_given = true;
        return parse_number(optarg, 0, UINT64_MAX, &swarm->seed);
    case 'r':
        out->runs_given = true;
        return parse_number(optarg, 1, UINT32_MAX, &out->runs);
    case 'm':
        return parse_minutes(optarg, &out->minutes);
    case 'j':
        return parse_unsigned(optarg, 1, JOBS_MAX, &out->jobs);
    case 'f':
        out->failures = optarg;
        return true;
    case 'n':
        return parse_unsigned(optarg, 1, SIM_NODES_MAX, &swarm->shape.nodes);
    case 'h':
        return parse_shape(optarg, &swarm->shape);
    case 'i':
        out->aim_given = true;
        return parse_profile(optarg, &swarm->profile);
    case 'W':
        return parse_kinds(optarg, &swarm->with);
    case 'w':
        return parse_kinds(optarg, &swarm->without);
    case 'c':
        return parse_unsigned(optarg, 1, SIM_CLIENTS_MAX, &swarm->clients_max);
    case 'o':
        return parse_unsigned(optarg, 1, UINT32_MAX, &swarm->ops_max);
    case 'l':
        return parse_unsigned(optarg, 1, UINT32_MAX, &swarm->load_ms_max);
    case 't':
        out->run.trace = true;
        return true;
    case 'a':
        out->run.trace_all = true;
        return true;
    case 'v':
        out->verify = true;
        return true;
    case 'k':
        out->marks = true;
        return true;
    case 'q':
        out->required_mark = optarg;
        return true;
    case 'e':
        out->manual = optarg;
        return true;
    case 'u':
        out->mutants = true;
        out->mutant_names = optarg;
        return true;
    default:
        return false;
    }
}

/* Return a random first seed that is short enough to type. */
static uint64_t fresh_seed(void)
{
    uint32_t number = 1;
    ssize_t size = getrandom(&number, sizeof(number), 0);

    MAYBE(size < 0); /* The default of 1 is still a valid seed. */
    return (uint64_t)number * 1000;
}

bool sim_arguments_parse(int argc, char **argv, struct sim_arguments *out)
{
    long cores = sysconf(_SC_NPROCESSORS_ONLN);
    bool good = true;
    *out = (struct sim_arguments){
        .run.swarm.seed = 1,
        .runs = RUNS_DEFAULT,
        .jobs = cores < 1 ? 1 : (unsigned)MIN(cores, (long)JOBS_MAX),
        .failures = "sim-failures.txt",
    };
    for (int c; good && (c = getopt_long(argc, argv, "", OPTIONS, NULL)) != -1;) {
        good = parse_one(c, out);
    }
    if (out->minutes > 0 && !out->seed_given) {
        out->run.swarm.seed = fresh_seed();
    }
    good = good && optind == argc && shape_fits(&out->run.swarm.shape);
    if ((out->required_mark != NULL) + (out->minutes > 0) + out->mutants > 1) {
        (void)fprintf(stderr, "--require, --minutes and --mutants exclude each other\n");
        good = false;
    }
    if (!good) {
        (void)fprintf(stderr, USAGE, argv[0]);
    }
    return good;
}

static void add(char out[REPLAY_SIZE], const char *format, ...) PRINTF_LIKE(2, 3);

static void add(char out[REPLAY_SIZE], const char *format, ...)
{
    size_t used = strlen(out);
    va_list args;
    va_start(args, format);
    (void)vsnprintf(out + used, REPLAY_SIZE - used, format, args);
    va_end(args);
}

static void add_kinds(char out[REPLAY_SIZE], const char *option, uint32_t kinds)
{
    for (unsigned i = 0; i < FAULTS_COUNT; i++) {
        if ((kinds >> i & 1) != 0) {
            add(out, "%s%s", option, fault_name(i));
            option = ",";
        }
    }
}

void sim_replay_command(const struct sim_run_options *options, const char *program,
                        char out[REPLAY_SIZE])
{
    const struct swarm_options *swarm = &options->swarm;
    out[0] = '\0';
    add(out, "%s --seed %" PRIu64, program, swarm->seed);
    if (swarm->shape.nodes != 0) {
        add(out, " --nodes %u --shape %u,%u,%u", swarm->shape.nodes, swarm->shape.n, swarm->shape.r,
            swarm->shape.w);
    }
    if (swarm->profile != PROFILE_RANDOM) {
        add(out, " --aim %s", profile_name(swarm->profile));
    }
    add_kinds(out, " --with ", swarm->with);
    add_kinds(out, " --without ", swarm->without);
    if (swarm->clients_max > 0) {
        add(out, " --clients %u", swarm->clients_max);
    }
    if (swarm->ops_max > 0) {
        add(out, " --ops %u", swarm->ops_max);
    }
    if (swarm->load_ms_max > 0) {
        add(out, " --load-ms %u", swarm->load_ms_max);
    }
    add(out, " --trace");
}
