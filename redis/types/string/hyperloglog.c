#include "redis/types/string/hyperloglog.h"

#include "redis/types/string/sketch.h"
#include "redis/types/string_value.h"

enum {
    SKETCH_WORK = 256, /* The units of data_charge for one pass over the registers. */
    RUN_TEXT_MAX = 8,  /* The longest text of a run in PFDEBUG DECODE is "Z:16384 ". */
    TOO_LONG = 4 * SKETCH_REGISTERS, /* No valid sketch has this many bytes. */
};

/* A key and its decoded value. */
struct hyperloglog {
    struct data_key key;
    struct sketch sketch;
};

static struct hyperloglog *hyperloglog_new(struct data_call *call)
{
    return arena_alloc(data_arena(call), sizeof(struct hyperloglog));
}

/* Read a key and decode its header. A missing key gives an empty sketch. Return false after
 * replying with an error. */
static bool read_header(struct data_call *call, struct bytes name, unsigned access,
                        struct hyperloglog *out)
{
    struct string_value string;

    if (!string_value_open(call, name, access, &string)) {
        return false;
    }
    if (call->command->apply == apply_pfmerge) {
        data_refuse_siblings(call, &string.key);
    }
    out->key = string.key;
    out->key.value.type = VALUE_STRING;
    out->key.value.bytes = string_value_bytes(&string, TOO_LONG);
    data_charge(call, SKETCH_WORK);
    if (!out->key.found) {
        sketch_init(&out->sketch);
    } else if (!sketch_decode_header(&out->sketch, out->key.value.bytes)) {
        reply_error(call->reply, "WRONGTYPE Key is not a valid HyperLogLog string value.");
        return false;
    }
    return true;
}

/* Decode the registers after read_header. Return false after replying with an error. */
static bool read_registers(struct data_call *call, struct hyperloglog *out)
{
    if (out->key.found && !sketch_decode_registers(&out->sketch, out->key.value.bytes)) {
        reply_error(call->reply, "INVALIDOBJ Corrupted HLL object detected");
        return false;
    }
    return true;
}

static bool read_all(struct data_call *call, struct bytes name, unsigned access,
                     struct hyperloglog *out)
{
    return read_header(call, name, access, out) && read_registers(call, out);
}

/* Write the sketch. The key keeps its TTL. */
static void write_back(struct data_call *call, struct hyperloglog *value)
{
    value->key.value.bytes = sketch_encode(&value->sketch, data_arena(call));
    data_put(call, &value->key);
}

/* Return the first key, merged with all others. Return NULL after replying with an error. */
static struct hyperloglog *read_union(struct data_call *call)
{
    struct hyperloglog *result = hyperloglog_new(call), *other = hyperloglog_new(call);

    if (!read_all(call, call->argv[1], DATA_LOOKUP, result)) {
        return NULL;
    }
    for (uint32_t i = 2; i < call->argc; i++) {
        if (!read_all(call, call->argv[i], DATA_LOOKUP, other)) {
            return NULL;
        }
        sketch_merge(&result->sketch, &other->sketch);
    }
    return result;
}

void apply_pfadd(struct data_call *call)
{
    struct hyperloglog *value = hyperloglog_new(call);

    if (!read_all(call, call->argv[1], 0, value)) {
        return;
    }
    bool changed = !value->key.found;
    for (uint32_t i = 2; i < call->argc; i++) {
        changed |= sketch_add(&value->sketch, call->argv[i]);
        data_charge(call, 1);
    }
    if (changed) {
        write_back(call, value);
        data_notify(call, NOTIFY_STRING, "pfadd", &value->key);
    }
    reply_integer(call->reply, changed);
}

static void count_one(struct data_call *call)
{
    struct hyperloglog *value = hyperloglog_new(call);

    if (!read_header(call, call->argv[1], DATA_LOOKUP, value)) {
        return;
    }
    if (value->key.found && value->sketch.is_stale) {
        if (!read_registers(call, value)) {
            return;
        }
        value->sketch.estimate = sketch_estimate(&value->sketch);
        value->sketch.is_stale = false;
        write_back(call, value);
    }
    reply_integer(call->reply, (int64_t)value->sketch.estimate);
}

void apply_pfcount(struct data_call *call)
{
    if (call->argc == 2) {
        count_one(call);
        return;
    }
    const struct hyperloglog *all = read_union(call);
    if (all != NULL) {
        reply_integer(call->reply, (int64_t)sketch_estimate(&all->sketch));
    }
}

