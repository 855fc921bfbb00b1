#include "redis/script/lib_json.h"

#include "base/hex.h"
#include "redis/script/intern.h"
#include "redis/script/vm.h"

#include <ctype.h>
#include <lauxlib.h>
#include <limits.h>
#include <lua.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

enum { RUN_SIZE_MAX = 4096 }; /* Bytes of text between two charges. */

/* The characters that have a short escape sequence, and the letter of each. */
static const char ESCAPED[] = "\"\\/\b\f\n\r\t", ESCAPE_LETTERS[] = "\"\\/bfnrt";

/* ---- Settings. Upvalue 1 of each function is the array of their values. ---- */

enum setting {
    SPARSE_CONVERT,
    SPARSE_RATIO,
    SPARSE_SAFE,
    ENCODE_DEPTH_MAX,
    DECODE_DEPTH_MAX,
    PRECISION,
    KEEP_BUFFER, /* Has no effect. */
    ENCODE_INVALID,
    DECODE_INVALID,
    SETTINGS_COUNT,
};

enum choice { CHOICE_OFF, CHOICE_ON, CHOICE_NULL };

static const struct {
    const char *function; /* NULL for a further argument of the preceding function. */
    int initial, min, max;
    bool is_choice;
} SETTINGS[SETTINGS_COUNT] = {
    [SPARSE_CONVERT] = {"encode_sparse_array", CHOICE_OFF, CHOICE_OFF, CHOICE_ON, true},
    [SPARSE_RATIO] = {NULL, 2, 0, INT_MAX, false},
    [SPARSE_SAFE] = {NULL, 10, 0, INT_MAX, false},
    [ENCODE_DEPTH_MAX] = {"encode_max_depth", 1000, 1, INT_MAX, false},
    [DECODE_DEPTH_MAX] = {"decode_max_depth", 1000, 1, INT_MAX, false},
    [PRECISION] = {"encode_number_precision", 14, 1, 14, false},
    [KEEP_BUFFER] = {"encode_keep_buffer", CHOICE_ON, CHOICE_OFF, CHOICE_ON, true},
    [ENCODE_INVALID] = {"encode_invalid_numbers", CHOICE_OFF, CHOICE_OFF, CHOICE_NULL, true},
    [DECODE_INVALID] = {"decode_invalid_numbers", CHOICE_ON, CHOICE_OFF, CHOICE_ON, true},
};

static int *settings_of(lua_State *lua)
{
    return lua_touserdata(lua, lua_upvalueindex(1));
}

static int check_setting(lua_State *lua, int argument, int setting)
{
    int min = SETTINGS[setting].min, max = SETTINGS[setting].max;

    if (SETTINGS[setting].is_choice) {
        const char *const names[] = {"off", "on", max == CHOICE_NULL ? "null" : NULL, NULL};
        return lua_isboolean(lua, argument) ? lua_toboolean(lua, argument)
                                            : luaL_checkoption(lua, argument, NULL, names);
    }
    lua_Integer value = luaL_checkinteger(lua, argument);
    if (value < min || value > max) {
        luaL_argerror(lua, 1, lua_pushfstring(lua, "expected integer between %d and %d", min, max));
    }
    return (int)value;
}

/* Change the settings from upvalue 2 on for which there is an argument, and return them all. */
static int json_configure(lua_State *lua)
{
    int first = (int)lua_tointeger(lua, lua_upvalueindex(2)), count = 1;
    int *values = settings_of(lua) + first;

    while (first + count < SETTINGS_COUNT && SETTINGS[first + count].function == NULL) {
        count++;
    }
    luaL_argcheck(lua, lua_gettop(lua) <= count, count + 1, "found too many arguments");
    lua_settop(lua, count);
    for (int i = 0; i < count; i++) {
        if (!lua_isnil(lua, i + 1)) {
            vm_taint(lua);
            values[i] = check_setting(lua, i + 1, first + i);
        }
        if (!SETTINGS[first + i].is_choice) {
            lua_pushinteger(lua, values[i]);
        } else if (values[i] == CHOICE_NULL) {
            lua_pushliteral(lua, "null");
        } else {
            lua_pushboolean(lua, values[i]);
        }
    }
    return count;
}

