/* tests/unit/quorum/vnode/test_store.c - the store, built from its own layer and those below it. */
#include "quorum/vnode/store.h"

#include "quorum/vnode/range_tombstone.h"

#include "tests/unit/quorum/vnode/fixture.h"

static struct fixture fixture;
static struct store *const store = &fixture.layer.store;

/* The waiters that have been called, in order. */
static struct {
    uint64_t id;
    enum err err;
} calls[4];
static unsigned calls_count;

static void on_load(void *context, const struct load_waiter *waiter, struct bytes key, enum err err)
{
    (void)context, (void)key;
    ck_assert_uint_lt(calls_count, ARRAY_COUNT(calls));
    calls[calls_count].id = waiter->id;
    calls[calls_count++].err = err;
}

static void begin(void)
{
    calls_count = 0;
    fixture_init(&fixture, (struct dispatcher){0});
}

static enum load_result load(uint64_t id)
{
    struct object object;
    uint64_t sequence;

    return store_load(store, fixture.key, (struct load_waiter){.on_load = on_load, .id = id},
                      &object, &sequence);
}

static struct object object_of(struct version version)
{
    struct object object = {0};

    ck_assert(object_insert(&object, &(struct dotset){0}, &version, &fixture.arena));
    return object;
}

static struct bytes record_of(struct version version)
{
    struct object object = object_of(version);
    struct buf buf;

    buf_init(&buf, SIZE_MAX);
    object_encode(&object, fixture.key, &buf);
    struct bytes record = arena_copy_bytes(&fixture.arena, buf_bytes(&buf));
    buf_release(&buf);
    return record;
}

/* Save the first version of `key`. */
static void save(struct bytes key, struct version version)
{
    struct object object = object_of(version);

    store_save(store, key, &object, &(struct object){0});
}

static struct object cached(struct bytes key, uint64_t *sequence)
{
    struct object object;

    ck_assert(store_peek(store, key, &object, sequence));
    return object;
}

TEST(concurrent_loads_share_one_disk_read_and_finish_in_order)
{
    uint64_t sequence;

    begin();
    ck_assert_int_eq(load(1), LOAD_WAITING);
    ck_assert_int_eq(load(2), LOAD_WAITING);
    ck_assert(store_is_loading(store, fixture.key));
    store_on_read(store, fixture.read_id, OK, record_of(peer_write(7, "value")));
    ck_assert_uint_eq(calls_count, 2);
    ck_assert(calls[0].id == 1 && calls[0].err == OK && calls[1].id == 2 && calls[1].err == OK);
    ck_assert(!store_is_loading(store, fixture.key));
    ck_assert(bytes_equal(cached(fixture.key, &sequence).versions->payload, bytes_of("value")));
    ck_assert_uint_eq(sequence, 0);
    ck_assert_uint_eq(fixture.reads_count, 1);
    fixture_release(&fixture);
}

static struct bytes numbered_key(uint32_t number)
{
    uint8_t name[sizeof(number)];

    be32_set(name, number);
    return key_encode(&fixture.arena, 0, (struct bytes){name, sizeof(name)});
}

/* Find two keys whose hashes have the same upper half, which takes about 80,000 tries. */
static void find_colliding_keys(struct bytes keys[2])
{
    const struct bytes *earlier = NULL;
    struct map seen;

    map_init(&seen);
    for (uint32_t number = 0; earlier == NULL; number++) {
        keys[1] = numbered_key(number);
        earlier = map_set(&seen, cache_hash(&store->cache, keys[1]) >> 32,
                          arena_copy(&fixture.arena, &keys[1], sizeof(keys[1])));
    }
    keys[0] = *earlier;
    map_release(&seen);
}

static void count_key(void *count, struct bytes key)
{
    (void)key;
    ++*(unsigned *)count;
}

/* Start the loads of two keys that share an entry of the map, with the same serial number. */
static void start_colliding_loads(struct bytes keys[2], uint64_t ids[2])
{
    unsigned count = 0;

    find_colliding_keys(keys);
    for (unsigned i = 0; i < 2; i++) {
        store->load_next = UINT32_MAX;
        ck_assert(
            store_start_load(store, keys[i], &(struct load_waiter){.on_load = on_load, .id = i}));
        ids[i] = fixture.read_id;
    }
    ck_assert_uint_eq(store->loads.count, 1);
    store_for_each_loading(store, count_key, &count);
    ck_assert_uint_eq(count, 2);
}

