#include "redis/script/lib_pattern.h"

#include "redis/script/vm.h"

#include <ctype.h>
#include <lauxlib.h>
#include <lua.h>

enum { CAPTURES_MAX = 32, DEPTH_MAX = 2000, SEARCH_STEP_SIZE = 64 * 1024 };

enum capture_kind { CAPTURE_OPEN, CAPTURE_TEXT, CAPTURE_POSITION };

struct capture {
    enum capture_kind kind;
    size_t start, end;
};

/* A pattern is a C string, because a Lua 5.1 pattern ends at its first NUL. */
struct matcher {
    lua_State *lua;
    struct bytes subject;
    size_t start, end; /* The whole match. */
    unsigned depth;
    int captures_count;
    struct capture captures[CAPTURES_MAX];
};

/* ---- Single characters ---- */

/* Return whether `c` matches the escape sequence of '%' and `letter`. */
static bool escape_matches(uint8_t letter, uint8_t c)
{
    static const char LETTERS[] = "acdlpsuwx";
    static int (*const TESTS[])(int) = {isalpha, iscntrl, isdigit, islower, ispunct,
                                        isspace, isupper, isalnum, isxdigit};
    const char *class = memchr(LETTERS, tolower(letter), ARRAY_COUNT(TESTS));

    if (class == NULL && tolower(letter) != 'z') {
        return letter == c;
    }
    bool member = class != NULL ? TESTS[class - LETTERS](c) != 0 : c == 0;
    return member != (isupper(letter) != 0);
}

/* Return whether `c` is in the set from the '[' at `at` to the ']' at `last`. */
static bool set_matches(lua_State *lua, const uint8_t *at, const uint8_t *last, uint8_t c)
{
    bool negated = at[1] == '^', member = false;

    for (at += negated ? 2 : 1; at < last && !member;) {
        vm_charge(lua, 1);
        if (at[0] == '%') {
            member = escape_matches(at[1], c);
            at += 2;
        } else if (at[1] == '-' && at + 2 < last) {
            member = at[0] <= c && c <= at[2];
            at += 3;
        } else {
            member = *at++ == c;
        }
    }
    return member != negated;
}

/* Return the character class at the start of a non-empty pattern. */
static struct bytes class_at(struct matcher *matcher, const uint8_t *pattern)
{
    size_t size = 1;

    if (pattern[0] == '%') {
        if (pattern[size++] == '\0') {
            luaL_error(matcher->lua, "malformed pattern (ends with '%%')");
        }
    } else if (pattern[0] == '[') {
        size += pattern[1] == '^';
        /* The first member of a set may be ']'. */
        for (size_t first = size; size == first || pattern[size] != ']';) {
            vm_charge(matcher->lua, 1);
            if (pattern[size] == '\0') {
                luaL_error(matcher->lua, "malformed pattern (missing ']')");
            }
            size += pattern[size] == '%' && pattern[size + 1] != '\0' ? 2 : 1;
        }
        size++;
    }
    return (struct bytes){pattern, size};
}

static bool class_matches(struct matcher *matcher, struct bytes class, size_t at)
{
    if (at == matcher->subject.size) {
        return false;
    }
    uint8_t c = matcher->subject.data[at];
    vm_charge(matcher->lua, 1);
    switch (class.data[0]) {
    case '.':
        return true;
    case '%':
        return escape_matches(class.data[1], c);
    case '[':
        return set_matches(matcher->lua, class.data, class.data + class.size - 1, c);
    default:
        return class.data[0] == c;
    }
}

/* ---- Items without alternatives. Each advances `*pattern` and `*at` if it matches. ---- */

static bool match_balanced(struct matcher *matcher, const uint8_t **pattern, size_t *at)
{
    const uint8_t *pair = *pattern + 2;
    struct bytes subject = matcher->subject;
    size_t open_count = 1, end = *at + 1;

    if (pair[0] == '\0' || pair[1] == '\0') {
        luaL_error(matcher->lua, "unbalanced pattern");
    }
    if (*at == subject.size || subject.data[*at] != pair[0]) {
        return false;
    }
    for (; end < subject.size && open_count > 0; end++) {
        vm_charge(matcher->lua, 1);
        if (subject.data[end] == pair[1]) {
            open_count--;
        } else if (subject.data[end] == pair[0]) {
            open_count++;
        }
    }
    *pattern += 4;
    *at = end;
    return open_count == 0;
}

