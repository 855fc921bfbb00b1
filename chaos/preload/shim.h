/* chaos/preload/shim.h - the journal and control block formats shared by the shim and the scripts.
 *
 * The journal is an append-only file with one record per operation: a struct shim_record followed
 * by `size` bytes of data. Successive node processes append to it. The journal is in the page
 * cache, so it survives kill -9. powercut.py reads it.
 *
 * The control block is a separate file that both the node and the script map. The script writes the
 * first part and reads the second. Both formats use host byte order and no padding. */
#pragma once

#include <stdint.h>

/* Record types, each with its data and the meaning of its fields. A file is identified by its inode
 * number. SHIM_CREATE starts a new file, because inode numbers are reused. */
enum shim_type {
    SHIM_CREATE = 1,      /* path; file */
    SHIM_WRITE = 2,       /* bytes; file, at */
    SHIM_TRUNCATE = 3,    /* nothing; file, at: the new size */
    SHIM_SYNC_BEGIN = 4,  /* path if a directory; file, at: sync id */
    SHIM_SYNC_END = 5,    /* nothing; at: sync id. The sync succeeded. */
    SHIM_SYNC_FAILED = 6, /* as SYNC_END, but the covered data never becomes durable */
    SHIM_RENAME = 7,      /* path, zero byte, path */
    SHIM_LINK = 8,        /* path, zero byte, path */
    SHIM_UNLINK = 9,      /* path */
    SHIM_MKDIR = 10,      /* path */
    SHIM_RMDIR = 11,      /* path */
    SHIM_INJECTED = 12,   /* text: the call that was made to fail */
};

struct shim_record {
    uint32_t type, size;
    uint64_t file, at;
};

enum shim_class {
    SHIM_CLASS_WRITE, /* write, pwrite, writev, pwritev, fallocate, ftruncate */
    SHIM_CLASS_SYNC,  /* fsync, fdatasync, sync_file_range, msync */
    SHIM_CLASS_NAME,  /* open, rename, link, unlink, mkdir, rmdir, truncate */
    SHIM_CLASSES_COUNT,
};

enum shim_fault {
    SHIM_FAULT_ERROR, /* The call fails with `error`, this once. */
    SHIM_FAULT_SHORT, /* It writes half of what it is given, this once. */
    SHIM_FAULT_FULL,  /* It writes half; all later writes and creations fail. */
    SHIM_FAULT_STAYS, /* It and all later calls of its class fail with `error`. */
    SHIM_FAULT_CUT,   /* The process is killed before the call, as by a power failure. */
};

struct shim_control {
    /* Written by the script. Calls are counted and failed only while `armed` is nonzero. */
    uint64_t armed, fault_class, fault_call /* 1..., 0: none */, fault, error;
    /* Syncs succeed without effect: bit 0 for files, bit 1 for directories. */
    uint64_t lies;
    uint64_t is_held;     /* Blocks all new operations. */
    char only_thread[16]; /* If set, only calls from the thread with this name count. */
    /* The state of the disk, for the chaos tests. It applies even if `armed` is zero. */
    uint64_t sync_delay_us; /* Added to every sync. */
    uint64_t bytes_per_us;  /* The bandwidth that all writes share. 0: unlimited. */
    uint64_t is_hung;       /* Syncs do not return until this is zero again. */
    uint64_t is_real;       /* Syncs reach the device, which they otherwise skip. */
    uint64_t is_limited;    /* Files can grow only by `free_bytes`, which statvfs reports. */
    uint64_t free_bytes;    /* The node lowers it when a file grows, and raises it by unlink. */
    /* Written by the node. */
    uint64_t is_inside;                 /* An operation or its record is in progress. */
    uint64_t journal_size;              /* After the last whole record. */
    uint64_t calls[SHIM_CLASSES_COUNT]; /* Since the control block was made. */
    uint64_t injected;                  /* Calls made to fail. */
    uint64_t injected_at;               /* Size of the journal before the first of them. */
    char injected_words[512];           /* "write /path", of the first. */
    char injected_thread[16];           /* The thread that made that call. */
};
