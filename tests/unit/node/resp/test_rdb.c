/* tests/unit/node/resp/test_rdb.c - payloads recorded from redis-server 7.0.15, and corrupt
 * ones. */
#include "node/resp/rdb.h"

#include <string.h>

#include "base/prng.h"
#include "tests/lib/unit.h"

enum { SIZE_MAX_HERE = 1 << 20 };

#define DUMPED(text) text, sizeof(text) - 1

/* The reply of DUMP for each value. */
/* clang-format off */
static const struct {
    const char *value, *dump;
    size_t size;
} FROM_REDIS[] = {
    {"",
     DUMPED("\000\000\012\000]\233\134@\017\177\242\332")},
    {"a",
     DUMPED("\000\001a\012\000\277\376\357\233\2176}\264")},
    {"0",
     DUMPED("\000\300\000\012\000\230@\247x\370P\003\010")},
    {"17",
     DUMPED("\000\300\021\012\000\344\003)E<\364+\034")},
    {"-1",
     DUMPED("\000\300\377\012\000\014\223~$\205\010\235\305")},
    {"127",
     DUMPED("\000\300\177\012\000\015\265\3531RT\305\024")},
    {"128",
     DUMPED("\000\301\200\000\012\000\353z\263\265\020\317Ke")},
    {"-128",
     DUMPED("\000\300\200\012\000\231f2m/\014[\331")},
    {"-129",
     DUMPED("\000\301\177\377\012\000\027`\202(T\200\204\200")},
    {"32767",
     DUMPED("\000\301\377\177\012\000IZ7\332\027\364\325+")},
    {"32768",
     DUMPED("\000\302\000\200\000\000\012\000E\330.\355\325\275\251\020")},
    {"-32768",
     DUMPED("\000\301\000\200\012\000\265@\006GS\273\032\316")},
    {"-32769",
     DUMPED("\000\302\377\177\377\377\012\000\256\343LM\006\306\2056")},
    {"2147483647",
     DUMPED("\000\302\377\377\377\177\012\000,t\345\236\340.\255\241")},
    {"2147483648",
     DUMPED("\000\0122147483648\012\000\347\261)\243L\035v\356")},
    {"-2147483648",
     DUMPED("\000\302\000\000\000\200\012\000\307O\207>3U\201\207")},
    {"-2147483649",
     DUMPED("\000\013-2147483649\012\000\302a7y\010\362\002\214")},
    {"012",
     DUMPED("\000\003012\012\000\217Tc\351T~\353\014")},
    {"+1",
     DUMPED("\000\002+1\012\000\302\206\360\327C\232\356o")},
    {"Hello World, what a day",
     DUMPED("\000\027Hello World, what a day\012\000xK\006fdS\343{")},
    {"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx",
     DUMPED("\000\303\011@@\001xx\3403\000\001xx\012\000vq\325v\305yTB")},
    {"abcdefghijabcdefghijabcdefghijabcdefghijabcdefghijabcdefghijabcdefghijabcdefghij"
     "abcdefghijabcdefghijabcdefghijabcdefghij",
     DUMPED("\000\303\022@x\012abcdefghija\340b\011\001ij\012\000\255\031U\272\030N\006\303")},
    {"aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
     "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
     "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
     "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
     "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa",
     DUMPED("\000\303\014Ah\001aa\340\377\000\340S\000\001aa\012\000\237 \2464\331\304\3652")},
    {"the quick brown fox jumps over the lazy dog; the lazy dog sleeps on, the quick b"
     "rown fox is gone",
     DUMPED("\000\303@H@`\037the quick brown fox jumps over t \036\010lazy dog;\340\004\015"
     "\004 slee@&\001n,`\027\340\007D\006is gone\012\000\226\303w\036\253\306\016\332")},
};
/* clang-format on */

static struct bytes from_redis(size_t index)
{
    return (struct bytes){(const uint8_t *)FROM_REDIS[index].dump, FROM_REDIS[index].size};
}

static enum rdb_result decode(struct bytes dump, struct buf *text, struct bytes *value)
{
    buf_clear(text);
    return rdb_decode(dump, SIZE_MAX_HERE, text, value);
}

/* Recompute the checksum of a modified payload, so that the decoder parses its contents. */
static void seal(uint8_t *dump, size_t size)
{
    uint64_t crc = 0;
    for (size_t i = 0; i < size - 8; i++) {
        crc ^= dump[i];
        for (unsigned bit = 0; bit < 8; bit++) {
            crc = (crc >> 1) ^ ((crc & 1) != 0 ? 0x95ac9329ac4bc9b5 : 0);
        }
    }
    for (unsigned i = 0; i < 8; i++) {
        dump[size - 8 + i] = (uint8_t)(crc >> 8 * i);
    }
}

TEST(dumps_of_redis_are_read)
{
    struct buf text;
    buf_init(&text, SIZE_MAX_HERE);
    for (size_t i = 0; i < ARRAY_COUNT(FROM_REDIS); i++) {
        struct bytes value = {NULL, 0};
        ck_assert_int_eq(decode(from_redis(i), &text, &value), RDB_OK);
        ck_assert(bytes_equal(value, bytes_of(FROM_REDIS[i].value)));
    }
    buf_release(&text);
}
END_TEST

