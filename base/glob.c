#include "base/glob.h"

#include <string.h>

enum { PREFIX_SIZE_MAX = 64 * 1024 };

static uint8_t fold(uint8_t byte, bool nocase)
{
    return nocase && byte >= 'A' && byte <= 'Z' ? byte | 0x20 : byte;
}

/* Ranges order bytes as signed values, as the replies of Redis on x86-64 show. */
static bool in_range(uint8_t byte, uint8_t first, uint8_t last, bool nocase)
{
    int8_t c = (int8_t)fold(byte, nocase);
    int8_t a = (int8_t)first;
    int8_t b = (int8_t)last;
    int8_t low = (int8_t)fold((uint8_t)MIN(a, b), nocase);
    int8_t high = (int8_t)fold((uint8_t)MAX(a, b), nocase);

    return c >= low && c <= high;
}

/* Match the class that begins at pattern[*at] == '[' and move past it. */
static bool match_class(struct bytes pattern, size_t *at, uint8_t byte, bool nocase)
{
    size_t i = *at + 1;
    bool match = false;
    bool negated = i < pattern.size && pattern.data[i] == '^';

    ASSERT(pattern.data[*at] == '[');
    i += negated;
    for (; i < pattern.size && pattern.data[i] != ']'; i++) {
        size_t left = pattern.size - i;
        if (pattern.data[i] == '\\' && left >= 2) {
            i++;
            match |= pattern.data[i] == byte;
        } else if (left >= 3 && pattern.data[i + 1] == '-') {
            match |= in_range(byte, pattern.data[i], pattern.data[i + 2], nocase);
            i += 2;
        } else {
            match |= fold(pattern.data[i], nocase) == fold(byte, nocase);
        }
    }
    *at = MIN(i + 1, pattern.size);
    return match != negated;
}

/* Match the element that begins at pattern[*at], which is no '*', and move past it. */
static bool match_one(struct bytes pattern, size_t *at, uint8_t byte, bool nocase)
{
    ASSERT(*at < pattern.size);
    switch (pattern.data[*at]) {
    case '?':
        *at += 1;
        return true;
    case '[':
        return match_class(pattern, at, byte, nocase);
    case '\\':
        *at += *at + 1 < pattern.size;
        break;
    default:
        break;
    }
    *at += 1;
    return fold(pattern.data[*at - 1], nocase) == fold(byte, nocase);
}

/* Every element takes exactly one byte, so when what follows a '*' cannot be matched from
 * anywhere, a longer stretch for an earlier '*' cannot help: going back to the latest one is
 * enough. */
static enum glob_result match(struct bytes pattern, struct bytes string, bool nocase,
                              uint64_t *budget)
{
    size_t at = 0;
    size_t star = SIZE_MAX; /* The pattern offset after the latest '*'. */
    size_t star_byte = 0;   /* The string offset at which that part is being tried. */
    size_t byte = 0;
    uint64_t steps = 1;
    bool matches = false;

    while (steps <= *budget) {
        size_t before = at;
        if (string.size > 0 && at < pattern.size && pattern.data[at] == '*') {
            star = ++at;
            star_byte = byte;
            steps++;
            continue;
        }
        if (byte == string.size || star == pattern.size) {
            matches = at == pattern.size;
            break;
        }
        bool same = at < pattern.size && match_one(pattern, &at, string.data[byte], nocase);
        steps += MAX(at - before, (size_t)1);
        if (same) {
            byte++;
        } else if (star != SIZE_MAX) {
            at = star;
            byte = ++star_byte;
        } else {
            break;
        }
    }
    if (steps > *budget) {
        *budget = 0;
        return GLOB_OVER_BUDGET;
    }
    *budget -= steps;
    return matches ? GLOB_MATCH : GLOB_MISMATCH;
}

enum glob_result glob_match(struct bytes pattern, struct bytes string, uint64_t *budget)
{
    return match(pattern, string, false /* nocase */, budget);
}

struct bytes glob_literal_prefix(struct bytes pattern)
{
    size_t size = 0;

    pattern.size = MIN(pattern.size, (size_t)PREFIX_SIZE_MAX);
    while (size < pattern.size && memchr("*?[\\", pattern.data[size], 4) == NULL) {
        size++;
    }
    return (struct bytes){pattern.data, size};
}

bool glob_match_name(struct bytes pattern, const char *name)
{
    uint64_t budget = UINT64_MAX;

    return match(pattern, bytes_of(name), true /* nocase */, &budget) == GLOB_MATCH;
}