/* ---- Encoding, into the scratch buffer ---- */

static void put(lua_State *lua, const void *data, size_t size)
{
    memcpy(vm_scratch_reserve(lua, size), data, size);
}

static void put_text(lua_State *lua, const char *text)
{
    put(lua, text, strlen(text));
}

static void refuse(lua_State *lua, int index, const char *reason)
{
    luaL_error(lua, "Cannot serialise %s: %s", luaL_typename(lua, index), reason);
}

static bool needs_escape(uint8_t c)
{
    return c < ' ' || c == '"' || c == '\\' || c == '/' || c == 0x7f;
}

static void put_escape(lua_State *lua, uint8_t c)
{
    const char *known = memchr(ESCAPED, c, sizeof(ESCAPED) - 1);

    if (known != NULL) {
        put(lua, (const char[]){'\\', ESCAPE_LETTERS[known - ESCAPED]}, 2);
    } else {
        char escape[sizeof("\\u0000")] = "\\u00";
        hex_encode(&c, 1, escape + strlen(escape));
        put(lua, escape, sizeof(escape) - 1);
    }
}

static void encode_string(lua_State *lua, struct bytes text)
{
    put_text(lua, "\"");
    for (size_t at = 0; at < text.size;) {
        size_t start = at, end = MIN(text.size, at + RUN_SIZE_MAX);
        while (at < end && !needs_escape(text.data[at])) {
            at++;
        }
        put(lua, text.data + start, at - start);
        if (at < end) {
            put_escape(lua, text.data[at++]);
        }
    }
    put_text(lua, "\"");
}

static void encode_number(lua_State *lua, int index)
{
    const int *settings = settings_of(lua);
    lua_Number number = lua_tonumber(lua, index);
    char digits[32];

    if (!isfinite(number) && settings[ENCODE_INVALID] == CHOICE_OFF) {
        refuse(lua, index, "must not be NaN or Inf");
    } else if (!isfinite(number) && settings[ENCODE_INVALID] == CHOICE_NULL) {
        put_text(lua, "null");
    } else if (isnan(number)) {
        put_text(lua, "nan");
    } else {
        vm_charge(lua, 16);
        snprintf(digits, sizeof(digits), "%.*g", MIN(settings[PRECISION], 14), number);
        put_text(lua, digits);
    }
}

/* Return the largest key of a table that is written as an array, or 0 for an object. */
static int array_length(lua_State *lua, int table)
{
    const int *settings = settings_of(lua);
    int64_t count = 0, length = 0;

    for (lua_pushnil(lua); lua_next(lua, table); lua_pop(lua, 1)) {
        lua_Number key = lua_type(lua, -2) == LUA_TNUMBER ? lua_tonumber(lua, -2) : 0;
        if (key < 1 || key > INT_MAX || key != floor(key)) {
            lua_pop(lua, 2);
            return 0;
        }
        vm_charge(lua, 4);
        length = MAX(length, (int64_t)key);
        count++;
    }
    bool is_sparse = settings[SPARSE_RATIO] > 0 && length > count * settings[SPARSE_RATIO] &&
                     length > settings[SPARSE_SAFE];
    if (is_sparse && settings[SPARSE_CONVERT] == CHOICE_OFF) {
        refuse(lua, table, "excessively sparse array");
    }
    return is_sparse ? 0 : (int)length;
}

static void encode(lua_State *lua, int depth);

