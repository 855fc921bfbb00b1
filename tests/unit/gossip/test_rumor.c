/* tests/unit/gossip/test_rumor.c - rumor merging, the broadcast queue, timing formulas and the wire
 * format. */
#include "gossip/broadcast.h"
#include "gossip/datagram.h"
#include "gossip/timing.h"
#include "tests/lib/unit.h"

#include <string.h>

/* All rumors with two incarnations, every state, and accusers among six members. */
enum { RUMORS_COUNT = 2 * 4 * 64 };

static struct rumor rumor_number(unsigned number)
{
    struct rumor rumor = {.incarnation = 1 + number / 256, .state = number / 64 % 4};
    for (uint16_t accuser = 0; accuser < 6; accuser++) {
        if ((number >> accuser & 1) != 0) {
            rumor_add_accuser(&rumor, accuser);
        }
    }
    return rumor;
}

static struct rumor joined(struct rumor a, const struct rumor *b)
{
    (void)rumor_merge(&a, b);
    return a;
}

/* ck_assert is too slow here: it writes to a pipe on every call. */
static void check_equal(const struct rumor *a, const struct rumor *b)
{
    if (a->incarnation != b->incarnation || a->state != b->state ||
        a->accusers_count != b->accusers_count ||
        memcmp(a->accusers, b->accusers, a->accusers_count * sizeof(a->accusers[0])) != 0) {
        ck_abort_msg("joined in another order, the rumors differ");
    }
}

TEST(merging_is_idempotent_and_commutative)
{
    for (unsigned i = 0; i < RUMORS_COUNT; i++) {
        struct rumor a = rumor_number(i);
        struct rumor twice = a;
        ck_assert(!rumor_merge(&twice, &a));
        for (unsigned j = 0; j < RUMORS_COUNT; j++) {
            struct rumor b = rumor_number(j);
            struct rumor ab = joined(a, &b);
            struct rumor ba = joined(b, &a);
            check_equal(&ab, &ba);
        }
    }
}

TEST(merging_is_associative)
{
    struct prng {
        uint64_t state;
    } prng = {1};
    for (unsigned i = 0; i < 300000; i++) {
        struct rumor rumors[3];
        for (unsigned j = 0; j < 3; j++) {
            prng.state = prng.state * 6364136223846793005U + 1442695040888963407U;
            rumors[j] = rumor_number((unsigned)(prng.state >> 33) % RUMORS_COUNT);
        }
        struct rumor left = joined(rumors[0], &rumors[1]);
        left = joined(left, &rumors[2]);
        struct rumor right = joined(rumors[1], &rumors[2]);
        right = joined(rumors[0], &right);
        check_equal(&left, &right);
    }
}

/* SWIM 4.2 */
TEST(only_a_higher_incarnation_clears_a_suspect)
{
    struct rumor known = {.incarnation = 5, .state = RUMOR_SUSPECT};
    struct rumor same = {.incarnation = 5, .state = RUMOR_ALIVE};
    struct rumor higher = {.incarnation = 6, .state = RUMOR_ALIVE};
    ck_assert(!rumor_merge(&known, &same));
    ck_assert(rumor_merge(&known, &higher));
    ck_assert_uint_eq(known.state, RUMOR_ALIVE);
}

TEST(a_later_process_is_above_all_refutations_of_earlier_ones)
{
    ck_assert_uint_gt(rumor_incarnation(0, 8), rumor_incarnation(0, 7) + 200000000);
    ck_assert_uint_gt(rumor_incarnation(1, 1), rumor_incarnation(0, UINT64_MAX));
}

TEST(no_accusation_can_exhaust_the_incarnations)
{
    const uint64_t own = rumor_incarnation(0, 7);
    struct rumor poison = {.incarnation = UINT64_MAX - 1, .state = RUMOR_DEAD};
    ck_assert(!rumor_is_plausible(&poison, 0));
    ck_assert(!rumor_is_plausible(&poison, own));
    poison.incarnation = own + 1;
    ck_assert(rumor_is_plausible(&poison, own));
    ck_assert(rumor_is_plausible(&poison, 0));
}

/* -- SWIM 4.1: the least transmitted rumor goes first. */

TEST(the_least_transmitted_rumor_is_sent_first)
{
    struct broadcast broadcast;
    uint16_t next[8];
    broadcast_init(&broadcast, 8);
    broadcast_add(&broadcast, 3);
    broadcast_add(&broadcast, 5);
    broadcast_mark_sent(&broadcast, 3, 3);
    broadcast_mark_sent(&broadcast, 5, 3);
    broadcast_mark_sent(&broadcast, 3, 3);
    broadcast_add(&broadcast, 7);
    ck_assert_uint_eq(broadcast_list(&broadcast, next, 8), 3);
    ck_assert_uint_eq(next[0], 7);
    ck_assert_uint_eq(next[1], 5);
    ck_assert_uint_eq(next[2], 3);
    broadcast_mark_sent(&broadcast, 3, 3); /* The third transmission is the last. */
    ck_assert_uint_eq(broadcast_list(&broadcast, next, 1), 1);
    ck_assert_uint_eq(broadcast.count, 2);
    broadcast_remove(&broadcast, 5);
    broadcast_add(&broadcast, 7);
    ck_assert_uint_eq(broadcast_list(&broadcast, next, 8), 1);
    broadcast_release(&broadcast);
}

/* -- Lifeguard's formulas. */

enum { PROBE_MS = 500 };

