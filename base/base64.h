/* base/base64.h - base64 (RFC 4648), computed by OpenSSL. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

enum base64_form {
    BASE64_STANDARD, /* Section 4, with padding. */
    BASE64_URL,      /* Section 5, without padding. */
};

/* Append the encoding of `data`. */
void base64_put(struct buf *out, struct bytes data, enum base64_form form);
/* Decode `text` into `arena`. Return false unless `text` is exactly what base64_put would write. */
bool base64_get(struct bytes text, enum base64_form form, struct arena *arena, struct bytes *data);