static void encode_object(lua_State *lua, int table, int depth)
{
    const char *separator = "";

    put_text(lua, "{");
    for (lua_pushnil(lua); lua_next(lua, table); separator = ",") {
        put_text(lua, separator);
        if (lua_type(lua, -2) == LUA_TSTRING) {
            encode_string(lua, vm_check_bytes(lua, -2));
        } else if (lua_type(lua, -2) == LUA_TNUMBER) {
            put_text(lua, "\"");
            encode_number(lua, -2);
            put_text(lua, "\"");
        } else {
            refuse(lua, -2, "table key must be a number or string");
        }
        put_text(lua, ":");
        encode(lua, depth);
    }
    put_text(lua, "}");
}

static void encode_table(lua_State *lua, int table, int depth)
{
    if (depth > settings_of(lua)[ENCODE_DEPTH_MAX] || !lua_checkstack(lua, 3)) {
        luaL_error(lua, "Cannot serialise, excessive nesting (%d)", depth);
    }
    int length = array_length(lua, table);
    if (length == 0) {
        encode_object(lua, table, depth);
        return;
    }
    for (int i = 0; i < length; i++) {
        put_text(lua, i == 0 ? "[" : ",");
        lua_rawgeti(lua, table, i + 1);
        encode(lua, depth);
    }
    put_text(lua, "]");
}

/* Write and pop the value on top of the stack, which is inside `depth` tables. */
static void encode(lua_State *lua, int depth)
{
    int top = lua_gettop(lua), type = lua_type(lua, top);

    vm_charge(lua, 4);
    if (type == LUA_TSTRING) {
        encode_string(lua, vm_check_bytes(lua, top));
    } else if (type == LUA_TNUMBER) {
        encode_number(lua, top);
    } else if (type == LUA_TBOOLEAN) {
        put_text(lua, lua_toboolean(lua, top) ? "true" : "false");
    } else if (type == LUA_TTABLE) {
        encode_table(lua, top, depth + 1);
    } else if (type == LUA_TNIL || type == LUA_TLIGHTUSERDATA) {
        put_text(lua, "null"); /* cjson.null is the only light userdata that scripts have. */
    } else {
        refuse(lua, top, "type not supported");
    }
    lua_pop(lua, 1);
}

static int json_encode(lua_State *lua)
{
    luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
    struct buf *out = vm_scratch(lua);
    encode(lua, 0);
    vm_push_bytes(lua, buf_bytes(out));
    return 1;
}

/* ---- Tokens ---- */

/* The first six kinds are in the order of PUNCTUATION. */
enum token_kind {
    TOKEN_OBJECT_BEGIN,
    TOKEN_OBJECT_END,
    TOKEN_ARRAY_BEGIN,
    TOKEN_ARRAY_END,
    TOKEN_COLON,
    TOKEN_COMMA,
    TOKEN_STRING,
    TOKEN_NUMBER,
    TOKEN_BOOLEAN,
    TOKEN_NULL,
    TOKEN_END,
    TOKEN_ERROR,
};

static const char PUNCTUATION[] = "{}[]:,";

struct decoder {
    lua_State *lua;
    struct bytes text; /* A NUL follows the text, and the first NUL ends the document. */
    size_t at;
    /* NULL, or as large as the text. A string with escapes is decoded to its own offset. */
    uint8_t *unescaped;
    struct intern strings;

    /* The current token. */
    enum token_kind kind;
    size_t start;
    struct bytes string;
    lua_Number number; /* 0 or 1 for a boolean. */
    const char *error;
};

static enum token_kind fail_token(struct decoder *decoder, const char *error)
{
    decoder->start = decoder->at;
    decoder->error = error;
    return TOKEN_ERROR;
}

/* Return the UTF-16 code unit of the sequence \uXXXX at `at`, or -1. */
static int32_t code_unit_at(const uint8_t *at)
{
    int32_t unit = 0;

    if (at[0] != '\\' || at[1] != 'u') {
        return -1;
    }
    for (size_t i = 2; i < 6; i++) {
        if (!isxdigit(at[i])) {
            return -1;
        }
        unit = 16 * unit + (isdigit(at[i]) ? at[i] - '0' : tolower(at[i]) - 'a' + 10);
    }
    return unit;
}