TEST(a_suspicion_shortens_with_each_independent_accuser)
{
    const uint64_t min = 5 * PROBE_MS;
    ck_assert_uint_eq(timing_suspicion_ms(PROBE_MS, 10, 1), 6 * min);
    ck_assert_uint_eq(timing_suspicion_ms(PROBE_MS, 10, 2), 6 * min - 5 * min / 2);
    ck_assert_uint_eq(timing_suspicion_ms(PROBE_MS, 10, 4), min);
    ck_assert_uint_eq(timing_suspicion_ms(PROBE_MS, 10, 9), min);
    ck_assert_uint_eq(timing_suspicion_ms(PROBE_MS, 3, 2), min); /* No other member can confirm. */
    ck_assert_uint_eq(timing_suspicion_ms(PROBE_MS, 2, 1), min);
    for (unsigned n = 1; n < 5000; n += 7) {
        for (unsigned accusers = 1; accusers < 5; accusers++) {
            ck_assert_uint_le(timing_suspicion_ms(PROBE_MS, n, accusers + 1),
                              timing_suspicion_ms(PROBE_MS, n, accusers));
        }
    }
    ck_assert_uint_ge(timing_suspicion_ms(PROBE_MS, 1000, 4), 3 * min * 98 / 100); /* log10 n */
    ck_assert_uint_le(timing_suspicion_ms(PROBE_MS, 1000, 4), 3 * min * 102 / 100);
}

TEST(poor_local_health_extends_the_timeouts)
{
    ck_assert_uint_eq(timing_period_ms(PROBE_MS, 0), 500);
    ck_assert_uint_eq(timing_period_ms(PROBE_MS, 8), 4500);
    ck_assert_uint_eq(timing_timeout_ms(PROBE_MS, 0, 0, 0), 250);
    ck_assert_uint_eq(timing_timeout_ms(PROBE_MS, 0, 300, 50), 50);
    ck_assert_uint_eq(timing_timeout_ms(PROBE_MS, 1, 80000, 5000), 200);
    ck_assert_uint_eq(timing_transmits(9), 4);
    ck_assert_uint_eq(timing_transmits(10), 8);
    ck_assert_uint_eq(timing_transmits(99), 8);
    ck_assert_uint_eq(timing_transmits(4000), 16);
}

/* -- The wire format. */

static const uint8_t IDS[3][ROSTER_ID_SIZE] = {"node one", "node two", "node three"};

static void write_message(struct buf *out, const struct datagram_key *key,
                          const struct roster *roster)
{
    const struct datagram datagram = {.from = IDS[0],
                                      .about = IDS[1],
                                      .incarnation = 11,
                                      .run_id = 12,
                                      .to_run_id = 13,
                                      .sequence = 14,
                                      .kind = DATAGRAM_PING,
                                      .number = 15,
                                      .address = BYTES_LITERAL("127.0.0.1:8001")};
    struct rumor rumor = {.incarnation = 16, .member = 2, .state = RUMOR_SUSPECT};

    rumor_add_accuser(&rumor, 1);
    buf_init(out, DATAGRAM_SIZE_MAX);
    datagram_begin(out, key, &datagram);
    rumor_put(out, roster, &rumor);
    datagram_seal(out, key);
}

TEST(a_datagram_round_trips_and_any_changed_byte_is_rejected)
{
    struct roster roster;
    roster_init(&roster, 3);
    for (uint16_t i = 0; i < 3; i++) {
        ck_assert(roster_add(&roster, i, IDS[i]));
    }
    struct datagram_key key = {.cluster_id = "one cluster"};
    struct datagram in;
    struct rumor rumor;
    struct buf out;
    write_message(&out, &key, &roster);
    ck_assert_int_eq(datagram_get(buf_bytes(&out), &key, &in), OK);
    ck_assert_uint_eq(in.incarnation + in.run_id + in.to_run_id + in.sequence + in.number, 65);
    ck_assert(bytes_equal(in.address, BYTES_LITERAL("127.0.0.1:8001")));
    struct reader reader = reader_of(in.rumors);
    ck_assert(rumor_get(&reader, &roster, &rumor));
    ck_assert(reader_done(&reader));
    ck_assert_uint_eq(rumor.member, 2);
    ck_assert_uint_eq(rumor.accusers[0], 1);
    for (size_t at = 0; at < out.size; at++) {
        out.data[at] ^= 1;
        ck_assert_int_ne(datagram_get(buf_bytes(&out), &key, &in), OK);
        out.data[at] ^= 1;
        ck_assert_int_ne(datagram_get((struct bytes){out.data, at}, &key, &in), OK);
    }
    key.cluster_id[0]++;
    ck_assert_int_ne(datagram_get(buf_bytes(&out), &key, &in), OK);
    buf_release(&out);
    roster_release(&roster);
}

TEST(an_id_belongs_to_one_member)
{
    struct roster roster;
    roster_init(&roster, 3);
    ck_assert(roster_add(&roster, 2, IDS[0]));
    ck_assert(!roster_add(&roster, 1, IDS[0]));
    ck_assert_uint_eq(roster_find(&roster, IDS[0]), 2);
    ck_assert_uint_eq(roster_find(&roster, IDS[1]), ROSTER_NONE);
    roster_remove(&roster, 2);
    ck_assert_uint_eq(roster_find(&roster, IDS[0]), ROSTER_NONE);
    ck_assert(roster_add(&roster, 1, IDS[0]));
    ck_assert_uint_eq(roster_find(&roster, IDS[0]), 1);
    roster_release(&roster);
}

UNIT_MAIN(merging_is_idempotent_and_commutative, merging_is_associative,
          only_a_higher_incarnation_clears_a_suspect,
          a_later_process_is_above_all_refutations_of_earlier_ones,
          no_accusation_can_exhaust_the_incarnations, the_least_transmitted_rumor_is_sent_first,
          a_suspicion_shortens_with_each_independent_accuser,
          poor_local_health_extends_the_timeouts,
          a_datagram_round_trips_and_any_changed_byte_is_rejected, an_id_belongs_to_one_member)
