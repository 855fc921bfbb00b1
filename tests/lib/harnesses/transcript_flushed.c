/* tests/lib/harnesses/transcript_flushed.c - prints what `ringfort undo-flush` would read. */
#include "tests/lib/harnesses/flush_sources.h"
#include "tests/lib/harnesses/transcript_world.h"

static bool print_key(void *context, struct bytes key, const struct object *object)
{
    struct world *world = context;
    struct buf text;

    buf_init(&text, SIZE_MAX);
    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (!version_deletes(&object->versions[i])) {
            buf_put_u8(&text, ' ');
            buf_put_bytes(&text, object->versions[i].payload);
        }
    }
    if (text.size > 0) {
        print_line(world, "  %s:%.*s", format_key(world, key), (int)text.size, (char *)text.data);
    }
    buf_release(&text);
    return true;
}

void print_flushed(struct world *world)
{
    struct flush_host hosts[WORLD_NODES_MAX];
    struct flush_reader reader;

    for (unsigned i = 0; i < world->nodes_count; i++) {
        const struct host *host = &world->cluster.hosts[i];
        /* Small batches make the entries of one key span several. */
        hosts[i] = (struct flush_host){host->core, host->directory.storage, .entries_max = 2};
    }
    flush_sources_open(&reader, hosts, world->nodes_count);
    if (reader.flushes_count == 0) {
        print_line(world, "no flush is kept");
    }
    for (uint32_t i = 0; i < reader.flushes_count; i++) {
        const struct listed_flush *flush = &reader.flushes[i];
        print_line(world, "flush %u of %u, from the newest, %s", i + 1, reader.flushes_count,
                   flush->is_kept ? "has deleted:" : "is no longer kept");
        if (flush->may_lack_parts) {
            print_line(world, "  further partitions may be missing");
        }
        for (uint32_t part = flush->first_part;
             flush->is_kept && part < flush->first_part + flush->parts_count; part++) {
            enum flush_read result =
                flush_reader_scan(&reader, part, (struct flush_visitor){print_key, world});
            if (result != FLUSH_READ_DONE) {
                print_line(world, "  partition %u %s", flush_reader_partition(&reader, part),
                           result == FLUSH_READ_OVERTAKEN
                               ? "may lack the keys that were written again"
                               : "has too few copies");
            }
        }
    }
    flush_sources_close(&reader);
}
