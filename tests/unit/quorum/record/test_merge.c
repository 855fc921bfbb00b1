/* tests/unit/quorum/record/test_merge.c - the merge of read responses agrees with decide() in
 * model/quorum_model.py.
 *
 * In the model, each replica reports everything that it holds and covers. A real response reports
 * only on the requested dots and its other versions, and a replica may be asked again. Both must
 * give the same result. */
#include "quorum/record/merge.h"

#include "base/prng.h"
#include "tests/lib/unit.h"

#include <string.h>

enum { DOTS = 5, REPLICAS = 5 };

/* A replica's knowledge of one dot. */
enum known { UNKNOWN, HELD, GONE, KNOWN };

/* The state of one key on the coordinator (replica 0) and the other replicas. */
struct config {
    unsigned dots, replicas;
    struct version versions[DOTS];
    enum known known[REPLICAS][DOTS];
    bool silent[REPLICAS]; /* The replica does not respond. */
};

static struct version version_of(uint64_t actor, uint64_t timestamp, unsigned kind)
{
    return (struct version){
        .dot = {actor, 1},
        .timestamp = timestamp,
        .kind = kind & 2 ? VERSION_TOMBSTONE : VERSION_VALUE,
        .flags = kind & 1,
    };
}

/* -- The reference implementation, with sets of dots as bits. */

struct decision {
    unsigned counts, held, lost, same;
    uint64_t timestamp_max;
};

static unsigned bits_of(const struct config *config, unsigned replica, enum known known)
{
    unsigned bits = 0;

    for (unsigned dot = 0; dot < config->dots; dot++) {
        bits |= (unsigned)(config->known[replica][dot] == known) << dot;
    }
    return bits;
}

/* Keep only the causal values and the version of highest rank. */
static unsigned ranked(const struct config *config, unsigned bits)
{
    unsigned stays = 0;

    for (unsigned dot = 0; dot < config->dots; dot++) {
        bool top = true;
        for (unsigned other = 0; other < config->dots; other++) {
            bool higher =
                version_compare_rank(&config->versions[other], &config->versions[dot]) > 0;
            top = top && !((bits >> other & 1) && higher);
        }
        bool causal = config->versions[dot].flags == VERSION_CAUSAL &&
                      config->versions[dot].kind == VERSION_VALUE;
        stays |= (bits >> dot & 1 & (unsigned)(top || causal)) << dot;
    }
    return stays;
}

static struct decision decide(const struct config *config)
{
    struct decision decision = {.same = true};
    unsigned gone = 0;

    for (unsigned replica = 0; replica < config->replicas; replica++) {
        if (!config->silent[replica]) {
            decision.held |= bits_of(config, replica, HELD);
            gone |= bits_of(config, replica, GONE);
            decision.same =
                decision.same && bits_of(config, replica, HELD) == bits_of(config, 0, HELD);
        }
    }
    decision.counts = ranked(config, decision.held & ~gone);
    decision.lost = decision.held & ~decision.counts;
    for (unsigned dot = 0; dot < config->dots; dot++) {
        if (decision.held >> dot & 1) {
            decision.timestamp_max = MAX(decision.timestamp_max, config->versions[dot].timestamp);
        }
    }
    return decision;
}

/* -- Real responses. */

/* Return the response of `replica` to a request for `asked`, as quorum/replica/replica.c builds
 * it. */
static struct response response_of(const struct config *config, unsigned replica, struct dot *asked,
                                   uint32_t asked_count, struct arena *arena)
{
    struct response response = {.answered = true, .asked = asked, .asked_count = asked_count};
    struct version *versions = ARENA_ARRAY(arena, struct version, DOTS);
    uint8_t *statuses = arena_alloc_zero(arena, asked_count);
    bool all_held = true;

    for (unsigned dot = 0; dot < config->dots; dot++) {
        enum known known = config->known[replica][dot];
        bool named = false;
        for (uint32_t i = 0; i < asked_count; i++) {
            if (dot_equal(asked[i], config->versions[dot].dot)) {
                named = true;
                statuses[i] = known == HELD ? DOT_HELD : known == GONE ? DOT_OBSOLETE : DOT_UNKNOWN;
                all_held = all_held && known == HELD;
            }
        }
        if (!named && known == HELD) {
            versions[response.versions_count++] = config->versions[dot];
        }
    }
    response.versions = versions;
    response.statuses = all_held ? (struct bytes){NULL, 0} : (struct bytes){statuses, asked_count};
    return response;
}

/* Repeat the request for all held dots, and keep the earlier versions, as the coordinator does. */
static void ask_again(const struct config *config, unsigned replica, struct response *response,
                      struct dot *asked, uint32_t asked_count, struct arena *arena)
{
    struct version *earlier = ARENA_ARRAY(arena, struct version, DOTS);
    uint32_t count = 0;

