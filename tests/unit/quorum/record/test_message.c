/* tests/unit/quorum/record/test_message.c - the limits and checks of the table of messages. */
#include "quorum/record/message.h"

#include "quorum/record/key.h"
#include "quorum/record/replicas.h"
#include "ring/slot.h"
#include "tests/lib/unit.h"

/* The bodies below name only their first members. */
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"

#define TEXT BYTES_LITERAL("abc")
#define VERSION(...) (&(struct version){.dot = {5, 1}, __VA_ARGS__})
#define VALUE VERSION(.kind = VERSION_VALUE)
#define NO_PAYLOAD VERSION(.kind = VERSION_VALUE, .payload_absent = true, .payload_size = 3)
#define CLOCK (&(struct message_vector){0})

static struct arena arena;
static uint64_t timestamp_max;

static struct bytes a_key(void)
{
    if (arena.block_size == 0) {
        arena_init(&arena, 4096);
    }
    return key_encode(&arena, 1, BYTES_LITERAL("k"));
}

/* Encode a message, which the encoder does not check, and return whether the decoder accepts it. */
static bool is_accepted_with_key(struct message message)
{
    struct message decoded;
    struct buf encoded;

    memset(&decoded, 0, sizeof(decoded));
    decoded.type = message.type;
    buf_init(&encoded, SIZE_MAX);
    message_encode(&message, &encoded);
    bool accepted = message_decode(buf_bytes(&encoded), &arena, &decoded);
    timestamp_max = decoded.timestamp_max;
    buf_release(&encoded);
    return accepted;
}