/* Consume an escape sequence and write its UTF-8 to `to`. Return the size, or 0 if it is invalid.
 */
static size_t read_escape(struct decoder *decoder, uint8_t *to)
{
    const uint8_t *at = decoder->text.data + decoder->at;
    const char *known = memchr(ESCAPE_LETTERS, at[1], sizeof(ESCAPE_LETTERS) - 1);

    if (known != NULL) {
        to[0] = (uint8_t)ESCAPED[known - ESCAPE_LETTERS];
        decoder->at += 2;
        return 1;
    }
    int32_t code = code_unit_at(at);
    if (code >= 0xd800 && code < 0xe000) {
        int32_t low = code < 0xdc00 ? code_unit_at(at + 6) : -1;
        code = low >= 0xdc00 && low < 0xe000 ? 0x10000 + (code - 0xd800) * 1024 + low - 0xdc00 : -1;
    }
    if (code < 0) {
        return 0;
    }
    size_t size = code < 0x80 ? 1 : code < 0x800 ? 2 : code < 0x10000 ? 3 : 4;
    for (size_t i = size - 1; i > 0; i--, code >>= 6) {
        to[i] = (uint8_t)(0x80 | (code & 0x3f));
    }
    to[0] = (uint8_t)(size == 1 ? code : 0xff00 >> size | code);
    decoder->at += size == 4 ? 12 : 6;
    return size;
}

/* Consume the bytes up to the next quote, backslash or NUL, and return them. */
static struct bytes read_run(struct decoder *decoder)
{
    const uint8_t *run = decoder->text.data + decoder->at;
    size_t size = 0;

    for (; run[size] != '"' && run[size] != '\\' && run[size] != '\0'; size++) {
        if (size % RUN_SIZE_MAX == RUN_SIZE_MAX - 1) {
            vm_charge(decoder->lua, RUN_SIZE_MAX / 16);
        }
    }
    vm_charge(decoder->lua, 2 + size % RUN_SIZE_MAX / 16);
    decoder->at += size;
    return (struct bytes){run, size};
}

static enum token_kind read_string(struct decoder *decoder)
{
    const uint8_t *text = decoder->text.data;
    size_t start = ++decoder->at;

    decoder->string = read_run(decoder);
    if (text[decoder->at] == '\\') {
        if (decoder->unescaped == NULL) {
            vm_scratch(decoder->lua);
            decoder->unescaped = vm_scratch_reserve(decoder->lua, decoder->text.size);
        }
        decoder->string.data =
            memcpy(decoder->unescaped + start, decoder->string.data, decoder->string.size);
    }
    while (text[decoder->at] == '\\') {
        uint8_t *to = decoder->unescaped + start + decoder->string.size;
        size_t size = read_escape(decoder, to);
        if (size == 0) {
            return fail_token(decoder, text[decoder->at + 1] == 'u' ? "invalid unicode escape code"
                                                                    : "invalid escape code");
        }
        struct bytes run = read_run(decoder);
        memcpy(to + size, run.data, run.size);
        decoder->string.size += size + run.size;
    }
    if (text[decoder->at] == '\0') {
        return fail_token(decoder, "unexpected end of string");
    }
    decoder->at++;
    return TOKEN_STRING;
}

/* Return true for the numbers that only the setting decode_invalid_numbers allows. */
static bool is_nonstandard_number(const char *text)
{
    const char *digits = text + (text[0] == '-');

    if (digits[0] == '0') {
        return digits[1] == 'x' || digits[1] == 'X' || isdigit((uint8_t)digits[1]);
    }
    return text[0] == '+' || (!isdigit((uint8_t)digits[0]) && (strncasecmp(digits, "inf", 3) == 0 ||
                                                               strncasecmp(digits, "nan", 3) == 0));
}

