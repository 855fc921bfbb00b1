/* tests/unit/redis/command/test_paged_reads.c - the guesses of reads that need pages. */
#include "redis/command/paged_reads.h"

#include "redis/resp/spec.h"
#include "tests/lib/unit.h"

static const struct command HGET = {.name = "hget"}, HLEN = {.name = "hlen"};

static struct paged_read read_of(const uint32_t *number)
{
    return (struct paged_read){.user = BYTES_LITERAL("app"),
                               .command = &HGET,
                               .key = {(const uint8_t *)number, sizeof(*number)}};
}

TEST(a_guess_holds_only_for_the_same_user_command_database_and_key)
{
    struct paged_reads *reads = paged_reads_new(1 /* seed */);
    const uint32_t numbers[] = {1, 2};
    const struct paged_read noted = read_of(&numbers[0]);
    struct paged_read others[] = {noted, noted, noted, read_of(&numbers[1])};

    others[0].user = BYTES_LITERAL("other");
    others[1].command = &HLEN;
    others[2].database = 1;
    paged_reads_note(reads, &noted);
    for (size_t i = 0; i < ARRAY_COUNT(others); i++) {
        ck_assert(!paged_reads_guess(reads, &others[i]));
    }
    for (unsigned i = 0; i < PAGED_READ_GUESSES; i++) {
        ck_assert(paged_reads_guess(reads, &noted));
    }
    ck_assert(!paged_reads_guess(reads, &noted));
    paged_reads_free(reads);
}

TEST(the_table_keeps_only_the_latest_reads)
{
    struct paged_reads *reads = paged_reads_new(1 /* seed */);
    uint32_t number;
    const struct paged_read read = read_of(&number);

    for (number = 0; number <= 2 * PAGED_READS_KEPT; number++) {
        paged_reads_note(reads, &read);
    }
    number = 0;
    ck_assert(!paged_reads_guess(reads, &read));
    number = PAGED_READS_KEPT + 1;
    ck_assert(paged_reads_guess(reads, &read));
    paged_reads_free(reads);
}

UNIT_MAIN(a_guess_holds_only_for_the_same_user_command_database_and_key,
          the_table_keeps_only_the_latest_reads)
