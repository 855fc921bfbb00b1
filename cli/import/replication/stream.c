/* cli/import/replication/stream.c - decodes the replication stream of a Redis server. */
#include "cli/import/replication/stream.h"

#include "config/options.h"
#include "redis/command/table.h"
#include "redis/rdb/payload.h"

void replication_stream_init(struct replication_stream *stream, uint64_t offset, uint64_t database)
{
    *stream = (struct replication_stream){.offset = offset, .database = database};
    command_index_init(&stream->index, &COMMAND_TABLE);
    resp_args_init(&stream->args);
}

void replication_stream_release(struct replication_stream *stream)
{
    resp_args_release(&stream->args);
}

/* Remove `count` arguments from index `at` on, and return the new number of arguments. */
static uint32_t remove_arguments(struct bytes *argv, uint32_t argc, uint32_t at, uint32_t count)
{
    memmove(argv + at, argv + at + count, (argc - at - count) * sizeof(*argv));
    return argc - count;
}

/* Redis replicates an approximate trim as an exact one, but keeps its LIMIT, which only a replica
 * accepts. Remove it, and the options IDMP and IDMPAUTO of Redis 8.6, from XADD or XTRIM. Return
 * the new number of arguments, or 0 if the command has added nothing: Redis also replicates the
 * duplicate of an idempotent XADD, which alone keeps the ID `*`. */
static uint32_t remove_trim_options(struct bytes *argv, uint32_t argc)
{
    bool is_idempotent = false;

    for (uint32_t i = 2; i < argc;) {
        if (i + 1 < argc && bytes_equal_nocase(argv[i], "LIMIT")) {
            argc = remove_arguments(argv, argc, i, 2);
        } else if (i + 2 < argc && command_has_word("idmp idmpauto", argv[i])) {
            is_idempotent = true;
            argc = remove_arguments(argv, argc, i, bytes_equal_nocase(argv[i], "IDMP") ? 3 : 2);
        } else if (i + 1 < argc && command_has_word("maxlen minid", argv[i])) {
            i += command_has_word("= ~", argv[i + 1]) ? 3 : 2;
        } else if (command_has_word("nomkstream keepref delref acked", argv[i])) {
            i++;
        } else {
            return is_idempotent && bytes_equal(argv[i], BYTES_LITERAL("*")) ? 0 : argc;
        }
    }
    return argc;
}

/* Since Redis 8.4, the options of a command on hash fields may follow the fields, and they are
 * replicated there. Move them in front of the word FIELDS. */
static void move_field_options(struct bytes *argv, uint32_t argc)
{
    uint32_t at = 2, width = bytes_equal_nocase(argv[0], "HSETEX") ? 2 : 1;
    int64_t count;

    while (at + 1 < argc && !bytes_equal_nocase(argv[at], "FIELDS")) {
        at++;
    }
    if (at + 1 >= argc || !bytes_to_i64(argv[at + 1], &count) || count < 0 || count > argc) {
        return;
    }
    for (uint64_t end = at + 2 + (uint64_t)count * width; end < argc; end++, at++) {
        const struct bytes option = argv[end];
        memmove(argv + at + 1, argv + at, (end - at) * sizeof(*argv));
        argv[at] = option;
    }
}

/* Redis 8.10 replicates HIMPORT SET as a RESTORE whose checksum is 0. Return a valid payload. */
static struct bytes with_checksum(struct bytes payload, struct arena *arena)
{
    enum { FOOTER_SIZE = 10, CHECKSUM_SIZE = 8 };

    if (payload.size < FOOTER_SIZE || be64_at(payload.data + payload.size - CHECKSUM_SIZE) != 0) {
        return payload;
    }
    struct buf out = arena_buf(arena, payload.size);
    buf_put(&out, payload.data, payload.size - FOOTER_SIZE);
    rdb_payload_seal(&out, 0);
    return buf_bytes(&out);
}

/* A SET is replicated only if its comparison with the old value has succeeded. Remove that
 * comparison, and return the new number of arguments. */
static uint32_t remove_comparison(struct bytes *argv, uint32_t argc)
{
    for (uint32_t i = 3; i + 1 < argc; i++) {
        if (command_has_word("ifeq ifne ifdeq ifdne", argv[i])) {
            return remove_arguments(argv, argc, i, 2);
        }
    }
    return argc;
}

/* XNACK key group mode IDS count id ... [options] of Redis 8.8 releases pending entries. Return an
 * XCLAIM that gives them to the consumer with an empty name, as in a snapshot (redis/rdb/stream.h),
 * and update `*argc`. The mode SILENT does not lower their number of deliveries. */
