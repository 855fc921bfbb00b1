/* node/io/ballast.h - a full disk: space set aside for the next start, and that start.
 *
 * Shell. Who else writes to the disk can fill it between two looks of node/cluster/disk_space.c,
 * and then a write of the store fails, after which nothing may be acknowledged (disk.h). So the
 * process begins anew, as after kill -9, and serves what needs no space:
 *
 *     room enough             a write fails: disk full         start
 *     DATA-DIR/spare is kept  ------------------------------>  spare is deleted, the store opens
 *                                                              no room even so: wait for it
 *
 * All of it only with disk-reserve, of which the spare file has a half, up to 64 MB; without it the
 * process ends, as after any other error of the disk. */
#pragma once

#include "node/io/log.h"

/* On a small file system the default of disk-reserve would leave no room for data: a quarter of it
 * takes its place. Other values stay. */
void spare_fit(struct options *options);
/* The write-buffer-bytes with which there is room for merging files: a 384th of the file system. */
uint64_t spare_buffer_max(const struct options *options);
/* Make the spare file if there is none and plenty of room. Called now and then. */
void spare_keep(const struct options *options, uint64_t free_bytes);
/* How many bytes are free on the disk of data-dir, or of where that will be made; 0 when it has no
 * more files to give, UINT64_MAX where that is not known. */
uint64_t spare_room(const struct options *options);
/* Return once a store can be opened on this disk, after words in the log if that takes time. */
void spare_wait(struct log *log, const struct options *options);
/* A store did not open, for this reason: log it. Return true if the disk is full: then it is to be
 * tried again. */
bool spare_failed_start(struct log *log, const struct options *options, const char *why);
/* Begin anew after some seconds. Whoever can connect meanwhile waits in vain, so no port may be
 * open. Return only where that is not possible. */
void spare_try_again(void);
/* The process has been asked to stop: from now on a full disk ends it, too. */
void spare_forgo(void);
/* End the process after a failure of the disk, with a last line as log_fatal does; `why` is the
 * system's words. A full disk lets it begin anew, under the same process id. Any thread. */
NORETURN void spare_end(const struct log *log, const struct options *options, const char *why,
                        const char *format, ...) PRINTF_LIKE(4, 5);
