/* redis/command/admin/flush_summary.h - RF.FLUSHED SUMMARY, which lists the flushes of the cluster.
 *
 * The ids are those of `ringfort undo-flush --list`. That subcommand reads a description of each
 * replica of each partition, which is too much for a console that polls. In this survey, a member
 * sends one item for each flush command, from memory. Its rank is the command's newest timestamp.
 *
 *     item   label | database | first partition with that timestamp | Unix ms | Unix ms of the end
 *            | share of the keys | stored size
 *
 * All fields are varints. The live replicas of a partition report equal shares of its keys, so the
 * sum is too low if one of them has not kept the flush. Pure. */
#pragma once

#include "redis/session/env.h"

/* RF.FLUSHED SUMMARY: reply with the newest flushes that have deleted a key. Each has its id, its
 * database or -1, its time in Unix ms, its keys, its bytes on all members, and the ms until the
 * first member gives it up. The only error is -BUSY. */
enum run run_rf_flushed_summary(struct invocation *in);
/* Append the response to SERVER_TOPIC_FLUSHES. Return false if `request` is malformed. */
bool flush_summary_respond(struct clients *clients, struct bytes request, struct buf *out);
