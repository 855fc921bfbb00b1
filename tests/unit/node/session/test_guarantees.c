/* What a session has seen: read your writes, monotonic reads, and their token. */
#include "node/session/env.h"
#include "node/session/guarantees.h"
#include "quorum/record/key.h"
#include "ring/slot.h"
#include "tests/lib/clients_fake.h"
#include "tests/lib/unit.h"

static const struct causal_token_binding CLUSTER = {
    .cluster_id = (const uint8_t *)"0123456789abcdef",
    .context_key = (const uint8_t *)"fedcba9876543210",
    .timestamp_max = UINT64_MAX};

static struct seen_event event_of(uint64_t key, uint64_t timestamp, bool weak, unsigned flags)
{
    return (struct seen_event){.what = {.key = key,
                                        .timestamp = timestamp,
                                        .flags = (uint8_t)(flags | (weak ? SEEN_WEAK : 0U))}};
}

static bool allows(const struct seen *seen, uint64_t key, uint64_t timestamp, bool weak, bool gone)
{
    struct seen_event event = event_of(key, timestamp, weak, SEEN_PLAIN | (gone ? SEEN_GONE : 0U));

    return seen_judge(seen, &event) == SEEN_ENOUGH;
}

static void note(struct seen *seen, uint64_t key, uint64_t timestamp, bool weak, bool settled)
{
    struct seen_event event = event_of(key, timestamp, weak, SEEN_PLAIN);

    event.settled = settled;
    seen_note(seen, &event);
}

TEST(nothing_older_than_what_was_seen_may_be_shown)
{
    struct seen seen = {.count = 0};

    ck_assert(allows(&seen, 1, 0, true, true));
    note(&seen, 1, 100, true, false);
    ck_assert(!allows(&seen, 1, 99, true, false));
    ck_assert(!allows(&seen, 1, 0, true, true));
    ck_assert(allows(&seen, 1, 100, true, false));
    ck_assert(allows(&seen, 2, 1, true, false));
    note(&seen, 1, 50, true, false); /* Late. */
    ck_assert(!allows(&seen, 1, 99, true, false));
    struct seen_event deleted = event_of(1, 200, true, SEEN_GONE | SEEN_PLAIN);
    seen_note(&seen, &deleted);
    ck_assert(!allows(&seen, 1, 100, true, false));
    ck_assert(allows(&seen, 1, 0, true, true)); /* Nothing is as new as a delete. */
}

TEST(a_clear_ends_what_was_seen_of_its_own_keys_only)
{
    struct arena arena;
    struct seen seen = {.count = 0};

    arena_init(&arena, 4096);
    struct bytes a = key_encode(&arena, 1, BYTES_LITERAL("a"));
    struct bytes b = key_encode(&arena, 1, BYTES_LITERAL("b"));
    note(&seen, seen_hash(a), 100, true, false);
    note(&seen, seen_hash(b), 100, true, false);
    seen_note_clear(&seen, key_encode_clear(&arena, 0, key_slot(a)), SLOTS_COUNT, 200);
    ck_assert_uint_eq(seen.count, 2); /* Of another database. */
    seen_note_clear(&seen, key_encode_clear(&arena, KEY_DATABASE_ALL, key_slot(a)), SLOTS_COUNT,
                    200);
    ck_assert_uint_eq(seen.count, 1);
    ck_assert(!allows(&seen, seen_hash(b), 50, false, false));
    seen_note_clear(&seen, key_encode_clear(&arena, 1, 0), 1, 200);
    ck_assert_uint_eq(seen.count, 0);
    arena_release(&arena);
}

TEST(overlapping_quorums_need_no_help)
{
    struct seen seen = {.count = 0};

    note(&seen, 1, 100, false /* weak */, false);
    ck_assert(allows(&seen, 1, 50, false, false));
    ck_assert(!allows(&seen, 1, 50, true, false)); /* A weak read does. */
    note(&seen, 1, 101, true, false);
    ck_assert(!allows(&seen, 1, 50, false, false)); /* So does what a weak one has seen. */
}

TEST(what_all_owners_hold_is_forgotten)
{
    struct seen seen = {.count = 0};

    note(&seen, 1, 100, true, false);
    note(&seen, 1, 100, true, true /* settled */);
    ck_assert_uint_eq(seen.count, 0);
    note(&seen, 1, 100, true, false);
    note(&seen, 1, 90, true, true); /* An older one is: that says nothing. */
    ck_assert(!allows(&seen, 1, 99, true, false));
}

