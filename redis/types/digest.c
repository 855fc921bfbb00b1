/* redis/types/digest.c - the operations from which DEBUG DIGEST builds its SHA-1 digests. */
#include "redis/types/digest.h"

#include "base/hash.h"

void digest_add(uint8_t digest[DIGEST_SIZE], struct bytes bytes)
{
    uint8_t hash[DIGEST_SIZE];

    hash_sha1(bytes, hash);
    for (size_t i = 0; i < DIGEST_SIZE; i++) {
        digest[i] ^= hash[i];
    }
}

void digest_chain(uint8_t digest[DIGEST_SIZE], struct bytes bytes)
{
    uint8_t both[DIGEST_SIZE];

    memcpy(both, digest, DIGEST_SIZE);
    digest_add(both, bytes);
    hash_sha1((struct bytes){both, DIGEST_SIZE}, digest);
}

void digest_add_pair(uint8_t digest[DIGEST_SIZE], struct bytes name, struct bytes value)
{
    uint8_t pair[DIGEST_SIZE] = {0};

    digest_chain(pair, name);
    digest_chain(pair, value);
    digest_add(digest, (struct bytes){pair, sizeof(pair)});
}
