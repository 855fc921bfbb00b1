/* tests/unit/node/test_comparison_pace.c - expedited comparisons of large partitions leave the
 * links free for other messages. */
#include "tests/lib/harnesses/transcript.h"
#include "tests/lib/unit.h"

#include <string.h>

enum { REQUESTS = 40, REQUEST_PAUSE_MS = 25 };

/* Return the number of comparisons in one second, during which RF.VERIFY keeps asking for more. */
static unsigned count_comparisons(unsigned partitions, unsigned keys)
{
    struct buf script, out;
    unsigned count = 0;

    buf_init(&script, SIZE_MAX);
    buf_init(&out, SIZE_MAX);
    buf_printf(&script, "nodes 2 n=2 r=1 w=2 consistency=quorum partitions=%u\n", partitions);
    buf_printf(&script, "burst %u n1 = set k%%%% v\nshow scrub\n", keys);
    for (unsigned i = 0; i < REQUESTS; i++) {
        buf_printf(&script, "n1 rf.verify\nwait %d\n", REQUEST_PAUSE_MS);
    }
    bool is_valid = transcript_run(buf_bytes(&script), &out);
    buf_put_u8(&out, 0);
    const char *text = (const char *)out.data;
    ck_assert_msg(is_valid && strstr(text, "; 0 failed") != nullptr, "%.2000s", text);
    while ((text = strstr(text + 1, "what are your contents")) != nullptr) {
        count++;
    }
    buf_release(&script);
    buf_release(&out);
    return count;
}

TEST(a_large_partition_is_compared_less_often)
{
    /* The keys can occupy a quarter of all slots, so a comparison begins every 250 ms. */
    ck_assert_uint_eq(count_comparisons(1, 4096), 4);
}

TEST(small_partitions_are_compared_at_the_full_pace)
{
    ck_assert_uint_ge(count_comparisons(1, 256), REQUESTS);
    ck_assert_uint_ge(count_comparisons(64, 4096), REQUESTS);
}

UNIT_MAIN(a_large_partition_is_compared_less_often, small_partitions_are_compared_at_the_full_pace)
