/* cli/backup/location.h - the place that holds a backup: a flat set of files, each written whole.
 *
 *     DIRECTORY            a local directory
 *     s3://BUCKET/PATH     an S3-compatible store, as the variables AWS_* describe it
 *     rclone:REMOTE:PATH   any remote of rclone
 *
 * A remote is reached through one *job*, a process of rclone, per file. Several run at once, and
 * one that fails soon is repeated twice. A file whose name ends in LOCATION_ENCRYPTED passes
 * through age. If this process were killed while it fills a pipe, those programs would take a part
 * of their input for the whole, so they read and write files in memory.
 *
 * Others may be able to write to a location. Only regular files count, and no link is followed.
 * A function that fails prints the reason. */
#pragma once

#include "base/arena.h"

#include <signal.h>

#define LOCATION_ENCRYPTED ".age"

enum {
    LOCATION_WHOLE_SIZE_MAX = 64 << 20, /* Of a file that location_get reads. */
    LOCATION_MAC_SIZE = 32,
};

struct location;

/* The strings are borrowed. */
struct location_options {
    const char *subcommand; /* Its name, for messages. */
    const char *name;
    const char *key_path;        /* An identity file of age, or NULL. */
    bool allows_unauthenticated; /* Snapshots are read although the key does not authenticate them.
                                  */
};

struct location_file {
    const char *name;
    uint64_t size;
};

/* Bytes that a file has according to location_list. An encrypted file is one part. */
struct location_part {
    const char *name;
    uint64_t offset, size;
};

enum location_result {
    LOCATION_OK,
    LOCATION_DAMAGED, /* The file was fetched, but its contents cannot be used. */
    LOCATION_FAILED,  /* The file could not be fetched, or needs a key. */
};

/* Return a location, without accessing it. Return NULL if the name is invalid, or if the key or a
 * necessary program cannot be used. */
struct location *location_new(const struct location_options *options);
/* End the jobs in progress, and free the location. NULL is allowed. */
void location_free(struct location *location);
/* Return the options of location_new. The name is for messages, and lacks any credentials. */
const struct location_options *location_options(const struct location *location);
/* Return the name as it was given, which must not be printed. */
const char *location_path(const struct location *location);
/* Return true for a local directory. */
bool location_is_local(const struct location *location);
/* Return how many reads of a directory have failed because the disk has lost the data. */
uint64_t location_disk_errors_count(const struct location *location);
/* Call `on_wait` about once per second while a remote is slow. NULL ends that. */
void location_on_wait(struct location *location, void (*on_wait)(void *context), void *context);
/* Print "ringfort SUBCOMMAND: " and a line to standard error. Return false. */
bool location_report(const struct location *location, const char *format, ...) PRINTF_LIKE(2, 3);
/* Print a line about a file, such as "LOCATION/FILE is missing". Return false. */
bool location_report_file(const struct location *location, const char *name, const char *problem);

/* Compute the MAC of a message. The location must have a key. Unlike encryption, this needs the
 * secret half of the key. */
void location_authenticate(const struct location *location, struct bytes message,
                           uint8_t out[LOCATION_MAC_SIZE]);
/* Return true if the MAC of a message, under any identity in the key file, begins with `mac`. The
 * caller checks that `mac` is long enough. */
bool location_is_authentic(const struct location *location, struct bytes message, struct bytes mac);

/* Prepare for writing. A directory is created if necessary, and locked against other writers. With
 * `waits`, wait for the lock until SIGINT or SIGTERM. */
MUST_CHECK bool location_begin_writing(struct location *location, bool waits);
/* Prepare for writing files that need no lock, unless that has been done. */
MUST_CHECK bool location_begin_marking(struct location *location);
/* Abandon the files that are still being stored, and unlock a directory. */
void location_end_writing(struct location *location);
/* Try to create the bucket of a remote. A failure is not reported, because the bucket may exist
 * although the user may not create any. */
void location_create_bucket(struct location *location);
/* Begin to store a file, which replaces any of that name. Wait while too many are in progress.
 * Return false if this file or an earlier one has failed. */
MUST_CHECK bool location_put(struct location *location, const char *name, struct bytes contents);
/* Like location_put, for a file that is read only if a later one refers to it. A remote may keep a
 * part of it after a failure. */
MUST_CHECK bool location_put_data(struct location *location, const char *name,
                                  struct bytes contents);
/* Return the bytes that all calls of location_put have added, as a listing counts them. */
uint64_t location_stored_size(const struct location *location);
/* Wait until all files of location_put are durable. Return false if one has failed. */
MUST_CHECK bool location_sync(struct location *location);
/* Delete files, in any order. */
MUST_CHECK bool location_delete(struct location *location, const char *const *names, size_t count);

/* List the files in the order of their names, with memory from `arena`. A location that does not
 * exist has none. A name has '?' for each byte that is not printable ASCII. */
MUST_CHECK bool location_list(struct location *location, struct arena *arena,
                              struct location_file **files, size_t *count);
/* Return true if a file that location_list has not found is still absent. A remote is asked again,
 * because its listing may have been incomplete. */
MUST_CHECK bool location_confirm_missing(struct location *location, const char *name);
/* Begin to fetch a file that location_get will be asked for. Return false, without a message, if
 * enough files are being fetched. */
bool location_prefetch(struct location *location, const char *name);
/* End the jobs in progress, such as those of files that will not be asked for after all, and
 * forget that a file could not be stored. */
void location_cancel(struct location *location);
/* Replace `out` by the contents of a file that location_list has found. A file of more than
 * LOCATION_WHOLE_SIZE_MAX bytes is damaged. */
MUST_CHECK enum location_result location_get(struct location *location, const char *name,
                                             struct buf *out);
/* Like location_prefetch, for a part that location_get_part will be asked for. */
bool location_prefetch_part(struct location *location, struct location_part part);
/* Replace `out` by a part of a file. A part that arrives with fewer bytes has failed. */
MUST_CHECK enum location_result location_get_part(struct location *location,
                                                  struct location_part part, struct buf *out);
