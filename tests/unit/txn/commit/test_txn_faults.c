/* tests/unit/txn/commit/test_txn_faults.c - neither a faulty peer nor a damaged log reaches an
 * assertion of the commit protocol. The results of transactions may then be wrong. */
#include "base/prng.h"
#include "keyspace/dispatch.h"
#include "keyspace/keyspace.h"

#include "tests/lib/harnesses/txn_cluster.h"
#include "tests/lib/unit.h"
#include "tests/unit/txn/commit/steps.h"

enum { NODES = 4, SEEDS = 12, TURNS = 120, FORGED_PER_TURN = 6, SEEN_MAX = 24 };

static struct txn_cluster *cluster;
static struct prng prng;
static struct envelope seen[SEEN_MAX]; /* A ring of the latest messages of the protocol. */
static unsigned seen_count;
static struct bytes header; /* Of a recent attempt. */

static uint64_t below(uint64_t end)
{
    return prng_below(&prng, end);
}

/* Remember the messages of the protocol, and hold some of them back. */
static enum fate record(const struct txn_cluster *all, const struct envelope *envelope)
{
    const struct message *message = envelope->message;

    (void)all;
    if (message->type == MESSAGE_TXN_PREPARE) {
        header = message->txn_prepare.header;
    } else if (message->type != MESSAGE_TXN_VOTE && message->type != MESSAGE_TXN_LEARN &&
               message->type != MESSAGE_TXN_INQUIRE && message->type != MESSAGE_TXN_PROMISE &&
               message->type != MESSAGE_TXN_ACCEPT && message->type != MESSAGE_TXN_DONE) {
        return FATE_DELIVER;
    }
    seen[seen_count++ % SEEN_MAX] = *envelope;
    return prng_chance(&prng, 3) ? FATE_PARK : FATE_DELIVER;
}

static uint64_t any_ballot(void)
{
    return prng_chance(&prng, 10) ? 1ULL << 62 : below(3) << 16 | below(NODES);
}

/* Return a message of any type about the recent attempt, or any response to `request`. */
static struct message invent(const uint64_t *request)
{
    struct reader in = reader_of(header);
    const struct attempt_id id = attempt_id_decode(&in);
    const struct bytes encoded_id = {header.data, header.size - reader_left(&in)};
    const struct message all[] = {
        {.type = MESSAGE_ACKS, .acks = {request, 1}},
        {.type = MESSAGE_TXN_VOTE, .txn_vote.reason = (enum outcome)below(OUTCOME_END)},
        {.type = MESSAGE_TXN_PROMISE,
         .txn_promise = {.outcome = prng_chance(&prng, 4) ? 1 + below(2) : 0,
                         .abstains = prng_chance(&prng, 4),
                         .is_granted = below(2),
                         .promised = any_ballot(),
                         .has_yes = below(2),
                         .accepted = below(3),
                         .accepted_ballot = any_ballot()}},
        {.type = MESSAGE_TXN_INQUIRE, .txn_inquire = {.header = header, .ballot = any_ballot()}},
        {.type = MESSAGE_TXN_ACCEPT,
         .txn_accept = {.header = header, .ballot = any_ballot(), .proposal = 1 + below(2)}},
        {.type = MESSAGE_TXN_LEARN,
         .txn_learn = {.coordinator = id.coordinator, .stamp = id.stamp, .outcome = below(3)}},
        {.type = MESSAGE_TXN_DONE, .txn_done.ids = encoded_id},
    };
    struct message message = all[below(ARRAY_COUNT(all))];

    message.request = *request;
    return message;
}

/* Deliver a recent message again, perhaps with a changed bit, or an invented one. Return false if
 * the decoder has refused it. */
static bool forge(void)
{
    struct envelope model = seen[below(MIN(seen_count, (unsigned)SEEN_MAX))];
    struct message message = below(2) ? *model.message : invent(&model.message->request);
    struct message decoded = {0};
    struct buf encoded;

    if (message.type != model.message->type && below(2)) {
        model = (struct envelope){.from = model.to, .to = model.from};
    } else if (prng_chance(&prng, 4)) {
        model.to = (uint16_t)((model.from + 1 + below(NODES - 1)) % NODES);
    }
    buf_init(&encoded, SIZE_MAX);
    message_encode(&message, &encoded);
    if (encoded.size > 0 && prng_chance(&prng, 3)) {
        size_t at = below(encoded.size);
        encoded.data[at] ^= (uint8_t)(1U << below(8));
    }
    memcpy(&decoded, &message, offsetof(struct message, key)); /* The frame header. */
    bool is_valid = message_decode(arena_copy_bytes(&cluster->arena, buf_bytes(&encoded)),
                                   &cluster->arena, &decoded);
    buf_release(&encoded);
    if (is_valid) {
        keyspace_on_message(cluster->nodes[model.to].keyspace, txn_cluster_now(cluster), model.from,
                            &decoded);
    }
    return is_valid;
}

