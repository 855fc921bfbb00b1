#include "redis/script/convert.h"

#include "redis/script/intern.h"
#include "redis/script/vm.h"

#include <lauxlib.h>
#include <lua.h>
#include <stdlib.h>

enum { NESTING_MAX = 1000 };

void convert_push_wrapped(lua_State *lua, const char *field, struct bytes text)
{
    lua_createtable(lua, 0, 1);
    vm_push_bytes(lua, text);
    lua_setfield(lua, -2, field);
}

bool convert_push_field(lua_State *lua, int table, const char *field, int type)
{
    lua_pushstring(lua, field);
    lua_rawget(lua, table);
    if (lua_type(lua, -1) != type) {
        lua_pop(lua, 1);
        return false;
    }
    return true;
}

/* ---- From RESP to Lua ---- */

struct input {
    struct reader reader;
    struct intern strings;
};

/* Read `size` bytes and the line end that follows them. */
static struct bytes read_text(struct reader *in, size_t size)
{
    struct bytes text = reader_bytes(in, size);

    reader_bytes(in, 2);
    ASSERT(!in->failed);
    return text;
}

/* Read the rest of a line, and set `*number` to its value if it is an integer. */
static struct bytes read_line(struct reader *in, int64_t *number)
{
    const uint8_t *end = memchr(in->at, '\r', reader_left(in));

    ASSERT(end != NULL);
    struct bytes line = read_text(in, (size_t)(end - in->at));
    (void)bytes_to_i64(line, number);
    return line;
}

static void scan_reply(struct intern *strings, void *reply)
{
    for (struct reader in = reader_of(*(struct bytes *)reply); reader_left(&in) > 0;) {
        uint8_t type = reader_u8(&in);
        int64_t size = 0;
        read_line(&in, &size);
        bool has_text = (type == '$' || type == '=') && size >= 0;
        intern_note(strings, has_text ? read_text(&in, (size_t)size) : (struct bytes){0});
    }
}

static void push_value(lua_State *lua, struct input *in);

static void push_aggregate(lua_State *lua, struct input *in, uint8_t type, int64_t count)
{
    lua_newtable(lua);
    for (int64_t i = 1; i <= count; i++) {
        if (type == '*') {
            lua_pushinteger(lua, i);
        } else {
            push_value(lua, in);
        }
        if (type == '~') {
            lua_pushboolean(lua, true);
        } else {
            push_value(lua, in);
        }
        lua_rawset(lua, -3);
    }
    if (type != '*') {
        lua_createtable(lua, 0, 1);
        lua_insert(lua, -2);
        lua_setfield(lua, -2, type == '~' ? "set" : "map");
    }
}

static void push_verbatim(lua_State *lua, struct bytes text)
{
    ASSERT(text.size >= 4);
    lua_createtable(lua, 0, 1);
    convert_push_wrapped(lua, "string", (struct bytes){text.data + 4, text.size - 4});
    vm_push_bytes(lua, (struct bytes){text.data, 3});
    lua_setfield(lua, -2, "format");
    lua_setfield(lua, -2, "verbatim_string");
}

static void push_value(lua_State *lua, struct input *in)
{
    uint8_t type = reader_u8(&in->reader);
    int64_t number = 0;
    struct bytes line = read_line(&in->reader, &number);

    luaL_checkstack(lua, 4, "reply is nested too deeply");
    vm_charge(lua, 8);
    if (type == '+' || type == '-' || type == '(') {
        convert_push_wrapped(lua, type == '+' ? "ok" : type == '-' ? "err" : "big_number", line);
    } else if (type == ':') {
        lua_pushnumber(lua, (lua_Number)number);
    } else if (type == '_') {
        lua_pushnil(lua);
    } else if (type == '#') {
        lua_pushboolean(lua, line.data[0] == 't');
    } else if (type == ',') {
        lua_createtable(lua, 0, 1);
        lua_pushnumber(lua, strtod((const char *)line.data, NULL));
        lua_setfield(lua, -2, "double");
    } else if (number < 0) {
        lua_pushboolean(lua, false);
    } else if (type == '$') {
        intern_push(&in->strings, read_text(&in->reader, (size_t)number));
    } else if (type == '=') {
        push_verbatim(lua, read_text(&in->reader, (size_t)number));
    } else {
        ASSERT(type == '*' || type == '%' || type == '~');
        push_aggregate(lua, in, type, number);
    }
}

void convert_to_lua(lua_State *lua, struct bytes reply)
{
    struct input in = {.reader = reader_of(reply)};

    ASSERT(reply.size > 0);
    intern_prepare(&in.strings, lua, reply.size, scan_reply, &reply);
    push_value(lua, &in);
    ASSERT(reader_done(&in.reader));
    lua_remove(lua, -2);
}

/* ---- From Lua to RESP ---- */

struct writer {
    lua_State *lua;
    struct reply *reply;
    uint8_t script_resp;
    unsigned depth;
};

/* Return the string on top of the stack, after checking that the reply has room for it. */
static struct bytes top_string(const struct writer *writer)
{
    struct bytes text = vm_check_bytes(writer->lua, -1);

    vm_check_size(writer->lua, writer->reply->buf->size + text.size);
    vm_charge(writer->lua, text.size / 16);
    return text;
}