/* Redis 8.8.0 and Valkey 9.1.0 wrote these payloads. A newer type is unsupported, not malformed. */
TEST(strings_of_newer_servers_are_read)
{
    const struct bytes DUMPS[] = {
        BYTES_LITERAL("\000\020from a newer one\016\000\221Z\3720\264|\333\376"),
        BYTES_LITERAL("\000\020from a newer oneP\000,+\353\336y\035\250{"),
    };
    uint8_t other[] = "\031new type\016\000checksum";
    struct buf text;
    buf_init(&text, SIZE_MAX_HERE);
    for (size_t i = 0; i < ARRAY_COUNT(DUMPS); i++) {
        struct bytes value = {NULL, 0};
        ck_assert_int_eq(decode(DUMPS[i], &text, &value), RDB_OK);
        ck_assert(bytes_equal(value, BYTES_LITERAL("from a newer one")));
    }
    struct bytes none;
    seal(other, sizeof(other) - 1);
    ck_assert_int_eq(decode((struct bytes){other, sizeof(other) - 1}, &text, &none),
                     RDB_UNSUPPORTED_TYPE);
    buf_release(&text);
}
END_TEST

/* Compressed values are excluded, because the encoder does not compress. */
TEST(values_are_dumped_as_redis_dumps_them)
{
    struct buf dump;
    unsigned same = 0;
    buf_init(&dump, SIZE_MAX_HERE);
    for (size_t i = 0; i < ARRAY_COUNT(FROM_REDIS); i++) {
        buf_clear(&dump);
        rdb_encode(bytes_of(FROM_REDIS[i].value), &dump);
        bool compressed = from_redis(i).data[1] == 0xc3;
        ck_assert(bytes_equal(buf_bytes(&dump), from_redis(i)) == !compressed);
        same += !compressed;
    }
    ck_assert_uint_ge(same, 10);
    buf_release(&dump);
}
END_TEST

TEST(strings_of_all_lengths_survive)
{
    static const size_t SIZES[] = {0, 1, 11, 12, 63, 64, 16383, 16384, 70000};
    struct buf dump;
    struct buf text;
    uint8_t *data = mem_alloc(70000);
    memset(data, 'x', 70000);
    buf_init(&dump, SIZE_MAX_HERE);
    buf_init(&text, SIZE_MAX_HERE);
    for (size_t i = 0; i < ARRAY_COUNT(SIZES); i++) {
        struct bytes value = {NULL, 0};
        buf_clear(&dump);
        rdb_encode((struct bytes){data, SIZES[i]}, &dump);
        ck_assert_int_eq(decode(buf_bytes(&dump), &text, &value), RDB_OK);
        ck_assert(bytes_equal(value, (struct bytes){data, SIZES[i]}));
        ck_assert_int_eq(rdb_decode(buf_bytes(&dump), SIZES[i], &text, &value), RDB_OK);
        ck_assert(SIZES[i] < 12 ||
                  rdb_decode(buf_bytes(&dump), SIZES[i] - 1, &text, &value) == RDB_TOO_LARGE);
    }
    mem_free(data);
    buf_release(&text);
    buf_release(&dump);
}
END_TEST

/* ASan checks that no input causes an out-of-bounds access. */
TEST(corrupt_dumps_are_rejected_or_read_within_bounds)
{
    struct prng prng;
    struct buf text;
    unsigned seen[RDB_TOO_LARGE + 1] = {0};
    prng_init(&prng, 1);
    buf_init(&text, SIZE_MAX_HERE);
    for (unsigned round = 0; round < 40000; round++) {
        struct bytes dump = from_redis(prng_below(&prng, ARRAY_COUNT(FROM_REDIS)));
        size_t cut = prng_below(&prng, 4) == 0 ? prng_below(&prng, dump.size) : 0;
        size_t size = dump.size - cut;
        uint8_t *copy = mem_alloc(size);
        struct bytes value = {NULL, 0};
        memcpy(copy, dump.data, size);
        copy[prng_below(&prng, size)] ^= (uint8_t)(1 + prng_below(&prng, 255));
        if (size >= 10 && prng_below(&prng, 8) != 0) {
            copy[size - 10] = 10;
            copy[size - 9] = 0;
            seal(copy, size);
        }
        buf_clear(&text);
        enum rdb_result result = rdb_decode((struct bytes){copy, size}, 200, &text, &value);
        ck_assert(result != RDB_OK || value.size <= 200);
        seen[result]++;
        mem_free(copy);
    }
    for (unsigned i = 0; i < ARRAY_COUNT(seen); i++) {
        ck_assert_uint_gt(seen[i], 0);
    }
    buf_release(&text);
}
END_TEST

UNIT_MAIN(dumps_of_redis_are_read, strings_of_newer_servers_are_read,
          values_are_dumped_as_redis_dumps_them, strings_of_all_lengths_survive,
          corrupt_dumps_are_rejected_or_read_within_bounds)