    for (uint32_t i = 0; i < response->versions_count; i++) {
        earlier[count++] = response->versions[i];
    }
    for (uint32_t i = 0; i < response->earlier_count; i++) {
        earlier[count++] = response->earlier[i];
    }
    *response = response_of(config, replica, asked, asked_count, arena);
    response->earlier = earlier;
    response->earlier_count = count;
}

/* Build the coordinator's object. Covered dots alternate between the dot set and the residual
 * dots. */
static void own_of(const struct config *config, struct object *own, struct dotset *vector,
                   struct arena *arena)
{
    static const struct dotset nothing;

    object_init(own);
    dotset_init(vector);
    own->versions = ARENA_ARRAY(arena, struct version, DOTS);
    own->versions_capacity = DOTS;
    for (unsigned dot = 0; dot < config->dots; dot++) {
        const struct version *version = &config->versions[dot];
        if (config->known[0][dot] == HELD) {
            own->versions[own->versions_count++] = *version; /* The object may not be ranked. */
        } else if (config->known[0][dot] == GONE && dot % 2 == 0) {
            (void)dotset_add(vector, version->dot);
        } else if (config->known[0][dot] == GONE) {
            object_drop(own, version->dot, arena);
        }
        ASSERT(!object_covers(own, &nothing, version->dot) || config->known[0][dot] == GONE);
    }
}

/* Query and merge, repeating the query once if necessary. Return the number of rounds. */
static int merge(const struct config *config, const struct object *own, const struct dotset *vector,
                 struct arena *arena, struct merged *merged)
{
    /* An empty dot set makes every denial trusted; lost records have their own test. */
    static const struct dotset nothing;
    struct response responses[REPLICAS] = {{0}};
    struct dot *asked = ARENA_ARRAY(arena, struct dot, DOTS);
    int rounds = 1;

    for (uint32_t i = 0; i < own->versions_count; i++) {
        asked[i] = own->versions[i].dot;
    }
    for (unsigned replica = 1; replica < config->replicas; replica++) {
        if (!config->silent[replica]) {
            responses[replica] = response_of(config, replica, asked, own->versions_count, arena);
        }
    }
    for (;; rounds++) {
        const struct merge_own side = {.object = own, .vector = vector, .applied = &nothing};
        merge_read_responses(&side, responses, config->replicas, arena, merged);
        if (merged->requery == 0 || rounds == 2) {
            return rounds;
        }
        for (unsigned replica = 1; replica < config->replicas; replica++) {
            if (merged->requery >> replica & 1) {
                ask_again(config, replica, &responses[replica], merged->held, merged->held_count,
                          arena);
            }
        }
    }
}

/* -- The comparison. */

static unsigned bit_of(const struct config *config, struct dot dot)
{
    unsigned bits = 0;

    for (unsigned i = 0; i < config->dots; i++) {
        bits |= (unsigned)dot_equal(config->versions[i].dot, dot) << i;
    }
    ASSERT(bits != 0);
    return bits;
}

static bool agrees(const struct config *config, const struct merged *merged)
{
    struct decision wanted = decide(config), had = {.same = merged->same};
    const struct version *top = NULL;

    for (uint32_t i = 0; i < merged->object.versions_count; i++) {
        unsigned bit = bit_of(config, merged->object.versions[i].dot);
        bool twice = (had.counts & bit) != 0;
        had.counts |= twice ? ~0U : bit;
        const struct version *version = &merged->object.versions[i];
        if (version->kind == VERSION_VALUE &&
            (top == NULL || version_compare_rank(version, top) > 0)) {
            top = version;
        }
    }
    for (uint32_t i = 0; i < merged->held_count; i++) {
        had.held |= bit_of(config, merged->held[i]);
    }
    for (uint32_t i = 0; i < merged->obsolete_count; i++) {
        had.lost |= bit_of(config, merged->obsolete[i]);
    }
    return had.counts == wanted.counts && had.held == wanted.held && had.lost == wanted.lost &&
           had.same == wanted.same && merged->timestamp_max == wanted.timestamp_max &&
           merged_winner(merged, 0) == top && merged->requery == 0;
}