static enum token_kind read_number(struct decoder *decoder)
{
    const char *text = (const char *)decoder->text.data + decoder->at;
    bool is_plain = text[0] == '-' || isdigit((uint8_t)text[0]);
    bool is_nonstandard = is_nonstandard_number(text);
    char *end;

    if (is_nonstandard ? settings_of(decoder->lua)[DECODE_INVALID] == CHOICE_OFF : !is_plain) {
        return fail_token(decoder, is_plain ? "invalid number" : "invalid token");
    }
    decoder->number = strtod(text, &end);
    decoder->at += (size_t)(end - text);
    vm_charge(decoder->lua, 8 + (size_t)(end - text) / 16);
    return end == text ? fail_token(decoder, "invalid number") : TOKEN_NUMBER;
}

static bool take_word(struct decoder *decoder, const char *word)
{
    const char *text = (const char *)decoder->text.data + decoder->at;
    bool found = text[0] == word[0] && strncmp(text, word, strlen(word)) == 0;

    decoder->at += found ? strlen(word) : 0;
    return found;
}

static enum token_kind read_token(struct decoder *decoder)
{
    uint8_t c;

    while ((c = decoder->text.data[decoder->at]) == ' ' || c == '\n' || c == '\t' || c == '\r') {
        if (++decoder->at % RUN_SIZE_MAX == 0) {
            vm_charge(decoder->lua, RUN_SIZE_MAX / 16);
        }
    }
    vm_charge(decoder->lua, 2);
    decoder->start = decoder->at;
    const char *punctuation = memchr(PUNCTUATION, c, sizeof(PUNCTUATION) - 1);
    if (punctuation != NULL) {
        decoder->at++;
        return (enum token_kind)(punctuation - PUNCTUATION);
    }
    if (c == '"' || c == '\0') {
        return c == '"' ? read_string(decoder) : TOKEN_END;
    }
    if (take_word(decoder, "true") || take_word(decoder, "false")) {
        decoder->number = c == 't';
        return TOKEN_BOOLEAN;
    }
    return take_word(decoder, "null") ? TOKEN_NULL : read_number(decoder);
}

static enum token_kind advance(struct decoder *decoder)
{
    return decoder->kind = read_token(decoder);
}

/* Raise an error about the current token unless `is_expected`. */
static void expect(const struct decoder *decoder, bool is_expected, const char *what)
{
    static const char *const NAMES[] = {"T_OBJ_BEGIN", "T_OBJ_END", "T_ARR_BEGIN", "T_ARR_END",
                                        "T_COLON",     "T_COMMA",   "T_STRING",    "T_NUMBER",
                                        "T_BOOLEAN",   "T_NULL",    "T_END"};

    if (!is_expected) {
        luaL_error(decoder->lua, "Expected %s but found %s at character %d", what,
                   decoder->kind == TOKEN_ERROR ? decoder->error : NAMES[decoder->kind],
                   (int)decoder->start + 1);
    }
}

/* ---- Decoding ---- */

static void decode(struct decoder *decoder, int depth);

static void decode_table(struct decoder *decoder, int depth)
{
    lua_State *lua = decoder->lua;
    bool is_object = decoder->kind == TOKEN_OBJECT_BEGIN;
    enum token_kind end = is_object ? TOKEN_OBJECT_END : TOKEN_ARRAY_END;

    if (depth > settings_of(lua)[DECODE_DEPTH_MAX] || !lua_checkstack(lua, 3)) {
        luaL_error(lua, "Found too many nested data structures (%d) at character %d", depth,
                   (int)decoder->at);
    }
    lua_newtable(lua);
    if (advance(decoder) == end) {
        return;
    }
    for (int index = 1;; index++, advance(decoder)) {
        if (is_object) {
            expect(decoder, decoder->kind == TOKEN_STRING, "object key string");
            decode(decoder, depth);
            expect(decoder, advance(decoder) == TOKEN_COLON, "colon");
            advance(decoder);
            decode(decoder, depth);
            lua_rawset(lua, -3);
        } else {
            decode(decoder, depth);
            lua_rawseti(lua, -2, index);
        }
        if (advance(decoder) == end) {
            return;
        }
        expect(decoder, decoder->kind == TOKEN_COMMA,
               is_object ? "comma or object end" : "comma or array end");
    }
}

