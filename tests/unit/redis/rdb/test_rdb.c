/* tests/unit/redis/rdb/test_rdb.c - payloads recorded from redis-server 7.0.15 and from newer
 * servers, and corrupt ones. The differential tester has the older encodings. */
#include "redis/rdb/object.h"
#include "redis/rdb/packed.h"
#include "redis/rdb/payload.h"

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
}, COLLECTIONS[] = { /* The last two are from Valkey. */
    {"a -5000 zzzzzzzzzzzzzzzzzzzzzzzzzzzzzzzzzzzzzzzz",
     DUMPED(
     "\022\001\002\303\026\070\016\070\000\000\000\003\000\201\141\002\361\170\354\003\250\172"
     "\340\036\000\001\051\377\012\000\015\370\060\274\343\031\102\377")},
    {"-70000 3",
     DUMPED(
     "\013\020\004\000\000\000\002\000\000\000\220\356\376\377\003\000\000\000\012\000\127\024"
     "\245\227\031\356\217\351")},
    {"7=/-inf a=/1.5",
     DUMPED(
     "\021\027\027\000\000\000\004\000\007\001\204\055\151\156\146\005\201\141\002\203\061\056"
     "\065\004\377\012\000\332\262\306\351\300\244\254\035")},
    {"f=1/0 g=v/0",
     DUMPED(
     "\020\022\022\000\000\000\004\000\201\146\002\001\001\201\147\002\201\166\002\377\012\000"
     "\055\160\240\347\155\314\247\147")},
    {"1-5 a 1 3-0 b c added 3 deleted 2-0 g 1-5 me 1-5",
     DUMPED(
     "\023\001\020\000\000\000\000\000\000\000\001\000\000\000\000\000\000\000\005\070\070\000"
     "\000\000\026\000\002\001\001\001\001\001\201\141\002\000\001\002\001\000\001\000\001\001"
     "\001\004\001\003\001\001\001\337\373\002\002\001\004\001\000\001\002\001\337\373\002\001"
     "\001\201\142\002\201\143\002\006\001\377\002\003\000\001\005\002\000\003\001\001\147\001"
     "\005\201\377\377\377\377\377\377\377\377\001\000\000\000\000\000\000\000\001\000\000\000"
     "\000\000\000\000\005\106\365\226\257\242\001\000\000\001\001\002\155\145\106\365\226\257"
     "\242\001\000\000\001\000\000\000\000\000\000\000\001\000\000\000\000\000\000\000\005\012"
     "\000\027\210\050\174\003\031\271\135")},
    {"b 1 a",
     DUMPED(
     "\024\017\017\000\000\000\003\000\201\142\002\001\001\201\141\002\377\120\000\345\051\134"
     "\155\307\024\072\243")},
    {"1-5 a 1 3-0 b c added 3 deleted 2-0 g 1-5 me 1-5",
     DUMPED(
     "\025\001\020\000\000\000\000\000\000\000\001\000\000\000\000\000\000\000\005\070\070\000"
     "\000\000\026\000\002\001\001\001\001\001\201\141\002\000\001\002\001\000\001\000\001\001"
     "\001\004\001\003\001\001\001\337\373\002\002\001\004\001\000\001\002\001\337\373\002\001"
     "\001\201\142\002\201\143\002\006\001\377\002\003\000\001\005\002\000\003\001\001\147\001"
     "\005\201\377\377\377\377\377\377\377\377\001\000\000\000\000\000\000\000\001\000\000\000"
     "\000\000\000\000\005\120\365\226\257\242\001\000\000\001\001\002\155\145\120\365\226\257"
     "\242\001\000\000\120\365\226\257\242\001\000\000\001\000\000\000\000\000\000\000\001\000"
     "\000\000\000\000\000\000\005\120\000\003\217\135\052\205\251\223\364")},
};
/* clang-format on */

static struct bytes from_redis(size_t index)
{
    return (struct bytes){(const uint8_t *)FROM_REDIS[index].dump, FROM_REDIS[index].size};
}

static void print(struct buf *text, struct bytes word)
{
    buf_put_bytes(text, word);
    buf_put_u8(text, ' ');
}

static bool print_element(void *text, const struct rdb_element *element)
{
    buf_put_bytes(text, element->name);
    if (element->value.size > 0 || element->score != 0) {
        buf_printf(text, "=%.*s/%g", (int)element->value.size,
                   element->value.size > 0 ? (const char *)element->value.data : "",
                   element->score);
    }
    buf_put_u8(text, ' ');
    return true;
}

static void print_id(struct buf *text, struct rdb_stream_id id)
{
    buf_printf(text, "%u-%u ", (unsigned)id.ms, (unsigned)id.sequence);
}