/* Append `prefix` and `text` as one line. */
static void write_line(const struct writer *writer, const char *prefix, struct bytes text)
{
    struct buf *out = writer->reply->buf;

    buf_put_bytes(out, bytes_of(prefix));
    uint8_t *to = buf_reserve(out, text.size);
    for (size_t i = 0; i < text.size; i++) {
        vm_charge(writer->lua, 1);
        to[i] = text.data[i] == '\r' || text.data[i] == '\n' ? ' ' : text.data[i];
    }
    buf_put(out, "\r\n", 2);
}

static void write_big_number(const struct writer *writer)
{
    struct bytes digits = top_string(writer);

    if (writer->reply->resp < 3) {
        buf_printf(writer->reply->buf, "$%zu\r\n", digits.size);
    }
    write_line(writer, writer->reply->resp < 3 ? "" : "(", digits);
}

/* Write the table on top of the stack if it has the fields format and string. */
static bool write_verbatim(const struct writer *writer)
{
    int table = lua_gettop(writer->lua);
    struct buf *out = writer->reply->buf;

    if (!convert_push_field(writer->lua, table, "format", LUA_TSTRING) ||
        !convert_push_field(writer->lua, table, "string", LUA_TSTRING)) {
        return false;
    }
    struct bytes text = top_string(writer);
    if (writer->reply->resp < 3) {
        reply_bulk(writer->reply, text);
    } else {
        buf_printf(out, "=%zu\r\n%-3.3s:", text.size + 4, lua_tostring(writer->lua, -2));
        buf_put_bytes(out, text);
        buf_put(out, "\r\n", 2);
    }
    return true;
}

static void write_value(struct writer *writer);

/* Write the table on top of the stack as a map, or its keys as a set. The entries are copied first,
 * because the collector may remove some from a weak table after they have been counted. */
static void write_entries(struct writer *writer, bool is_map)
{
    lua_State *lua = writer->lua;
    int table = lua_gettop(lua), count = 0;

    lua_newtable(lua);
    for (lua_pushnil(lua); lua_next(lua, table); lua_pop(lua, 1)) {
        for (int i = 0; i <= is_map; i++) {
            lua_pushvalue(lua, table + 2 + i);
            lua_rawseti(lua, table + 1, ++count);
        }
        vm_charge(lua, 8);
    }
    if (is_map) {
        reply_map(writer->reply, (size_t)count / 2);
    } else {
        reply_set(writer->reply, (size_t)count);
    }
    for (int i = 1; i <= count; i++) {
        lua_rawgeti(lua, table + 1, i);
        write_value(writer);
    }
}

/* An array ends before its first nil. */
static void write_array(struct writer *writer, int table)
{
    lua_State *lua = writer->lua;
    int count = 0;

    for (lua_rawgeti(lua, table, 1); !lua_isnil(lua, -1); lua_rawgeti(lua, table, count + 1)) {
        lua_pop(lua, 1);
        vm_charge(lua, 2);
        count++;
    }
    reply_array(writer->reply, (size_t)count);
    for (int i = 1; i <= count; i++) {
        lua_rawgeti(lua, table, i);
        write_value(writer);
    }
}

static void write_table(struct writer *writer, int table)
{
    lua_State *lua = writer->lua;

    if (convert_push_field(lua, table, "err", LUA_TSTRING)) {
        write_line(writer, "-", bytes_of((const char *)top_string(writer).data));
    } else if (convert_push_field(lua, table, "ok", LUA_TSTRING)) {
        write_line(writer, "+", bytes_of((const char *)top_string(writer).data));
    } else if (convert_push_field(lua, table, "double", LUA_TNUMBER)) {
        reply_double(writer->reply, lua_tonumber(lua, -1));
    } else if (convert_push_field(lua, table, "big_number", LUA_TSTRING)) {
        write_big_number(writer);
    } else if (convert_push_field(lua, table, "verbatim_string", LUA_TTABLE) &&
               write_verbatim(writer)) {
        return;
    } else if (convert_push_field(lua, table, "map", LUA_TTABLE)) {
        write_entries(writer, true);
    } else if (convert_push_field(lua, table, "set", LUA_TTABLE)) {
        write_entries(writer, false);
    } else {
        write_array(writer, table);
    }
}

/* Write and pop the value on top of the stack. */
static void write_value(struct writer *writer)
{
    lua_State *lua = writer->lua;
    int top = lua_gettop(lua), type = lua_type(lua, top);

    vm_charge(lua, 16);
    vm_check_size(lua, writer->reply->buf->size);
    if (++writer->depth > NESTING_MAX || !lua_checkstack(lua, 8)) {
        reply_error(writer->reply, "ERR reached lua stack limit");
    } else if (type == LUA_TSTRING) {
        reply_bulk(writer->reply, top_string(writer));
    } else if (type == LUA_TNUMBER) {
        lua_Number number = lua_tonumber(lua, top);
        reply_integer(writer->reply,
                      number >= -0x1p63 && number < 0x1p63 ? (int64_t)number : INT64_MIN);
    } else if (type == LUA_TBOOLEAN && (writer->script_resp == 3 || lua_toboolean(lua, top))) {
        if (writer->script_resp == 3) {
            reply_bool(writer->reply, lua_toboolean(lua, top));
        } else {
            reply_integer(writer->reply, 1);
        }
    } else if (type == LUA_TTABLE) {
        write_table(writer, top);
    } else {
        reply_null(writer->reply);
    }
    writer->depth--;
    lua_settop(lua, top - 1);
}

void convert_to_reply(lua_State *lua, uint8_t script_resp, struct reply *reply)
{
    write_value(&(struct writer){.lua = lua, .reply = reply, .script_resp = script_resp});
}