/* Push the value that starts with the current token, and is inside `depth` tables. */
static void decode(struct decoder *decoder, int depth)
{
    enum token_kind kind = decoder->kind;

    if (kind == TOKEN_STRING) {
        intern_push(&decoder->strings, decoder->string);
    } else if (kind == TOKEN_NUMBER) {
        lua_pushnumber(decoder->lua, decoder->number);
    } else if (kind == TOKEN_BOOLEAN) {
        lua_pushboolean(decoder->lua, decoder->number != 0);
    } else if (kind == TOKEN_NULL) {
        lua_pushlightuserdata(decoder->lua, NULL);
    } else {
        expect(decoder, kind == TOKEN_OBJECT_BEGIN || kind == TOKEN_ARRAY_BEGIN, "value");
        decode_table(decoder, depth + 1);
    }
}

static void scan_strings(struct intern *strings, void *input)
{
    struct decoder *decoder = input;
    struct bytes text = decoder->text;
    const uint8_t *quote;

    while ((quote = memchr(text.data + decoder->at, '"', text.size - decoder->at)) != NULL) {
        decoder->at = (size_t)(quote - text.data);
        if (read_string(decoder) != TOKEN_STRING) {
            break;
        }
        intern_note(strings, decoder->string);
    }
    decoder->at = 0;
}

static int json_decode(lua_State *lua)
{
    luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
    struct decoder decoder = {.lua = lua, .text = vm_check_bytes(lua, 1)};

    if (decoder.text.size >= 2 && memchr(decoder.text.data, '\0', 2) != NULL) {
        return luaL_error(lua, "JSON parser does not support UTF-16 or UTF-32");
    }
    intern_prepare(&decoder.strings, lua, decoder.text.size, scan_strings, &decoder);
    advance(&decoder);
    decode(&decoder, 0);
    expect(&decoder, advance(&decoder) == TOKEN_END, "the end");
    return 1;
}

/* The table of the library and the values of the settings are on top of the stack. */
static void set_function(lua_State *lua, const char *name, lua_CFunction function, int setting)
{
    lua_pushvalue(lua, -1);
    lua_pushinteger(lua, setting);
    lua_pushcclosure(lua, function, 2);
    lua_setfield(lua, -3, name);
}

/* Return another instance of the library, with its own settings. */
static int json_new(lua_State *lua)
{
    lib_json_open(lua);
    return 1;
}

void lib_json_open(lua_State *lua)
{
    lua_newtable(lua);
    int *settings = lua_newuserdata(lua, SETTINGS_COUNT * sizeof(*settings));
    set_function(lua, "encode", json_encode, 0);
    set_function(lua, "decode", json_decode, 0);
    set_function(lua, "new", json_new, 0);
    for (int i = 0; i < SETTINGS_COUNT; i++) {
        settings[i] = SETTINGS[i].initial;
        if (SETTINGS[i].function != NULL) {
            set_function(lua, SETTINGS[i].function, json_configure, i);
        }
    }
    lua_pop(lua, 1);
    lua_pushlightuserdata(lua, NULL);
    lua_setfield(lua, -2, "null");
    lua_pushliteral(lua, "cjson");
    lua_setfield(lua, -2, "_NAME");
    lua_pushliteral(lua, "2.1.0");
    lua_setfield(lua, -2, "_VERSION");
}