TEST(loads_whose_keys_collide_get_their_own_results)
{
    for (unsigned first = 0; first < 2; first++) {
        struct bytes keys[2];
        uint64_t ids[2];

        begin();
        start_colliding_loads(keys, ids);
        for (unsigned repeat = 0; repeat < 2; repeat++) { /* The second result is ignored. */
            store_on_read(store, ids[first], ERR_NOT_FOUND, (struct bytes){NULL, 0});
            ck_assert(calls_count == 1 && calls[0].id == first);
            ck_assert(!store_is_loading(store, keys[first]));
            ck_assert(store_is_loading(store, keys[1 - first]));
        }
        store_on_read(store, ids[1 - first], ERR_NOT_FOUND, (struct bytes){NULL, 0});
        ck_assert(calls_count == 2 && calls[1].id == 1 - first);
        ck_assert_uint_eq(store->loads.count, 0);
        fixture_release(&fixture);
    }
}

TEST(a_read_waits_until_a_write_past_the_cache_is_durable)
{
    begin();
    struct object object = object_of(peer_write(7, "value"));
    ck_assert(store_may_bypass_cache(store, fixture.key));
    store_save_uncached(store, fixture.key, &object, &(struct object){0});
    ck_assert_uint_eq(store->cache.count, 0);
    ck_assert(bytes_equal(fixture.record, record_of(peer_write(7, "value"))));
    ck_assert_int_eq(load(1), LOAD_WAITING);
    ck_assert(!store_may_bypass_cache(store, fixture.key));
    ck_assert_uint_eq(fixture.reads_count, 0);
    fixture_sync(&fixture);
    ck_assert_uint_eq(fixture.reads_count, 1);
    store_on_read(store, fixture.read_id, OK, fixture.record);
    ck_assert_uint_eq(calls_count, 1);
    ck_assert(!store_may_bypass_cache(store, fixture.key));
    fixture_release(&fixture);
}

TEST(a_hidden_record_is_absent_and_a_read_from_before_is_repeated)
{
    struct object object;
    uint64_t sequence;

    begin();
    uint16_t partition = partition_of_key(store->env, fixture.key);
    ck_assert_int_eq(load(1), LOAD_WAITING);
    store_set_hidden(store, partition, true);
    store_on_read(store, fixture.read_id, OK, record_of(peer_write(7, "value")));
    ck_assert(store_peek(store, fixture.key, &object, &sequence) && object_is_empty(&object));
    store_set_hidden(store, partition, false);
    ck_assert_int_eq(load(2), LOAD_WAITING);
    store_set_hidden(store, partition, false);
    fixture_fail_read(&fixture, ERR_NOT_FOUND);
    ck_assert_uint_eq(calls_count, 1);
    ck_assert_uint_eq(fixture.reads_count, 3);
    store_on_read(store, fixture.read_id, OK, record_of(peer_write(7, "value")));
    ck_assert(store_peek(store, fixture.key, &object, &sequence) && !object_is_empty(&object));
    fixture_release(&fixture);
}

TEST(the_absence_of_a_key_is_cached)
{
    begin();
    ck_assert_int_eq(load(1), LOAD_WAITING);
    fixture_fail_read(&fixture, ERR_NOT_FOUND);
    ck_assert_int_eq(calls[0].err, OK);
    ck_assert_int_eq(load(2), LOAD_READY);
    ck_assert_uint_eq(fixture.reads_count, 1);
    fixture_release(&fixture);
}

static void read_the_cache(void)
{
    uint64_t sequence;

    (void)cached(fixture.key, &sequence);
}

TEST(a_record_that_is_damaged_while_it_is_cached_is_not_served)
{
    begin();
    save(fixture.key, peer_write(1, "value"));
    fixture.env.now.ns += 2000000000;
    read_the_cache();
    struct cache_entry *entry = cache_find(&store->cache, fixture.key);
    *(uint8_t *)memmem(entry->data, entry->key_size + entry->record_size, "value", 5) ^= 1;
    fixture.env.now.ns += 2000000000;
    ck_assert(unit_aborts(read_the_cache));
    fixture_release(&fixture);
}

TEST(a_corrupt_record_is_an_error_and_not_an_absent_key)
{
    begin();
    struct bytes record = record_of(peer_write(1, "value"));
    record.size--;
    ck_assert_int_eq(load(1), LOAD_WAITING);
    store_on_read(store, fixture.read_id, OK, record);
    ck_assert_int_eq(calls[0].err, ERR_CORRUPT);
    ck_assert_uint_eq(fixture.errors_count, 1);
    ck_assert_int_eq(load(2), LOAD_WAITING);
    ck_assert_uint_eq(fixture.reads_count, 2);
    fixture_release(&fixture);
}

TEST(a_saved_object_may_be_revealed_only_after_the_sync)
{
    uint64_t sequence;

    begin();
    save(fixture.key, peer_write(1, "value"));
    ck_assert(bytes_equal(fixture.record, record_of(peer_write(1, "value"))));
    ck_assert_uint_eq(cached(fixture.key, &sequence).versions_count, 1);
    ck_assert(!group_commit_may_reveal(store->commit, sequence));
    fixture_sync(&fixture);
    ck_assert(group_commit_may_reveal(store->commit, sequence));
    fixture_release(&fixture);
}

