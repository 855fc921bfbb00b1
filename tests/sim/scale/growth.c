/* tests/sim/scale/growth.c - records one node of a cluster, or replays it, for growth.py. */
#include "tests/sim/scale/recording.h"
#include "tests/sim/scale/sizing.h"

#include <stdlib.h>
#include <valgrind/callgrind.h>

/* The gate must find this function, which proves that it can fail. */
static void visit_all_pairs(const struct options *options)
{
    for (volatile unsigned i = 0; i < options->members_count * options->partitions; i++) {
    }
}

static void dump_profile(const struct node *node, const char *phase)
{
    void (*volatile control)(const struct options *options) = visit_all_pairs; /* Not inlined. */

    control(node_options(node));
    CALLGRIND_DUMP_STATS_AT(phase);
}

int main(int count, char **words)
{
    FILE *file = count == 2 || count == 4 ? fopen(words[1], count == 2 ? "rb" : "wb") : NULL;
    bool passed = true;

    if (file == NULL) {
        fputs("usage: growth FILE NODES PARTITIONS to record, or growth FILE to replay\n", stderr);
        return 2;
    }
    if (count == 2) {
        recording_replay(file, dump_profile);
    } else {
        passed = sizing_run(&(struct sizing_options){.nodes = (unsigned)atoi(words[2]),
                                                     .partitions = (unsigned)atoi(words[3]),
                                                     .deadline_ns = UINT64_MAX,
                                                     .recording = file});
    }
    return fclose(file) == 0 && passed ? 0 : 1;
}
