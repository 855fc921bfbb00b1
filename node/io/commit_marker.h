/* node/io/commit_marker.h - the file `anchor` beside the store: what the store must hold at least.
 *
 * Shell. Two slots of 512 bytes, each with a serial number and a checksum; the valid one with the
 * higher serial counts. Between two fdatasyncs the same slot is written again and again; then the
 * other one is taken, so that the last one that is certainly on the disk is never written over. */
#pragma once

#include "node/node.h"

enum { ANCHOR_SLOT_SIZE = 512, ANCHOR_SLOTS = 2 };

struct anchor_file {
    int fd; /* -1: closed. */
    uint64_t serial;
    unsigned slot;      /* The one to write. */
    bool is_dirty;      /* Written, not synced. */
    bool is_new;        /* Its name may not be durable yet. */
    uint64_t synced_ns; /* Monotonic, of the last fdatasync. */
    char path[OPTIONS_TEXT_MAX + 16];
};

/* A slot as it lies on the disk. */
void anchor_encode(const struct commit_marker *commit_marker, uint64_t serial,
                   uint8_t out[ANCHOR_SLOT_SIZE]);
/* Return OK, ERR_CORRUPT, or ERR_UNSUPPORTED: of a later version. */
MUST_CHECK enum err anchor_decode(const uint8_t in[ANCHOR_SLOT_SIZE],
                                  struct commit_marker *commit_marker, uint64_t *serial);

/* Open DIRECTORY/anchor, or make it. *is_found: `found` was read from a valid slot. Return 0 or
 * errno. */
int anchor_open(struct anchor_file *file, const char *directory, struct commit_marker *found,
                bool *is_found);
/* Hand it to the operating system: kill -9 does not lose it. Return 0 or errno. */
int anchor_write(struct anchor_file *file, const struct commit_marker *commit_marker);
/* Make it durable. Return 0 or errno. */
int anchor_sync(struct anchor_file *file, uint64_t now_ns);
void anchor_close(struct anchor_file *file);
