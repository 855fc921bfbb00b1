/* node/io/commit_marker.h - the file DATA-DIR/commit-marker, which holds the commit marker.
 *
 * The file has two slots of 512 bytes, each with a serial number and a checksum. The valid slot
 * with the higher serial number is current. Writes go to one slot until it is synced and then
 * switch to the other, so a torn write never destroys the last durable marker. */
#pragma once

#include "node/env/event.h"

enum { COMMIT_MARKER_SLOT_SIZE = 512, COMMIT_MARKER_SLOTS = 2 };

struct commit_marker_file {
    int fd; /* -1 if closed. */
    uint64_t serial;
    unsigned slot;      /* The slot that the next write goes to. */
    bool is_dirty;      /* A write has not been synced yet. */
    bool is_new;        /* The directory entry may not be durable yet. */
    uint64_t synced_ns; /* Monotonic time of the last sync. */
    char path[OPTIONS_TEXT_MAX + 16];
};

/* Encode one slot. */
void commit_marker_encode(const struct commit_marker *commit_marker, uint64_t serial,
                          uint8_t out[COMMIT_MARKER_SLOT_SIZE]);
/* Decode one slot. Return OK, ERR_CORRUPT, or ERR_UNSUPPORTED for an unknown format version. */
MUST_CHECK enum err commit_marker_decode(const uint8_t in[COMMIT_MARKER_SLOT_SIZE],
                                         struct commit_marker *commit_marker, uint64_t *serial);

/* Open or create the file in `directory`. If it has a valid slot, make the current marker durable,
 * store it in `found` and set `*is_found`. Return 0 or an errno value. */
int commit_marker_open(struct commit_marker_file *file, const char *directory,
                       struct commit_marker *found, bool *is_found);
/* Read the current marker in `directory` into `found`, without changing or syncing the file. Return
 * false if there is none. */
MUST_CHECK bool commit_marker_peek(const char *directory, struct commit_marker *found);
/* Write a marker without syncing: it survives a crash of the process, but not of the machine.
 * Return 0 or an errno value. */
int commit_marker_write(struct commit_marker_file *file, const struct commit_marker *commit_marker);
/* Make the last write durable. `now_ns` is the monotonic time. Return 0 or an errno value. */
int commit_marker_sync(struct commit_marker_file *file, uint64_t now_ns);
/* Close the file if it is open. */
void commit_marker_close(struct commit_marker_file *file);
