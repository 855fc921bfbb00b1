/* cli/backup/digest.h - hashes of values that do not depend on their encodings or expiry times. */
#pragma once

#include "redis/rdb/file.h"

struct redisReply;

/* Return the digest of a record's value, or 0 if that is malformed. */
uint64_t digest_of_record(const struct rdb_record *record);
/* Return the digest of a reply to DUMP, or 0 if it has no valid value. */
uint64_t digest_of_dump(const struct redisReply *reply);
