#include "node/io/commit_marker.h"

#include "base/hash.h"
#include "storage/directory.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* Slot layout, with big-endian integers:
 *
 *     magic 8 | format u8 | flags u8 | name size u8 | serial u64 | node id 16 | cluster id 16 |
 *     epoch u64 | boot u64 | commit u64 | hash u64 | boot id 16 | name | zeros | XXH3-64 of the
 * rest */
static const char MAGIC[] = "RFMARKER";

enum {
    FORMAT = 1,
    FLAG_BOOTSTRAPPED = 1,
    FLAG_RECOVERED = 2,
    FLAG_UNSYNCED = 4,
    CHECKSUM_AT = COMMIT_MARKER_SLOT_SIZE - 8,
    FILE_MODE = 0600,
};

void commit_marker_encode(const struct commit_marker *commit_marker, uint64_t serial,
                          uint8_t out[COMMIT_MARKER_SLOT_SIZE])
{
    struct buf slot;
    size_t name_size = strlen(commit_marker->name);

    buf_init(&slot, COMMIT_MARKER_SLOT_SIZE);
    buf_put(&slot, MAGIC, 8);
    buf_put_u8(&slot, FORMAT);
    buf_put_u8(&slot, (uint8_t)((commit_marker->bootstrapped ? FLAG_BOOTSTRAPPED : 0) |
                                (commit_marker->recovered ? FLAG_RECOVERED : 0) |
                                (commit_marker->unsynced ? FLAG_UNSYNCED : 0)));
    buf_put_u8(&slot, (uint8_t)name_size);
    buf_put_be64(&slot, serial);
    buf_put(&slot, commit_marker->node_id, sizeof(commit_marker->node_id));
    buf_put(&slot, commit_marker->cluster_id, sizeof(commit_marker->cluster_id));
    buf_put_be64(&slot, commit_marker->epoch);
    buf_put_be64(&slot, commit_marker->boot);
    buf_put_be64(&slot, commit_marker->commit);
    buf_put_be64(&slot, commit_marker->hash);
    buf_put(&slot, commit_marker->boot_id, sizeof(commit_marker->boot_id));
    buf_put(&slot, commit_marker->name, name_size);
    memset(out, 0, COMMIT_MARKER_SLOT_SIZE);
    memcpy(out, slot.data, slot.size);
    buf_release(&slot);
    be64_set(out + CHECKSUM_AT, hash_xxh3((struct bytes){out, CHECKSUM_AT}));
}

enum err commit_marker_decode(const uint8_t slot[COMMIT_MARKER_SLOT_SIZE],
                              struct commit_marker *commit_marker, uint64_t *serial)
{
    struct reader in = reader_of((struct bytes){slot, CHECKSUM_AT});

    if (be64_at(slot + CHECKSUM_AT) != hash_xxh3((struct bytes){slot, CHECKSUM_AT}) ||
        memcmp(reader_bytes(&in, 8).data, MAGIC, 8) != 0) {
        return ERR_CORRUPT;
    }
    if (reader_u8(&in) != FORMAT) {
        return ERR_UNSUPPORTED;
    }
    struct commit_marker out = {0};
    uint8_t flags = reader_u8(&in);
    size_t name_size = reader_u8(&in);
    uint64_t number = reader_be64(&in);
    memcpy(out.node_id, reader_bytes(&in, 16).data, 16);
    memcpy(out.cluster_id, reader_bytes(&in, 16).data, 16);
    out.epoch = (uint32_t)reader_be64(&in);
    out.boot = reader_be64(&in);
    out.commit = reader_be64(&in);
    out.hash = reader_be64(&in);
    memcpy(out.boot_id, reader_bytes(&in, 16).data, 16);
    if (name_size >= sizeof(out.name)) {
        return ERR_CORRUPT;
    }
    memcpy(out.name, reader_bytes(&in, name_size).data, name_size);
    out.bootstrapped = (flags & FLAG_BOOTSTRAPPED) != 0;
    out.recovered = (flags & FLAG_RECOVERED) != 0;
    out.unsynced = (flags & FLAG_UNSYNCED) != 0;
    *commit_marker = out;
    *serial = number;
    return in.failed ? ERR_CORRUPT : OK;
}

/* Find the current slot of the open file. Return false if no slot is valid. */
static bool read_slots(struct commit_marker_file *file, struct commit_marker *found)
{
    uint8_t slot[COMMIT_MARKER_SLOT_SIZE];
    bool is_found = false;

    for (unsigned i = 0; i < COMMIT_MARKER_SLOTS; i++) {
        struct commit_marker commit_marker;
        uint64_t serial;
        ssize_t size = pread(file->fd, slot, sizeof(slot), (off_t)i * COMMIT_MARKER_SLOT_SIZE);
        if (size == COMMIT_MARKER_SLOT_SIZE &&
            commit_marker_decode(slot, &commit_marker, &serial) == OK &&
            (!is_found || serial > file->serial)) {
            is_found = true;
            *found = commit_marker;
            file->serial = serial;
            file->slot = 1 - i;
        }
    }
    return is_found;
}

int commit_marker_open(struct commit_marker_file *file, const char *directory,
                       struct commit_marker *found, bool *is_found)
{
    /* An existing file also counts as new: its creator may have crashed before syncing the
     * directory. */
    *file = (struct commit_marker_file){.fd = -1, .is_new = true};
    *is_found = false;
    if (snprintf(file->path, sizeof(file->path), "%s/commit-marker", directory) >=
        (int)sizeof(file->path)) {
        return ENAMETOOLONG;
    }
    file->fd = open(file->path, O_RDWR | O_CLOEXEC);
    if (file->fd < 0 && errno == ENOENT) {
        file->fd = open(file->path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, FILE_MODE);
    }
    if (file->fd < 0) {
        return errno;
    }
    *is_found = read_slots(file, found);
    /* A process that was killed may not have synced its last write. The other slot, which the next
     * write replaces, would then be the only durable one. */
    return *is_found && fdatasync(file->fd) != 0 ? errno : 0;
}

bool commit_marker_peek(const char *directory, struct commit_marker *found)
{
    struct commit_marker_file file = {0};

    snprintf(file.path, sizeof(file.path), "%s/commit-marker", directory);
    file.fd = open(file.path, O_RDONLY | O_CLOEXEC);
    bool is_found = file.fd >= 0 && read_slots(&file, found);
    commit_marker_close(&file);
    return is_found;
}

int commit_marker_write(struct commit_marker_file *file, const struct commit_marker *commit_marker)
{
    uint8_t slot[COMMIT_MARKER_SLOT_SIZE];
    off_t at = (off_t)file->slot * COMMIT_MARKER_SLOT_SIZE;

    commit_marker_encode(commit_marker, ++file->serial, slot);
    ssize_t size = pwrite(file->fd, slot, sizeof(slot), at);
    if (size != COMMIT_MARKER_SLOT_SIZE) {
        return size < 0 ? errno : ENOSPC;
    }
    file->is_dirty = true;
    return 0;
}

int commit_marker_sync(struct commit_marker_file *file, uint64_t now_ns)
{
    if (!file->is_dirty) {
        return 0;
    }
    int error = fdatasync(file->fd) != 0 ? errno : 0;
    if (error == 0 && file->is_new) {
        error = directory_sync_parent(file->path);
    }
    if (error == 0) {
        file->is_dirty = file->is_new = false;
        file->slot = 1 - file->slot;
        file->synced_ns = now_ns;
    }
    return error;
}

void commit_marker_close(struct commit_marker_file *file)
{
    if (file->fd >= 0) {
        close(file->fd);
        file->fd = -1;
    }
}