/* Start a transaction on two of many keys. A guard makes it an attempt of two parts. */
static void start_transaction(void)
{
    uint16_t node = (uint16_t)below(NODES);
    struct txn_access accesses[2];

    for (unsigned i = 0; i < ARRAY_COUNT(accesses); i++) {
        const struct outcome_of *read =
            peek(cluster, node, arena_printf(&cluster->arena, "%u-%u", i, (unsigned)below(12)));
        if (!read->ok) {
            return;
        }
        accesses[i] = (struct txn_access){.read = read->record,
                                          .writes = below(2),
                                          .write = {.live = below(2), .value = bytes_of("v")}};
    }
    accesses[0].role = prng_chance(&prng, 3) ? TXN_ROLE_GUARD : TXN_ROLE_ORDINARY;
    (void)txn_cluster_commit(cluster, node, accesses, ARRAY_COUNT(accesses));
}

TEST(no_message_reaches_an_assertion)
{
    unsigned delivered_count = 0;

    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        cluster = txn_cluster_new(NODES, 3, 2, 2);
        cluster->timeout_ms = 500;
        prng_init(&prng, seed);
        seen_count = 0;
        for (unsigned turn = 0; turn < TURNS; turn++) {
            cluster->nodes[below(NODES)].stalled = prng_chance(&prng, 6);
            txn_cluster_filter(cluster, record);
            start_transaction();
            if (prng_chance(&prng, 15)) {
                txn_cluster_restart(cluster, (uint16_t)below(NODES));
            }
            for (unsigned i = 0; seen_count > 0 && i < FORGED_PER_TURN; i++) {
                delivered_count += forge();
            }
            txn_cluster_run(cluster, prng_chance(&prng, 6) ? 400 : 3);
        }
        txn_cluster_free(cluster);
    }
    ck_assert_uint_gt(delivered_count, SEEDS * TURNS * FORGED_PER_TURN / 2);
}

/* Restore the state of an attempt of node B, as a segment of its own. entry.h has the format. */
static enum err recover_state(struct txn_voter *voter, uint8_t flags, uint64_t promised,
                              uint64_t accepted_ballot)
{
    struct attempt_voter voters[3];
    struct attempt_group group = {.sets[0] = {.count = 3, .quorum = 2, .voters = {A, B, C}}};
    const struct attempt_header attempt = {.id = {B, voter->entries.log.next_number + 1},
                                           .voters = voters,
                                           .voters_count = 3,
                                           .groups = &group,
                                           .groups_count = 1};
    struct buf slot, segment;

    for (uint16_t i = 0; i < 3; i++) {
        voters[i] = (struct attempt_voter){.member = i, .is_asked = true};
    }
    group.epoch = voter->env->replicas[0].epoch;
    buf_init(&slot, SIZE_MAX);
    buf_init(&segment, SIZE_MAX);
    buf_put_u8(&slot, TXN_LOG_ENTRY);
    attempt_id_encode(attempt.id, &slot);
    buf_put_u8(&slot, flags);
    buf_put_varint(&slot, promised);
    buf_put_varint(&slot, accepted_ballot);
    attempt_header_encode(&attempt, &slot);
    buf_put_varint(&segment, slot.size);
    buf_put_bytes(&segment, buf_bytes(&slot));
    enum err err =
        txn_voter_recover_segment(voter, voter->entries.log.next_number, buf_bytes(&segment));
    buf_release(&slot);
    buf_release(&segment);
    return err;
}

TEST(every_state_in_the_log_is_refused_or_brought_to_an_end)
{
    static const uint64_t BALLOTS[] = {0, 1 << 16, 1ULL << 62};
    enum { ACCEPTED_ABORT = TXN_ABORT << 2 };

    cluster = txn_cluster_new(3, 3, 2, 2);
    struct txn_voter *voter = &cluster->nodes[A].keyspace->txn.voter;
    ck_assert_int_eq(recover_state(voter, ACCEPTED_ABORT, 1, 1), OK);
    ck_assert_int_eq(recover_state(voter, ACCEPTED_ABORT, 1, 2), ERR_MALFORMED);
    ck_assert_int_eq(recover_state(voter, 0, 1, 1), ERR_MALFORMED);
    for (unsigned flags = 0; flags <= UINT8_MAX; flags++) {
        for (unsigned i = 0; i < 3 * 3; i++) {
            (void)recover_state(voter, (uint8_t)flags, BALLOTS[i / 3], BALLOTS[i % 3]);
        }
    }
    ck_assert_int_eq(txn_voter_end_recovery(voter), OK);
    txn_voter_serve(voter);
    txn_cluster_run(cluster, 20000);
    ck_assert_uint_eq(txn_cluster_leftovers(cluster), 0);
    txn_cluster_free(cluster);
}

UNIT_MAIN(no_message_reaches_an_assertion, every_state_in_the_log_is_refused_or_brought_to_an_end)
