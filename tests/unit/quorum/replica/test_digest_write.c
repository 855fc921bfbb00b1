/* tests/unit/quorum/replica/test_digest_write.c - writes that describe the record they replace. */
#include "quorum/replica/digest_write.h"

#include "quorum/replica/replica.h"

#include "tests/unit/quorum/vnode/fixture.h"

static struct fixture fixture;
static struct store *const store = &fixture.layer.store;
static struct version old, new;
static struct object stored;
static struct message_previous previous;
static struct message overwrite;

/* Store `old` past the cache, and prepare the write that replaces it. `residual` may be NULL. */
static void begin(struct dot *residual)
{
    fixture_init(&fixture, (struct dispatcher){0});
    old = peer_write(2, "a longer value");
    old.expiry_ms = fixture.env.now.wall_ms + 60000;
    new = peer_write(3, "new");
    stored = (struct object){.versions = &old,
                             .versions_count = 1,
                             .residual = residual,
                             .residual_count = residual != NULL};
    (void)vnode_add_dot(store->vnodes, fixture.partition, old.dot, fixture.key, NULL, 0);
    store_save_uncached(store, fixture.key, &stored, &(struct object){0});
    fixture_sync(&fixture);
    previous = *digest_write_describe(store, fixture.key, &stored,
                                      digest_write_report(store, fixture.key, &stored));
    overwrite = (struct message){.type = MESSAGE_WRITE,
                                 .partition = fixture.partition,
                                 .key = fixture.key,
                                 .write = {.versions = &new,
                                           .versions_count = 1,
                                           .replaced = &old.dot,
                                           .replaced_count = 1,
                                           .previous = &previous}};
}

/* Check that the replica must read its record, and release the fixture. */
static void must_read(void)
{
    struct object before;

    ck_assert(!digest_write_accepts(store, &overwrite, &before));
    fixture_release(&fixture);
}

TEST(a_described_record_leaves_the_checksums_and_counts_without_a_read)
{
    const struct object after = {.versions = &new, .versions_count = 1};
    struct replica replica;
    struct key_counts counts;

    begin(NULL);
    replica_init(&replica, &fixture.layer);
    replica_on_message(&replica, PEER, &overwrite);
    ck_assert_uint_eq(fixture.reads_count, 0);
    const struct content sum = summary_checksum(fixture.key, &after);
    ck_assert_mem_eq(&store->summary->sums[key_slot(fixture.key)], &sum, sizeof(sum));
    summary_counts(store->summary, fixture.partition, &counts);
    ck_assert_uint_eq(counts.keys[0], 1);
    ck_assert_uint_eq(counts.expires[0], 0);
    ck_assert_uint_eq(counts.bytes[0], object_logical_size(fixture.key, &after));
    fixture_release(&fixture);
}

TEST(only_a_plain_string_is_described)
{
    begin(NULL);
    ck_assert(digest_write_is_possible(&stored));
    ck_assert(!digest_write_is_possible(&(struct object){0}));
    old.flags = VERSION_CAUSAL;
    ck_assert_ptr_null(digest_write_report(store, fixture.key, &stored));
    old.flags = 0;
    old.type = VALUE_LIST;
    ck_assert_ptr_null(digest_write_report(store, fixture.key, &stored));
    fixture_release(&fixture);
}

TEST(a_second_replica_must_report_the_same_digest_and_the_same_record)
{
    begin(NULL);
    const struct record_digest other = {previous.digest.slot + 1, previous.digest.checksum};
    ck_assert_ptr_null(digest_write_describe(store, fixture.key, &stored, &other));
    old.payload = bytes_of("a longer valve");
    ck_assert_ptr_null(digest_write_describe(store, fixture.key, &stored, &previous.digest));
    fixture_release(&fixture);
}

TEST(a_record_that_may_differ_from_its_description_is_read)
{
    begin(NULL);
    previous.digest.slot++;
    must_read();
    begin(&(struct dot){PEER_ACTOR, 1});
    must_read();
    begin(NULL);
    summary_on_lost(store->summary, fixture.key);
    must_read();
}

static void on_load(void *context, const struct load_waiter *waiter, struct bytes key, enum err err)
{
    (void)context, (void)waiter, (void)key, (void)err;
}

TEST(a_write_does_not_overtake_a_disk_read_of_its_key)
{
    begin(NULL);
    ck_assert(store_start_load(store, fixture.key, &(struct load_waiter){.on_load = on_load}));
    must_read();
}

TEST(a_write_that_could_need_the_old_payload_reads_it)
{
    begin(NULL);
    overwrite.write.replaced_count = 0;
    must_read();
    begin(NULL);
    new.timestamp = old.timestamp - 1;
    must_read();
    begin(NULL);
    new.flags = VERSION_HAS_ORIGIN;
    must_read();
    begin(NULL);
    previous.version.type = VALUE_HASH;
    must_read();
    begin(NULL);
    (void)vnode_add_dot(store->vnodes, fixture.partition, new.dot, fixture.key, NULL, 0);
    must_read();
}

UNIT_MAIN(a_described_record_leaves_the_checksums_and_counts_without_a_read,
          only_a_plain_string_is_described,
          a_second_replica_must_report_the_same_digest_and_the_same_record,
          a_record_that_may_differ_from_its_description_is_read,
          a_write_does_not_overtake_a_disk_read_of_its_key,
          a_write_that_could_need_the_old_payload_reads_it)