static void print_entry(void *text, const struct rdb_stream_entry *entry)
{
    print_id(text, entry->id);
    for (size_t i = 0; i < 2 * entry->fields_count; i++) {
        print(text, entry->strings[i]);
    }
}

static void print_summary(void *text, const struct rdb_stream_summary *summary)
{
    buf_printf(text, "added %u deleted ", (unsigned)summary->entries_added);
    print_id(text, summary->deleted_id);
}

static bool print_group(void *text, const struct rdb_stream_group *group)
{
    print(text, group->name);
    print_id(text, group->last_id);
    return true;
}

static bool print_consumer(void *text, const struct rdb_stream_consumer *consumer)
{
    print(text, consumer->name);
    return true;
}

static void print_pending(void *text, const struct rdb_stream_pending *pending)
{
    print_id(text, pending->id);
}

/* Decode a payload into words, and set `*value` to them without the last space. */
static enum rdb_result decode_within(struct bytes dump, size_t size_max, struct buf *text,
                                     struct bytes *value)
{
    static const struct rdb_sink SINK = {
        print_element, {print_entry, print_summary, print_group, print_consumer, print_pending}};
    struct arena arena;
    struct rdb_input input = {.arena = &arena, .size_max = size_max};

    buf_clear(text);
    if (!rdb_payload_open(dump, &input.reader)) {
        return RDB_BAD_CHECKSUM;
    }
    arena_init(&arena, 256);
    enum rdb_result result = rdb_object_read(&input, reader_u8(&input.reader), &SINK, text);
    arena_release(&arena);
    *value = (struct bytes){text->data, text->size - (text->size > 0)};
    return result;
}

static enum rdb_result decode(struct bytes dump, struct buf *text, struct bytes *value)
{
    return decode_within(dump, SIZE_MAX_HERE, text, value);
}

static void encode(struct bytes value, struct buf *dump)
{
    buf_put_u8(dump, RDB_TYPE_STRING);
    rdb_object_put_element(dump, VALUE_STRING, &(struct rdb_element){.name = value});
    rdb_payload_seal(dump, 0);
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
    uint8_t other[] = "\034new type\016\000checksum";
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
        encode(bytes_of(FROM_REDIS[i].value), &dump);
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
        encode((struct bytes){data, SIZES[i]}, &dump);
        ck_assert_int_eq(decode(buf_bytes(&dump), &text, &value), RDB_OK);
        ck_assert(bytes_equal(value, (struct bytes){data, SIZES[i]}));
        ck_assert_int_eq(decode_within(buf_bytes(&dump), SIZES[i], &text, &value), RDB_OK);
        ck_assert(SIZES[i] < 12 ||
                  decode_within(buf_bytes(&dump), SIZES[i] - 1, &text, &value) == RDB_TOO_LARGE);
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
    unsigned seen[RDB_EMPTY + 1] = {0};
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
        enum rdb_result result = decode_within((struct bytes){copy, size}, 200, &text, &value);
        ck_assert(result != RDB_OK || copy[0] != 0 || value.size <= 200);
        seen[result]++;
        mem_free(copy);
    }
    for (unsigned i = 0; i < ARRAY_COUNT(seen); i++) {
        ck_assert_uint_gt(seen[i], 0);
    }
    buf_release(&text);
}
END_TEST

TEST(collections_are_read_and_every_truncation_is_malformed)
{
    struct buf text, dump;
    struct bytes value;

    buf_init(&text, SIZE_MAX_HERE);
    buf_init(&dump, SIZE_MAX_HERE);
    for (size_t i = 0; i < ARRAY_COUNT(COLLECTIONS); i++) {
        const struct bytes whole = {(const uint8_t *)COLLECTIONS[i].dump, COLLECTIONS[i].size};
        ck_assert_int_eq(decode(whole, &text, &value), RDB_OK);
        ck_assert_msg(bytes_equal(value, bytes_of(COLLECTIONS[i].value)), "%.*s", (int)value.size,
                      value.data);
        for (size_t size = 0; size < whole.size - 10; size++) {
            buf_clear(&dump);
            buf_put(&dump, whole.data, size);
            rdb_payload_seal(&dump, 0);
            ck_assert_int_eq(decode(buf_bytes(&dump), &text, &value), RDB_MALFORMED);
        }
    }
    buf_release(&text);
    buf_release(&dump);
}
END_TEST

