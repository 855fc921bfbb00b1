/* redis/types/digest.h - the operations from which DEBUG DIGEST builds its SHA-1 digests. Pure. */
#pragma once

#include "base/bytes.h"

enum { DIGEST_SIZE = 20 };

/* Add `bytes` to a digest, so that the order of additions does not matter. */
void digest_add(uint8_t digest[DIGEST_SIZE], struct bytes bytes);
/* Add `bytes` to a digest, so that the order matters. */
void digest_chain(uint8_t digest[DIGEST_SIZE], struct bytes bytes);
/* Add a name together with its value, like digest_add. */
void digest_add_pair(uint8_t digest[DIGEST_SIZE], struct bytes name, struct bytes value);
