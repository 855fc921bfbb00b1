/* keyspace/scan/listing.c - the keys that a replica has read for a scan, and how far they are
 * valid.
 */
#include "keyspace/scan/listing.h"

#include "base/mutant.h"
#include "quorum/record/message.h"

#include <string.h>

enum {
    ENTRY_SIZE = 24, /* An upper bound for a message_listed on the wire, without its key. */
    SOON_MS =
        2000, /* This covers the difference of two clocks, and the time until a quorum read. */
};

/* In `keys`, each header is followed by the bytes of its key. */
struct header {
    uint64_t position;
    uint64_t examined; /* The value of `examined` before the key was added. */
    int64_t expiry_ms;
    uint32_t size;
    uint8_t state, type;
};

/* Where a page ends. */
struct cut {
    uint64_t position;
    uint64_t examined;
    size_t offset;
    uint32_t count; /* The entries of the page. */
};

void listing_init(struct listing *listing)
{
    *listing = (struct listing){.changed = UINT64_MAX};
    buf_init(&listing->keys, (size_t)1 << 46); /* The owner limits its reads. */
}

void listing_release(struct listing *listing)
{
    buf_release(&listing->keys);
}

void listing_restart(struct listing *listing, uint64_t position)
{
    buf_clear(&listing->keys);
    *listing = (struct listing){.keys = listing->keys,
                                .begin = position,
                                .served = position,
                                .end = position,
                                .changed = UINT64_MAX};
}

void listing_begin_read(struct listing *listing)
{
    listing->is_reading = true;
}

void listing_add(struct listing *listing, const struct listed_key *key)
{
    const struct header header = {.position = key->position,
                                  .examined = listing->examined++,
                                  .expiry_ms = key->expiry_ms,
                                  .size = (uint32_t)key->user.size,
                                  .state = (uint8_t)key->state,
                                  .type = key->type};

    ASSERT(listing->is_reading);
    buf_put(&listing->keys, &header, sizeof(header));
    buf_put_bytes(&listing->keys, key->user);
}

void listing_skip(struct listing *listing)
{
    listing->examined++;
}

void listing_end_read(struct listing *listing, uint64_t end)
{
    ASSERT(listing->is_reading);
    listing->is_reading = false;
    if (end <= listing->end) {
        listing->changed = MIN(listing->changed, listing->end);
        return;
    }
    listing->end = end;
    if (listing->changed >= end) {
        listing->changed = UINT64_MAX; /* The next read will see that write. */
    }
}

void listing_on_write(struct listing *listing, uint64_t position)
{
    if (position < listing->served) {
        listing->begin = MAX(listing->begin, position + 1);
    } else if ((position < listing->end || listing->is_reading) &&
               !MUTANT(scan_ahead_ignores_writes)) {
        listing->changed = MIN(listing->changed, position);
    }
}

void listing_on_flush(struct listing *listing)
{
    if (!MUTANT(scan_ahead_ignores_flush)) {
        listing->changed = 0;
    }
}

bool listing_covers(const struct listing *listing, uint64_t position)
{
    return position >= listing->begin && position < listing->changed &&
           position < listing->end + listing->is_reading;
}

uint64_t listing_ahead(const struct listing *listing)
{
    return listing->examined - listing->examined_served;
}

static struct header header_at(const struct listing *listing, size_t offset)
{
    struct header header;

    ASSERT(offset + sizeof(header) <= listing->keys.size);
    memcpy(&header, buf_bytes(&listing->keys).data + offset, sizeof(header));
    return header;
}

static void drop_before(struct listing *listing, uint64_t position)
{
    size_t offset = 0;

    while (offset < listing->keys.size && header_at(listing, offset).position < position) {
        offset += sizeof(struct header) + header_at(listing, offset).size;
    }
    buf_consume(&listing->keys, offset);
    listing->begin = MAX(listing->begin, position);
}

/* Find the end of a page, which is at most `limit`. Keys with the same position stay together.
 *
 * For example, n1 asks n2 for two keys, and the listing of n2 begins with keys at the positions 5,
 * 7, 7 and 9. The page cannot end between the two keys at 7, because the cursor is a position. The
 * first cut with enough keys is therefore before 9, and has three. It is used only if the listing
 * has over LISTING_SLACK keys more than were asked for. Otherwise the page takes them all. */
static struct cut find_cut(struct listing *listing, const struct listing_request *request,
                           uint64_t limit)
{
    struct cut cut = {.position = request->position}; /* Before the current position. */
    struct cut enough = {0};
    size_t offset = 0, size = 0;
    uint32_t count = 0;

    while (offset < listing->keys.size) {
        struct header header = header_at(listing, offset);
        if (offset == 0 || header.position > cut.position) {
            cut = (struct cut){MIN(header.position, limit), header.examined, offset, count};
            if (enough.count == 0 && count >= request->count_max) {
                enough = cut;
            }
        }
        if (header.position >= limit) {
            return cut;
        }
        if (!request->is_fresh && header.expiry_ms != 0 && header.expiry_ms <= request->wall_ms &&
            !MUTANT(scan_ahead_ignores_expiry)) {
            listing->changed = header.position;
            return cut;
        }
        unsigned entries = header.state == LISTED_IN_DOUBT ? 2 : 1;
        offset += sizeof(header) + header.size;
        size += entries * ((size_t)ENTRY_SIZE + header.size);
        count += entries;
        if (enough.count > 0 && count > (uint64_t)request->count_max + LISTING_SLACK) {
            return enough;
        }
        if (size > LISTING_PAGE_SIZE && cut.count > 0) {
            return cut;
        }
    }
    return (struct cut){limit, listing->examined, offset, count};
}

bool listing_take_page(struct listing *listing, const struct listing_request *request,
                       struct arena *arena, struct message *response)
{
    uint64_t limit = MIN(listing->end, request->position_end);

    if (!request->is_fresh) {
        limit = request->position < listing->begin ? 0 : MIN(limit, listing->changed);
    }
    if (limit <= request->position) {
        return false;
    }
    drop_before(listing, request->position);
    struct cut cut = find_cut(listing, request, limit);
    if (cut.position == request->position) {
        return false;
    }
    struct message_listed *items = ARENA_ARRAY(arena, struct message_listed, cut.count);
    uint32_t count = 0;
    for (size_t offset = 0; offset < cut.offset;) {
        struct header header = header_at(listing, offset);
        struct bytes user = {buf_bytes(&listing->keys).data + offset + sizeof(header), header.size};
        bool expires_soon = header.expiry_ms != 0 && header.expiry_ms <= request->wall_ms + SOON_MS;
        items[count++] = (struct message_listed){
            user, header.position, header.state != LISTED_ABSENT, header.type, expires_soon};
        if (header.state == LISTED_IN_DOUBT) {
            items[count++] =
                (struct message_listed){user, header.position, false, header.type, false};
        }
        offset += sizeof(header) + header.size;
    }
    ASSERT(count == cut.count);
    uint64_t examined = cut.examined - MIN(cut.examined, listing->examined_served);
    response->scan_page.position_end = cut.position;
    response->scan_page.listed = items;
    response->scan_page.listed_count = count;
    response->scan_page.skipped = (uint32_t)(examined - MIN(examined, (uint64_t)count));
    listing->served = cut.position;
    listing->examined_served = cut.examined;
    return true;
}
