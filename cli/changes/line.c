#include "cli/changes/line.h"

#include "base/json.h"
#include "redis/rdb/file.h"
#include "redis/types/generic/type_table.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

/* One pass over a value. */
struct printer {
    struct buf *out;
    enum value_type type;
    bool uses_base64;
    bool lists_expiries; /* The pass prints the expiry times of fields instead of their values. */
    bool has_binary;     /* A string is not UTF-8. */
};

static void put_string(struct printer *printer, const char *name, struct bytes string)
{
    if (printer->uses_base64) {
        json_put_base64(printer->out, name, string);
    } else if (json_is_utf8(string)) {
        json_put_bytes(printer->out, name, string);
    } else {
        printer->has_binary = true;
    }
}

/* JSON has no infinite numbers, so those are strings. */
static void put_score(struct buf *out, double score)
{
    char text[32];

    for (int digits = 15; digits <= 17; digits++) {
        snprintf(text, sizeof(text), "%.*g", digits, score);
        if (strtod(text, NULL) == score) {
            break;
        }
    }
    if (isinf(score)) {
        json_put_text(out, NULL, text);
    } else {
        json_put_raw(out, NULL, bytes_of(text));
    }
}

static const char *value_name(const struct printer *printer)
{
    return printer->lists_expiries ? "field_expiry_ms"
           : printer->uses_base64  ? "value_base64"
                                   : "value";
}

static bool on_element(void *context, const struct rdb_element *element)
{
    struct printer *printer = context;

    if (printer->lists_expiries && element->expiry_ms == 0) {
        return true;
    }
    put_string(printer, printer->type == VALUE_STRING ? value_name(printer) : NULL, element->name);
    if (printer->type == VALUE_ZSET) {
        json_end_name(printer->out);
        put_score(printer->out, element->score);
    } else if (printer->lists_expiries) {
        json_end_name(printer->out);
        json_put_i64(printer->out, NULL, element->expiry_ms);
    } else if (printer->type == VALUE_HASH) {
        json_end_name(printer->out);
        put_string(printer, NULL, element->value);
    }
    return true;
}

static void on_entry(void *context, const struct rdb_stream_entry *entry)
{
    struct printer *printer = context;
    char id[48];

    snprintf(id, sizeof(id), "%" PRIu64 "-%" PRIu64, entry->id.ms, entry->id.sequence);
    json_begin_object(printer->out, NULL);
    json_put_text(printer->out, "id", id);
    json_begin_array(printer->out, "fields");
    for (size_t i = 0; i < 2 * entry->fields_count; i++) {
        put_string(printer, NULL, entry->strings[i]);
    }
    json_end_array(printer->out);
    json_end_object(printer->out);
}

/* Append one member with the contents of an RDB object. Return false if it is malformed. */
static bool put_pass(struct printer *printer, struct bytes object)
{
    static const struct rdb_sink SINK = {on_element, {.entry = on_entry}};
    bool is_object = printer->type == VALUE_HASH || printer->type == VALUE_ZSET;
    struct arena arena;

    arena_init(&arena, 4096);
    struct rdb_input input = {
        .reader = reader_of(object), .arena = &arena, .size_max = RDB_FILE_STRING_MAX};
    uint8_t type_byte = reader_u8(&input.reader);
    if (printer->type != VALUE_STRING) {
        (is_object ? json_begin_object : json_begin_array)(printer->out, value_name(printer));
    }
    bool is_valid = rdb_object_read(&input, type_byte, &SINK, printer) == RDB_OK;
    if (printer->type != VALUE_STRING) {
        (is_object ? json_end_object : json_end_array)(printer->out);
    }
    arena_release(&arena);
    return is_valid;
}

/* Append the type and the value. Return false if the object is malformed. */
static bool put_value(struct buf *out, struct bytes object)
{
    struct printer printer = {.out = out};

    if (!rdb_object_type(object.data[0], &printer.type)) {
        return false;
    }
    json_put_text(out, "type", data_type_of(printer.type)->name);
    size_t start = out->size;
    bool is_valid = put_pass(&printer, object);
    if (is_valid && printer.has_binary) {
        out->size = start;
        printer.uses_base64 = true;
        is_valid = put_pass(&printer, object);
    }
    printer.lists_expiries = true;
    return is_valid && (!rdb_object_has_field_ttls(object.data[0]) || put_pass(&printer, object));
}

static void put_siblings(struct buf *out, const struct change *change)
{
    json_begin_array(out, "siblings");
    for (size_t i = 0; i < change->siblings_count; i++) {
        json_begin_object(out, NULL);
        json_put_optional(out, "expiry_ms", (uint64_t)change->siblings[i].expiry_ms, 0 /* none */);
        json_put_binary(out, "value", change->siblings[i].value);
        json_end_object(out);
    }
    json_end_array(out);
}

static void put_state(struct buf *out, const struct change *change)
{
    json_put_optional(out, "expiry_ms", (uint64_t)change->expiry_ms, 0 /* none */);
    size_t start = out->size;

    if (change->error != NULL || !put_value(out, change->value)) {
        out->size = start;
        json_put_text(out, "type", change->type);
        json_put_text(out, "error",
                      change->error != NULL ? change->error : "the value is malformed");
    }
    if (change->siblings_count > 0) {
        put_siblings(out, change);
    }
}

void line_put(struct buf *out, const struct change *change)
{
    static const char *const EVENTS[] = {
        [CHANGE_SET] = "set",           [CHANGE_DELETE] = "del",          [CHANGE_RESET] = "reset",
        [CHANGE_COMPLETE] = "complete", [CHANGE_FUNCTIONS] = "functions",
    };

    json_begin_object(out, NULL);
    json_put_text(out, "event", EVENTS[change->kind]);
    if (change->kind != CHANGE_FUNCTIONS) {
        json_put_optional(out, "db", (uint64_t)change->database, (uint64_t)CHANGE_ALL_DATABASES);
    }
    if (change->kind == CHANGE_SET || change->kind == CHANGE_DELETE) {
        json_put_binary(out, "key", change->key);
    } else if (change->kind != CHANGE_FUNCTIONS) {
        json_put_u64(out, "first_slot", change->first_slot);
        json_put_u64(out, "last_slot", change->last_slot);
    }
    if (change->kind == CHANGE_SET) {
        put_state(out, change);
    } else if (change->kind == CHANGE_RESET) {
        json_put_text(out, "reason", change->reason);
    }
    json_end_object(out);
    buf_put_u8(out, '\n');
}
