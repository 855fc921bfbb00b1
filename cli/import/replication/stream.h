/* cli/import/replication/stream.h - decodes the replication stream of a Redis server.
 *
 * The stream is a sequence of RESP commands, and its offset counts their bytes. The decoder returns
 * one atomic unit at a time: a command, or all commands between MULTI and EXEC. It follows SELECT,
 * drops what changes no data (PING, REPLCONF, PUBLISH), and classifies the rest. Pure. */
#pragma once

#include "redis/resp/parser.h"
#include "redis/resp/spec.h"

#define REPLICATED_MOVING_SLOTS "the source cluster is moving slots, which an import cannot follow"

enum replicated_kind {
    REPLICATED_WRITE,       /* It can be part of a transaction. */
    REPLICATED_FLUSH,       /* FLUSHDB or FLUSHALL. */
    REPLICATED_SCRIPTING,   /* A subcommand of FUNCTION or SCRIPT. */
    REPLICATED_UNSUPPORTED, /* Ringfort lacks the type of its keys, or their database. */
    REPLICATED_FATAL,       /* It cannot be applied, and may have changed any key. */
};

struct replicated {
    enum replicated_kind kind;
    const struct command *command; /* NULL if Ringfort lacks it. */
    uint64_t database;
    const struct bytes *argv;
    uint32_t argc;
    uint64_t offset;    /* The offset at which its unit begins. */
    const char *reason; /* Why it is unsupported or fatal. */
};

struct replication_stream {
    struct command_index index;
    struct resp_args args;
    uint64_t offset;   /* The end of the last unit. */
    uint64_t database; /* The database that is selected there. */
    const char *error; /* After RESP_ERROR: what is wrong. */
};

/* Start decoding at `offset`, with `database` selected. */
void replication_stream_init(struct replication_stream *stream, uint64_t offset, uint64_t database);
/* Free the decoder's memory. */
void replication_stream_release(struct replication_stream *stream);
/* Decode the unit at the start of `input`, append its commands to `out` as an array of struct
 * replicated, advance `stream->offset` and return RESP_REQUEST. The commands point into `input` and
 * `arena`. After RESP_MORE and RESP_ERROR, the offset and `out` are unchanged. */
MUST_CHECK enum resp_result replication_stream_next(struct replication_stream *stream,
                                                    struct bytes input, struct arena *arena,
                                                    struct buf *out);
/* Classify a command. `argv` is borrowed. */
struct replicated replication_stream_classify(const struct replication_stream *stream,
                                              uint64_t database, struct bytes *argv, uint32_t argc);

/* A key of a replicated command. */
struct replicated_key {
    unsigned database;
    struct bytes name;
};

/* Return the keys of a REPLICATED_WRITE in `arena`, and their number in `*count`. The second key of
 * MOVE and COPY is the destination, in its own database. */
struct replicated_key *replicated_keys(const struct replicated *write, struct arena *arena,
                                       uint32_t *count);
