#include "redis/command/paged_reads.h"

#include "base/hash.h"
#include "base/recent_map.h"
#include "redis/resp/spec.h"

enum { NO_GUESS_LEFT = 1 }; /* The map cannot store 0. */

struct paged_reads {
    uint64_t seed;
    struct recent_map guesses; /* By the hash of a read: NO_GUESS_LEFT plus those that are left. */
};

struct paged_reads *paged_reads_new(uint64_t seed)
{
    struct paged_reads *reads = mem_alloc_zero(1, sizeof(*reads));

    reads->seed = seed;
    recent_map_init(&reads->guesses, PAGED_READS_KEPT);
    return reads;
}

void paged_reads_free(struct paged_reads *reads)
{
    recent_map_release(&reads->guesses);
    mem_free(reads);
}

static uint64_t hash_of(const struct paged_reads *reads, const struct paged_read *read)
{
    uint64_t hash = hash_seeded(read->user, reads->seed + read->database);

    hash = hash_seeded(bytes_of(read->command->name), hash);
    return hash_seeded(read->key, hash);
}

void paged_reads_note(struct paged_reads *reads, const struct paged_read *read)
{
    recent_map_set(&reads->guesses, hash_of(reads, read), NO_GUESS_LEFT + PAGED_READ_GUESSES);
}

bool paged_reads_guess(struct paged_reads *reads, const struct paged_read *read)
{
    uint64_t hash = hash_of(reads, read);
    uint64_t guesses = recent_map_get(&reads->guesses, hash);

    if (guesses <= NO_GUESS_LEFT) {
        return false;
    }
    recent_map_set(&reads->guesses, hash, guesses - 1);
    return true;
}
