/* tests/unit/quorum/replica/test_bulk_write.c - the memory of the batches that wait for their
 * records. The test plays the disk. */
#include "quorum/replica/bulk_write.h"

#include "quorum/env/range_scan.h"

#include "tests/unit/quorum/vnode/fixture.h"

enum { BATCHES = 200, VALUE_SIZE = 500 * 1024, MEMORY_MAX = 34 * 1024 * 1024 };

static struct fixture fixture;
static unsigned declined_count;

static void on_scan(void *context, uint64_t id, struct bytes from, struct bytes to,
                    uint32_t entries_max, uint32_t bytes_max, bool skips_pages)
{
    (void)context, (void)id, (void)from, (void)to, (void)entries_max, (void)bytes_max;
    (void)skips_pages;
}

static void on_read(void *context, uint64_t id, struct bulk_write *write)
{
    (void)context, (void)id;
    declined_count += write == NULL;
}

/* Each batch is tiny, and its first scan finds a large record for the first of its two keys. */
TEST(the_records_of_all_batches_share_one_limit)
{
    struct version version = peer_write(1, "");
    struct bulk_writes writes;
    struct buf batch, record;

    fixture_init(&fixture, (struct dispatcher){0});
    fixture.env.options.io.scan = on_scan;
    bulk_writes_init(&writes, &fixture.layer, NULL /* fence */);
    buf_init(&batch, SIZE_MAX);
    buf_init(&record, SIZE_MAX);
    bulk_entry_put(&batch, &(struct bulk_entry){.database = 0, .name = BYTES_LITERAL("key")});
    bulk_entry_put(&batch, &(struct bulk_entry){.database = 1, .name = BYTES_LITERAL("key")});
    version.payload = (struct bytes){arena_alloc_zero(&fixture.arena, VALUE_SIZE), VALUE_SIZE};
    object_encode(&(struct object){.versions = &version, .versions_count = 1}, fixture.key,
                  &record);
    for (unsigned i = 0; i < BATCHES; i++) {
        ck_assert(!bulk_writes_are_busy(&writes));
        ck_assert(bulk_write_read(&writes, fixture.partition, buf_bytes(&batch),
                                  (struct bulk_waiter){.on_read = on_read}));
    }
    for (uint64_t id = 1; id <= BATCHES; id++) {
        const struct quorum_scanned entry = {fixture.key, buf_bytes(&record)};
        range_scan_on_result(&fixture.env, id, OK, &entry, 1, true /* more */);
        ck_assert_uint_le(writes.size, MEMORY_MAX);
    }
    ck_assert(declined_count > 0 && declined_count < BATCHES);
    bulk_writes_release(&writes);
    buf_release(&record);
    buf_release(&batch);
    fixture_release(&fixture);
}

UNIT_MAIN(the_records_of_all_batches_share_one_limit)
