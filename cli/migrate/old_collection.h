/* cli/migrate/old_collection.h - converts a collection of format 2 into an item of an RDB file.
 *
 * Today's data types cannot read such a collection. Its tree has no overflow pages (old_tree.h),
 * its members are numbered from 0, and its consumers have no active time. The elements are:
 *
 *     type         key                              value
 *     list         empty                            the element
 *     set, hash    0 | hash u32 | name              sequence number | the value of a field
 *     sorted set   0 | hash u32 | member            score
 *                  1 | score | member               empty
 *     stream       0 | group name                   number | last ID | entries read + 1
 *                  1 | number | 0 | consumer name   seen time
 *                  1 | number | 1 | ID              delivery time | deliveries | consumer name
 *                  1 | number | 2 | consumer | ID   empty
 *                  2 | ID                           count | count * (size | field or value)
 *
 * A score is 8 bytes that sort like the numbers, and an ID is two u64. Other numbers are varints.
 */
#pragma once

#include "redis/types/generic/export.h"

/* Do what exporter_put_key does, for a `head` of format 2. */
MUST_CHECK bool old_collection_put_key(struct export_pages pages, struct bytes name,
                                       const struct version *head, struct export_sink sink);