static void must_agree(const struct config *config, struct arena *arena, int *again)
{
    struct object own;
    struct dotset vector;
    struct merged merged;

    own_of(config, &own, &vector, arena);
    *again += merge(config, &own, &vector, arena, &merged) > 1;
    if (!agrees(config, &merged)) {
        struct buf text;
        buf_init(&text, 1000);
        for (unsigned replica = 0; replica < config->replicas; replica++) {
            buf_printf(&text, " %s%x/%x", config->silent[replica] ? "silent " : "",
                       bits_of(config, replica, HELD), bits_of(config, replica, GONE));
        }
        for (unsigned dot = 0; dot < config->dots; dot++) {
            buf_printf(&text, " %u@%u",
                       config->versions[dot].kind | config->versions[dot].flags << 1,
                       (unsigned)config->versions[dot].timestamp);
        }
        ck_abort_msg("another decision, held/covered:%.*s", (int)text.size, (char *)text.data);
    }
    dotset_release(&vector);
    arena_reset(arena);
}

/* Set each replica's knowledge of each dot from the base-3 digits of `number`. */
static void set_known(struct config *config, unsigned number)
{
    for (unsigned replica = 0; replica < config->replicas; replica++) {
        for (unsigned dot = 0; dot < config->dots; dot++, number /= KNOWN) {
            config->known[replica][dot] = (enum known)(number % KNOWN);
        }
    }
}

/* Return true if no replica holds a plain version beside a higher one, as in real records. */
static bool is_ranked(const struct config *config)
{
    bool good = true;

    for (unsigned replica = 0; replica < config->replicas; replica++) {
        unsigned held = bits_of(config, replica, HELD);
        good = good && ranked(config, held) == held;
    }
    return good;
}

static int all_configs(unsigned replicas, unsigned dots, int *again)
{
    struct config config = {.replicas = replicas, .dots = dots};
    unsigned numbers = 1, kinds_count = 1U << (2 * dots);
    struct arena arena;
    int count = 0;

    for (unsigned i = 0; i < replicas * dots; i++) {
        numbers *= KNOWN;
    }
    arena_init(&arena, 1 << 14);
    for (unsigned kinds = 0; kinds < kinds_count; kinds++) {
        for (unsigned dot = 0; dot < dots; dot++) { /* Actors 1, 2, 3; the second ranks highest. */
            config.versions[dot] = version_of(dot + 1, 10 + dot * 7 % 5, kinds >> (2 * dot) & 3);
        }
        for (unsigned number = 0; number < numbers; number++) {
            set_known(&config, number);
            if (is_ranked(&config)) {
                must_agree(&config, &arena, again);
                count++;
            }
        }
    }
    arena_release(&arena);
    return count;
}

TEST(two_and_three_replicas_match_the_model_in_every_small_case)
{
    int again = 0;
    int two = all_configs(2, 3, &again), three = all_configs(3, 2, &again);

    three += all_configs(3, 3, &again);
    ck_assert_int_gt(again, 1000);
    printf(
        "COUNT merge_two_replicas %d\nCOUNT merge_three_replicas %d\nCOUNT merge_asked_again %d\n",
        two, three, again);
}

TEST(up_to_five_replicas_match_the_model_with_any_missing_responses)
{
    enum { RUNS = 60000 };
    struct arena arena;
    struct prng prng;
    int again = 0;

    arena_init(&arena, 1 << 14);
    prng_init(&prng, 1);
    for (int run = 0; run < RUNS; run++) {
        struct config config = {.replicas = 1 + (unsigned)prng_below(&prng, REPLICAS),
                                .dots = DOTS};
        for (unsigned dot = 0; dot < DOTS; dot++) {
            config.versions[dot] =
                version_of(dot + 1, 10 + prng_below(&prng, 3), (unsigned)prng_below(&prng, 4));
        }
        for (unsigned replica = 0; replica < config.replicas; replica++) {
            config.silent[replica] = replica > 0 && prng_chance(&prng, 4);
            for (unsigned dot = 0; dot < DOTS; dot++) {
                config.known[replica][dot] = (enum known)prng_below(&prng, KNOWN);
            }
        }
        for (unsigned replica = 0; replica < config.replicas; replica++) {
            unsigned stays = ranked(&config, bits_of(&config, replica, HELD));
            for (unsigned dot = 0; dot < DOTS; dot++) {
                if (config.known[replica][dot] == HELD && !(stays >> dot & 1)) {
                    config.known[replica][dot] = GONE;
                }
            }
        }
        must_agree(&config, &arena, &again);
    }
    arena_release(&arena);
    printf("COUNT merge_random %d\n", RUNS);
}

/* One replica holds a version. One or two others cover it and hold `beside`, or nothing. */
struct denial_case {
    struct version beside;
    unsigned deniers;
    bool ahead;    /* The denier has applied a write that the holder lacks. */
    bool left_out; /* The denier was already excluded as unverified. */
    bool gone, unverified;
};