static bool match_frontier(struct matcher *matcher, const uint8_t **pattern, size_t at)
{
    struct bytes subject = matcher->subject;

    if ((*pattern)[2] != '[') {
        luaL_error(matcher->lua, "missing '[' after '%%f' in pattern");
    }
    struct bytes set = class_at(matcher, *pattern + 2);
    const uint8_t *last = set.data + set.size - 1;
    *pattern = last + 1;
    return !set_matches(matcher->lua, set.data, last, at > 0 ? subject.data[at - 1] : 0) &&
           set_matches(matcher->lua, set.data, last, at < subject.size ? subject.data[at] : 0);
}

static bool match_back_reference(struct matcher *matcher, const uint8_t **pattern, size_t *at)
{
    int index = (*pattern)[1] - '1';
    struct bytes subject = matcher->subject;

    if (index < 0 || index >= matcher->captures_count ||
        matcher->captures[index].kind == CAPTURE_OPEN) {
        luaL_error(matcher->lua, "invalid capture index");
        return false;
    }
    const struct capture *capture = &matcher->captures[index];
    size_t size = capture->end - capture->start;
    vm_charge(matcher->lua, 1 + size / 16);
    if (capture->kind == CAPTURE_POSITION || size > subject.size - *at ||
        memcmp(subject.data + capture->start, subject.data + *at, size) != 0) {
        return false;
    }
    *pattern += 2;
    *at += size;
    return true;
}

/* ---- Items that backtrack. Each matches the whole rest of the pattern. ---- */

static bool match_rest(struct matcher *matcher, const uint8_t *pattern, size_t at);

static bool match_open(struct matcher *matcher, const uint8_t *pattern, size_t at)
{
    bool position = pattern[1] == ')';

    if (matcher->captures_count == CAPTURES_MAX) {
        luaL_error(matcher->lua, "too many captures");
        return false;
    }
    matcher->captures[matcher->captures_count++] =
        (struct capture){position ? CAPTURE_POSITION : CAPTURE_OPEN, at, at};
    bool matched = match_rest(matcher, pattern + (position ? 2 : 1), at);
    matcher->captures_count -= !matched;
    return matched;
}

static bool match_close(struct matcher *matcher, const uint8_t *pattern, size_t at)
{
    for (int i = matcher->captures_count - 1; i >= 0; i--) {
        struct capture *capture = &matcher->captures[i];
        if (capture->kind == CAPTURE_OPEN) {
            capture->kind = CAPTURE_TEXT;
            capture->end = at;
            bool matched = match_rest(matcher, pattern + 1, at);
            capture->kind = matched ? CAPTURE_TEXT : CAPTURE_OPEN;
            return matched;
        }
    }
    luaL_error(matcher->lua, "invalid pattern capture");
    return false;
}

/* Match a class that is followed by one of * + - ?. */
static bool match_repetition(struct matcher *matcher, struct bytes class, size_t at)
{
    uint8_t quantifier = class.data[class.size];
    const uint8_t *rest = class.data + class.size + 1;

    if (quantifier == '-') {
        while (!match_rest(matcher, rest, at)) {
            if (!class_matches(matcher, class, at++)) {
                return false;
            }
        }
        return true;
    }
    size_t count = 0, count_min = quantifier == '+', count_max = quantifier == '?' ? 1 : SIZE_MAX;
    while (count < count_max && class_matches(matcher, class, at + count)) {
        count++;
    }
    for (size_t tries = count + 1; tries > count_min; tries--) {
        if (match_rest(matcher, rest, at + tries - 1)) {
            return true;
        }
    }
    return false;
}

static bool match_items(struct matcher *matcher, const uint8_t *pattern, size_t at)
{
    bool matched = true;

    while (matched) {
        uint8_t escaped = pattern[0] == '%' ? pattern[1] : 0;
        vm_charge(matcher->lua, 1);
        if (pattern[0] == '\0' || (pattern[0] == '$' && pattern[1] == '\0')) {
            matcher->end = at;
            return pattern[0] == '\0' || at == matcher->subject.size;
        } else if (pattern[0] == '(') {
            return match_open(matcher, pattern, at);
        } else if (pattern[0] == ')') {
            return match_close(matcher, pattern, at);
        } else if (escaped == 'b') {
            matched = match_balanced(matcher, &pattern, &at);
        } else if (escaped == 'f') {
            matched = match_frontier(matcher, &pattern, at);
        } else if (isdigit(escaped)) {
            matched = match_back_reference(matcher, &pattern, &at);
        } else {
            struct bytes class = class_at(matcher, pattern);
            pattern += class.size;
            if (memchr("*+-?", pattern[0], 4) != NULL) {
                return match_repetition(matcher, class, at);
            }
            matched = class_matches(matcher, class, at++);
        }
    }
    return false;
}

