/* tests/unit/quorum/replica/test_replica.c - the replica, built from its own layer and those below
 * it. The test plays the disk and the coordinator. */
#include "quorum/replica/replica.h"

#include "quorum/env/backpressure.h"
#include "quorum/record/rank.h"
#include "quorum/vnode/vnodes.h"

#include "tests/unit/quorum/vnode/fixture.h"

enum { REQUEST = 77 };

static struct fixture fixture;
static struct replica replica;

static void dispatch(void *context, uint16_t from, const struct message *message)
{
    replica_on_message(context, from, message);
}

/* Start a replica whose cache is empty. */
static void begin_cold(void)
{
    fixture_init(&fixture, (struct dispatcher){dispatch, &replica});
    replica_init(&replica, &fixture.layer);
}

/* Start a replica that has cached the absence of the key. */
static void begin(void)
{
    begin_cold();
    store_cache_scanned(replica.store, fixture.key, (struct bytes){NULL, 0});
}

static void receive(struct message message)
{
    message.partition = fixture.partition;
    message.key = fixture.key;
    message.request = REQUEST;
    replica_on_message(&replica, PEER, &message);
}

/* `replaced` may be NULL. */
static void receive_write(struct version version, const struct dot *replaced)
{
    receive((struct message){.type = MESSAGE_WRITE,
                             .write = {.versions = &version,
                                       .versions_count = 1,
                                       .replaced = replaced,
                                       .replaced_count = replaced != NULL}});
}

static void receive_read(const struct dot *dots, uint32_t count, bool want_payloads)
{
    receive((struct message){
        .type = MESSAGE_READ,
        .read = {.dots = dots, .dots_count = count, .want_payloads = want_payloads}});
}

static bool has_applied(uint64_t counter)
{
    return dotset_has(&replica.vnodes->partitions[fixture.partition].vector,
                      (struct dot){PEER_ACTOR, counter});
}

static void must_hold_only(const char *value)
{
    struct object object;
    uint64_t sequence;

    ck_assert(store_peek(replica.store, fixture.key, &object, &sequence));
    ck_assert_uint_eq(object.versions_count, 1);
    ck_assert(bytes_equal(object.versions->payload, bytes_of(value)));
}

static void must_have_refused(enum refuse_reason reason)
{
    ck_assert_ptr_nonnull(fixture.sent);
    ck_assert_int_eq(fixture.sent->type, MESSAGE_REFUSE);
    ck_assert_int_eq(fixture.sent->refusal.reason, reason);
    ck_assert_uint_eq(fixture.sent->request, REQUEST);
    fixture.sent = NULL;
}

TEST(a_write_waits_for_its_record_and_is_acknowledged_after_the_sync)
{
    begin_cold();
    receive_write(peer_write(1, "one"), NULL);
    ck_assert(!has_applied(1));
    fixture_fail_read(&fixture, ERR_NOT_FOUND);
    ck_assert(has_applied(1));
    ck_assert_uint_eq(replica.vnodes->partitions[fixture.partition].log.count, 1);
    ck_assert_uint_eq(fixture.sent_count, 0);
    fixture_sync(&fixture);
    ck_assert_int_eq(fixture.sent->type, MESSAGE_ACKS);
    ck_assert_uint_eq(fixture.sent->acks.ids[0], REQUEST);
    fixture_release(&fixture);
}

TEST(a_duplicate_is_not_saved_again_and_also_waits_for_the_sync)
{
    begin();
    receive_write(peer_write(1, "one"), NULL);
    receive_write(peer_write(1, "one"), NULL);
    ck_assert_uint_eq(fixture.puts_count, 1);
    ck_assert_uint_eq(fixture.sent_count, 0);
    fixture_sync(&fixture);
    ck_assert_uint_eq(fixture.sent_count, 1);
    ck_assert_uint_eq(fixture.sent->acks.ids_count, 2);
    fixture_release(&fixture);
}

TEST(a_replaced_sibling_that_arrives_late_stays_replaced)
{
    struct version first = peer_write(1, "one"), second = peer_write(2, "two");

    begin();
    first.flags = second.flags = VERSION_CAUSAL; /* Rank alone would keep both. */
    receive_write(second, &first.dot);
    ck_assert(!has_applied(1));
    receive_write(first, NULL);
    ck_assert(has_applied(1));
    must_hold_only("two");
    fixture_release(&fixture);
}

TEST(a_read_returns_the_difference_once_it_is_durable)
{
    const struct dot dots[] = {{PEER_ACTOR, 1}, {PEER_ACTOR, 3}};
    const struct message_read_response *response;

    begin();
    receive_write(peer_write(1, "one"), NULL);
    fixture_sync(&fixture);
    receive_read(dots, 1, true /* want_payloads */);
    ck_assert_int_eq(fixture.sent->type, MESSAGE_READ_RESPONSE);
    response = &fixture.sent->read_response;
    ck_assert(response->statuses.size == 0 && response->versions_count == 0);
    ck_assert_ptr_null(response->vector);

    receive_write(peer_write(2, "two"), dots);
    uint64_t sequence = group_commit_close(replica.commit);
    unsigned sent_count = fixture.sent_count;
    receive_read(dots, 2, false /* want_payloads */);
    ck_assert_uint_eq(fixture.sent_count, sent_count);
    group_commit_on_durable(replica.commit, sequence);
    ck_assert_uint_eq(fixture.sent_count, sent_count + 2); /* The response and the ack. */

    receive_read(dots, 2, false /* want_payloads */);
    response = &fixture.sent->read_response;
    ck_assert_uint_eq(response->statuses.data[0], DOT_OBSOLETE);
    ck_assert_uint_eq(response->statuses.data[1], DOT_UNKNOWN);
    ck_assert_uint_eq(response->versions_count, 1);
    ck_assert(response->versions->payload_absent && response->versions->payload_size == 3);
    ck_assert_ptr_nonnull(response->vector);
    fixture_release(&fixture);
}

