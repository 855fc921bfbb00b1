/* redis/types/program.h - the program of a transaction, its execution, and its output.
 *
 * The client's node encodes the program, any node executes it, and the output returns to the
 * client's node. Both cross the network, so both are validated. A string is a varint size and its
 * bytes.
 *
 *     program   fingerprint u64 | resp u8 | flags u8 | events u32 | user | watches | command...
 *     watch     database u8 | key | stamp
 *     command   database u8 | argc varint | argument...
 *     output    fingerprint u64 | outcome u8 | result... or the text of an error
 *     result    reply size u32 | reply | effects (a string, see effects.h)
 *
 * Pure. */
#pragma once

#include "redis/types/data.h"

struct program_header {
    uint8_t resp;
    bool cluster_mode, monitored, restricted; /* See struct data_context. */
    bool reports_writes; /* The client's node has blocked clients, and wants EFFECT_WRITTEN. */
    bool is_tracked;     /* See struct data_context. */
    enum attempt attempt;
    uint32_t notify_events;
    struct bytes user;
    struct bytes watches; /* The output of program_add_watch. */
};

struct program_watch {
    uint8_t database;
    struct bytes key;
    struct txn_stamp stamp;
};

/* The numbers are on the wire. */
enum program_outcome {
    PROGRAM_RAN,           /* There is one result for each command. */
    PROGRAM_WATCH_CHANGED, /* A watched key has changed, so no command ran. */
    PROGRAM_ABORTED,       /* Nothing was written, and there is an error. */
};

struct program_output {
    uint64_t fingerprint;
    enum program_outcome outcome;
    struct bytes body; /* The results, or the text of the error. */
    uint32_t results_count;
};

struct program_result {
    struct bytes reply; /* One RESP value. */
    struct bytes effects;
};

/* Start a program in the empty buffer `program`. Its fingerprint is 0. */
void program_begin(struct buf *program, const struct program_header *header);
/* Append a command. */
void program_add(struct buf *program, uint8_t database, const struct bytes *argv, uint32_t argc);
/* Read an argument of a command. `in` reads from `program`, and has passed `*splices_count` of its
 * `splices`, which may be NULL. */
struct bytes program_read_argument(struct reader *in, const uint8_t *program,
                                   const struct splices *splices, uint32_t *splices_count);
/* Append a command like program_add, but splice the long arguments that lie in `share`. */
void program_add_shared(struct buf *program, struct splices *splices, uint8_t database,
                        const struct bytes *argv, uint32_t argc, struct refbuf *share);
/* Set the number that the output repeats, by which a replayed output is matched to its request. */
void program_set_fingerprint(struct buf *program, uint64_t fingerprint);
/* Append a watched key to a list of watches. */
void program_add_watch(struct buf *watches, const struct program_watch *watch);
/* Read the next watch. Return false at the end, or with in->failed set if it is malformed. */
bool program_next_watch(struct reader *in, struct program_watch *watch);

/* Execute or continue `program` in `view`, as quorum_io.txn_execute requires. A malformed program
 * gives PROGRAM_ABORTED. */
enum txn_execution program_execute(const struct data_host *host, struct bytes program,
                                   struct txn_view *view, struct buf *output);
/* WATCH key ...: reply with a bulk string of the keys' stamps. The client never sees this reply. */
void apply_watch(struct data_call *call);

/* Replace the contents of `output` by PROGRAM_ABORTED and `error`, with the fingerprint 0. */
void program_output_abort(struct buf *output, const char *error);
/* Decode an output, with pointers into `bytes`. Return false if it is malformed, which includes an
 * invalid effect and a reply that is not exactly one RESP value. */
bool program_output_parse(struct bytes bytes, struct program_output *output);
/* Read the next result from the body of an output. Return false at the end. */
bool program_next_result(struct reader *in, struct program_result *result);
/* Append a result to the body of an output. */
void program_add_result(struct buf *body, const struct program_result *result);
