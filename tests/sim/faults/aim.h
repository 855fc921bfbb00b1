/* tests/sim/faults/aim.h - fault profiles: run configurations that target one rare scenario.
 *
 * A profile is applied after the seed has generated the configuration, and overrides only some
 * fields. Some seeds choose a profile at random. `--aim NAME` selects one for every run, and
 * tests/sim/mutants.c selects one per mutant. */
#pragma once

#include <stdbool.h>

struct prng;
struct swarm;

enum aim {
    AIM_DRAWN,      /* The seed decides. */
    AIM_RESEND,     /* Writes are retransmitted before the replicas have synced them. */
    AIM_HOLES,      /* Each queried replica lacks a different write. */
    AIM_TIES,       /* Many timestamps are equal. */
    AIM_LOGS,       /* Dot logs are truncated early, which forces partition transfers. */
    AIM_CLOCKS,     /* Connections break while version vectors are in flight. */
    AIM_CRASH,      /* Nodes lose power with many unsynced commits. */
    AIM_BLACKOUT,   /* All nodes repeatedly lose power at the same time. */
    AIM_RESTART,    /* Processes restart before the responses to their requests arrive. */
    AIM_DELETES,    /* Deletes race with writes, and replicas miss some of each. */
    AIM_UNREADABLE, /* Disk reads are frequent and often fail. */
    AIM_EXPIRY,     /* Values expire while some replicas lack them. */
    AIM_SLOPPY,     /* Fallbacks store hints, and both replicas and fallbacks crash. */
    AIM_MOVES,      /* Replica sets change constantly while links break. */
    AIM_STRICT,     /* Strict quorums are used although fallbacks are available. */
    AIM_FORGET,     /* Disks lose synced data. */
    AIM_OLD,        /* Disks lose a long run of synced commits with many deletes. */
    AIM_COUNT,      /* Clients increment counters while nodes die and links break. */
    AIM_MEMBERS,    /* Nodes join and leave. */
    AIM_ROT,        /* Disks lose data, and reads fail during the rebuild. */
    AIM_HEAL,       /* Corrupt replicas are rebuilt during handoffs and log truncation. */
    AIM_VANISH,     /* A disk silently loses records. */
    AIM_CLONE,      /* A clone of a node runs beside the original. */
    AIM_PIPELINE,   /* Clients pipeline many commands for one key. */
    AIM_SIBLINGS,   /* A key has more siblings than a context can name. */
    AIM_LARGE,      /* Values are stored in chunks while disks and links fail. */
    AIM_RETIRE,     /* Power failures create unused actors, and actor GC runs early. */
    AIM_MSETS,      /* Multi-key commands run at both consistency levels under faults. */
    AIMS_COUNT,
};

/* Return the command-line name of a profile, as a static string. */
const char *aim_word(enum aim aim);
/* Return the profile with this command-line name, or AIMS_COUNT if there is none. */
enum aim aim_of(const char *word);
/* Apply a profile to a generated configuration. With `any_shape`, the profile may also choose the
 * cluster size, N, R and W. */
void aim_apply(enum aim aim, struct swarm *swarm, struct prng *prng, bool any_shape);
