/* redis/types/generic/value_digest.h - the SHA-1 digests of DEBUG DIGEST.
 *
 * A digest depends on the contents of a value, and not on its encoding or on the order of the
 * members of a set, hash or sorted set. It equals that of Redis, which omits the consumer groups of
 * a stream. Pure. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"
#include "quorum/record/elements.h"
#include "quorum/record/value_type.h"
#include "redis/types/digest.h"

/* Chain a string value. */
void digest_chain_string(uint8_t digest[DIGEST_SIZE], struct bytes value);
/* Chain the value in a payload of DUMP. Return false if the payload is invalid. */
MUST_CHECK bool digest_chain_payload(uint8_t digest[DIGEST_SIZE], struct bytes payload,
                                     struct arena *arena);
/* Do the same for a convergent collection (quorum/record/elements.h). */
void digest_chain_elements(uint8_t digest[DIGEST_SIZE], enum value_type type,
                           struct bytes elements);
