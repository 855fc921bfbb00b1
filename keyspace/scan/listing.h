/* keyspace/scan/listing.h - the keys that a replica has read for a scan, and how far they are
 * valid.
 *
 *     begin           served               changed        end
 *       |-- sent last --|-- read ahead -------|-- outdated --|
 *
 * The keys that were sent last are kept, because the page of another replica may have ended
 * earlier. The owner reports every write, so a page from a listing equals one that is read from the
 * store when it is requested. Positions are slot << 32 | hash. Pure. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

struct message;

enum {
    LISTING_SLACK = 32,             /* A page may have this many keys more than requested. */
    LISTING_PAGE_SIZE = 256 * 1024, /* Only the keys of one position make a page larger. */
};

enum listed_state {
    LISTED_LIVE,
    LISTED_ABSENT,
    LISTED_IN_DOUBT, /* The key is sent as both live and absent, so that a quorum read decides. */
};

struct listed_key {
    struct bytes user; /* The key as the client names it. */
    uint64_t position;
    int64_t expiry_ms; /* The state is outdated from this Unix time on; 0: never. */
    enum listed_state state;
    uint8_t type; /* enum value_type. */
};

/* The owner reads the fields, and changes them only through the functions below. */
struct listing {
    struct buf keys;
    uint64_t begin, served, end;
    uint64_t changed;                   /* The lowest outdated position, or UINT64_MAX. */
    uint64_t examined, examined_served; /* Keys added or skipped: all, and those before `served`. */
    bool is_reading;                    /* The keys from `end` on are being read. */
};

/* Initialize an empty listing at position 0. */
void listing_init(struct listing *listing);
/* Free its memory. */
void listing_release(struct listing *listing);
/* Drop all keys, and start again at `position`. */
void listing_restart(struct listing *listing, uint64_t position);

/* Record that a read of the keys from `end` on begins. It must see all writes reported so far. */
void listing_begin_read(struct listing *listing);
/* Append a copy of a key of that read. The positions must not decrease. */
void listing_add(struct listing *listing, const struct listed_key *key);
/* Count a key of that read that the scan's filter rejects. */
void listing_skip(struct listing *listing);
/* Record that the read has added all keys before `end`. If it made no progress, the listing cannot
 * be extended any more. */
void listing_end_read(struct listing *listing, uint64_t end);
/* Record a write at `position`. */
void listing_on_write(struct listing *listing, uint64_t position);
/* Record a write that may concern any position. */
void listing_on_flush(struct listing *listing);

/* Return true if a page can begin at `position`, now or when the current read has ended. */
bool listing_covers(const struct listing *listing, uint64_t position);
/* Return the number of keys that have been added or skipped after the last page. */
uint64_t listing_ahead(const struct listing *listing);

struct listing_request {
    uint64_t position, position_end;
    uint32_t count_max;
    int64_t wall_ms;
    bool is_fresh; /* The read began after the request arrived, so nothing is outdated for it. */
};

/* Fill `response`, a MESSAGE_SCAN_PAGE, with the next keys, and drop those before the request's
 * position. The response points into `arena` and into the listing, until that is changed. Return
 * false if the listing has nothing valid at that position. */
bool listing_take_page(struct listing *listing, const struct listing_request *request,
                       struct arena *arena, struct message *response);
