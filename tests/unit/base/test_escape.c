/* tests/unit/base/test_escape.c - what each style keeps of a user's bytes. */
#include "base/escape.h"
#include "tests/lib/unit.h"

static void check(struct bytes text, enum escape_style style, const char *separators,
                  const char *expected)
{
    struct arena arena;

    arena_init(&arena, 256);
    ck_assert_str_eq(escape_text(&arena, text, style, separators), expected);
    arena_release(&arena);
}

TEST(each_style_escapes_control_characters_and_separators)
{
    const struct bytes text = BYTES_LITERAL("a\033[\n\0\177 :\303\251");

    check(text, ESCAPE_NAME, " ", "a\\x1b[\\x0a\\x00\\x7f\\x20:\303\251");
    check(text, ESCAPE_BINARY, "", "a\\x1b[\\x0a\\x00\\x7f :\\xc3\\xa9");
    check(text, ESCAPE_PERCENT, ESCAPE_INFO_FIELD, "a%1B[%0A%00%7F%20%3A%C3%A9");
    check(text, ESCAPE_MASK, "", "a?[??? :??");
    check((struct bytes){NULL, 0}, ESCAPE_NAME, "", "");
}

TEST(a_name_keeps_only_printable_utf8)
{
    check(BYTES_LITERAL("\360\237\230\200\342\202\254"), ESCAPE_NAME, "",
          "\360\237\230\200\342\202\254");
    check(BYTES_LITERAL("\302\233"), ESCAPE_NAME, "", "\\xc2\\x9b"); /* CSI */
    check((struct bytes){(const uint8_t[]){0xe2, 0x80, 0xae}, 3}, ESCAPE_NAME, "",
          "\\xe2\\x80\\xae");                                        /* Right-to-left override */
    check(BYTES_LITERAL("\300\212"), ESCAPE_NAME, "", "\\xc0\\x8a"); /* An overlong newline */
    check(BYTES_LITERAL("\342\202"), ESCAPE_NAME, "", "\\xe2\\x82"); /* A truncated character */
}

TEST(a_message_keeps_its_size_and_the_named_characters)
{
    char message[] = "a\033\n\t\303\251\302\233";

    escape_message(message, "\n");
    ck_assert_str_eq(message, "a?\n?\303\251??");
}

UNIT_MAIN(each_style_escapes_control_characters_and_separators, a_name_keeps_only_printable_utf8,
          a_message_keeps_its_size_and_the_named_characters)