static bool match_rest(struct matcher *matcher, const uint8_t *pattern, size_t at)
{
    if (++matcher->depth > DEPTH_MAX) {
        luaL_error(matcher->lua, "pattern too complex");
    }
    bool matched = match_items(matcher, pattern, at);
    matcher->depth--;
    return matched;
}

/* Find the first match that starts at `from` or, unless `anchored`, later. */
static bool search(struct matcher *matcher, const uint8_t *pattern, size_t from, bool anchored)
{
    for (matcher->start = from; matcher->start <= matcher->subject.size; matcher->start++) {
        matcher->captures_count = 0;
        if (match_rest(matcher, pattern, matcher->start)) {
            return true;
        }
        if (anchored) {
            break;
        }
    }
    return false;
}

/* ---- The library ---- */

static void push_range(const struct matcher *matcher, size_t start, size_t end)
{
    vm_charge(matcher->lua, (end - start) / 64);
    vm_push_bytes(matcher->lua, (struct bytes){matcher->subject.data + start, end - start});
}

/* Push a capture. In a pattern without captures, the whole match is the first capture. */
static void push_capture(const struct matcher *matcher, int index)
{
    const struct capture *capture = &matcher->captures[index];

    if (index == 0 && matcher->captures_count == 0) {
        push_range(matcher, matcher->start, matcher->end);
    } else if (index >= matcher->captures_count) {
        luaL_error(matcher->lua, "invalid capture index");
    } else if (capture->kind == CAPTURE_OPEN) {
        luaL_error(matcher->lua, "unfinished capture");
    } else if (capture->kind == CAPTURE_POSITION) {
        lua_pushinteger(matcher->lua, (lua_Integer)capture->start + 1);
    } else {
        push_range(matcher, capture->start, capture->end);
    }
}

static int push_captures(const struct matcher *matcher, int count_min)
{
    int count = MAX(matcher->captures_count, count_min);

    luaL_checkstack(matcher->lua, count, "too many captures");
    for (int i = 0; i < count; i++) {
        push_capture(matcher, i);
    }
    return count;
}

/* Return the offset that argument 3 gives. A negative position counts from the end. */
static size_t start_offset(lua_State *lua, size_t size)
{
    lua_Integer position = luaL_optinteger(lua, 3, 1);

    position += position < 0 ? (lua_Integer)size + 1 : 0;
    return position < 1 ? 0 : MIN((size_t)position - 1, size);
}

/* Find `text` at `from` or later. Each step covers a bounded number of starting positions. */
static bool search_plain(struct matcher *matcher, struct bytes text, size_t from)
{
    struct bytes subject = matcher->subject;
    size_t step = MAX(text.size, SEARCH_STEP_SIZE);

    for (; from <= subject.size; from += step) {
        const uint8_t *start = subject.data + from;
        size_t size = MIN(subject.size - from, step + text.size);
        const uint8_t *at = memmem(start, size, text.data, text.size);
        vm_charge(matcher->lua, (at != NULL ? (size_t)(at - start) + text.size : size) / 16);
        if (at != NULL) {
            matcher->start = (size_t)(at - subject.data);
            matcher->end = matcher->start + text.size;
            return true;
        }
    }
    return false;
}

static int string_find(lua_State *lua)
{
    struct matcher matcher = {.lua = lua, .subject = vm_check_bytes(lua, 1)};
    struct bytes subject = matcher.subject, pattern = vm_check_bytes(lua, 2);
    size_t from = start_offset(lua, subject.size);
    bool anchored = pattern.data[0] == '^', found;

    if (lua_toboolean(lua, 4) || strpbrk((const char *)pattern.data, "^$*+?.([%-") == NULL) {
        found = search_plain(&matcher, pattern, from);
    } else {
        found = search(&matcher, pattern.data + anchored, from, anchored);
    }
    if (!found) {
        lua_pushnil(lua);
        return 1;
    }
    lua_pushinteger(lua, (lua_Integer)matcher.start + 1);
    lua_pushinteger(lua, (lua_Integer)matcher.end);
    return 2 + push_captures(&matcher, 0);
}

