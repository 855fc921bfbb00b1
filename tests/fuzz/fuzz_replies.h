/* tests/fuzz/fuzz_replies.h - an independent validator for RESP2 and RESP3 replies. */
#pragma once

#include "base/bytes.h"

/* Return the number of replies and pushes, or -1 unless the bytes consist of complete ones.
 * Attributes are rejected, because no command sends them. */
int64_t replies_count(struct bytes bytes);
/* Return the last reply. `bytes` must consist of complete replies. */
struct bytes replies_last(struct bytes bytes);
/* Return whether any reply is an error. */
bool replies_have_error(struct bytes bytes);
