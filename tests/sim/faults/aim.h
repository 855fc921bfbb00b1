/* tests/sim/faults/aim.h - swarms aimed at one kind of trouble that drawing everything rarely
 * meets.
 *
 * An aim is applied after the seed has drawn everything else, and leaves the rest as it was drawn.
 * Some seeds of every campaign draw one; --aim NAME asks for one in every run, as mutants that need
 * a certain trouble do (tests/sim/mutants.c). */
#pragma once

#include <stdbool.h>

struct prng;
struct swarm;

enum aim {
    AIM_DRAWN,      /* As the seed draws it. */
    AIM_RESEND,     /* What owners were sent is sent again before they have synced it. */
    AIM_HOLES,      /* Of owners that are all asked, each lacks something else. */
    AIM_TIES,       /* Many timestamps are equal. */
    AIM_LOGS,       /* Logs are cut at once, and everybody fetches whole partitions. */
    AIM_CLOCKS,     /* Connections break while clocks are on their way. */
    AIM_CRASH,      /* Power is lost while much is not yet synced. */
    AIM_BLACKOUT,   /* All lose power at once, again and again. */
    AIM_RESTART,    /* Processes die and are back before they get their answers. */
    AIM_DELETES,    /* Deletes beside writes, and replicas that miss either. */
    AIM_UNREADABLE, /* Records are read from disk, and often cannot be. */
    AIM_EXPIRY,     /* Values expire on replicas that lack some. */
    AIM_SLOPPY,     /* Owners are down, fallbacks keep hints, and either crash. */
    AIM_MOVES,      /* Owners change all the time, while links break. */
    AIM_STRICT,     /* Writes that count no fallback, where there are some. */
    AIM_FORGET,
    AIM_OLD,      /* The same, a long tail with many deletes. */
    AIM_COUNT,    /* Everybody counts while nodes die and links break. */
    AIM_MEMBERS,  /* Nodes join and leave. */
    AIM_ROT,      /* Disks forget, and cannot be read for a while when they are filled again. */
    AIM_HEAL,     /* Records rot and their copies heal, while owners change or logs are cut. */
    AIM_VANISH,   /* Records vanish from a disk. */
    AIM_CLONE,    /* A copy of a node runs beside it. */
    AIM_PIPELINE, /* Clients send many commands for one key at once. */
    AIM_SIBLINGS, /* More of them than a context can name. */
    AIM_LARGE,    /* Every value lies in pieces, which disks and links lose. */
    AIM_RETIRE,   /* Nodes lose power, and their old actors leave the clocks at once. */
    AIM_MSETS,    /* Several keys at once, of both consistencies, beside all that hinders it. */
    AIMS_COUNT,
};

const char *aim_word(enum aim aim);
/* AIMS_COUNT when there is none of that name. */
enum aim aim_of(const char *word);
/* Bend a swarm that has been drawn; `any_shape`: the shape is the aim's to choose. */
void aim_apply(enum aim aim, struct swarm *swarm, struct prng *prng, bool any_shape);
