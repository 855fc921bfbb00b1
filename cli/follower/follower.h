/* cli/follower/follower.h - keeps a Ringfort cluster or a Redis server equal to another cluster.
 *
 * The follower is a consumer of the source's change stream. It writes the state of each changed key
 * to the target, and acknowledges a batch when the target has stored it or the work list
 * (work_list.h) has the rest of its work. Writing a state twice does no harm, so the follower can
 * be killed at any time. By default its consumer is named after the identity of the target, so that
 * a cursor is never used for a target that lacks what precedes it. */
#pragma once

#include "cli/bulk/loader.h"
#include "cli/import/source.h"

/* The pointers are borrowed. */
struct follower_options {
    const struct source *source;
    const char *host; /* A node of the target, or its Redis server. */
    int port;
    const struct redis_client_options *client;
    const char *name; /* Of the consumer; NULL for the default. */
    bool overwrites;  /* The follower starts even if that may destroy data of the target. */
    const char *temporary_directory;
};

enum follower_result {
    FOLLOWER_CAUGHT_UP,  /* The target has every write that preceded the interruption. */
    FOLLOWER_INCOMPLETE, /* The target lacks only what this run or an earlier one has reported. */
    FOLLOWER_FAILED,     /* An error was printed. */
};

/* Follow the source until the interruption, and then until the target has caught up, unless
 * changes keep arriving for 10 s. The consumer stays in the source, so a later run resumes.
 * Unless it `overwrites`, a run fails if the target has keys and
 *  - the source has no consumer for it, or has gone back in time,
 *  - others have written to it since the cut-over (cut_over.h),
 *  - the source has lost most keys of a database, or
 *  - a reset arrives before the run has caught up, unless it has only fallen behind and the target
 *    is known to be unchanged. */
enum follower_result follower_run(const struct follower_options *options);