void apply_pfmerge(struct data_call *call)
{
    struct hyperloglog *all = read_union(call);

    if (all != NULL) {
        all->sketch.is_stale = true;
        write_back(call, all);
        data_notify(call, NOTIFY_STRING, "pfadd", &all->key);
        reply_ok(call->reply);
    }
}

/* ---- PFDEBUG and PFSELFTEST ---- */

/* Reply with the runs of a sparse string, even if they are too few or too many. */
static void reply_runs(struct data_call *call, struct bytes string)
{
    struct buf text = arena_buf(data_arena(call), string.size * RUN_TEXT_MAX);
    struct reader in = reader_of(string);

    reader_bytes(&in, SKETCH_HEADER_SIZE);
    while (reader_left(&in) > 0) {
        struct sketch_run run = sketch_read_run(&in);
        const char *space = text.size > 0 ? " " : "";
        if (run.value > 0) {
            buf_printf(&text, "%sv:%u,%u", space, run.value, run.count);
        } else {
            buf_printf(&text, "%s%c:%u", space, run.is_long ? 'Z' : 'z', run.count);
        }
        data_charge(call, 1);
    }
    reply_bulk(call->reply, buf_bytes(&text));
}

/* Run PFDEBUG TODENSE, or GETREG if `show_registers` is set. */
static void make_dense(struct data_call *call, struct hyperloglog *value, bool show_registers)
{
    bool was_sparse = !value->sketch.is_dense;

    if (!read_registers(call, value)) {
        return;
    }
    if (was_sparse) {
        value->sketch.is_dense = true;
        write_back(call, value);
    }
    if (!show_registers) {
        reply_integer(call->reply, was_sparse);
        return;
    }
    reply_array(call->reply, SKETCH_REGISTERS);
    for (size_t i = 0; i < SKETCH_REGISTERS; i++) {
        reply_integer(call->reply, value->sketch.registers[i]);
    }
}

void apply_pfdebug(struct data_call *call)
{
    struct hyperloglog *value = hyperloglog_new(call);
    struct bytes name = call->argv[1];

    if (!read_header(call, call->argv[2], 0, value)) {
        return;
    }
    if (!value->key.found) {
        reply_error(call->reply, "ERR The specified key does not exist");
    } else if (bytes_match_option(name, "ENCODING")) {
        reply_simple(call->reply, value->sketch.is_dense ? "dense" : "sparse");
    } else if (bytes_match_option(name, "GETREG") || bytes_match_option(name, "TODENSE")) {
        make_dense(call, value, bytes_match_option(name, "GETREG"));
    } else if (!bytes_match_option(name, "DECODE")) {
        reply_error_with_argument(call->reply, "ERR Unknown PFDEBUG subcommand '", name, "'");
    } else if (value->sketch.is_dense) {
        reply_error(call->reply, "ERR HLL encoding is not sparse");
    } else {
        reply_runs(call, value->key.value.bytes);
    }
}

/* Return the failure of a sketch with `count` elements, or NULL. `copy` is overwritten. */
static const char *check_sketch(const struct sketch *sketch, uint64_t count, struct sketch *copy,
                                struct arena *arena)
{
    struct bytes string = sketch_encode(sketch, arena);
    uint64_t estimate = sketch_estimate(sketch);
    uint64_t error = MAX(estimate, count) - MIN(estimate, count);

    if (!sketch_decode_header(copy, string) || !sketch_decode_registers(copy, string) ||
        memcmp(copy->registers, sketch->registers, SKETCH_REGISTERS) != 0) {
        return "TESTFAILED the encoding does not preserve the registers";
    }
    return error > count / 20 ? "TESTFAILED an estimate is wrong by more than 5%" : NULL;
}

void apply_pfselftest(struct data_call *call)
{
    enum { ELEMENTS = 100000 };
    struct sketch *sketches = ARENA_ARRAY(data_arena(call), struct sketch, 2);
    const char *failure = NULL;

    sketch_init(&sketches[0]);
    for (uint64_t count = 1, checkpoint = 1; count <= ELEMENTS && failure == NULL; count++) {
        sketch_add(&sketches[0], (struct bytes){(const uint8_t *)&count, sizeof(count)});
        if (count == checkpoint) {
            failure = check_sketch(&sketches[0], count, &sketches[1], data_arena(call));
            checkpoint *= 10;
        }
        data_charge(call, 1);
    }
    if (failure != NULL) {
        reply_error(call->reply, failure);
    } else {
        reply_ok(call->reply);
    }
}