TEST(saving_an_empty_object_deletes_the_record)
{
    struct key_counts counts;
    uint64_t sequence;

    begin();
    save(fixture.key, peer_write(3, "value"));
    summary_counts(store->summary, fixture.partition, &counts);
    ck_assert_uint_eq(counts.keys[0], 1);

    struct object before = cached(fixture.key, &sequence);
    store_save(store, fixture.key, &(struct object){0}, &before);
    summary_counts(store->summary, fixture.partition, &counts);
    ck_assert_uint_eq(counts.keys[0], 0);
    ck_assert_uint_eq(summary_slot_digest(store->summary, key_slot(fixture.key)), DIGEST_EMPTY);
    ck_assert_uint_eq(fixture.puts_count, 2);
    ck_assert_uint_eq(fixture.record.size, 0);
    fixture_release(&fixture);
}

TEST(a_partition_without_keys_is_empty_before_its_sweep)
{
    begin();
    summary_on_range_tombstone(store->summary, fixture.partition, KEY_DATABASE_ALL);
    ck_assert(summary_is_empty(store->summary, fixture.partition, KEY_DATABASE_ALL));

    save(fixture.key, peer_write(3, "value"));
    summary_on_range_tombstone(store->summary, fixture.partition, KEY_DATABASE_ALL);
    ck_assert(!summary_is_empty(store->summary, fixture.partition, KEY_DATABASE_ALL));
    fixture_release(&fixture);
}

TEST(a_range_tombstone_hides_the_keys_of_its_database_only)
{
    struct version flush = peer_write(3, "");
    struct dotset gone = {0};
    uint32_t slot, end;
    uint64_t sequence;

    begin();
    struct bytes other = key_encode(&fixture.arena, 1, bytes_of("key"));
    save(fixture.key, peer_write(1, "value"));
    save(other, peer_write(2, "value"));
    fixture_sync(&fixture);

    dotset_add_interval(&gone, (struct dotset_interval){PEER_ACTOR, 1, 2});
    flush.kind = VERSION_RANGE_TOMBSTONE;
    flush.payload = range_tombstone_encode(&gone, 0 /* label */, &fixture.arena);
    flush.payload_size = flush.payload.size;
    dotset_release(&gone);
    partition_slots(&fixture.env, fixture.partition, &slot, &end);
    save(key_encode_range_tombstone(&fixture.arena, 0, (uint16_t)slot), flush);

    struct object hidden = cached(fixture.key, &sequence);
    ck_assert_uint_eq(hidden.versions_count, 1);
    ck_assert_uint_eq(hidden.versions->flags, VERSION_IMPLIED);
    ck_assert(!group_commit_may_reveal(store->commit, sequence));
    ck_assert(store_is_stale(store, fixture.key));
    ck_assert_uint_eq(cached(other, &sequence).versions->kind, VERSION_VALUE);
    ck_assert(!store_is_stale(store, other));
    ck_assert(!store_may_bypass_cache(store, key_encode(&fixture.arena, 0, bytes_of("{key}2"))));
    ck_assert(store_may_bypass_cache(store, key_encode(&fixture.arena, 1, bytes_of("{key}2"))));
    fixture_release(&fixture);
}

/* Store a FLUSHDB of database 0 with the dot `counter`, which deletes the dots 1 to `gone_last`. */
static void save_flush(uint64_t counter, uint64_t gone_last)
{
    struct version flush = peer_write(counter, "");
    struct dotset gone = {0};
    uint32_t slot, end;

    dotset_add_interval(&gone, (struct dotset_interval){PEER_ACTOR, 1, gone_last});
    flush.kind = VERSION_RANGE_TOMBSTONE;
    flush.payload = range_tombstone_encode(&gone, 0 /* label */, &fixture.arena);
    flush.payload_size = flush.payload.size;
    dotset_release(&gone);
    partition_slots(&fixture.env, fixture.partition, &slot, &end);
    save(key_encode_range_tombstone(&fixture.arena, 0, (uint16_t)slot), flush);
}

TEST(a_database_is_all_flushed_until_its_next_write)
{
    begin();
    save(fixture.key, peer_write(1, "value"));
    save_flush(2, 1 /* gone_last */);
    ck_assert(summary_is_all_flushed(store->summary, fixture.partition, 0));
    ck_assert(!summary_is_all_flushed(store->summary, fixture.partition, 1));

    save(key_encode(&fixture.arena, 1, bytes_of("{key}2")), peer_write(3, "value"));
    ck_assert(summary_is_all_flushed(store->summary, fixture.partition, 0));
    save(key_encode(&fixture.arena, 0, bytes_of("{key}2")), peer_write(4, "value"));
    ck_assert(!summary_is_all_flushed(store->summary, fixture.partition, 0));
    fixture_release(&fixture);
}