static struct bytes *translate_xnack(const struct bytes *argv, uint32_t *argc, struct arena *arena)
{
    const struct bytes options[] = {BYTES_LITERAL("TIME"), BYTES_LITERAL("0"),
                                    BYTES_LITERAL("JUSTID"), BYTES_LITERAL("RETRYCOUNT"),
                                    BYTES_LITERAL("9223372036854775807")};
    uint32_t options_count = bytes_equal_nocase(argv[3], "FATAL") ? 5 : 3, ids_end = 6;
    struct bytes *claim = ARENA_ARRAY(arena, struct bytes, *argc + options_count);

    while (ids_end < *argc && !command_has_word("retrycount force", argv[ids_end])) {
        ids_end++;
    }
    claim[0] = BYTES_LITERAL("XCLAIM");
    claim[1] = argv[1];
    claim[2] = argv[2];
    claim[3] = BYTES_LITERAL("");
    claim[4] = BYTES_LITERAL("0");
    memcpy(claim + 5, argv + 6, (ids_end - 6) * sizeof(*argv));
    memcpy(claim + ids_end - 1, options, options_count * sizeof(*argv));
    memcpy(claim + ids_end - 1 + options_count, argv + ids_end, (*argc - ids_end) * sizeof(*argv));
    *argc += options_count - 1;
    return claim;
}

/* Return a copy of a command in a form that Ringfort accepts, and update `*argc`. That becomes 0 if
 * the command has no effect. */
static struct bytes *translate(const struct bytes *original, uint32_t *argc, struct arena *arena)
{
    if (*argc > 6 && bytes_equal_nocase(original[0], "XNACK")) {
        return translate_xnack(original, argc, arena);
    }
    struct bytes *argv = arena_copy(arena, original, *argc * sizeof(*original));
    if (command_has_word("xadd xtrim", argv[0])) {
        *argc = remove_trim_options(argv, *argc);
    } else if (bytes_equal_nocase(argv[0], "SET")) {
        *argc = remove_comparison(argv, *argc);
    } else if (command_has_word("hsetex hpexpireat", argv[0])) {
        move_field_options(argv, *argc);
    } else if (*argc > 3 && bytes_equal_nocase(argv[0], "RESTORE")) {
        argv[3] = with_checksum(argv[3], arena);
    }
    return argv;
}

/* Return the database into which MOVE or COPY writes, or -1 if the command names none. */
static int64_t destination_database(const struct replicated *write)
{
    uint32_t index = strcmp(write->command->name, "move") == 0 ? 2 : 0;
    int64_t database;

    for (uint32_t i = 3; strcmp(write->command->name, "copy") == 0 && i + 1 < write->argc; i++) {
        if (bytes_equal_nocase(write->argv[i], "DB")) {
            index = i + 1;
        }
    }
    return index != 0 && bytes_to_i64(write->argv[index], &database) ? database : -1;
}

/* Return true for the commands of arrays, vector sets and the common modules. They change only
 * values that Ringfort cannot hold, so the other keys stay right without them. */
static bool is_for_foreign_type(struct bytes name)
{
    const uint8_t *dot = name.size == 0 ? NULL : memchr(name.data, '.', name.size);

    if (dot != NULL) {
        return command_has_word("json bf cf cms topk tdigest ts ft",
                                (struct bytes){name.data, (size_t)(dot - name.data)});
    }
    return command_has_word("arset armset ardel ardelrange arinsert arring arseek "
                            "vadd vrem vsetattr",
                            name);
}

struct replicated replication_stream_classify(const struct replication_stream *stream,
                                              uint64_t database, struct bytes *argv, uint32_t argc)
{
    const struct command *command = command_find_called(&stream->index, argv, argc);
    struct replicated out = {REPLICATED_FATAL,
                             command,
                             database,
                             argv,
                             argc,
                             stream->offset,
                             "the command is not supported, and may have changed any key"};

    /* An atomic move replicates CLUSTER SYNCSLOTS, and CLUSTER FLUSHSLOT or TRIMSLOTS. */
    if (command_has_word("restore-asking cluster trimslots", argv[0])) {
        out.reason = REPLICATED_MOVING_SLOTS;
    } else if (is_for_foreign_type(argv[0])) {
        out.kind = REPLICATED_UNSUPPORTED;
        out.reason = "the command is not supported";
    } else if (command == NULL || !command_arity_fits(command, out.argc) ||
               bytes_equal_nocase(argv[0], "SWAPDB")) {
        out.command = NULL;
    } else if (command_has_word("function script", argv[0])) {
        out.kind = REPLICATED_SCRIPTING;
        out.database = 0;
    } else if (bytes_equal_nocase(argv[0], "FLUSHALL")) {
        out.kind = REPLICATED_FLUSH;
        out.database = 0;
    } else if (database >= OPTIONS_DATABASES_COUNT ||
               destination_database(&out) >= OPTIONS_DATABASES_COUNT) {
        out.kind = REPLICATED_UNSUPPORTED;
        out.reason = "only databases 0 to 15 exist";
    } else if (bytes_equal_nocase(argv[0], "FLUSHDB")) {
        out.kind = REPLICATED_FLUSH;
    } else if (command->apply != NULL && command_accesses_data(command)) {
        out.kind = REPLICATED_WRITE;
    }
    return out;
}