TEST(who_knows_former_owners_only_asks_all)
{
    struct seen seen = {.count = 0};
    struct seen_event event = event_of(1, 100, true, SEEN_PLAIN);

    event.settled = true;
    event.epoch = 7;
    seen_note(&seen, &event); /* All owners have it, and so it is forgotten. */
    ck_assert_int_eq(seen_judge(&seen, &event), SEEN_ENOUGH);
    ck_assert_int_eq(seen_asks(&seen, 1, true, 7), SEEN_ASKS_NOBODY);
    event.epoch = 6;
    ck_assert_int_eq(seen_judge(&seen, &event), SEEN_UNKNOWN);
    ck_assert_int_eq(seen_asks(&seen, 1, true, 6), SEEN_ASKS_ALL);
    event.what.flags = 0; /* Overlapping quorums do without. */
    ck_assert_int_eq(seen_judge(&seen, &event), SEEN_ENOUGH);
}

TEST(what_does_not_fit_raises_the_floor)
{
    struct seen seen = {.count = 0};

    for (uint64_t i = 1; i <= SEEN_KEYS_MAX + 2; i++) {
        note(&seen, i, 1000 + i, i % 2 == 0, false);
    }
    ck_assert_uint_eq(seen.floor, 1002);
    ck_assert_uint_eq(seen.floor_weak, 1002);
    ck_assert(!allows(&seen, 1, 1001, true, false)); /* Perhaps that key was the second. */
    ck_assert(allows(&seen, 999, 1002, true, false));
    ck_assert(!allows(&seen, 3, 1002, true, false));
}

TEST(of_a_count_the_timestamp_is_not_enough)
{
    struct seen seen = {.count = 0};
    struct seen_event six = event_of(1, 100, true, SEEN_HELD);
    struct seen_event five = event_of(1, 100, true, 0);

    six.what.shown = seen_shown(BYTES_LITERAL("6"), 0);
    five.what.shown = seen_shown(BYTES_LITERAL("5"), 0);
    seen_note(&seen, &six);
    ck_assert_int_eq(seen_judge(&seen, &six), SEEN_ENOUGH);
    ck_assert_int_eq(seen_judge(&seen, &five), SEEN_UNSURE);
    five.what.timestamp++; /* A count of a key without value has one of its own. */
    ck_assert_int_eq(seen_judge(&seen, &five), SEEN_UNSURE);
    five.most = true;
    ck_assert_int_eq(seen_judge(&seen, &five), SEEN_UNSURE); /* Perhaps one owner has it. */
    five.what.flags |= SEEN_HELD;
    ck_assert_int_eq(seen_judge(&seen, &five), SEEN_ENOUGH);
    for (uint64_t i = 2; i <= SEEN_KEYS_MAX + 1; i++) {
        note(&seen, i, 100, true, false);
    }
    five.most = false; /* What was left out may have been counted. */
    ck_assert_int_eq(seen_judge(&seen, &five), SEEN_UNSURE);
}

TEST(what_few_owners_hold_needs_all_of_them)
{
    struct seen seen = {.count = 0};
    struct seen_event six = event_of(1, 100, true, 0); /* With W = 1. */
    struct seen_event five = event_of(1, 100, true, SEEN_HELD);

    six.what.shown = seen_shown(BYTES_LITERAL("6"), 0);
    five.what.shown = seen_shown(BYTES_LITERAL("5"), 0);
    seen_note(&seen, &six);
    ck_assert_int_eq(seen_judge(&seen, &six), SEEN_ENOUGH); /* The same needs nobody. */
    five.most = true;
    ck_assert_int_eq(seen_judge(&seen, &five), SEEN_UNHELD);
    five.all = true;
    ck_assert_int_eq(seen_judge(&seen, &five), SEEN_ENOUGH);
    for (uint64_t i = 2; i <= SEEN_KEYS_MAX + 1; i++) {
        note(&seen, i, 100, true, false);
    }
    five.all = false; /* What was left out may be on one owner. */
    ck_assert_int_eq(seen_judge(&seen, &five), SEEN_UNHELD);
}

