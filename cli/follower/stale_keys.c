#include "cli/follower/stale_keys.h"

#include "cli/bulk/loader.h"
#include "cli/changes/consumer.h"
#include "cli/follower/large_keys.h"
#include "redis/rdb/scalar.h"

#include <hiredis/hiredis.h>
#include <stdio.h>

enum { ABSENT = -2 }; /* The reply of PEXPIRETIME for a key that does not exist. */

static bool has_slot(const struct stale_keys_database *pass, unsigned slot)
{
    return (pass->slots[slot / 8] >> slot % 8 & 1) != 0;
}

static struct work_list_entry entry_of(unsigned database)
{
    return (struct work_list_entry){database, .kind = WORK_LIST_STALE_KEYS};
}

void stale_keys_add(struct stale_keys *stale, unsigned database, struct stale_slots slots)
{
    struct stale_keys_database *pass = &stale->databases[database];

    if (!pass->is_pending) {
        work_list_add(stale->work_list, entry_of(database));
    }
    pass->is_pending = true;
    pass->must_repeat = pass->cursor[0] != '\0';
    pass->must_scan = pass->must_scan || !slots.are_flushed;
    for (unsigned slot = slots.first; slot <= slots.last; slot++) {
        pass->slots[slot / 8] |= (uint8_t)(1U << slot % 8);
    }
}

void stale_keys_on_write(struct stale_keys *stale, unsigned database, struct bytes key)
{
    struct stale_keys_database *pass = &stale->databases[database];

    pass->must_scan = pass->must_scan || (pass->is_pending && has_slot(pass, slot_of(key)));
}

static bool is_all_stale(const struct stale_keys_database *pass)
{
    size_t at = 0;

    while (at < sizeof(pass->slots) && pass->slots[at] == UINT8_MAX) {
        at++;
    }
    return at == sizeof(pass->slots) && !pass->must_scan;
}

/* Return the first database with an unfinished pass, or QUORUM_DATABASES. */
static unsigned first_pending(const struct stale_keys *stale)
{
    unsigned database = 0;

    while (database < QUORUM_DATABASES && !stale->databases[database].is_pending) {
        database++;
    }
    return database;
}

bool stale_keys_are_pending(const struct stale_keys *stale)
{
    return first_pending(stale) < QUORUM_DATABASES;
}

/* A key that the source has may expire there before the stream delivers it, and is then never
 * named. The target therefore gets its expiry time now. A key with siblings refuses that, because
 * each has its own, so it is copied whole. */
static bool examine(struct stale_keys *stale, unsigned database, const redisReply *page)
{
    struct loader *loader = stale->work_list->loader;
    struct bytes *keys = mem_alloc_zero(page->elements + 1, sizeof(*keys));
    int64_t *times = mem_alloc_zero(page->elements + 1, sizeof(*times));
    size_t count = 0;
    struct buf refused; /* Indexes of `keys`. */

    buf_init(&refused, SIZE_MAX);
    for (size_t i = 0; i < page->elements; i++) {
        keys[count] = redis_reply_bytes(page->element[i]);
        count += has_slot(&stale->databases[database], slot_of(keys[count])) &&
                 keys[count].size <= KEY_USER_MAX && !work_list_owns(stale->work_list, keys[count]);
    }
    bool is_done = consumer_read_expiries(stale->consumer, database, keys, count, times);
    for (size_t i = 0; i < count && is_done; i++) {
        char digits[RDB_INTEGER_TEXT_SIZE];
        const struct bytes argv[] = {bytes_of(times[i] == ABSENT ? "UNLINK" : "PEXPIREAT"), keys[i],
                                     rdb_format_integer(times[i], digits)};
        if (times[i] == ABSENT) {
            is_done = loader_send(loader, database, argv, 2);
        } else if (times[i] > 0) {
            const struct bytes note = {(const uint8_t *)&i, sizeof(i)};
            is_done = loader_try(loader, database, argv, 3, note, &refused);
        }
    }
    is_done = loader_flush(loader) && is_done;
    for (size_t i = 0; i < refused.size / sizeof(size_t) && is_done; i++) {
        large_keys_add(stale->large, database, keys[((const size_t *)(void *)refused.data)[i]]);
    }
    buf_release(&refused);
    mem_free(times);
    mem_free(keys);
    return is_done && loader_flush(loader);
}

bool stale_keys_step(struct stale_keys *stale, bool may_flush)
{
    struct loader *loader = stale->work_list->loader;
    unsigned database = first_pending(stale);

    if (database == QUORUM_DATABASES) {
        return true;
    }
    struct stale_keys_database *pass = &stale->databases[database];
    if (may_flush && is_all_stale(pass)) {
        const struct bytes flush[] = {BYTES_LITERAL("FLUSHDB"), BYTES_LITERAL("ASYNC")};
        freeReplyObject(loader_require(loader, database, flush, ARRAY_COUNT(flush)));
        *pass = (struct stale_keys_database){0};
        return loader_tick(loader);
    }
    const struct bytes argv[] = {BYTES_LITERAL("SCAN"),
                                 bytes_of(pass->cursor[0] == '\0' ? "0" : pass->cursor),
                                 BYTES_LITERAL("COUNT"), BYTES_LITERAL("1000")};
    redisReply *reply = loader_require(loader, database, argv, ARRAY_COUNT(argv));
    if (reply != NULL && (reply->elements != 2 || reply->element[0]->str == NULL ||
                          reply->element[0]->len >= sizeof(pass->cursor))) {
        loader_stop(loader, "the reply of SCAN is malformed");
    }
    bool is_done = loader_tick(loader) && examine(stale, database, reply->element[1]);
    if (is_done && strcmp(reply->element[0]->str, "0") != 0) {
        snprintf(pass->cursor, sizeof(pass->cursor), "%s", reply->element[0]->str);
    } else if (is_done && pass->must_repeat) {
        pass->must_repeat = false;
        pass->cursor[0] = '\0';
    } else if (is_done) {
        *pass = (struct stale_keys_database){0};
        work_list_remove(stale->work_list, entry_of(database));
    }
    freeReplyObject(reply);
    return is_done && loader_tick(loader);
}