/* The state within one unit. */
struct unit {
    uint64_t database;
    bool is_in_multi;
};

/* Handle the command in `stream->args`. Return false with `stream->error` set. */
static bool add_command(struct replication_stream *stream, struct unit *unit, struct arena *arena,
                        struct buf *out)
{
    const struct bytes *argv = stream->args.items;
    uint32_t argc = stream->args.count;
    int64_t database;

    /* The last two concern the idempotent producers of a stream, which are not imported. */
    if (argc == 0 ||
        command_has_word("ping replconf publish spublish xcfgset xidmprecord", argv[0])) {
        return true;
    }
    if (command_has_word("multi exec", argv[0])) {
        bool is_multi = bytes_equal_nocase(argv[0], "MULTI");
        stream->error = is_multi == unit->is_in_multi ? "MULTI and EXEC do not match" : NULL;
        unit->is_in_multi = is_multi;
    } else if (!bytes_equal_nocase(argv[0], "SELECT")) {
        struct bytes *copy = translate(argv, &argc, arena);
        if (argc > 0) {
            struct replicated command =
                replication_stream_classify(stream, unit->database, copy, argc);
            buf_put(out, &command, sizeof(command));
        }
    } else if (argc == 2 && bytes_to_i64(argv[1], &database) && database >= 0) {
        unit->database = (uint64_t)database;
    } else {
        stream->error = "SELECT has no valid database";
    }
    return stream->error == NULL;
}

enum resp_result replication_stream_next(struct replication_stream *stream, struct bytes input,
                                         struct arena *arena, struct buf *out)
{
    static const struct resp_limits LIMITS = {
        .authenticated = true, .bulk_max = UINT32_MAX, .request_max = UINT32_MAX};
    struct unit unit = {.database = stream->database};
    size_t at = 0, out_size = out->size;
    enum resp_result result;

    do {
        struct resp_parser parser;
        size_t used = 0;
        resp_parser_init(&parser);
        if (at == input.size) {
            result = RESP_MORE;
        } else if (input.data[at] != '*') {
            stream->error = "a command does not begin with '*'";
        } else if ((result = resp_parse(&parser, &LIMITS,
                                        (struct bytes){input.data + at, input.size - at}, arena,
                                        &stream->args, &used)) == RESP_ERROR) {
            stream->error = stream->args.error;
        }
        if (stream->error != NULL ||
            (result == RESP_REQUEST && !add_command(stream, &unit, arena, out))) {
            result = RESP_ERROR;
        }
        at += used;
    } while (result == RESP_REQUEST && unit.is_in_multi);
    if (result == RESP_REQUEST) {
        stream->offset += at;
        stream->database = unit.database;
    } else {
        out->size = out_size;
    }
    return result;
}

struct replicated_key *replicated_keys(const struct replicated *write, struct arena *arena,
                                       uint32_t *count)
{
    ASSERT(write->kind == REPLICATED_WRITE);
    struct command_keys positions = command_keys(write->command, write->argv, write->argc);
    struct replicated_key *keys = ARENA_ARRAY(arena, struct replicated_key, positions.count + 1);
    bool is_move = strcmp(write->command->name, "move") == 0;
    int64_t database = destination_database(write);

    *count = positions.count;
    for (uint32_t i = 0; i < positions.count; i++) {
        keys[i] = (struct replicated_key){(unsigned)write->database,
                                          write->argv[command_key_index(&positions, i)]};
    }
    if (database >= 0) {
        keys[1] = (struct replicated_key){(unsigned)database, keys[is_move ? 0 : 1].name};
        *count = 2;
    }
    return keys;
}
