#include "tests/transcripts/runner/expiries.h"

#include "base/base.h"
#include "base/bytes.h"
#include "base/prng.h"
#include "tests/lib/harnesses/transcript.h"

#include <stdio.h>
#include <string.h>

enum { KEYS = 12, STEPS = 60, APART_MS = 500, TTL_MS = 3000 };

/* A command, its arguments after the key, and its reply once the subject has expired. */
struct read {
    const char *verb, *rest, *gone;
};

static const struct read KEY_READS[] = {{"get", "", "(nil)"},    {"exists", "", "0"},
                                        {"pttl", "", "-2"},      {"getrange", " 0 9", "\"\""},
                                        {"type", "", "none"},    {"getex", "", "(nil)"},
                                        {"mget", "", "[(nil)]"}, {"dump", "", "(nil)"},
                                        {"keys", "", "[]"},      {"del", "", "0"}};

static const struct read FIELD_READS[] = {{"hget", " f", "(nil)"},
                                          {"hlen", "", "1"},
                                          {"hkeys", "", "[\"lasting\"]"},
                                          {"hpttl", " fields 1 f", "[-2]"},
                                          {"hgetex", " fields 1 f", "[(nil)]"},
                                          {"hscan", " 0 novalues", "[\"0\" [\"lasting\"]]"},
                                          {"hdel", " f", "0"}};

static const struct read LAST_FIELD_READS[] = {{"hget", " f", "(nil)"},
                                               {"exists", "", "0"},
                                               {"type", "", "none"},
                                               {"pttl", "", "-2"},
                                               {"hgetex", " fields 1 f", "[(nil)]"},
                                               {"touch", " missing", "0"},
                                               {"del", "", "0"}};

enum subject { KEY, FIELD, LAST_FIELD, SUBJECTS_COUNT };

static const struct {
    const struct read *reads;
    unsigned count;
} SUBJECTS[] = {[KEY] = {KEY_READS, ARRAY_COUNT(KEY_READS)},
                [FIELD] = {FIELD_READS, ARRAY_COUNT(FIELD_READS)},
                [LAST_FIELD] = {LAST_FIELD_READS, ARRAY_COUNT(LAST_FIELD_READS)}};

static unsigned below(struct prng *prng, unsigned limit)
{
    return (unsigned)prng_below(prng, limit);
}

/* Generate a script. Scripts without partitions use R = 1, because a read near the expiry queries
 * more replicas. The skew keeps growing, or all nodes would soon know the latest time. */
static void write_script(struct buf *script, unsigned seed, enum subject subject)
{
    struct prng prng;

    prng_init(&prng, seed);
    unsigned nodes = 3 + below(&prng, 3);
    bool cuts = below(&prng, 2) == 0;
    buf_printf(script, "nodes %u n=3 r=%u w=2 partitions=4\n", nodes, cuts ? 2 : 1);
    for (unsigned key = 0; key < KEYS; key++) {
        unsigned ttl_ms = TTL_MS + below(&prng, APART_MS), node = 1 + below(&prng, nodes);
        if (subject == KEY) {
            buf_printf(script, "n%u set k%u v px %u\n", node, key, ttl_ms);
        } else {
            buf_printf(script, "n%u hsetex k%u px %u fields 1 f v\n", node, key, ttl_ms);
        }
        if (subject == FIELD) {
            buf_printf(script, "n%u hset k%u lasting v\n", node, key);
        }
    }
    buf_printf(script, "wait %d\n", TTL_MS - APART_MS * 5 / 4);
    for (unsigned i = 0; i < STEPS; i++) {
        unsigned a = 1 + below(&prng, nodes), b = 1 + below(&prng, nodes), dice = below(&prng, 12);
        if (dice == 0 && a != b && cuts) {
            buf_printf(script, "%s n%u n%u\n", below(&prng, 2) == 0 ? "cut" : "heal", a, b);
        } else if (dice == 1 && a != b) { /* A value may then expire during a query. */
            buf_printf(script, "delay n%u n%u %u\n", a, b, 1 + below(&prng, 60));
        } else if (dice < 4) {
            buf_printf(script, "skew n%u %u\n", a, below(&prng, APART_MS * (i + 1) / STEPS + 1));
        } else if (dice < 6) {
            buf_printf(script, "wait %u\n", 1 + below(&prng, 60));
        } else {
            const struct read *read =
                &SUBJECTS[subject].reads[below(&prng, SUBJECTS[subject].count)];
            buf_printf(script, "n%u %s k%u%s\n", a, read->verb, below(&prng, KEYS), read->rest);
        }
    }
}

/* Check the lines "[ 12] n1 < command" and "[ 14] n1 > reply" of a transcript, and count the
 * replies that report a missing key. */
static bool transcript_holds(struct buf *output, enum subject subject, unsigned *gone_count)
{
    const struct read *reads = SUBJECTS[subject].reads;
    bool gone[KEYS] = {false};
    char verb[16] = "";
    unsigned key = 0;

    buf_put_u8(output, 0);
    for (char *line = strtok((char *)output->data, "\n"); line != NULL; line = strtok(NULL, "\n")) {
        const char *at = strchr(line, ']');
        const char *reply = at == NULL ? NULL : strstr(at, " > ");
        if (at != NULL && sscanf(at, "] n%*u < %15s k%u", verb, &key) == 2) {
            continue;
        }
        for (size_t i = 0; i < SUBJECTS[subject].count && reply != NULL; i++) {
            bool is_error = reply[3] == '-' && reply[4] > '9';
            if (strcmp(verb, reads[i].verb) != 0 || is_error) {
                continue;
            }
            bool is_gone = strcmp(reply + 3, reads[i].gone) == 0;
            if (gone[key] && !is_gone) {
                printf("%s\n", line);
                return false;
            }
            *gone_count += is_gone;
            gone[key] = is_gone;
        }
    }
    return true;
}

static bool subject_holds(enum subject subject, unsigned seeds, unsigned *gone_count)
{
    bool holds = true;

    for (unsigned seed = 1; seed <= seeds && holds; seed++) {
        struct buf script, output;
        buf_init(&script, SIZE_MAX);
        buf_init(&output, SIZE_MAX);
        write_script(&script, seed, subject);
        holds = transcript_run(buf_bytes(&script), &output) &&
                transcript_holds(&output, subject, gone_count);
        if (!holds) {
            printf("seed %u: an expired value reappeared\n%.*s", seed, (int)script.size,
                   (const char *)script.data);
        }
        buf_release(&script);
        buf_release(&output);
    }
    return holds;
}

bool expiries_hold(unsigned seeds)
{
    unsigned gone_count = 0;
    bool holds = true;

    for (enum subject subject = KEY; subject < SUBJECTS_COUNT && holds; subject++) {
        unsigned before = gone_count;
        holds = subject_holds(subject, subject == KEY ? seeds : seeds / 2, &gone_count) &&
                gone_count > before;
    }
    printf("COUNT simulated_expiries %u\n", gone_count);
    return holds;
}
