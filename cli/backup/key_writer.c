/* cli/backup/key_writer.c - writes values to a cluster, with their siblings. */
#include "cli/backup/key_writer.h"

#include "cli/bulk/rdb_import.h"

struct key_writer {
    struct loader *loader;
    struct rdb_import *import;
    struct rdb_import_options options;
    struct rdb_import_counts counts;
};

struct key_writer *key_writer_new(struct loader *loader, bool is_target_empty)
{
    struct key_writer *writer = mem_alloc_zero(1, sizeof(*writer));

    writer->loader = loader;
    writer->import = rdb_import_new();
    writer->options.is_target_empty = is_target_empty;
    rdb_import_begin(writer->import, loader, &writer->options, &writer->counts);
    return writer;
}

bool key_writer_take(void *context, const struct value *value)
{
    struct key_writer *writer = context;

    return rdb_import_add(writer->import, &value->records[value->count - 1]);
}

bool key_writer_finish(struct key_writer *writer, struct key_writer_counts *counts)
{
    bool is_ok = rdb_import_end(writer->import);
    uint64_t kept = loader_kept_count(writer->loader);

    *counts =
        (struct key_writer_counts){.keys = writer->counts.keys - MIN(kept, writer->counts.keys),
                                   .kept = kept,
                                   .expired = writer->counts.expired,
                                   .libraries = writer->counts.libraries};
    rdb_import_free(writer->import);
    mem_free(writer);
    return is_ok;
}
