/* tests/sim/scale/main.c - the command line of `./dev sim --scale`, `--churn` and `--bursts`. */
#include "base/mutant.h"
#include "base/time_units.h"
#include "ring/membership/configuration.h"
#include "ring/slot.h"
#include "tests/mutants/list.h"
#include "tests/sim/scale/bursts.h"
#include "tests/sim/scale/churn.h"
#include "tests/sim/scale/scale.h"
#include "tests/sim/scale/sizing.h"

#include <stdio.h>
#include <string.h>

enum mutant mutant_on = MUTANT_none;

static const char USAGE[] =
    "usage: ringfort-scale --scale NODES [--partitions P] [--full-mesh] [--minutes M] [--verbose]\n"
    "       ringfort-scale --churn JOINS [--seed S] [--mutants] [--minutes M] [--verbose]\n"
    "       ringfort-scale --bursts [--seed S] [--mutants]\n"
    "NODES is from 3 to 1022, and P is a power of two up to 16384 (default: 1024).\n"
    "M limits the real time (default: 10).\n";

struct arguments {
    int64_t nodes, partitions, joins, seed, minutes;
    bool bursts, full_mesh, mutants, verbose;
};

static bool parse(int count, char **words, struct arguments *out)
{
    const struct {
        const char *name;
        int64_t *number;
        bool *flag;
    } known[] = {{"--scale", &out->nodes, NULL},     {"--partitions", &out->partitions, NULL},
                 {"--churn", &out->joins, NULL},     {"--seed", &out->seed, NULL},
                 {"--minutes", &out->minutes, NULL}, {"--full-mesh", NULL, &out->full_mesh},
                 {"--mutants", NULL, &out->mutants}, {"--verbose", NULL, &out->verbose},
                 {"--bursts", NULL, &out->bursts}};

    for (int i = 1; i < count; i++) {
        size_t k = 0;
        while (k < ARRAY_COUNT(known) && strcmp(words[i], known[k].name) != 0) {
            k++;
        }
        if (k < ARRAY_COUNT(known) && known[k].flag != NULL) {
            *known[k].flag = true;
        } else if (k == ARRAY_COUNT(known) || ++i == count ||
                   !bytes_to_i64(bytes_of(words[i]), known[k].number) || *known[k].number < 1 ||
                   *known[k].number > INT32_MAX) {
            return false;
        }
    }
    return slot_partitions_count_valid((uint32_t)out->partitions) &&
           (out->joins > 0 || out->bursts
                ? out->nodes == 0
                : out->nodes >= 3 && out->nodes + SIZING_JOINERS <= CONFIGURATION_MEMBERS_MAX);
}

struct named_mutant {
    enum mutant mutant;
    const char *name;
};

#define X(name, guarantee, guard) {MUTANT_##name, #name},
static const struct named_mutant CHURN_MUTANTS[] = {MUTANT_REUSE_LIST(X)};
static const struct named_mutant BURST_MUTANTS[] = {MUTANT_OVERLOAD_LIST(X)};
#undef X

/* Run the bursts or the churn, and return whether the checks pass. */
static bool passes(const struct arguments *arguments, uint64_t deadline_ns)
{
    const struct churn_options options = {(unsigned)arguments->joins, (uint64_t)arguments->seed,
                                          deadline_ns, arguments->verbose};

    return arguments->bursts ? bursts_run((uint64_t)arguments->seed) : churn_run(&options);
}

/* Return whether the run fails with each mutant. */
static bool kill_mutants(const struct arguments *arguments, uint64_t deadline_ns)
{
    const struct named_mutant *mutants = arguments->bursts ? BURST_MUTANTS : CHURN_MUTANTS;
    size_t count = arguments->bursts ? ARRAY_COUNT(BURST_MUTANTS) : ARRAY_COUNT(CHURN_MUTANTS);
    unsigned survivors = 0;

    for (size_t i = 0; i < count; i++) {
        mutant_on = mutants[i].mutant;
        printf("%s: ", mutants[i].name);
        survivors += passes(arguments, deadline_ns);
    }
    printf("%u of %zu mutants survived\n", survivors, count);
    return survivors == 0;
}

int main(int count, char **words)
{
    struct arguments arguments = {.partitions = 1024, .seed = 1, .minutes = 10};

    if (!parse(count, words, &arguments)) {
        fputs(USAGE, stderr);
        return 2;
    }
    uint64_t deadline_ns =
        clock_ns(CLOCK_MONOTONIC) + (uint64_t)arguments.minutes * 60 * NS_PER_SECOND;
    if (arguments.nodes > 0) {
        const struct sizing_options options = {
            (unsigned)arguments.nodes, (unsigned)arguments.partitions,
            arguments.full_mesh,       deadline_ns,
            arguments.verbose,         NULL /* recording */};
        return sizing_run(&options) ? 0 : 1;
    }
    if (arguments.mutants) {
        return kill_mutants(&arguments, deadline_ns) ? 0 : 1;
    }
    return passes(&arguments, deadline_ns) ? 0 : 1;
}
