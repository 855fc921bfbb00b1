/* tests/sim/marks.h - which faults struck and which rare branches were reached.
 *
 * A fault that never fires and a branch that no seed enters prove nothing: every mark must be
 * reached in a run of a few hundred seeds, and those that were not are listed. */
#pragma once

#include "base/base.h"

#define MARK_LIST(X)                                                                               \
    X(KILL, "process killed")                                                                      \
    X(POWER_LOSS, "power lost at one node")                                                        \
    X(POWER_LOSS_ALL, "power lost everywhere at once")                                             \
    X(COMMITS_LOST, "a crash forgot commits")                                                      \
    X(HOLE, "a power failure left a log though the end of the one before it was lost")             \
    X(CRASH_IN_START, "crash before the node served")                                              \
    X(CRASH_IN_STOP, "crash during an orderly stop")                                               \
    X(STOP, "orderly stop")                                                                        \
    X(RESTART, "node started again")                                                               \
    X(PAUSE, "node paused")                                                                        \
    X(ISOLATE_ONE, "one node heard nobody, and nobody it")                                         \
    X(SPLIT_MINORITY, "a minority and the others did not hear each other")                         \
    X(SPLIT_HALF, "two halves did not hear each other")                                            \
    X(ALL_ALONE, "nobody heard anybody")                                                           \
    X(BRIDGE, "two sides heard each other through one node only")                                  \
    X(MAJORITIES_RING, "everybody heard a majority, no two the same one")                          \
    X(RING_OF_NEIGHBOURS, "everybody heard two neighbours only")                                   \
    X(ONE_WAY, "some heard others who did not hear them")                                          \
    X(FLAPPING, "the links of one node came and went")                                             \
    X(LINK_CUT, "one link blocked both ways")                                                      \
    X(LINK_CUT_ONE_WAY, "one link blocked one way")                                                \
    X(HEAL, "network healed between faults")                                                       \
    X(TAKEN_FOR_DEAD, "members were suspected or dead by gossip when the faults ended")            \
    X(DIAL_REFUSED, "dial refused")                                                                \
    X(DIAL_TIMEOUT, "dial timed out")                                                              \
    X(RESET, "connection reset at both ends")                                                      \
    X(HALF_OPEN, "connection lost at one end only")                                                \
    X(STALLED_LOST, "connection given up while stalled")                                           \
    X(STREAM_CUT, "stream ended inside the bytes sent")                                            \
    X(STREAM_STALL, "stream stalled")                                                              \
    X(STREAM_SPLIT, "bytes split where the sender did not")                                        \
    X(PEER_BLOCKED, "a peer's out-queue was full")                                                 \
    X(LATENCY_SPIKE, "network slowed down")                                                        \
    X(CLOCK_JUMP, "wall clock jumped")                                                             \
    X(CLOCK_FAR_AHEAD, "to more than a month ahead")                                               \
    X(CLOCK_FAR_BEHIND, "to more than a month behind")                                             \
    X(CLOCK_NAMED, "a node was told that its wall clock is wrong")                                 \
    X(CLOCKS_SET, "all wall clocks were set right after the faults")                               \
    X(DISK_SLOW, "disk slowed down")                                                               \
    X(DISK_MISS, "read from beyond memory")                                                        \
    X(READ_ERROR, "disk read failed")                                                              \
    X(READ_CORRUPT, "disk read returned damaged bytes")                                            \
    X(ROT, "a bit of a stored record flipped")                                                     \
    X(VANISH, "a stored record vanished")                                                          \
    X(ROT_HEALED, "a damaged partition was healed")                                                \
    X(COMMIT_ERROR, "commit or sync failed")                                                       \
    X(RECOVERED, "an operator gave up the members that were lost")                                 \
    X(JOIN, "a node was taken in")                                                                 \
    X(LEAVE, "a node left for good")                                                               \
    X(REMOVED, "one that was lost for good was removed")                                           \
    X(REPLACED, "a node joined in the place of another")                                           \
    X(CHANGE_CANCELLED, "another n was wished for, and taken back")                                \
    X(CLIENT_DROP, "client left with commands in flight")                                          \
    X(CLIENT_LOST, "client lost its node")                                                         \
    X(CLIENT_TIMEOUT, "client gave up waiting")                                                    \
    X(CLIENT_PAUSED, "node stopped reading from a client")                                         \
    X(REPLY_DONE, "command done")                                                                  \
    X(REPLY_TRYAGAIN, "-TRYAGAIN")                                                                 \
    X(REPLY_UNCERTAIN, "-UNCERTAIN")                                                               \
    X(REPLY_LOADING, "-LOADING")                                                                   \
    X(REPLY_BUSY, "-BUSY")                                                                         \
    X(REPLY_NO_ROOM, "-MISCONF: a disk is nearly full")                                            \
    X(REPLY_OTHER, "another refusal")                                                              \
    X(REPLY_USAGE, "bad command refused")                                                          \
    X(CONTEXT_STALE, "causal write with an old context")                                           \
    X(CONTEXT_BLIND, "causal write without a context")                                             \
    X(CAUSAL_TOKEN_FORGED, "forged context refused")                                               \
    X(CAUSAL_TOKEN_MALFORMED, "damaged context refused")                                           \
    X(CAUSAL_TOKEN_OTHER_CLUSTER, "context of another key refused")                                \
    X(CONTEXT_FULL, "more siblings than a context can name")                                       \
    X(SIBLINGS, "a causal read showed siblings")                                                   \
    X(EXPIRED, "a value was read as expired")                                                      \
    X(TOUCHED, "another expiry for a value")                                                       \
    X(RAISED, "request with its own R and W")                                                      \
    X(SETTLED_UNREAD, "replicas became alike before anything was read")                            \
    X(PIPELINED, "several commands in flight on one connection")                                   \
    X(FORWARDED, "request passed on to an owner")                                                  \
    X(WRITE_BACK, "read waited for a write-back")                                                  \
    X(HEDGE, "request hedged")                                                                     \
    X(BUSY_REFUSAL, "replica too busy for a question or a write")                                  \
    X(NO_QUORUM, "operation refused without quorum")                                               \
    X(UNCERTAIN, "operation ended uncertain")                                                      \
    X(DELTA_DUPLICATE, "delta received twice")                                                     \
    X(REPAIR, "repair applied")                                                                    \
    X(ASK, "answers asked about dots they did not speak of")                                       \
    X(STATE_JOINED, "state of another owner joined")                                               \
    X(LOG_TRUNCATED, "log cut at its limit")                                                       \
    X(CLEARED, "FLUSHDB done")                                                                     \
    X(TOMBSTONE_COLLECTED, "tombstone collected")                                                  \
    X(VERSION_EXPIRED, "version turned into a tombstone")                                          \
    X(CACHE_MISS, "key was not in the cache")                                                      \
    X(CORRUPT_RECORD, "damaged record noticed")                                                    \
    X(HINT_STORED, "hint kept for an owner")                                                       \
    X(HINT_DELETE, "hint kept of a delete")                                                        \
    X(HINT_JOINED, "hint joined to a later one")                                                   \
    X(HINT_RECOVERED, "hint found again after a restart")                                          \
    X(HINT_REFUSED, "hint refused: the budget is used up")                                         \
    X(HINT_DELIVERED, "hint delivered")                                                            \
    X(SLOPPY_WRITE, "write done with the help of fallbacks")                                       \
    X(UNREADABLE, "operation refused as unreadable")                                               \
    X(SYNC_BEGUN, "vnode began to count in no quorum")                                             \
    X(SYNC_ENDED, "full sync ended")                                                               \
    X(SYNC_CHUNK, "chunk of a full sync joined")                                                   \
    X(SYNC_AGAIN, "chunk asked for once more")                                                     \
    X(FORGET_TAIL, "a disk lost its last synced commits")                                          \
    X(FORGET_COPY, "an older copy of a disk took its place")                                       \
    X(FORGET_STORE, "a store vanished")                                                            \
    X(FORGET_ANCHOR, "an anchor vanished")                                                         \
    X(FORGET_ALL, "a disk was emptied")                                                            \
    X(CLONE, "a copy of a machine ran beside it")                                                  \
    X(AMNESIAC, "a node could not prove its memory")                                               \
    X(HEALED, "an amnesiac has caught up")                                                         \
    X(ADOPTED, "a write that no clock had was put into one")                                       \
    X(FOLDED, "counters of a node's earlier starts became one")                                    \
    X(CLOCK_CLOSED, "actors that are no more left a clock")                                        \
    X(SYNC_REFUSED, "question or write refused by a vnode that is SYNCING")                        \
    X(MOVE_BEGUN, "owners began to change")                                                        \
    X(MOVE_SHAPE, "their number, or R or W, changed too")                                          \
    X(MOVE_RETURN, "one was an owner again before it had drained")                                 \
    X(MOVE_CANCELLED, "the old owners stayed")                                                     \
    X(MOVE_ENDED, "the new owners were alone")                                                     \
    X(MOVE_DRAINED, "an owner had drained")                                                        \
    X(MOVE_DROPPED, "a key deleted where it is owned no more")                                     \
    X(EPOCH_REFUSED, "message of an older epoch refused")                                          \
    X(EPOCH_BEHIND, "message of an epoch not heard of yet")                                        \
    X(LARGE_VALUE, "version stored whose value lies in pieces")                                    \
    X(PIECE_FETCHED, "piece of a large value fetched from another node")                           \
    X(STAMP_READ, "key read for the timestamp of an MSET")                                         \
    X(STAMP_REFUSED, "write refused for the age of its timestamp")

enum mark {
#define X(name, words) MARK_##name,
    MARK_LIST(X)
#undef X
        MARKS_COUNT,
};

struct marks {
    uint64_t counts[MARKS_COUNT];
};

const char *mark_name(enum mark mark);
const char *mark_words(enum mark mark);
