/* tests/sim/faults/profile.h - fault profiles: run configurations that target one rare scenario.
 *
 * A profile is applied after the seed has generated the configuration, and overrides only some
 * fields. `--aim NAME` selects a profile for every run, tests/sim/mutants.c selects one per mutant,
 * and a campaign gives each profile its share of the seeds. Without any of these, the seed decides,
 * but it can choose only about half of the profiles. */
#pragma once

#include <stdint.h>

struct prng;
struct swarm;

enum profile {
    PROFILE_RANDOM,          /* The seed decides. */
    PROFILE_RESEND,          /* Writes are retransmitted before the replicas have synced them. */
    PROFILE_HOLES,           /* Each queried replica lacks a different write. */
    PROFILE_TIES,            /* Many timestamps are equal. */
    PROFILE_LOGS,            /* Dot logs are truncated early, which forces partition transfers. */
    PROFILE_VERSION_VECTORS, /* Connections break while version vectors are in flight. */
    PROFILE_CRASH,           /* Nodes lose power with many unsynced commits. */
    PROFILE_BLACKOUT,        /* All nodes repeatedly lose power at the same time. */
    PROFILE_RESTART,         /* Processes restart before the responses to their requests arrive. */
    PROFILE_DELETES,         /* Deletes race with writes, and replicas miss some of each. */
    PROFILE_UNREADABLE,      /* Disk reads are frequent and often fail. */
    PROFILE_EXPIRY,          /* Values expire while some replicas lack them. */
    PROFILE_SLOPPY,          /* Fallbacks store hints, and both replicas and fallbacks crash. */
    PROFILE_HANDOFF,         /* Replica sets change constantly while links break. */
    PROFILE_FLUSHES,         /* Range tombstones are collected while replica sets change. */
    PROFILE_STRICT,          /* Strict quorums are used although fallbacks are available. */
    PROFILE_DATA_LOSS,       /* Disks lose synced data. */
    PROFILE_STALE_DISK,      /* Disks lose a long run of synced commits with many deletes. */
    PROFILE_COUNTERS,        /* Clients increment counters while nodes die and links break. */
    PROFILE_MEMBERS,         /* Nodes join and leave. */
    PROFILE_REBUILD_ERRORS,  /* Disks lose data, and reads fail during the rebuild. */
    PROFILE_CORRUPTION,      /* Corrupt replicas are rebuilt during handoffs and log truncation. */
    PROFILE_SILENT_LOSS,     /* A disk silently loses records. */
    PROFILE_CLONE,           /* A clone of a node runs beside the original. */
    PROFILE_PIPELINE,        /* Clients pipeline many commands for a few keys. */
    PROFILE_SIBLINGS,        /* A key has more siblings than a context can name. */
    PROFILE_ACTOR_GC,        /* Power failures create unused actors, and actor GC runs early. */
    PROFILE_MSETS,           /* Multi-key commands run at both consistency levels under faults. */
    PROFILE_TRANSACTIONS,    /* Multi-key transactions run under the generated faults. */
    PROFILE_ISOLATION,       /* Short stalls reorder the rounds of transactions and plain writes. */
    PROFILE_BALLOTS,         /* Connections break while decisions are being agreed. */
    PROFILE_OUTAGES,         /* Nodes are away for so long that decisions are deleted meanwhile. */
    PROFILE_OVERLOAD,        /* Disks are so slow that commits outlast their timeout. */
    PROFILE_RECOVERY,        /* Coordinators of transactions fail or are cut off all the time. */
    PROFILE_COLLECTIONS,     /* Large collections meet the faults that the seed generates. */
    PROFILE_SETTLING,        /* Writes are stranded on a node that stays cut off for long. */
    PROFILE_CACHES,          /* Client-side caches meet the faults that the seed generates. */
    PROFILE_SCANS,           /* Scans meet the faults that the seed generates. */
    PROFILE_CHANGES,         /* A consumer of changes meets them. */
    PROFILE_CONVERGENT,      /* Convergent collections meet the faults that the seed generates. */
    PROFILE_REGIONS,         /* Regions are split, stopped, added and removed. */
    PROFILE_OUTDATED,        /* A disk returns earlier states of records. */
    PROFILE_BYSTANDERS,      /* One node fails again and again. See check/messages.h. */
    PROFILE_HUNG_DISK,       /* The disk of that node hangs, while all nodes lack CPU. */
    PROFILE_QUIET,           /* That node is one of many, of which few are partners. */
    PROFILE_EVICTIONS,       /* Keys are evicted while they are written. See check/evictions.h. */
    PROFILE_COPYSETS,        /* Nodes join and leave a cluster that has copysets or gets them. */
    PROFILE_RACKS,           /* Nodes restart with other racks, while others join and leave. */
    PROFILE_TRANSFERS,       /* Siblings are transferred slowly, by replicas that are behind too. */
    PROFILE_UNDO,            /* The undo of flushes meets the faults that the seed generates. */
    PROFILE_OVERWRITES,      /* Overwrites of uncached strings meet them. */
    PROFILE_HOT_KEYS,        /* A key is written at a steady rate. See check/hot_keys.h. */
    PROFILE_SLOW_COMMITS,    /* Transactions of every size commit on slow disks, links or CPUs. */
    PROFILE_LARGE_VALUES,    /* Like the next, with values that take seconds on thin links. */
    PROFILE_SPARSE,          /* Faults are so rare that most requests keep their quorums. */
    PROFILE_UNSYNCED,        /* Many machines lose power while `sync` is `interval` or `os`. */
    PROFILE_ABANDONED,       /* Clients leave while their writes wait for very slow links. */
    PROFILE_BRIDGE,          /* One node fails, and so does the link between two others. */
    PROFILE_UNWRITTEN,       /* Writes are slow or hang, and nodes crash before they end. */
    PROFILE_FILLS,           /* Empty vnodes are filled while nodes crash. */
    PROFILE_PATHS,           /* Pipelined SETs of the same keys are commits and plain writes. */
    PROFILE_LATE_HINTS,      /* A coordinator loses its disk while its fallbacks are away. */
    PROFILE_MIXED,           /* Causal and ordinary commands meet on the same keys. */
    PROFILE_RETRIES,         /* Backups and a consumer go on beside faults that last. */
    PROFILE_UPGRADE,         /* A rolling upgrade from 2.3 has not been finalized. */
    PROFILE_USERS,           /* Users are created while nodes are cut off for long. */
    PROFILE_FOUNDING,        /* A node that has joined loses its disk, and starts alone. */
    PROFILES_COUNT,
};

/* Return the command-line name of a profile, as a static string. */
const char *profile_name(enum profile profile);
/* Return the profile with this command-line name, or PROFILES_COUNT if there is none. */
enum profile profile_by_name(const char *name);
/* Return the profile for a run of a campaign. The runs repeat a cycle, in which each profile occurs
 * as often as its weight says. With the weights a = 3, b = 1 and c = 2, the cycle is a b c a c a.
 * The first PROFILES_COUNT runs thus have every profile once. */
enum profile profile_of_run(uint64_t run_index);
/* Apply a profile to a generated configuration. With `any_shape`, the profile may also choose the
 * cluster size, N, R and W. */
void profile_apply(enum profile profile, struct swarm *swarm, struct prng *prng, bool any_shape);
