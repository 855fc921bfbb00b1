/* tests/lib/harnesses/transcript_print.c - prints transcript lines, replies and disk contents. */
#include "base/time_units.h"
#include "keyspace/stats.h"
#include "node/wiring.h"
#include "quorum/record/object.h"
#include "quorum/vnode/due_index.h"
#include "tests/lib/fakes/memory.h"
#include "tests/lib/harnesses/transcript_world.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { ACTOR_DIGITS = 16, TOKEN_SIZE_MIN = 48 };

/* -- Actors. */

const char *format_actor(struct world *world, uint64_t actor)
{
    unsigned member = (unsigned)(actor >> 44) - 1, drawn = 0;

    if (member >= world->nodes_count) {
        return "?";
    }
    for (unsigned i = 0; i < world->actors_count && world->actors[i] != actor; i++) {
        drawn += world->actors[i] >> 44 == actor >> 44;
    }
    return arena_printf(&world->step, "%s%.*s", world->nodes[member].name, (int)drawn, "''''''''");
}

/* Return whether `text` begins with the 16 hex digits of a known actor, and set `*actor`. */
static bool actor_at(const struct world *world, const char *text, uint64_t *actor)
{
    char digits[ACTOR_DIGITS + 1] = {0};

    for (unsigned i = 0; i < ACTOR_DIGITS; i++) {
        if (!isxdigit((unsigned char)text[i])) {
            return false;
        }
        digits[i] = text[i];
    }
    *actor = strtoull(digits, NULL, 16);
    for (unsigned i = 0; i < world->actors_count; i++) {
        if (world->actors[i] == *actor) {
            return true;
        }
    }
    return false;
}

void note_actor(struct world *world, const char *text)
{
    const char *at = strstr(text, "actor ");
    uint64_t actor;

    if (at != NULL && !actor_at(world, at + 6, &actor)) {
        ASSERT(world->actors_count < WORLD_ACTORS_MAX);
        world->actors[world->actors_count++] = strtoull(at + 6, NULL, 16);
    }
}

/* -- Lines. */

/* Return the length of the program's version at `at` in a status, or 0 if it is not there. */
static size_t version_at(const char *text, const char *at)
{
    static const char *const LABELS[] = {"version:", "\"version\":\"", "  " /* In the table. */};

    for (size_t i = 0; i < sizeof(LABELS) / sizeof(LABELS[0]); i++) {
        size_t size = strlen(LABELS[i]);
        if ((size_t)(at - text) >= size && memcmp(at - size, LABELS[i], size) == 0 &&
            strncmp(at, RINGFORT_VERSION, strlen(RINGFORT_VERSION)) == 0) {
            return strlen(RINGFORT_VERSION);
        }
    }
    return 0;
}

void print_line(struct world *world, const char *format, ...)
{
    char text[8192];
    va_list arguments;

    if (world->quiet) {
        return;
    }
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    unsigned long long ms = (world->cluster.now_ns - world->origin_ns) / NS_PER_MS;
    if (world->shows.milliseconds) {
        buf_printf(world->out, "[%5llu] ", ms);
    } else {
        buf_printf(world->out, "[%3llu.%llu] ", ms / 1000, ms / 100 % 10);
    }
    for (const char *at = text; *at != '\0';) {
        uint64_t actor;
        if (actor_at(world, at, &actor)) {
            buf_printf(world->out, "%s", format_actor(world, actor));
            at += ACTOR_DIGITS;
        } else if (version_at(text, at) > 0) {
            buf_printf(world->out, "VERSION");
            at += version_at(text, at);
        } else {
            buf_put_u8(world->out, (uint8_t)*at++);
        }
    }
    buf_put_u8(world->out, '\n');
    arena_reset(&world->step);
}

int64_t world_since_ms(const struct world *world, int64_t wall_ms)
{
    return wall_ms - CLUSTER_WALL_START_MS - (int64_t)(world->origin_ns / NS_PER_MS);
}

/* -- Replies. */

static void format_reply(struct world *world, struct buf *out, const struct resp_value *reply)
{
    if (reply->type == RESP_MAP && resp_field(reply, "proto") != NULL) {
        buf_printf(out, "<hello>"); /* It has the version. */
        return;
    }
    switch (reply->type) {
    case RESP_NIL:
        buf_printf(out, "(nil)");
        return;
    case RESP_INTEGER: {
        int64_t since = world_since_ms(world, reply->integer);
        if (since > -(int64_t)MS_PER_DAY && since < (int64_t)MS_PER_DAY) {
            buf_printf(out, "(time %lld)", (long long)since); /* Unix ms, relative to the start. */
        } else {
            buf_printf(out, "%lld", (long long)reply->integer);
        }
        if (reply->integer >= (int64_t)1 << 43) { /* A client id. */
            world->context =
                bytes_of(arena_printf(&world->memory, "%lld", (long long)reply->integer));
        }
        return;
    }
    case RESP_ERROR:
        buf_put_u8(out, '-');
        buf_put_bytes(out, reply->text);
        return;
    case RESP_SIMPLE:
        buf_put_bytes(out, reply->text);
        return;
    case RESP_BULK:
        if (reply->text.size >= TOKEN_SIZE_MIN &&
            memchr(reply->text.data, ' ', reply->text.size) == NULL) {
            world->context = arena_copy_bytes(&world->memory, reply->text);
            buf_printf(out, "<context>");
        } else {
            buf_printf(out, "\"%.*s\"", (int)reply->text.size, (char *)reply->text.data);
        }
        return;
    default:
        break;
    }
    buf_put_u8(out, '[');
    for (uint32_t i = 0; i < reply->items_count; i++) {
        buf_printf(out, i > 0 ? " " : "");
        format_reply(world, out, &reply->items[i]);
    }
    buf_put_u8(out, ']');
}

