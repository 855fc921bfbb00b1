/* tests/sim/scale/main.c - the command line of `./dev sim --scale` and `./dev sim --churn`. */
#include "base/mutant.h"
#include "base/time_units.h"
#include "ring/configuration.h"
#include "ring/slot.h"
#include "tests/mutants/list.h"
#include "tests/sim/scale/churn.h"
#include "tests/sim/scale/scale.h"
#include "tests/sim/scale/sizing.h"

#include <stdio.h>
#include <string.h>

enum mutant mutant_on = MUTANT_none;

static const char USAGE[] =
    "usage: ringfort-scale --scale NODES [--partitions P] [--full-mesh] [--minutes M] [--verbose]\n"
    "       ringfort-scale --churn JOINS [--seed S] [--mutants] [--minutes M] [--verbose]\n"
    "NODES is from 3 to 1022, and P is a power of two up to 16384 (default: 1024).\n"
    "M limits the real time (default: 10).\n";

struct arguments {
    int64_t nodes, partitions, joins, seed, minutes;
    bool full_mesh, mutants, verbose;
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
                 {"--mutants", NULL, &out->mutants}, {"--verbose", NULL, &out->verbose}};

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
           (out->joins > 0
                ? out->nodes == 0
                : out->nodes >= 3 && out->nodes + SIZING_JOINERS <= CONFIGURATION_MEMBERS_MAX);
}

/* Return whether the run fails with each mutant. */
static bool kill_mutants(const struct churn_options *options)
{
    static const struct {
        enum mutant mutant;
        const char *name;
    } MUTANTS[] = {
#define X(name, guarantee, guard) {MUTANT_##name, #name},
        MUTANT_REUSE_LIST(X)
#undef X
    };
    unsigned survivors = 0;

    for (size_t i = 0; i < ARRAY_COUNT(MUTANTS); i++) {
        mutant_on = MUTANTS[i].mutant;
        printf("%s: ", MUTANTS[i].name);
        survivors += churn_run(options);
    }
    printf("%u of %zu mutants survived\n", survivors, ARRAY_COUNT(MUTANTS));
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
    if (arguments.joins == 0) {
        const struct sizing_options options = {
            (unsigned)arguments.nodes, (unsigned)arguments.partitions,
            arguments.full_mesh,       deadline_ns,
            arguments.verbose,         NULL /* recording */};
        return sizing_run(&options) ? 0 : 1;
    }
    const struct churn_options options = {(unsigned)arguments.joins, (uint64_t)arguments.seed,
                                          deadline_ns, arguments.verbose};
    return (arguments.mutants ? kill_mutants(&options) : churn_run(&options)) ? 0 : 1;
}
