/* node/io/ballast.h - the ballast file, and restarting a node after its disk has filled up.
 *
 * Another program can fill the disk between two checks of the free space. A write to the store then
 * fails, and the node must not acknowledge anything more (see disk.h). The process restarts itself,
 * which is equivalent to a crash, and then serves the requests that need no space. Opening the
 * store needs some space, which the ballast file DATA-DIR/ballast reserves:
 *
 *     enough free space         a write fails: ENOSPC     restart
 *     the ballast file exists   ---------------------->   delete the ballast file, open the store;
 *                                                         if space is still short, wait for it
 *
 * The file takes half of disk-reserve, up to 64 MB. If disk-reserve is 0, there is no ballast file
 * and a full disk ends the process like any other disk error. */
#pragma once

#include "node/io/log.h"

/* Record the size of the file system. If disk-reserve has its default value, lower it to at most a
 * quarter of that size. */
void ballast_fit_reserve(struct options *options);
/* Return the largest write-buffer-bytes that leaves enough space for compactions, or UINT64_MAX if
 * the size of the file system is unknown. */
uint64_t ballast_write_buffer_max(const struct options *options);
/* Record that the disk is full. RocksDB can abort over a failed write only after space has been
 * freed, and without the cause; ballast_exit() then attributes the abort to the full disk. */
void ballast_note_full(void);
/* Return true if the ballast file is missing and does not fit into `free_bytes` beside
 * disk-reserve. */
bool ballast_needs_space(const struct options *options, uint64_t free_bytes);
/* Create the ballast file if it is missing and fits into `free_bytes` beside disk-reserve, or note
 * that the disk is full. Errors are ignored, because the caller repeats the call periodically. */
void ballast_ensure(const struct options *options, uint64_t free_bytes);
/* Return the free bytes on the file system of data-dir, which need not exist yet. Return 0 if the
 * file system is out of inodes, and UINT64_MAX if the free space is unknown. */
uint64_t ballast_free_bytes(const struct options *options);
/* Block until there is enough space to open the store, deleting the ballast file if necessary. */
void ballast_wait_for_space(struct log *log, const struct options *options);
/* Log why the store could not be opened. Return true if the disk is full, in which case the caller
 * should close its ports and call ballast_retry_start(). */
bool ballast_log_open_failure(struct log *log, const struct options *options, const char *why);
/* Sleep for some seconds and restart the process. Returns only if the restart fails. */
void ballast_retry_start(void);
/* Set the command line of a restart, a list that ends with NULL. /proc/self/cmdline cannot serve,
 * because passwords are erased from it. The caller keeps the list valid until it sets another one.
 * With NULL, which is the initial value, the process cannot restart. */
void ballast_set_command(char *const *command);
/* Make a full disk end the process instead of restarting it. Call this when a shutdown begins. */
void ballast_disable_restart(void);
/* Log a last line about a disk failure and exit with status 1; `why` is the system's error text. If
 * the disk is full, restart under the same process id instead. Thread-safe. */
NORETURN void ballast_exit(const struct log *log, const struct options *options, const char *why,
                           const char *format, ...) PRINTF_LIKE(4, 5);
