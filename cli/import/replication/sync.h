/* cli/import/replication/sync.h - parses a Redis server's answer to PSYNC.
 *
 *     answer     "+CONTINUE" [id] CRLF,  "+FULLRESYNC" id offset CRLF snapshot,  or an error
 *     snapshot   "$" size CRLF | RDB file                           (from disk)
 *                "$EOF:" mark CRLF | RDB file | mark of 40 bytes    (diskless)
 *
 * The server can send empty lines before each line. The replication stream (stream.h) follows the
 * answer. After a diskless snapshot it begins only when the replica has acknowledged, so the mark
 * is at the end of the input. The parser is pure and holds no memory. */
#pragma once

#include "base/bytes.h"

enum { SYNC_ID_SIZE = 40, SYNC_LINE_SIZE = 256 };

enum sync_state {
    SYNC_ANSWER,    /* The first line is incomplete. */
    SYNC_HEADER,    /* A snapshot will follow. */
    SYNC_SNAPSHOT,  /* The snapshot is incomplete. */
    SYNC_FULL,      /* Final: the snapshot is complete. */
    SYNC_PARTIAL,   /* Final: the stream continues at the requested offset. */
    SYNC_REFUSED,   /* Final: `line` is the server's error, after a '-'. */
    SYNC_MALFORMED, /* Final. */
};

/* It starts zeroed. */
struct sync_parser {
    enum sync_state state;
    char line[SYNC_LINE_SIZE]; /* The current line, truncated, with a NUL. */
    size_t line_size;
    char id[SYNC_ID_SIZE + 1]; /* The replication id; empty if the answer has none. */
    uint64_t offset;           /* The replication offset of the snapshot. */
    bool is_diskless;
    uint8_t mark[SYNC_ID_SIZE], tail[SYNC_ID_SIZE]; /* `tail` holds the last bytes received. */
    uint64_t received_size;
    uint64_t size; /* Of the RDB file. That of a diskless one is 0 until it is complete. */
};

/* Consume the front of `*input`, and return the part of it that belongs to the snapshot. Those
 * parts end with the mark of a diskless snapshot, so the caller cuts the file to `size`. In a final
 * state, the rest of `*input` is left. */
struct bytes sync_parse(struct sync_parser *parser, struct bytes *input);
