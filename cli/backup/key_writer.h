/* cli/backup/key_writer.h - writes values (converter.h) to a cluster, with their siblings.
 *
 * The loader's option `existing` says what happens to a key that exists. With EXISTING_KEPT, a key
 * with siblings or in a `quorum` database is looked up before it is written, because it has no
 * conditional write. A client's write between the two steps can then be replaced. */
#pragma once

#include "cli/backup/converter.h"
#include "cli/bulk/loader.h"

struct key_writer;

struct key_writer_counts {
    uint64_t keys; /* Those that were sent, including those that the cluster refused. */
    uint64_t kept, expired, libraries;
};

/* Return a writer that uses `loader`, which is borrowed. Refused keys are reported through it. If
 * `is_target_empty`, the keys with siblings need not be deleted first. */
struct key_writer *key_writer_new(struct loader *loader, bool is_target_empty);
/* Begin to write a value, which is copied if necessary. This is the `take` of a struct value_reader
 * whose context is the writer. Return false if the loader has stopped. */
MUST_CHECK bool key_writer_take(void *writer, const struct value *value);
/* Wait for all writes, set `*counts`, and free the writer. Return false if the loader has stopped.
 */
MUST_CHECK bool key_writer_finish(struct key_writer *writer, struct key_writer_counts *counts);
