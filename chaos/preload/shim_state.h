/* chaos/preload/shim_state.h - state shared by shim.c and shim_calls.c.
 *
 * The state is per process. `lock` protects everything that changes after initialization. */
#pragma once

#include "chaos/preload/shim.h"

#include <limits.h>
#include <pthread.h>
#include <stddef.h>

enum { SHIM_FDS_MAX = 65536 };

/* An open descriptor. `file` is 0 unless the descriptor is below the root. */
struct shim_fd {
    uint64_t file;
    bool is_directory;
};

struct shim {
    pthread_mutex_t lock;
    struct shim_control *control;
    int journal; /* Its descriptor; -1 while the program is being loaded. */
    const char *root;
    size_t root_size;
    uint64_t syncs; /* Number of the last SYNC_BEGIN; the process id makes it unique. */
    bool is_full;   /* SHIM_FAULT_FULL has begun. */
    struct shim_fd fds[SHIM_FDS_MAX];
};

extern struct shim shim;

enum shim_verdict { SHIM_GO_ON, SHIM_FAIL, SHIM_HALVE };

/* Exit with a message that identifies a failure of the shim rather than of the node. */
void shim_die(const char *words);
/* Take and release the lock around one operation and its record. Once the script is about to kill
 * the process, shim_enter blocks, so that no operation lacks its record. */
void shim_enter(void);
void shim_leave(void);
/* Append a record to the journal; the lock is held. */
void shim_record(enum shim_type type, uint64_t file, uint64_t at, const void *data, size_t size);
/* Append a record with one or two paths. `to` may be NULL. */
void shim_record_paths(enum shim_type type, const char *from, const char *to);
/* Resolve `given`, relative to `at` as in openat(2), to a normalized absolute path. Return whether
 * that path is CRASH_ROOT or below it. */
bool shim_is_watched(int at, const char *given, char path[PATH_MAX]);
/* The path of an open descriptor; empty when the kernel has none. */
void shim_fd_path(int fd, char path[PATH_MAX]);
/* Count a call and decide whether it fails. The lock must be held. The fault's description names
 * `path`, or the file of `fd` if `path` is NULL. For SHIM_FAIL, errno is set. */
enum shim_verdict shim_judge(enum shim_class class, const char *call, int fd, const char *path);
/* Like shim_judge, for a call that cannot be partial. Return true if it must fail. */
bool shim_is_refused(enum shim_class class, const char *call, int fd, const char *path);
