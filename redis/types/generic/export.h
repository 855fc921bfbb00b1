/* redis/types/generic/export.h - converts the paged values of a cluster snapshot into RDB objects.
 *
 * The data types read their pages from the snapshot (struct data_pages), so the conversion is that
 * of DUMP. It proceeds in parts and keeps only the pages of one part, so the memory needed does not
 * depend on the number of elements. Pure. */
#pragma once

#include "quorum/record/object.h"
#include "redis/rdb/object.h"

struct exporter;
struct snapshot_reader;

/* Receives the body of an object in parts. False ends the conversion. */
struct export_sink {
    bool (*append)(void *context, struct bytes part);
    void *context;
};

/* Return an exporter that reads pages through `reader`, which is borrowed. It writes the hashes
 * with field TTLs in `dialect`, including the fields that have expired and are still stored. */
struct exporter *exporter_new(struct snapshot_reader *reader, enum rdb_dialect dialect);
/* Free an exporter. */
void exporter_free(struct exporter *exporter);
/* Pass the body of the collection or string with this `head`, or of the convergent collection with
 * these elements (quorum/record/elements.h), to `sink`. Return false if the sink
 * did, if the reader has failed, or if a page is missing or malformed. */
MUST_CHECK bool exporter_convert(struct exporter *exporter, const struct version *head,
                                 struct export_sink sink);