/* The count in the header has 16 bits, and the length after an item grows at these sizes. */
TEST(a_listpack_of_many_and_long_items_survives)
{
    static const size_t SIZES[] = {0, 63, 64, 125, 126, 4095, 4096, 16377, 16378, 16379};
    static const uint8_t ZEROS[16379];
    enum { INTEGERS = 70000 };
    struct rdb_item item;
    struct buf out;

    buf_init(&out, SIZE_MAX_HERE);
    struct rdb_listpack listpack = rdb_listpack_begin(&out);
    for (size_t i = 0; i < ARRAY_COUNT(SIZES); i++) {
        rdb_listpack_put(&listpack, (struct bytes){ZEROS, SIZES[i]});
    }
    for (int64_t i = 0; i < INTEGERS; i++) {
        rdb_listpack_put_integer(&listpack, (i - 5000) * (1LL << i % 40));
    }
    rdb_listpack_end(&listpack);

    struct rdb_input input = {.reader = reader_of(buf_bytes(&out)), .size_max = SIZE_MAX_HERE};
    struct rdb_packed packed = rdb_packed_open(RDB_LISTPACK, rdb_read_string(&input, NULL));
    bool same = true;
    for (size_t i = 0; i < ARRAY_COUNT(SIZES); i++) {
        same = same && rdb_packed_next(&packed, &item) && item.string.size == SIZES[i];
    }
    for (int64_t i = 0; i < INTEGERS; i++) {
        same = same && rdb_packed_take_integer(&packed) == (i - 5000) * (1LL << i % 40);
    }
    ck_assert(same && !rdb_packed_next(&packed, &item) && reader_done(&packed.reader));
    buf_release(&out);
}
END_TEST

static void append_part(void *context, uint64_t offset, struct bytes part)
{
    struct buf *out = context;

    ck_assert_uint_eq(offset, out->size);
    ck_assert_uint_lt(part.size, 2 * RDB_PART_SIZE);
    buf_put_bytes(out, part);
}

/* Return true if the LZF data `body` is read as `expected`, both whole and in parts. */
static bool is_read_as(struct bytes body, struct bytes expected)
{
    struct buf string, parts;
    struct arena arena;

    arena_init(&arena, 4096);
    buf_init(&string, SIZE_MAX);
    buf_init(&parts, SIZE_MAX);
    rdb_put_compressed_header(&string, body.size, expected.size);
    buf_put_bytes(&string, body);
    struct rdb_input whole = {reader_of(buf_bytes(&string)), &arena, SIZE_MAX, RDB_OK};
    struct rdb_input streamed = whole;
    bool is_same = bytes_equal(rdb_read_string(&whole, &(struct rdb_text){0}), expected);
    rdb_read_parts(&streamed, (struct rdb_part_sink){append_part, &parts});
    ck_assert_int_eq(rdb_status(&streamed), rdb_status(&whole));
    ck_assert(!is_same || bytes_equal(buf_bytes(&parts), expected));
    buf_release(&string);
    buf_release(&parts);
    arena_release(&arena);
    return is_same;
}

/* The back references stand for those of Redis, and cross the boundaries of the parts. */
TEST(compressed_strings_are_read_whole_and_in_parts)
{
    struct buf text, body;
    struct prng prng;

    prng_init(&prng, 1);
    buf_init(&text, SIZE_MAX);
    buf_init(&body, SIZE_MAX);
    buf_put_u8(&text, 1);
    rdb_compress(&body, buf_bytes(&text));
    while (text.size < 3 * RDB_PART_SIZE) {
        size_t start = text.size, zeros = prng_below(&prng, 600);
        for (uint64_t i = prng_below(&prng, 100); i > 0; i--) {
            buf_put_u8(&text, prng_chance(&prng, 5) ? (uint8_t)prng_next(&prng) : 0);
        }
        rdb_compress(&body, (struct bytes){text.data + start, text.size - start});
        rdb_compress_zeros(&body, zeros);
        for (size_t i = 0; i < zeros; i++) {
            buf_put_u8(&text, 0);
        }
        if (text.size >= 8192) {
            buf_put(&body, "\xff\xff\xff", 3); /* The longest and most distant reference. */
            for (size_t i = 0; i < 264; i++) {
                buf_put_u8(&text, text.data[text.size - 8192]);
            }
        }
    }
    ck_assert(is_read_as(buf_bytes(&body), buf_bytes(&text)));
    ck_assert(!is_read_as((struct bytes){body.data, body.size - 1}, buf_bytes(&text)));
    ck_assert(!is_read_as(buf_bytes(&body), (struct bytes){text.data, text.size - 1}));
    ck_assert(!is_read_as(buf_bytes(&body), (struct bytes){text.data, text.size - 264}));
    buf_release(&text);
    buf_release(&body);
}
END_TEST

UNIT_MAIN(compressed_strings_are_read_whole_and_in_parts,
          collections_are_read_and_every_truncation_is_malformed,
          a_listpack_of_many_and_long_items_survives, dumps_of_redis_are_read,
          strings_of_newer_servers_are_read, values_are_dumped_as_redis_dumps_them,
          strings_of_all_lengths_survive, corrupt_dumps_are_rejected_or_read_within_bounds)
