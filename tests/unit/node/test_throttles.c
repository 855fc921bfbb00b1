/* tests/unit/node/test_throttles.c - CONFIG SET changes the rate of work that is in progress.
 *
 * Each scenario is a transcript script that runs twice, with and without the change. */
#include "tests/lib/harnesses/transcript.h"
#include "tests/lib/unit.h"

#include <string.h>

#define VALUES                                                                                     \
    "a 1~200000 b 2~200000 c 3~200000 d 4~200000 e 5~200000 f 6~200000 g 7~200000 h 8~200000"

struct scenario {
    const char *before; /* Starts the work. */
    const char *change;
    const char *after;
    const char *done; /* The transcript has this text if the work has ended by then. */
};

static bool is_done(const struct scenario *scenario, bool changes)
{
    struct buf script, out;

    buf_init(&script, SIZE_MAX);
    buf_init(&out, SIZE_MAX);
    buf_printf(&script, "%s\n%s\n%s\n", scenario->before, changes ? scenario->change : "wait 0",
               scenario->after);
    bool is_valid = transcript_run(buf_bytes(&script), &out);
    buf_put_u8(&out, 0);
    const char *text = (const char *)out.data;
    ck_assert_msg(is_valid && strstr(text, "ERR") == NULL, "%.2000s", text);
    bool done = strstr(text, scenario->done) != NULL;
    buf_release(&script);
    buf_release(&out);
    return done;
}

/* The work ends in time only with the change. The time is less than one pause at the old rate. */
static void expect_faster(struct scenario scenario)
{
    ck_assert(!is_done(&scenario, false));
    ck_assert(is_done(&scenario, true));
}

static void expect_slower(struct scenario scenario)
{
    ck_assert(is_done(&scenario, false));
    ck_assert(!is_done(&scenario, true));
}

#define TRANSFER(rate)                                                                             \
    "nodes 2 n=1 r=1 w=1 transfer-bytes-per-second=" rate "\nreplicas n1\n"                        \
    "n1 mset " VALUES "\nwait 2000\nshow chunk\nreplicas n1 + n2\nwait 100"

TEST(a_transfer_follows_its_rate)
{
    const char *after = "wait 600", *done = "keys, the last";

    expect_faster((struct scenario){TRANSFER("64kb"), "n1 config set transfer-bytes-per-second 1gb",
                                    after, done});
    expect_slower((struct scenario){TRANSFER("4mb"), "n1 config set transfer-bytes-per-second 64kb",
                                    after, done});
}

#define SCRUB(rate)                                                                                \
    "nodes 1 n=1 r=1 w=1 scrub-bytes-per-second=" rate "\nwait 2000\n"                             \
    "n1 mset " VALUES "\nn1 rf.scrub\nwait 20"

TEST(a_scrub_follows_its_rate)
{
    const char *after = "wait 600\nn1 info repair", *done = "scrub_scanned_partitions:1";

    expect_faster(
        (struct scenario){SCRUB("4kb"), "n1 config set scrub-bytes-per-second 1gb", after, done});
    expect_slower(
        (struct scenario){SCRUB("4mb"), "n1 config set scrub-bytes-per-second 4kb", after, done});
}

TEST(a_shorter_period_applies_to_the_current_pause)
{
    expect_faster((struct scenario){"nodes 1 n=1 r=1 w=1\nwait 5000",
                                    "n1 config set scrub-period-s 4", "wait 600\nn1 info repair",
                                    "scrub_scanned_partitions:1"});
    expect_faster((struct scenario){"nodes 2 n=2 r=1 w=2 anti-entropy-interval-ms=60000\n"
                                    "wait 5000\n"
                                    "n1 set k v\nwait 1000",
                                    "n1 config set anti-entropy-interval-ms 100",
                                    "show report\nwait 500", "n1 -> n2"});
}

#define HINTS(rate)                                                                                \
    "nodes 3 n=2 r=1 w=2 consistency=quorum sloppy-quorum=yes hint-bytes-per-second=" rate "\n"    \
    "replicas n1 n2\ncut n1 n2\ncut n2 n3\nwait 1500\nn1 mset " VALUES "\n"                        \
    "heal n1 n2\nheal n2 n3\nwait 50"

TEST(hint_delivery_follows_its_rate)
{
    const char *after = "wait 800\nn3 info hints", *done = "hints_delivered:8";

    expect_faster(
        (struct scenario){HINTS("64kb"), "n3 config set hint-bytes-per-second 1gb", after, done});
    expect_slower(
        (struct scenario){HINTS("2mb"), "n3 config set hint-bytes-per-second 64kb", after, done});
}

UNIT_MAIN(a_transfer_follows_its_rate, a_scrub_follows_its_rate,
          a_shorter_period_applies_to_the_current_pause, hint_delivery_follows_its_rate)