TEST(counts_alone_are_no_newer_than_a_value)
{
    struct seen seen = {.count = 0};
    struct seen_event counts = event_of(1, 200, true, SEEN_HELD);

    note(&seen, 1, 100, true, false);
    ck_assert_int_eq(seen_judge(&seen, &counts), SEEN_ENOUGH); /* On a newer value. */
    counts.valueless = true;
    ck_assert_int_eq(seen_judge(&seen, &counts), SEEN_UNHELD);
    for (uint64_t i = 2; i <= SEEN_KEYS_MAX + 1; i++) {
        note(&seen, i, 100, true, false);
    }
    ck_assert_int_eq(seen_judge(&seen, &counts), SEEN_UNKNOWN);
    counts.all = true;
    ck_assert_int_eq(seen_judge(&seen, &counts), SEEN_ENOUGH);
}

TEST(a_count_is_not_shown_before_it_can_be_found_again)
{
    struct seen seen = {.count = 0};
    struct seen_event read = event_of(1, 100, true, 0);

    ck_assert_int_eq(seen_judge(&seen, &read), SEEN_UNSURE);
    read.settled = true;
    ck_assert_int_eq(seen_judge(&seen, &read), SEEN_ENOUGH);
    read.settled = false;
    read.what.flags = SEEN_WEAK | SEEN_PLAIN; /* The timestamp tells all of it. */
    ck_assert_int_eq(seen_judge(&seen, &read), SEEN_ENOUGH);
    read.what.flags = 0;
    ck_assert_int_eq(seen_judge(&seen, &read), SEEN_ENOUGH);
}

TEST(what_most_owners_hold_needs_no_others)
{
    struct seen seen = {.count = 0};
    struct seen_event counted = event_of(1, 100, true, SEEN_HELD);
    struct seen_event read = event_of(1, 100, true, 0);

    counted.what.shown = read.what.shown = 77;
    seen_note(&seen, &counted);
    ck_assert_int_eq(seen_asks(&seen, 1, true, 0), SEEN_ASKS_MOST);
    seen_note(&seen, &read); /* The same again. */
    ck_assert_int_eq(seen_asks(&seen, 1, true, 0), SEEN_ASKS_MOST);
    struct seen_event touched = event_of(1, 100, true, 0); /* What it shows is not known: */
    touched.what.flags |= SEEN_HELD | SEEN_PLAIN;
    seen_note(&seen, &touched);
    touched.what.flags = SEEN_WEAK; /* so a later one is not the same, */
    seen_note(&seen, &touched);
    ck_assert_int_eq(seen_asks(&seen, 1, true, 0), SEEN_ASKS_ALL); /* nor held as that was. */
    seen_note(&seen, &counted);
    read.what.shown = 78; /* Somebody has counted on, and perhaps only one owner has that. */
    seen_note(&seen, &read);
    ck_assert_int_eq(seen_asks(&seen, 1, true, 0), SEEN_ASKS_ALL);
}

TEST(a_token_holds_all_of_it_and_has_at_most_1_kb)
{
    struct seen seen = {
        .floor = 12345, .floor_weak = 1, .epoch = UINT64_MAX / 2, .unshown = true, .unheld = true};
    struct seen again = {.count = 0};
    struct arena arena;
    struct buf token;

    arena_init(&arena, 4096);
    buf_init(&token, 4096);
    for (uint64_t i = 0; i < SEEN_KEYS_MAX; i++) { /* The longest numbers there are. */
        struct seen_event event = event_of(UINT64_MAX - i * 977, UINT64_MAX - i, i % 2 == 0,
                                           SEEN_HELD | SEEN_GONE | SEEN_PLAIN);
        event.what.shown = UINT16_MAX;
        seen_note(&seen, &event);
    }
    seen_encode(&seen, CLUSTER, &arena, &token);
    ck_assert_uint_le(token.size, 1024);
    ck_assert_int_eq(seen_decode(CLUSTER, buf_bytes(&token), &arena, &again), CAUSAL_TOKEN_OK);
    ck_assert_uint_eq(again.count, seen.count);
    ck_assert_uint_eq(again.floor, 12345);
    ck_assert_uint_eq(again.floor_weak, 1);
    ck_assert_uint_eq(again.epoch, UINT64_MAX / 2);
    ck_assert(again.unshown);
    ck_assert(again.unheld);
    for (uint64_t i = 0; i < SEEN_KEYS_MAX; i++) {
        ck_assert(!allows(&again, UINT64_MAX - i * 977, UINT64_MAX - i - 1, true, false));
        ck_assert(allows(&again, UINT64_MAX - i * 977, UINT64_MAX - i, true, false));
        ck_assert_uint_eq(again.keys[i].shown, UINT16_MAX);
    }
    seen.unheld = false;
    buf_clear(&token);
    seen_encode(&seen, CLUSTER, &arena, &token);
    ck_assert_int_eq(seen_decode(CLUSTER, buf_bytes(&token), &arena, &again), CAUSAL_TOKEN_OK);
    ck_assert_uint_eq(again.count, seen.count);
    ck_assert(again.unshown);
    ck_assert(!again.unheld);
    token.data[20] ^= 1;
    ck_assert_int_ne(seen_decode(CLUSTER, buf_bytes(&token), &arena, &again), CAUSAL_TOKEN_OK);
    buf_release(&token);
    arena_release(&arena);
}

