/* tests/unit/lib/test_collection_history.c - tests the checker for transactions on collections. */
#include "tests/lib/checkers/collection_history.h"

#include "tests/lib/unit.h"

static struct collection_history history;

/* Record a transaction of one operation on the first key. A `ret` of 0 is an unknown outcome. */
static void record(uint64_t invoke, uint64_t ret, struct collection_op op)
{
    history.txns[history.count++] =
        (struct collection_txn){ret != 0 ? SERIAL_COMMITTED : SERIAL_UNKNOWN, invoke, ret, 1, {op}};
}

/* Begin with the list 1, 2, 3. */
static void begin(void)
{
    history = (struct collection_history){.type = VALUE_LIST};
    record(1, 2,
           (struct collection_op){COLLECTION_ADD, 0, 1, 3, {COLLECTION_RESULT_NUMBER, 3, NULL}});
}

static struct collection_op returns(enum collection_op_kind kind, const char *elements)
{
    return (struct collection_op){
        kind,
        0,
        0,
        1,
        {COLLECTION_RESULT_ELEMENTS, (uint32_t)strlen(elements), (const uint8_t *)elements}};
}

static bool passes(void)
{
    struct buf text;

    buf_init(&text, SIZE_MAX);
    enum collection_verdict verdict = collection_history_check(&history, &text);
    buf_release(&text);
    ck_assert(verdict != COLLECTION_GAVE_UP);
    return verdict == COLLECTION_SERIALIZABLE;
}

TEST(an_element_is_delivered_at_most_once)
{
    begin();
    record(3, 6, returns(COLLECTION_POP, "\2"));
    record(4, 5, returns(COLLECTION_POP, "\1"));
    ck_assert(passes());
    record(4, 7, returns(COLLECTION_POP, "\1"));
    ck_assert(!passes());
}

TEST(an_element_is_missing_only_if_a_pop_may_have_taken_it)
{
    begin();
    record(5, 6, returns(COLLECTION_READ, "\2\3"));
    ck_assert(!passes());
    record(7, 0, returns(COLLECTION_POP, ""));
    ck_assert(!passes());
    record(3, 0, returns(COLLECTION_POP, ""));
    ck_assert(passes());
}

TEST(a_stale_read_is_found)
{
    begin();
    record(3, 4, returns(COLLECTION_POP, "\1"));
    record(5, 6, returns(COLLECTION_READ, "\1\2\3"));
    ck_assert(!passes());
}

TEST(only_a_key_with_a_ttl_may_vanish)
{
    begin();
    record(5, 6, returns(COLLECTION_READ, ""));
    ck_assert(!passes());
    record(3, 4,
           (struct collection_op){COLLECTION_EXPIRE, 0, 0, 0, {COLLECTION_RESULT_NUMBER, 1, NULL}});
    ck_assert(passes());
}

UNIT_MAIN(an_element_is_delivered_at_most_once,
          an_element_is_missing_only_if_a_pop_may_have_taken_it, a_stale_read_is_found,
          only_a_key_with_a_ttl_may_vanish)
