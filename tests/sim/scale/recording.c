#include "tests/sim/scale/recording.h"

#include "base/arena.h"

#include <string.h>

enum { TAG_EVENT = 'e', TAG_PHASE = 'p', SEED_SIZE = 32 };

/* The functions below write their argument and return it. If the stream has an arena, they read it
 * into the arena instead. */
struct stream {
    FILE *file;
    struct arena *arena;
};

static const void *transfer(struct stream stream, const void *data, size_t size)
{
    if (stream.arena == NULL) {
        size_t written = size > 0 ? fwrite(data, 1, size, stream.file) : 0;
        ASSERT(written == size);
        return data;
    }
    void *copy = arena_alloc(stream.arena, size + 1);
    size_t read = fread(copy, 1, size, stream.file);
    ASSERT(read == size);
    return copy;
}

static void transfer_bytes(struct stream stream, struct bytes *bytes)
{
    bytes->data = transfer(stream, bytes->data, bytes->size);
}

static const char *transfer_text(struct stream stream, const char *text)
{
    size_t size = stream.arena == NULL && text != NULL ? strlen(text) + 1 : 0;

    size = *(const size_t *)transfer(stream, &size, sizeof(size));
    return size > 0 ? transfer(stream, text, size) : NULL;
}

static void transfer_scan(struct stream stream, struct event_disk_scan *scan)
{
    const struct storage_entry *entries =
        transfer(stream, scan->entries, scan->entries_count * sizeof(*entries));
    struct storage_entry *copies =
        stream.arena != NULL ? ARENA_ARRAY(stream.arena, struct storage_entry, scan->entries_count)
                             : NULL;

    for (size_t i = 0; i < scan->entries_count; i++) {
        struct storage_entry entry = entries[i];
        transfer_bytes(stream, &entry.key);
        transfer_bytes(stream, &entry.value);
        if (copies != NULL) {
            copies[i] = entry;
        }
    }
    scan->entries = copies != NULL ? copies : entries;
}

static struct event transfer_event(struct stream stream, const struct event *original)
{
    struct event event = *(const struct event *)transfer(stream, original, sizeof(event));

    switch (event.type) {
    case EVENT_START:
        ASSERT(event.start.commit_marker == NULL);
        event.start.seed = transfer(stream, event.start.seed, SEED_SIZE);
        event.start.last_commit =
            transfer(stream, event.start.last_commit, sizeof(*event.start.last_commit));
        break;
    case EVENT_CLIENT_OPEN:
        event.client_open.address = transfer_text(stream, event.client_open.address);
        break;
    case EVENT_CLIENT_BYTES:
        transfer_bytes(stream, &event.client_bytes.bytes);
        break;
    case EVENT_PEER_OPEN:
        event.peer_open.address = transfer_text(stream, event.peer_open.address);
        event.peer_open.local_address = transfer_text(stream, event.peer_open.local_address);
        break;
    case EVENT_PEER_FAILED:
        event.peer_failed.reason = transfer_text(stream, event.peer_failed.reason);
        break;
    case EVENT_PEER_BYTES:
        transfer_bytes(stream, &event.peer_bytes.bytes);
        break;
    case EVENT_PEER_UDP:
        event.peer_udp.address = transfer_text(stream, event.peer_udp.address);
        transfer_bytes(stream, &event.peer_udp.bytes);
        break;
    case EVENT_HTTP_REQUEST:
        transfer_bytes(stream, &event.http_request.path);
        break;
    case EVENT_DISK_READ:
        transfer_bytes(stream, &event.disk_read.value);
        break;
    case EVENT_DISK_SCAN:
        transfer_scan(stream, &event.disk_scan);
        break;
    case EVENT_STATS:
        event.stats = transfer(stream, event.stats, sizeof(*event.stats));
        break;
    default:
        break;
    }
    return event;
}

void recording_put_event(FILE *file, const struct node *node, const struct event *event)
{
    const struct stream stream = {.file = file};

    if (event->type == EVENT_START) {
        (void)transfer(stream, node_options(node), sizeof(struct options));
    }
    (void)fputc(TAG_EVENT, file);
    (void)transfer_event(stream, event);
}

void recording_put_phase(FILE *file, const char *name)
{
    (void)fputc(TAG_PHASE, file);
    (void)transfer_text((struct stream){.file = file}, name);
}

void recording_replay(FILE *file, void (*on_phase)(const struct node *node, const char *name))
{
    struct arena arena;
    const struct stream stream = {file, &arena};
    struct effects effects;

    arena_init(&arena, 4096);
    struct node *node = node_new(transfer(stream, NULL, sizeof(struct options)));
    for (int tag; (tag = fgetc(file)) != EOF; arena_reset(&arena)) {
        if (tag == TAG_PHASE) {
            on_phase(node, transfer_text(stream, NULL));
        } else {
            const struct event event = transfer_event(stream, NULL);
            node_step(node, &event, &effects);
        }
    }
    node_free(node);
    arena_release(&arena);
}