static int string_match(lua_State *lua)
{
    struct matcher matcher = {.lua = lua, .subject = vm_check_bytes(lua, 1)};
    const uint8_t *pattern = vm_check_bytes(lua, 2).data;
    bool anchored = pattern[0] == '^';

    if (!search(&matcher, pattern + anchored, start_offset(lua, matcher.subject.size), anchored)) {
        lua_pushnil(lua);
        return 1;
    }
    return push_captures(&matcher, 1);
}

/* The upvalues are the subject, the pattern and the offset of the next search. */
static int gmatch_next(lua_State *lua)
{
    struct matcher matcher = {.lua = lua, .subject = vm_check_bytes(lua, lua_upvalueindex(1))};
    const uint8_t *pattern = vm_check_bytes(lua, lua_upvalueindex(2)).data;

    if (!search(&matcher, pattern, (size_t)lua_tointeger(lua, lua_upvalueindex(3)), false)) {
        return 0;
    }
    lua_pushinteger(lua, (lua_Integer)MAX(matcher.end, matcher.start + 1));
    lua_replace(lua, lua_upvalueindex(3));
    return push_captures(&matcher, 1);
}

static int string_gmatch(lua_State *lua)
{
    luaL_checkstring(lua, 1);
    luaL_checkstring(lua, 2);
    lua_settop(lua, 2);
    lua_pushinteger(lua, 0);
    lua_pushcclosure(lua, gmatch_next, 3);
    return 1;
}

static void add_range(const struct matcher *matcher, luaL_Buffer *out, size_t start, size_t end)
{
    luaL_addlstring(out, (const char *)matcher->subject.data + start, end - start);
}

static void add_template(const struct matcher *matcher, luaL_Buffer *out)
{
    struct bytes template = vm_check_bytes(matcher->lua, 3);

    for (size_t i = 0; i < template.size; i++) {
        bool escaped = template.data[i] == '%';
        i += escaped;
        uint8_t c = template.data[i];
        vm_charge(matcher->lua, 1);
        if (!escaped || !isdigit(c)) {
            luaL_addlstring(out, (const char *)&c, 1);
        } else if (c == '0') {
            add_range(matcher, out, matcher->start, matcher->end);
        } else {
            push_capture(matcher, c - '1');
            luaL_addvalue(out);
        }
    }
}

/* Append the replacement of the current match, which argument 3 describes. */
static void add_replacement(const struct matcher *matcher, luaL_Buffer *out)
{
    lua_State *lua = matcher->lua;

    if (lua_isstring(lua, 3)) {
        add_template(matcher, out);
        return;
    }
    if (lua_istable(lua, 3)) {
        push_capture(matcher, 0);
        lua_gettable(lua, 3);
    } else {
        lua_pushvalue(lua, 3);
        lua_call(lua, push_captures(matcher, 1), 1);
    }
    if (lua_isstring(lua, -1)) {
        luaL_addvalue(out);
    } else if (lua_toboolean(lua, -1)) {
        luaL_error(lua, "invalid replacement value (a %s)", luaL_typename(lua, -1));
    } else {
        lua_pop(lua, 1);
        add_range(matcher, out, matcher->start, matcher->end);
    }
}

static int string_gsub(lua_State *lua)
{
    struct matcher matcher = {.lua = lua, .subject = vm_check_bytes(lua, 1)};
    const uint8_t *pattern = vm_check_bytes(lua, 2).data;
    bool anchored = pattern[0] == '^';
    lua_Integer count = 0, count_max = luaL_optinteger(lua, 4, PTRDIFF_MAX);
    size_t copied = 0, from = 0;
    luaL_Buffer out;

    luaL_argcheck(lua, lua_isstring(lua, 3) || lua_istable(lua, 3) || lua_isfunction(lua, 3), 3,
                  "string/function/table expected");
    if (anchored) {
        count_max = MIN(count_max, 1);
    }
    luaL_buffinit(lua, &out);
    for (; count < count_max && search(&matcher, pattern + anchored, from, anchored); count++) {
        add_range(&matcher, &out, copied, matcher.start);
        add_replacement(&matcher, &out);
        copied = matcher.end;
        from = MAX(matcher.end, matcher.start + 1);
    }
    add_range(&matcher, &out, copied, matcher.subject.size);
    luaL_pushresult(&out);
    lua_pushinteger(lua, count);
    return 2;
}

void lib_pattern_register(lua_State *lua)
{
    static const luaL_Reg FUNCTIONS[] = {{"find", string_find},     {"match", string_match},
                                         {"gmatch", string_gmatch}, {"gfind", string_gmatch},
                                         {"gsub", string_gsub},     {NULL, NULL}};

    luaL_register(lua, NULL, FUNCTIONS);
}