void print_reply(struct world *world, const char *client, const struct resp_value *reply)
{
    struct buf text;

    buf_init(&text, SIZE_MAX);
    format_reply(world, &text, reply);
    print_line(world, "%s > %.*s", client, (int)text.size, (char *)text.data);
    buf_release(&text);
}

/* -- Disks. */

struct disk_printer {
    struct world *world;
    const char *name;
};

static void print_record(void *context, struct bytes key, struct bytes value)
{
    const struct disk_printer *printer = context;
    struct world *world = printer->world;
    struct object object;
    struct buf text;

    buf_init(&text, SIZE_MAX);
    if (object_decode(value, key, &world->step, &object) != OK) {
        buf_printf(&text, " what cannot be read");
    } else {
        for (uint32_t i = 0; i < object.versions_count; i++) {
            buf_printf(&text, i > 0 ? ";" : "");
            format_version(world, &text, &object.versions[i]);
        }
        if (object.residual_count > 0) {
            buf_printf(&text, "; known to be gone");
            format_dots(world, &text, object.residual, object.residual_count);
        }
    }
    print_line(world, "%s has on disk: %s:%.*s", printer->name, format_key(world, key),
               (int)text.size, (char *)text.data);
    buf_release(&text);
}

bool is_vote_segment(struct bytes name)
{
    return name.size == 1 + sizeof(uint64_t) && name.data[0] == 't';
}

static void note_votes(void *has_votes, struct bytes name, struct bytes value)
{
    (void)value;
    *(bool *)has_votes |= is_vote_segment(name);
}

void print_disks(struct world *world)
{
    for (unsigned i = 0; i < world->nodes_count; i++) {
        struct disk_printer printer = {world, world->nodes[i].name};
        const struct storage *storage = world->cluster.hosts[i].directory.storage;
        memory_for_each_record(storage, &world->step, print_record, &printer);
        if (memory_keys(storage, STORAGE_DATA) == 0) {
            print_line(world, "%s has nothing on disk", printer.name);
        }
        uint64_t segments = memory_keys(storage, STORAGE_LOG);
        if (segments > 0) {
            print_line(world, "%s keeps %llu segment%s of its log", printer.name,
                       (unsigned long long)segments, segments > 1 ? "s" : "");
        }
        bool has_votes = false;
        memory_for_each(storage, STORAGE_META, note_votes, &has_votes);
        if (has_votes) {
            print_line(world, "%s keeps a log of votes", printer.name);
        }
    }
}

static void count_live_entry(void *context, struct bytes key, struct bytes value)
{
    (void)value;
    *(unsigned long long *)context += be16_at(key.data) == DUE_LIVE;
}

void print_evictions(struct world *world)
{
    unsigned long long keys = 0, records = 0, entries = 0;

    for (unsigned i = 0; i < world->nodes_count; i++) {
        struct world_node *node = &world->nodes[i];
        struct quorum_stats stats = {0};

        if (world->cluster.hosts[i].core != NULL) {
            keyspace_stats(world->cluster.hosts[i].core->env.keyspace, &stats);
        }
        keys += stats.keys_evicted - MIN(node->evicted_printed, stats.keys_evicted);
        records +=
            stats.eviction_records_read - MIN(node->sampled_printed, stats.eviction_records_read);
        node->evicted_printed = stats.keys_evicted;
        node->sampled_printed = stats.eviction_records_read;
        memory_for_each(world->cluster.hosts[i].directory.storage, STORAGE_DUE, count_live_entry,
                        &entries);
    }
    print_line(world, "%llu evictions have read %llu records each; %llu live keys are indexed",
               keys, records / MAX(keys, 1ULL), entries);
}

void print_reads(struct world *world)
{
    for (unsigned i = 0; i < world->nodes_count; i++) {
        struct world_node *node = &world->nodes[i];
        struct storage_stats stats;

        storage_stats(world->cluster.hosts[i].directory.storage, &stats);
        uint64_t gets = stats.gets - node->gets_printed, scans = stats.scans - node->scans_printed;
        node->gets_printed = stats.gets;
        node->scans_printed = stats.scans;
        print_line(world, "%s has read %llu record%s and %llu range%s of its disk", node->name,
                   (unsigned long long)gets, gets == 1 ? "" : "s", (unsigned long long)scans,
                   scans == 1 ? "" : "s");
    }
}
