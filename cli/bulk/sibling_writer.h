/* cli/bulk/sibling_writer.h - writes keys with all their siblings to a cluster.
 *
 * The loader's option `existing` says what happens to a key that exists. With EXISTING_KEPT, a key
 * is looked up before it is written, because RF.SET has no condition. A client's write between the
 * two steps can then be replaced. */
#pragma once

#include "base/base.h"

struct loader;
struct rdb_record;
struct sibling_writer;

/* Return a writer that uses `loader`, which is borrowed. Refused keys are reported through it. If
 * `is_target_empty`, the keys need not be deleted first. */
struct sibling_writer *sibling_writer_new(struct loader *loader, bool is_target_empty);
/* Begin to write those values of a causal record that have not expired. They are copied. */
void sibling_writer_add(struct sibling_writer *writer, const struct rdb_record *record);
/* Write the remaining keys, and free the writer. Return false if the loader has stopped. */
MUST_CHECK bool sibling_writer_finish(struct sibling_writer *writer);