/* ---- Over connections ---- */

TEST(an_old_answer_makes_a_read_ask_more_owners)
{
    struct fake *fake = fake_new(1);
    char line[2048];

    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    fake_open(fake, 2, LISTENER_STANDALONE);
    fake_ask(fake, 1, "RF.CONSISTENCY SET R 1 quorum");
    fake_ask(fake, 2, "RF.CONSISTENCY SET R 1 quorum");
    ck_assert_int_eq(fake_ask(fake, 1, "RF.SESSION")[0], '$');
    fake_ask(fake, 1, "SET k v");
    const char *token = strchr(fake_ask(fake, 1, "RF.SESSION"), '\n') + 1;
    snprintf(line, sizeof(line), "RF.SESSION %.*s", (int)strcspn(token, "\r"), token);
    fake->values[0].timestamp = 5; /* From now on the owners that answer first are behind. */
    fake->started = 0;
    ck_assert_str_eq(fake_ask(fake, 2, "GET k"), "$1\r\nv\r\n");
    ck_assert_uint_eq(fake->started, 1); /* Without a session nobody minds. */
    ck_assert_str_eq(fake_ask(fake, 2, line), "+OK\r\n");
    ck_assert_str_eq(fake_ask(fake, 2, "GET k"), "$1\r\nv\r\n");
    ck_assert_uint_eq(fake->started, 4);
    ck_assert_uint_eq(fake->last.r, 3);
    ck_assert_str_eq(fake_ask(fake, 2, "GET other"), "$-1\r\n");
    ck_assert_uint_eq(fake->started, 5);
    fake_ask(fake, 2, "RESET");
    fake_ask(fake, 2, "RF.WITH R 1 GET k");
    ck_assert_uint_eq(fake->started, 6);
    fake_free(fake);
}

TEST(a_count_that_one_owner_shows_is_read_from_most)
{
    struct fake *fake = fake_new(1);

    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    fake_ask(fake, 1, "SET k 5");
    fake_ask(fake, 1, "RF.SESSION");
    fake->counted = true;
    fake->started = 0;
    ck_assert_str_eq(fake_ask(fake, 1, "GET k"), "$1\r\n5\r\n");
    ck_assert_uint_eq(fake->started, 1); /* With the default quorums it is free. */
    ck_assert_str_eq(fake_ask(fake, 1, "RF.WITH R 1 GET k"), "$1\r\n5\r\n");
    ck_assert_uint_eq(fake->started, 2); /* The same as before. */
    fake->values[0].timestamp++;
    fake->values[0].expiry_ms = INT64_MAX;
    ck_assert_str_eq(fake_ask(fake, 1, "RF.WITH R 1 GET k"), "$1\r\n5\r\n");
    ck_assert_uint_eq(fake->started, 4);
    ck_assert_uint_eq(fake->last.r, 2);
    ck_assert(!fake->last.one_round);
    fake_free(fake);
}