TEST(read_repair_stores_a_version_without_adding_its_dot)
{
    const struct version version = peer_write(1, "one");

    begin();
    receive((struct message){.type = MESSAGE_REPAIR,
                             .repair = {.versions = &version, .versions_count = 1}});
    must_hold_only("one");
    ck_assert(!has_applied(1));
    ck_assert(orphan_set_has_any(&fixture.layer.orphans));
    receive_write(version, NULL);
    ck_assert(!orphan_set_has_any(&fixture.layer.orphans));
    fixture_release(&fixture);
}

TEST(a_repair_without_payload_needs_the_value)
{
    struct version version = peer_write(1, "one");
    const struct message repair = {.type = MESSAGE_REPAIR,
                                   .repair = {.versions = &version, .versions_count = 1}};

    version.payload = (struct bytes){NULL, 0};
    version.payload_absent = true;
    begin();
    receive(repair);
    must_have_refused(REFUSE_VALUE);
    receive_write(peer_write(1, "one"), NULL);
    receive(repair);
    must_hold_only("one");
    fixture_release(&fixture);
}

TEST(a_ttl_update_without_payload_needs_the_value)
{
    const struct version update = {.dot = {PEER_ACTOR, 2},
                                   .timestamp = peer_write(1, "one").timestamp,
                                   .expiry_ms = INT64_MAX / 2,
                                   .kind = VERSION_VALUE,
                                   .flags = VERSION_HAS_ORIGIN,
                                   .payload_absent = true,
                                   .revision = 1,
                                   .origin = {PEER_ACTOR, 1}};

    begin();
    receive_write(update, &update.origin);
    must_have_refused(REFUSE_VALUE);
    ck_assert(!has_applied(2));
    receive_write(peer_write(1, "one"), NULL);
    receive_write(update, &update.origin);
    ck_assert(has_applied(2));
    must_hold_only("one");
    fixture_release(&fixture);
}

TEST(an_unreadable_record_is_refused_and_not_reported_as_absent)
{
    begin_cold();
    receive_read(NULL, 0, true /* want_payloads */);
    fixture_fail_read(&fixture, ERR_CORRUPT);
    must_have_refused(REFUSE_UNREADABLE);
    fixture_release(&fixture);
}

TEST(a_vnode_that_is_catching_up_applies_writes_and_counts_toward_no_quorum)
{
    static const struct transfer_position start;
    const struct transfer_progress progress = {.reason = TRANSFER_SUSPECT, .position = &start};

    begin();
    vnode_set_transfer(replica.vnodes, fixture.partition, &progress);
    receive_read(NULL, 0, true /* want_payloads */);
    must_have_refused(REFUSE_CATCHING_UP);
    receive_write(peer_write(1, "one"), NULL);
    must_have_refused(REFUSE_CATCHING_UP);
    must_hold_only("one");
    fixture_release(&fixture);
}

TEST(low_disk_space_admits_only_deletes_and_a_write_stall_only_reads)
{
    struct version tombstone = peer_write(2, "");

    begin();
    tombstone.kind = VERSION_TOMBSTONE;
    member_set_disk_space(&fixture.env, fixture.env.options.self, DISK_SPACE_LOW);
    receive_write(peer_write(1, "one"), NULL);
    must_have_refused(REFUSE_DISK_FULL);
    receive_write(tombstone, NULL);
    ck_assert(!has_applied(1) && has_applied(2));
    fixture_sync(&fixture);

    write_stall_set(&fixture.env, WRITE_STALL_STOPPED);
    receive_write(tombstone, NULL);
    must_have_refused(REFUSE_BUSY);
    receive_read(NULL, 0, true /* want_payloads */);
    ck_assert_int_eq(fixture.sent->type, MESSAGE_READ_RESPONSE);
    fixture_release(&fixture);
}

UNIT_MAIN(a_repair_without_payload_needs_the_value,
          a_write_waits_for_its_record_and_is_acknowledged_after_the_sync,
          a_duplicate_is_not_saved_again_and_also_waits_for_the_sync,
          a_replaced_sibling_that_arrives_late_stays_replaced,
          a_read_returns_the_difference_once_it_is_durable,
          read_repair_stores_a_version_without_adding_its_dot,
          a_ttl_update_without_payload_needs_the_value,
          an_unreadable_record_is_refused_and_not_reported_as_absent,
          a_vnode_that_is_catching_up_applies_writes_and_counts_toward_no_quorum,
          low_disk_space_admits_only_deletes_and_a_write_stall_only_reads)
