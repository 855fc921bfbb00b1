#include "storage/rocks_zeros.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "storage/rocks_log.h"
#include "storage/rocks_wal.h"

enum {
    BLOCK_SIZE = ROCKS_LOG_BLOCK_SIZE,
    /* A check leaves an unused block, which lasts for this period and one more sync. */
    CHECK_PERIOD_BYTES = BLOCK_SIZE / 2,
    /* Zeros double the bytes that reach the disk, which costs a large sync more than it saves. */
    SYNC_SIZE_MAX = BLOCK_SIZE / 2,
    SYNCS_PER_EXTENSION = 32,
    EXTENSION_SIZE_MIN = 2 * BLOCK_SIZE,
    /* A WAL ends with its memtable, which is an eighth of a write buffer. */
    EXTENSIONS_PER_BUFFER_MIN = 32,
    /* After a larger write, Linux would cache the zeros in larger units, and each sync would
     * process a whole unit. */
    WRITE_SIZE = 4096,
};

/* Return true if the file system appends atomically and overwrites in place. NFS does not do the
 * former. Btrfs, ZFS and other copy-on-write file systems do not do the latter, so they write
 * metadata in any case. The files of a container's overlay are usually on ext4 or XFS. */
static bool suits_file_system(const char *directory)
{
    struct statfs status;

    if (statfs(directory, &status) != 0) {
        return false;
    }
    return status.f_type == EXT4_SUPER_MAGIC || status.f_type == XFS_SUPER_MAGIC ||
           status.f_type == OVERLAYFS_SUPER_MAGIC || status.f_type == TMPFS_MAGIC;
}

/* Return true if this process has the file `path` open, and only for buffered writes at an offset.
 * With O_APPEND, the records would land behind the zeros, where recovery does not find them. */
static bool is_written_at_offset(const char *path)
{
    struct stat wanted;
    bool is_open = false, is_suitable = true;
    DIR *dir = stat(path, &wanted) == 0 ? opendir("/proc/self/fd") : NULL;

    if (dir == NULL) {
        return false;
    }
    for (struct dirent *entry; (entry = readdir(dir)) != NULL;) {
        char *end;
        int fd = (int)strtol(entry->d_name, &end, 10);
        struct stat status;
        if (*end == '\0' && fstat(fd, &status) == 0 && status.st_dev == wanted.st_dev &&
            status.st_ino == wanted.st_ino) {
            int flags = fcntl(fd, F_GETFL) & (O_ACCMODE | O_APPEND | O_DIRECT);
            is_open = true;
            is_suitable = is_suitable && flags == O_WRONLY;
        }
    }
    closedir(dir);
    return is_open && is_suitable;
}

void rocks_zeros_enable(struct rocks_zeros *zeros, const char *directory)
{
    if (!suits_file_system(directory)) {
        zeros->obstacle = "the file system is neither ext4 nor XFS";
    } else if (!rocks_wal_find_newest(directory, zeros->path) ||
               !is_written_at_offset(zeros->path)) {
        zeros->obstacle = "/proc does not show that RocksDB writes its log without O_APPEND";
    } else {
        zeros->is_enabled = true;
    }
}

/* Return a number that changes whenever RocksDB has begun a WAL, which it does together with a
 * memtable. Listing the directory instead would take milliseconds in a large store. */
static uint64_t version_of(const struct rocks_db *db)
{
    uint64_t sum = 0;

    for (enum storage_family family = 0; family < STORAGE_FAMILIES_COUNT; family++) {
        sum += rocks_db_property(db, family, "rocksdb.current-super-version-number");
    }
    return sum;
}

/* Return true if a file of `size` bytes ends with a whole block that RocksDB has not reached. */
static bool has_unused_block(int fd, off_t size)
{
    uint8_t type;

    if (size == 0 || size % BLOCK_SIZE != 0) {
        return false;
    }
    return pread(fd, &type, 1, size - BLOCK_SIZE + ROCKS_LOG_HEADER_SIZE - 1) == 1 && type == 0;
}

/* Append zeros until the file has at least `wanted` bytes, and ends with a whole block. RocksDB
 * may extend the file meanwhile, so the size is read again after each write. */
static void append_zeros(int fd, off_t size, off_t wanted)
{
    static const uint8_t ZEROS[WRITE_SIZE];

    while (size >= 0 && (size < wanted || size % BLOCK_SIZE != 0)) {
        if (write(fd, ZEROS, (size_t)(WRITE_SIZE - size % WRITE_SIZE)) <= 0) {
            return;
        }
        size = lseek(fd, 0, SEEK_END);
    }
}

/* The file is not kept open, because that would keep its data on the disk after its deletion. */
static void extend_if_needed(struct rocks_zeros *zeros, const struct rocks_db *db,
                             uint64_t sync_size)
{
    uint64_t version = version_of(db);

    if (version != zeros->version && rocks_wal_find_newest(db->directory, zeros->path)) {
        zeros->version = version;
    }
    int fd = open(zeros->path, O_RDWR | O_APPEND | O_CLOEXEC);
    if (fd < 0) {
        zeros->version = 0; /* The numbers begin again when the database is reopened. */
        return;
    }
    off_t size = lseek(fd, 0, SEEK_END);
    if (!has_unused_block(fd, size)) {
        uint64_t extension = MIN(SYNCS_PER_EXTENSION * sync_size,
                                 db->write_buffer_bytes / EXTENSIONS_PER_BUFFER_MIN);
        append_zeros(fd, size, size + (off_t)MAX(extension, (uint64_t)EXTENSION_SIZE_MIN));
    }
    close(fd);
}

void rocks_zeros_before_sync(struct rocks_zeros *zeros, const struct rocks_db *db,
                             uint64_t committed_bytes)
{
    if (!zeros->is_enabled || atomic_exchange(&zeros->is_busy, true)) {
        return;
    }
    zeros->syncs_count++;
    if (committed_bytes >= zeros->checked_bytes + CHECK_PERIOD_BYTES) {
        uint64_t sync_size = (committed_bytes - zeros->checked_bytes) / zeros->syncs_count;
        zeros->checked_bytes = committed_bytes;
        zeros->syncs_count = 0;
        if (sync_size <= SYNC_SIZE_MAX) {
            extend_if_needed(zeros, db, sync_size);
        }
    }
    atomic_store(&zeros->is_busy, false);
}
