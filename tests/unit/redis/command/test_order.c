/* tests/unit/redis/command/test_order.c - the order of pipelined commands on different keys. */
#include "tests/lib/fakes/clients_fake.h"

/* Send a pipeline, and answer all that is in flight until it ends. Return, for each such round, a
 * 't' for each transaction of the stream and a 'p' for each other operation. */
static const char *rounds_of(const char *pipeline)
{
    static char rounds[64];
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    size_t size = 0;

    fake->later = true;
    fake_send(fake, 1, pipeline);
    while (fake->pending_count > 0) {
        unsigned count = fake->pending_count;
        for (unsigned i = 0; i < count; i++) {
            rounds[size++] = fake->pending[i].stream != 0 ? 't' : 'p';
        }
        rounds[size++] = ' ';
        while (count-- > 0) {
            fake_answer(fake, 0);
        }
    }
    rounds[size] = '\0';
    ck_assert_ptr_null(strstr(fake_read(fake, 1), "-ERR"));
    fake_free(fake);
    return rounds;
}

TEST(commands_wait_only_where_the_order_requires_it)
{
    static const char *const CASES[][2] = {
        {"SET a 1\r\nSET b 1\r\nGET c\r\n", "ppp "},
        {"SET a 1\r\nSET b 1\r\nINCR c\r\nINCR d\r\n", "pp tt "},
        {"INCR a\r\nSET b 1\r\nEXPIRE b 5\r\nSET c 1\r\n", "tttt "},
        {"INCR a\r\nGET b\r\nINCR c\r\nGET c\r\n", "tptt "},
        {"GET a\r\nINCR a\r\nINCR b\r\n", "p tt "},
        {"GET a\r\nDEL b c\r\nEVAL return 0\r\nGET d\r\nMGET a b\r\n", "p tttt "},
        {"MSET a 1 b 2\r\nGETRANGE c 0 1\r\n", "t p "},
        {"INCR a\r\nRF.WITH W 1 SET b 1\r\n", "t p "},
        {"HGET a x\r\nHGET a y\r\nHLEN a\r\nHSET a x 1\r\n", "p tt t "},
    };
    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        ck_assert_str_eq(rounds_of(CASES[i][0]), CASES[i][1]);
    }
}
END_TEST

TEST(a_message_is_published_after_the_earlier_writes)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake_open(fake, 2, LISTENER_STANDALONE);
    (void)fake_ask(fake, 2, "SUBSCRIBE c");
    fake->later = true;
    fake_send(fake, 1, "SET a 1\r\nPUBLISH c m\r\n");
    ck_assert_str_eq(fake_read(fake, 2), "");
    fake_answer_all(fake);
    ck_assert_ptr_nonnull(strstr(fake_read(fake, 2), "message"));
    fake_free(fake);
}
END_TEST

UNIT_MAIN(commands_wait_only_where_the_order_requires_it,
          a_message_is_published_after_the_earlier_writes)
