/* tests/unit/base/test_refbuf.c - ownership of a reference-counted buffer. */
#include "base/refbuf.h"

#include "tests/lib/unit.h"

TEST(the_contents_move_and_live_until_the_last_release)
{
    size_t baseline = mem_used();
    struct buf buf;

    buf_init(&buf, 100);
    buf_put_bytes(&buf, BYTES_LITERAL("message"));
    struct bytes contents = buf_bytes(&buf);
    struct refbuf *refbuf = refbuf_from_buf(&buf);
    ck_assert_uint_eq(buf.size, 0);
    refbuf_release(refbuf_retain(refbuf));
    ck_assert(refbuf_contains(refbuf, contents));
    ck_assert(!refbuf_contains(refbuf, (struct bytes){contents.data + 1, contents.size}));
    ck_assert(bytes_equal(contents, BYTES_LITERAL("message")));
    refbuf_release(refbuf);
    ck_assert_uint_eq(mem_used(), baseline);
}

UNIT_MAIN(the_contents_move_and_live_until_the_last_release)