TEST(what_is_no_session_is_refused_in_words)
{
    struct fake *fake = fake_new(1);
    char line[2048];

    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    ck_assert_str_eq(fake_ask(fake, 1, "RF.SESSION nonsense"),
                     "-ERR the session is damaged: hand back exactly what RF.SESSION gave\r\n");
    ck_assert_str_eq(fake_ask(fake, 1, "RF.SESSION a b"),
                     "-ERR wrong number of arguments for 'rf.session' command\r\n");
    fake_ask(fake, 1, "SET k v");
    const char *token = strstr(fake_ask(fake, 1, "RF.GET k"), "context\r\n") + 9;
    token = strchr(token, '\n') + 1;
    snprintf(line, sizeof(line), "RF.SESSION %.*s", (int)strcspn(token, "\r"), token);
    ck_assert_str_eq(fake_ask(fake, 1, line),
                     "-ERR that is the context of a key, not a session\r\n");
    fake_free(fake);
}

/* Return a correctly signed session token of `dots`, valid until the next call. */
static const char *signed_session(struct causal_token_binding binding, const struct seen_dot *dots,
                                  uint32_t count)
{
    static char line[2 * CAUSAL_TOKEN_SIZE_MAX];
    struct arena arena;
    struct buf token;

    arena_init(&arena, 4096);
    buf_init(&token, CAUSAL_TOKEN_SIZE_MAX);
    binding.key = BYTES_LITERAL("session");
    causal_token_encode(&binding, dots, count, &arena, &token);
    snprintf(line, sizeof(line), "RF.SESSION %.*s", (int)token.size, (const char *)token.data);
    buf_release(&token);
    arena_release(&arena);
    return line;
}

TEST(a_signed_token_that_no_session_can_produce_is_refused)
{
    static const struct seen_dot IMPOSSIBLE[][2] = {
        {{{7, 1}, 5}, {{7, 2}, 5}},       /* One key twice. */
        {{{7, 1}, 5}, {{8, 1 << 21}, 5}}, /* A digest of more than 16 bits. */
        {{{7, 1}, 5}, {{8, 1}, 0}},       /* A key without a timestamp. */
        {{{0, 4}, 5}, {{0, 5}, 5}},       /* Two epochs. */
        {{{7, 1}, 5}, {{0, UINT64_MAX}, 5}},
    };
    const char *damaged = "-ERR the session is damaged: hand back exactly what RF.SESSION gave\r\n";
    struct seen_dot many[SEEN_KEYS_MAX + 1];
    struct fake *fake = fake_new(1);

    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    struct causal_token_binding binding =
        clients_token_binding(fake->clients, (struct bytes){NULL, 0});
    for (size_t i = 0; i < ARRAY_COUNT(IMPOSSIBLE); i++) {
        ck_assert_str_eq(fake_ask(fake, 1, signed_session(binding, IMPOSSIBLE[i], 2)), damaged);
    }
    for (uint32_t i = 0; i < ARRAY_COUNT(many); i++) {
        many[i] = (struct seen_dot){{i + 1, 1}, 5};
    }
    ck_assert_str_eq(fake_ask(fake, 1, signed_session(binding, many, SEEN_KEYS_MAX)), "+OK\r\n");
    ck_assert_str_eq(fake_ask(fake, 1, signed_session(binding, many, SEEN_KEYS_MAX + 1)), damaged);
    many[0].timestamp = (uint64_t)(fake->now.wall_ms + 60 * 1000) << 16;
    ck_assert_str_eq(fake_ask(fake, 1, signed_session(binding, many, 1)), "+OK\r\n");
    many[0].timestamp = (uint64_t)(fake->now.wall_ms + 2 * 3600 * 1000) << 16;
    ck_assert_str_eq(fake_ask(fake, 1, signed_session(binding, many, 1)),
                     "-ERR the session is far ahead of this node's clock\r\n");
    fake_free(fake);
}

UNIT_MAIN(a_signed_token_that_no_session_can_produce_is_refused,
          a_clear_ends_what_was_seen_of_its_own_keys_only, what_most_owners_hold_needs_no_others,
          what_few_owners_hold_needs_all_of_them, counts_alone_are_no_newer_than_a_value,
          a_count_is_not_shown_before_it_can_be_found_again,
          nothing_older_than_what_was_seen_may_be_shown, overlapping_quorums_need_no_help,
          what_all_owners_hold_is_forgotten, who_knows_former_owners_only_asks_all,
          what_does_not_fit_raises_the_floor, of_a_count_the_timestamp_is_not_enough,
          a_token_holds_all_of_it_and_has_at_most_1_kb, an_old_answer_makes_a_read_ask_more_owners,
          a_count_that_one_owner_shows_is_read_from_most, what_is_no_session_is_refused_in_words)
