/* storage/rocks_log.h - reads the record format that RocksDB's WAL and MANIFEST files share.
 *
 * A file is a series of 32 KB blocks. A record is one fragment, or several if it crosses blocks
 * ("Write Ahead Log File Format" in the RocksDB wiki):
 *
 *     fragment   masked CRC-32C u32 | length u16 | type u8 | payload      (little-endian) */
#pragma once

#include "base/bytes.h"

enum {
    ROCKS_LOG_BLOCK_SIZE = 32768,
    ROCKS_LOG_HEADER_SIZE = 7, /* Of a fragment. Its last byte, the type, is never zero. */
    ROCKS_LOG_HEAD_SIZE = 256,
};

/* A position in a file. Set `file`, `verifies` and `whole`, and leave the other fields zero. */
struct rocks_log {
    struct bytes file;
    bool verifies;     /* Checksums are verified, at about 100 MB per second. */
    struct buf *whole; /* If not NULL, it receives all of each record. */
    bool is_torn;      /* The bytes after `end` would make RocksDB report corruption. */
    uint64_t end;      /* The offset after the last record that was returned. */
    uint8_t head[ROCKS_LOG_HEAD_SIZE];
};

/* Set *head to at most the first ROCKS_LOG_HEAD_SIZE bytes of the next record, valid until the next
 * call. Return false if no complete record follows. */
bool rocks_log_next(struct rocks_log *log, struct bytes *head);