TEST(a_database_is_not_all_flushed_if_a_later_write_has_overtaken_the_flush)
{
    begin();
    save(fixture.key, peer_write(3, "value"));
    save_flush(2, 1 /* gone_last */);
    ck_assert(!summary_is_all_flushed(store->summary, fixture.partition, 0));
    fixture_release(&fixture);
}

TEST(a_database_is_not_all_flushed_without_its_range_tombstone)
{
    begin();
    save(fixture.key, peer_write(1, "value"));
    save_flush(2, 1 /* gone_last */);
    store_drop_range_tombstones(store, fixture.partition);
    ck_assert(!summary_is_all_flushed(store->summary, fixture.partition, 0));
    fixture_release(&fixture);
}

TEST(a_restored_range_tombstone_leaves_no_residual_dots_in_a_reliable_checksum)
{
    struct version flush = peer_write(3, "");
    uint32_t slot, end;

    begin();
    flush.kind = VERSION_RANGE_TOMBSTONE;
    flush.flags = VERSION_CAUSAL;
    flush.payload = range_tombstone_encode(&(struct dotset){0}, 0 /* label */, &fixture.arena);
    flush.payload_size = flush.payload.size;
    partition_slots(&fixture.env, fixture.partition, &slot, &end);
    struct bytes key = key_encode_range_tombstone(&fixture.arena, 0, (uint16_t)slot);
    struct object object = object_of(flush);
    object_drop(&object, (struct dot){PEER_ACTOR, 2}, &fixture.arena);
    store_save(store, key, &object, &(struct object){0});
    ck_assert(summary_slot_has_residual(store->summary, slot));

    ck_assert(store_restore_range_tombstone(store, key));
    ck_assert(summary_has_unreliable(store->summary, fixture.partition));
    fixture_release(&fixture);
}

TEST(discarding_a_quarantined_record_restores_the_cached_copy_or_deletes_it)
{
    begin();
    quarantine_add(store->quarantine, fixture.key);
    ck_assert(store_is_unreadable(store, fixture.key));
    ck_assert(!store_is_unrecoverable(store, fixture.key)); /* The peer has a copy. */
    ck_assert_uint_eq(store_discard_partition(store, fixture.partition), 1);
    ck_assert(fixture.puts_count == 2 && fixture.record.size == 0); /* With any payload. */

    save(fixture.key, peer_write(1, "value"));
    quarantine_add(store->quarantine, fixture.key);
    ck_assert(!store_is_unreadable(store, fixture.key));
    store_discard(store, fixture.key);
    ck_assert_uint_eq(fixture.puts_count, 4);
    ck_assert(bytes_equal(fixture.record, record_of(peer_write(1, "value"))));
    ck_assert(!quarantine_has(store->quarantine, fixture.key));
    fixture_release(&fixture);
}

TEST(a_write_in_the_batch_that_voids_the_log_is_known_to_be_stored)
{
    begin();
    struct vnode *vnode = &fixture.layer.vnodes.partitions[fixture.partition];
    const struct version voided = peer_write(1, "a"), logged = peer_write(2, "b");

    handoff_state_void_log(&fixture.layer.vnodes, fixture.partition);
    ck_assert(dotset_add(&vnode->vector, voided.dot));
    save(fixture.key, voided);
    ck_assert(dotset_has(&vnode->stored, voided.dot));

    fixture_sync(&fixture);
    ck_assert(dotset_add(&vnode->vector, logged.dot));
    save(fixture.key, logged);
    ck_assert(!dotset_has(&vnode->stored, logged.dot));
    fixture_release(&fixture);
}

UNIT_MAIN(a_write_in_the_batch_that_voids_the_log_is_known_to_be_stored,
          concurrent_loads_share_one_disk_read_and_finish_in_order, the_absence_of_a_key_is_cached,
          loads_whose_keys_collide_get_their_own_results,
          a_read_waits_until_a_write_past_the_cache_is_durable,
          a_hidden_record_is_absent_and_a_read_from_before_is_repeated,
          a_record_that_is_damaged_while_it_is_cached_is_not_served,
          a_corrupt_record_is_an_error_and_not_an_absent_key,
          a_database_is_all_flushed_until_its_next_write,
          a_database_is_not_all_flushed_if_a_later_write_has_overtaken_the_flush,
          a_database_is_not_all_flushed_without_its_range_tombstone,
          a_saved_object_may_be_revealed_only_after_the_sync,
          saving_an_empty_object_deletes_the_record,
          a_partition_without_keys_is_empty_before_its_sweep,
          a_range_tombstone_hides_the_keys_of_its_database_only,
          a_restored_range_tombstone_leaves_no_residual_dots_in_a_reliable_checksum,
          discarding_a_quarantined_record_restores_the_cached_copy_or_deletes_it)