#define ACCEPTS(NAME, ...)                                                                         \
    is_accepted_with_key((struct message){.type = MESSAGE_##NAME, .key = a_key(), __VA_ARGS__})

static bool accepts_version(const struct version *version)
{
    return ACCEPTS(READ_RESPONSE, .read_response = {.versions = version, .versions_count = 1});
}

static bool accepts_keys(struct bytes key, const struct version *version)
{
    const struct message_key state = {.key = key, .versions = version, .versions_count = 1};

    return ACCEPTS(PULL_RESPONSE,
                   .pull_response = {.vector = CLOCK, .keys = &state, .keys_count = 1});
}

TEST(a_key_must_match_its_slot_and_hash)
{
    ck_assert(ACCEPTS(READ, .read = {0}));
    ck_assert(!is_accepted_with_key((struct message){.type = MESSAGE_READ}));
    ck_assert(!is_accepted_with_key((struct message){.type = MESSAGE_READ, .key = TEXT}));
    ck_assert(accepts_keys(a_key(), VALUE));
    ck_assert(!accepts_keys(TEXT, VALUE));
    ck_assert(!accepts_keys((struct bytes){0}, VALUE));
    ck_assert(!ACCEPTS(SCAN, .scan.after = TEXT));
    ck_assert(!ACCEPTS(SCAN_PAGE, .scan_page.last = TEXT));
    for (int valid = 0; valid < 2; valid++) {
        const struct message_logged logged = {.dot = {5, 1}, .key = valid ? a_key() : TEXT};
        ck_assert_int_eq(ACCEPTS(PULL_RESPONSE, .pull_response = {CLOCK, &logged, 1}), valid);
    }
}

TEST(the_counter_of_a_dot_is_in_range)
{
    struct dotset_interval interval = {5, 1, INT64_MAX};
    const struct message_vector vector = {.vector = {&interval, 1, 1}};

    ck_assert(ACCEPTS(PULL, .pull = {&vector}));
    interval.last = DOT_COUNTER_MAX - 3;
    ck_assert(!ACCEPTS(PULL, .pull = {&vector}));
    ck_assert(ACCEPTS(READ, .read = {&(struct dot){0, INT64_MAX}, 1}));
    ck_assert(!ACCEPTS(READ, .read = {&(struct dot){5, DOT_COUNTER_MAX - 3}, 1}));
    ck_assert(!ACCEPTS(READ, .read = {&(struct dot){5, 0}, 1}));
    ck_assert(!ACCEPTS(READ, .read = {&(struct dot){0, 0}, 1}));
    ck_assert(!ACCEPTS(READ, .read = {&(struct dot){5, UINT64_MAX}, 1}));
    ck_assert(!accepts_version(&(struct version){0}));
    ck_assert(!ACCEPTS(TXN_RECORD, .txn_record.record.rank.origin = {5, UINT64_MAX}));
}

TEST(a_version_is_consistent)
{
    ck_assert(accepts_version(VERSION(.kind = VERSION_VALUE, .payload_size = 3, .payload = TEXT)));
    ck_assert(accepts_version(VERSION(.flags = VERSION_CAUSAL)));
    ck_assert(accepts_version(NO_PAYLOAD));
    ck_assert(
        !accepts_version(VERSION(.payload_absent = true, .payload_size = 3, .payload = TEXT)));
    ck_assert(!accepts_version(VERSION(.payload_size = 4, .payload = TEXT)));
    for (uint8_t kind = VERSION_COUNTER_TTL + 1; kind < VERSION_CONVERGENT; kind++) {
        ck_assert(!accepts_version(VERSION(.kind = kind))); /* Release 1.0 used these. */
    }
    ck_assert(!accepts_version(VERSION(.kind = VERSION_TTL_MARK + 1)));
    ck_assert(!accepts_version(VERSION(.flags = 0x04)));
    ck_assert(!accepts_version(VERSION(.kind = VERSION_VALUE, .flags = 4)));
    ck_assert(!accepts_version(VERSION(.kind = VERSION_VALUE, .type = VALUE_TYPES_COUNT)));
    ck_assert(!accepts_version(VERSION(.kind = VERSION_TOMBSTONE, .type = VALUE_HASH)));
    ck_assert(
        accepts_version(VERSION(.flags = VERSION_HAS_ORIGIN, .origin = {5, 1}, .revision = 1)));
    ck_assert(accepts_version(VERSION(.flags = VERSION_HAS_ORIGIN, .origin = {5, 1})));
    ck_assert(!accepts_version(VERSION(.flags = VERSION_HAS_ORIGIN, .revision = 1)));
}

TEST(a_version_that_is_stored_has_its_payload)
{
    ck_assert(ACCEPTS(WRITE, .write = {VALUE, 1}));
    ck_assert(!ACCEPTS(WRITE, .write = {NO_PAYLOAD, 1}));
    ck_assert(!ACCEPTS(WRITE, .write = {NULL, 0}));
    ck_assert(ACCEPTS(HINT, .hint = {VALUE, 1}));
    ck_assert(!ACCEPTS(HINT, .hint = {NO_PAYLOAD, 1}));
    ck_assert(!ACCEPTS(HINT, .hint = {NULL, 0}));
    ck_assert(!ACCEPTS(HINT, .hint = {(struct version[]){*VALUE, *VALUE}, 2}));
    ck_assert(ACCEPTS(REPAIR, .repair = {NULL, 0}));
    ck_assert(ACCEPTS(REPAIR, .repair = {NO_PAYLOAD, 1})); /* The receiver may hold the value. */
    ck_assert(!ACCEPTS(REPAIR,
                       .repair = {VERSION(.kind = VERSION_TOMBSTONE, .payload_absent = true), 1}));
    ck_assert(accepts_keys(a_key(), NO_PAYLOAD)); /* The receiver checks that it has the dot. */
}

TEST(only_the_first_version_of_a_ttl_update_may_omit_its_payload)
{
    const struct version update =
        *VERSION(.flags = VERSION_HAS_ORIGIN, .origin = {5, 1}, .revision = 1);
    struct version versions[2] = {update, update};

    versions[0].payload_absent = true;
    ck_assert(ACCEPTS(WRITE, .write = {versions, 2}));
    versions[1].payload_absent = true;
    ck_assert(!ACCEPTS(WRITE, .write = {versions, 2}));
    versions[0].timestamp = 1;
    ck_assert(ACCEPTS(WRITE, .write = {versions, 1}));
    versions[0].kind = VERSION_CONVERGENT; /* A collection has no TTL updates. */
    ck_assert(!ACCEPTS(WRITE, .write = {versions, 1}));
}

TEST(a_required_field_is_present)
{
    ck_assert(ACCEPTS(PULL, .pull = {CLOCK}));
    ck_assert(!ACCEPTS(PULL, .pull = {NULL}));
    ck_assert(!ACCEPTS(PULL_RESPONSE, .pull_response = {NULL}));
    ck_assert(!ACCEPTS(CHUNK, .chunk.complete = true));
}

TEST(an_operation_and_its_result_are_within_their_limits)
{
    ck_assert(ACCEPTS(FORWARD, .forward.op = {.kind = OP_GET}));
    ck_assert(ACCEPTS(FORWARD, .forward.op = {.kind = OP_EXPLAIN,
                                              .r = REPLICA_SET_MAX,
                                              .w = REPLICA_SET_MAX,
                                              .timeout_ms = 3600000}));
    ck_assert(!ACCEPTS(FORWARD, .forward.op.kind = OP_RESOLVE_ORPHANS));
    ck_assert(!ACCEPTS(FORWARD, .forward.op.r = REPLICA_SET_MAX + 1));
    ck_assert(!ACCEPTS(FORWARD, .forward.op.w = REPLICA_SET_MAX + 1));
    ck_assert(!ACCEPTS(FORWARD, .forward.op.timeout_ms = 3600001));
    ck_assert(!ACCEPTS(RESULT, .result.outcome = OUTCOME_END));
    ck_assert(!ACCEPTS(RESULT, .result.type = VALUE_TYPES_COUNT));
    ck_assert(!ACCEPTS(SCAN, .scan.database = QUORUM_DATABASES));
    ck_assert(!ACCEPTS(SCAN_PAGE,
                       .scan_page.listed = &(struct message_listed){.type = VALUE_TYPES_COUNT},
                       .scan_page.listed_count = 1));
}

TEST(the_messages_of_the_commit_protocol_have_their_arguments)
{
    ck_assert(ACCEPTS(TXN_PREPARE, .txn_prepare = {.header = TEXT, .items = TEXT}));
    ck_assert(!ACCEPTS(TXN_PREPARE, .txn_prepare.header = TEXT));
    ck_assert(!ACCEPTS(TXN_PREPARE, .txn_prepare.items = TEXT));
    ck_assert(ACCEPTS(TXN_VOTE, .txn_vote.reason = OUTCOME_CONFLICT));
    ck_assert(ACCEPTS(TXN_VOTE, .txn_vote.reason = OUTCOME_DONE));
    ck_assert(!ACCEPTS(TXN_VOTE, .txn_vote.reason = OUTCOME_UNCERTAIN));
    ck_assert(ACCEPTS(TXN_ACCEPT, .txn_accept = {.header = TEXT, .proposal = TXN_ABORT}));
    ck_assert(!ACCEPTS(TXN_ACCEPT, .txn_accept = {.header = TEXT, .proposal = TXN_UNDECIDED}));
    ck_assert(!ACCEPTS(TXN_INQUIRE, .txn_inquire = {.header = TEXT, .ballot = UINT64_MAX}));
    ck_assert(!ACCEPTS(TXN_PROMISE, .txn_promise.promised = UINT64_MAX));
    ck_assert(ACCEPTS(TXN_LEARN, .txn_learn.outcome = TXN_COMMIT));
    ck_assert(!ACCEPTS(TXN_LEARN, .txn_learn.outcome = TXN_COMMIT + 1));
    ck_assert(!ACCEPTS(TXN_LEARN, .txn_learn.coordinator = UINT16_MAX));
    ck_assert(ACCEPTS(TXN_RECORD, .txn_record.outcome = OUTCOME_BLOCKED));
    ck_assert(!ACCEPTS(TXN_RECORD, .txn_record.record.type = VALUE_TYPES_COUNT));
    ck_assert(!ACCEPTS(TXN_RECORD, .txn_record.record.siblings = TEXT));
}

TEST(forwarded_transactions_are_within_their_limits)
{
    static struct message_program programs[TXN_JOB_PROGRAMS_MAX + 1];
    static const uint64_t zeros[TXN_RESERVE_KEYS_MAX + 1];
    struct bytes key = a_key();

    ck_assert(
        ACCEPTS(TXN_FORWARD, .txn_forward = {programs, TXN_JOB_PROGRAMS_MAX, &key, 1, .hops = 1}));
    ck_assert(
        !ACCEPTS(TXN_FORWARD, .txn_forward = {programs, TXN_JOB_PROGRAMS_MAX + 1, .hops = 1}));
    ck_assert(!ACCEPTS(TXN_FORWARD, .txn_forward = {programs, 0, .hops = 1}));
    ck_assert(!ACCEPTS(TXN_FORWARD, .txn_forward = {programs, 1, .hops = 0}));
    key = key_encode_range_tombstone(&arena, 0, 0);
    ck_assert(!ACCEPTS(TXN_FORWARD, .txn_forward = {programs, 1, &key, 1, .hops = 1}));
    programs[0].token = (struct bytes){(const uint8_t *)zeros, TXN_TOKEN_SIZE_MAX + 1};
    ck_assert(!ACCEPTS(TXN_FORWARD, .txn_forward = {programs, 1, .hops = 1}));
    ck_assert(
        !ACCEPTS(TXN_RESULT, .txn_result = {&(struct txn_result){.outcome = OUTCOME_END}, 1}));
    ck_assert(!ACCEPTS(TXN_RESERVE,
                       .txn_reserve = {.hashes = zeros, .hashes_count = ARRAY_COUNT(zeros)}));
}

TEST(the_decoder_finds_the_highest_timestamp)
{
    const struct seen_dot seen = {{5, 1}, 8};

    ck_assert(accepts_keys(a_key(), VERSION(.timestamp = 7)));
    ck_assert_uint_eq(timestamp_max, 7);
    ck_assert(ACCEPTS(FORWARD, .forward.op = {.context = &seen, .context_count = 1}));
    ck_assert_uint_eq(timestamp_max, 8);
    ck_assert(ACCEPTS(RESULT, .result.timestamp = 9));
    ck_assert_uint_eq(timestamp_max, 9);
    ck_assert(ACCEPTS(TXN_PREPARE, .txn_prepare = {.header = TEXT, .items = TEXT, .sent_hlc = 10}));
    ck_assert_uint_eq(timestamp_max, 10);
}

UNIT_MAIN(a_key_must_match_its_slot_and_hash, the_counter_of_a_dot_is_in_range,
          a_version_is_consistent, a_version_that_is_stored_has_its_payload,
          only_the_first_version_of_a_ttl_update_may_omit_its_payload, a_required_field_is_present,
          an_operation_and_its_result_are_within_their_limits,
          the_messages_of_the_commit_protocol_have_their_arguments,
          forwarded_transactions_are_within_their_limits, the_decoder_finds_the_highest_timestamp)