static void must_judge(const struct denial_case *it, struct arena *arena)
{
    const struct version held = version_of(1, 10, 0);
    uint8_t gone = DOT_OBSOLETE;
    struct response responses[2] = {{0}};
    struct object own = {.versions = (struct version[]){held}, .versions_count = 1};
    struct dotset ours, theirs;
    struct merged merged;

    dotset_init(&ours);
    dotset_init(&theirs);
    (void)dotset_add(&ours, held.dot);
    (void)dotset_add(&theirs, held.dot);
    (void)dotset_add(it->ahead ? &theirs : &ours, (struct dot){9, 1});
    for (unsigned i = 0; i < it->deniers; i++) {
        responses[i] = (struct response){
            .answered = true,
            .asked = &held.dot,
            .asked_count = 1,
            .statuses = {&gone, 1},
            .versions = &it->beside,
            .versions_count = it->beside.timestamp != 0,
            .vector = &theirs,
            .left_out = it->left_out,
        };
    }
    const struct merge_own side = {.object = &own, .vector = &ours, .applied = &ours};
    merge_read_responses(&side, responses, it->deniers, arena, &merged);
    ck_assert_int_eq(object_find(&merged.object, held.dot) == NULL, it->gone);
    ck_assert_uint_eq(merged.unverified, it->unverified);
    ck_assert(!merged.own_unverified);
    dotset_release(&ours);
    dotset_release(&theirs);
}

TEST(a_replica_that_has_lost_a_record_is_not_trusted)
{
    struct version counter = version_of(2, 10, 0);
    counter.kind = VERSION_COUNTER;
    const struct denial_case cases[] = {
        {.deniers = 1},
        {.deniers = 1, .ahead = true, .unverified = true},
        {.deniers = 1, .ahead = true, .left_out = true},
        {.deniers = 2, .ahead = true, .gone = true},
        {.deniers = 1, .beside = version_of(2, 11, 0), .gone = true},
        {.deniers = 1, .beside = version_of(2, 9, 1)},
        {.deniers = 1, .beside = counter},
        {.deniers = 1, .beside = counter, .ahead = true, .unverified = true},
    };
    struct arena arena;

    arena_init(&arena, 4096);
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        must_judge(&cases[i], &arena);
    }
    arena_release(&arena);
}

/* Three replicas have missed the second of three causal writes, and hold the third. Read repair has
 * removed the first from one of them, which is the coordinator or not. The others still hold it. */
TEST(a_replica_that_has_missed_a_write_refutes_no_denial)
{
    struct version both[] = {version_of(1, 10, 1), version_of(3, 30, 1)};
    struct dot missed = {2, 1}, dots[] = {both[0].dot, both[1].dot};
    const struct object stale = {
        .versions = both, .versions_count = 2, .residual = &missed, .residual_count = 1};
    const struct object repaired = {
        .versions = &both[1], .versions_count = 1, .residual = &missed, .residual_count = 1};
    struct dotset vector = {0};
    struct arena arena;
    struct merged merged;

    arena_init(&arena, 4096);
    ck_assert(dotset_add(&vector, dots[0]) && dotset_add(&vector, dots[1]));
    struct response holder = {.answered = true,
                              .has_unapplied = true,
                              .vector = &vector,
                              .asked = &dots[1],
                              .asked_count = 1,
                              .versions = both,
                              .versions_count = 1};
    struct merge_own own = {.object = &repaired, .vector = &vector, .applied = &vector};
    merge_read_responses(&own, (struct response[]){holder, holder}, 2, &arena, &merged);
    ck_assert(object_find(&merged.object, dots[0]) == NULL && !merged.own_loss_detected);

    holder.has_unapplied = false; /* Then nothing that the coordinator holds has replaced it. */
    merge_read_responses(&own, (struct response[]){holder, holder}, 2, &arena, &merged);
    ck_assert(object_find(&merged.object, dots[0]) != NULL && merged.own_loss_detected);

    const uint8_t statuses[] = {DOT_OBSOLETE, DOT_HELD};
    const struct response denier = {.answered = true,
                                    .has_unapplied = true,
                                    .vector = &vector,
                                    .asked = dots,
                                    .asked_count = 2,
                                    .statuses = {statuses, 2}};
    own.object = &stale;
    merge_read_responses(&own, &denier, 1, &arena, &merged);
    ck_assert(object_find(&merged.object, dots[0]) == NULL && !merged.falsely_denied);
    dotset_release(&vector);
    arena_release(&arena);
}

UNIT_MAIN(two_and_three_replicas_match_the_model_in_every_small_case,
          up_to_five_replicas_match_the_model_with_any_missing_responses,
          a_replica_that_has_lost_a_record_is_not_trusted,
          a_replica_that_has_missed_a_write_refutes_no_denial)
