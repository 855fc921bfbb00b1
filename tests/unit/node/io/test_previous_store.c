/* tests/unit/node/io/test_previous_store.c - which stores of release 1.0 can be opened. */
#include "node/io/previous_store.h"

#include "base/hash.h"
#include "node/env/event.h"
#include "quorum/record/key.h"
#include "quorum/vnode/journal.h"
#include "storage/memory.h"
#include "tests/lib/unit.h"

static struct storage *storage;

static void put(const char *name, struct bytes value)
{
    storage_put(storage, STORAGE_META, bytes_of(name), value);
}

static void begin(bool is_clean)
{
    storage = memory_new();
    if (is_clean) {
        put("clean", BYTES_LITERAL("1"));
    }
}

/* Store a record of the journal with one entry. */
static void put_journal(uint8_t index, uint8_t generation, enum journal_kind kind, const char *user)
{
    struct arena arena = {.block_size = 256};
    const struct bytes key = key_encode(&arena, 0, bytes_of(user));
    const uint8_t name[3] = {'j', 0, index};
    struct buf record;

    buf_init(&record, 64);
    buf_put_u8(&record, generation);
    buf_put_u8(&record, (uint8_t)kind);
    if (kind == JOURNAL_SETTLED) {
        buf_put_be64(&record, hash_xxh3(key));
    } else {
        buf_put_varint(&record, key.size);
        buf_put_bytes(&record, key);
    }
    storage_put(storage, STORAGE_META, (struct bytes){name, sizeof(name)}, buf_bytes(&record));
    buf_release(&record);
    arena_release(&arena);
}

static const char *problem(void)
{
    ck_assert_int_eq(storage_commit(storage), OK);
    const char *text = previous_store_problem(storage);
    return text != NULL ? text : "";
}

TEST(a_transaction_is_open_until_the_journal_settles_all_its_keys)
{
    const char *open = "it was stopped with open transactions";

    begin(true /* is_clean */);
    put_journal(0, 7, JOURNAL_TRANSACTION, "intent");
    put_journal(1, 7, JOURNAL_TRANSACTION, "decision");
    put_journal(2, 7, JOURNAL_SETTLED, "intent");
    put_journal(3, 7, JOURNAL_ORPHAN, "decision");
    ck_assert_str_eq(problem(), open);
    put_journal(4, 6, JOURNAL_TOMBSTONE, "decision"); /* The generation is an earlier one. */
    ck_assert_str_eq(problem(), open);
    put_journal(4, 7, JOURNAL_TOMBSTONE, "decision");
    put_journal(5, 6, JOURNAL_TRANSACTION, "intent");
    ck_assert_str_eq(problem(), "");
    put_journal(5, 7, 0x3f, "no such kind");
    ck_assert_str_eq(problem(), "its metadata cannot be read");
    storage_close(storage);
}

TEST(only_this_release_may_have_stopped_uncleanly)
{
    const char *unclean = "it was not stopped cleanly";

    begin(false /* is_clean */);
    put("boot", BYTES_LITERAL("12345678"));
    ck_assert_str_eq(problem(), unclean);
    put(NODE_UPGRADE_RECORD, BYTES_LITERAL("12345678"));
    ck_assert_str_eq(problem(), "");
    put("boot", BYTES_LITERAL("12345679")); /* Release 1.0 has run again. */
    ck_assert_str_eq(problem(), unclean);
    storage_close(storage);
}

UNIT_MAIN(a_transaction_is_open_until_the_journal_settles_all_its_keys,
          only_this_release_may_have_stopped_uncleanly)
