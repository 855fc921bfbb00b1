/* tests/unit/node/io/test_log.c - suppression of repeated lines, log levels and escaping. */
#include "node/io/log.h"

#include <string.h>
#include <unistd.h>

#include "tests/lib/unit.h"

static struct log log_out;
static int ends[2];

static void begin(enum log_level level)
{
    static struct options options;

    options = (struct options){.log_level = (enum log_level_option)level, .node_name = "n1"};
    ck_assert_int_eq(pipe(ends), 0);
    log_init(&log_out, &options);
    log_out.fd = ends[1];
}

/* Stop capturing, and return how often `needle` occurs in the output since begin(). */
static unsigned end(const char *needle)
{
    char text[8192];
    unsigned found = 0;
    close(ends[1]);
    ssize_t size = read(ends[0], text, sizeof(text) - 1);
    close(ends[0]);
    text[size > 0 ? size : 0] = '\0';
    for (const char *at = strstr(text, needle); at != NULL; at = strstr(at + 1, needle)) {
        found++;
    }
    return found;
}

TEST(a_line_repeated_within_a_second_is_counted)
{
    for (int round = 0; round < 2; round++) {
        begin(LOG_INFO);
        for (int i = 0; i < 5; i++) {
            log_line(&log_out, LOG_WARNING, "a peer was turned away");
        }
        log_tick(&log_out, true);
        ck_assert_uint_eq(end(round == 0 ? "turned away" : "(and 4 more)"), round == 0 ? 2 : 1);
    }
}

TEST(a_change_of_state_is_never_suppressed)
{
    begin(LOG_INFO);
    for (int i = 0; i < 3; i++) {
        log_change(&log_out, LOG_INFO, "n2 is up");
        log_change(&log_out, LOG_WARNING, "n2 is down");
    }
    ck_assert_uint_eq(end("n2 is up\n"), 3); /* No log_tick() is needed. */
    begin(LOG_INFO);
    log_line(&log_out, LOG_INFO, "n2 is up");
    log_change(&log_out, LOG_INFO, "n2 is up");
    log_tick(&log_out, true);
    ck_assert_uint_eq(end("more"), 0);
}

TEST(a_line_below_the_log_level_is_not_written)
{
    begin(LOG_WARNING);
    log_change(&log_out, LOG_INFO, "n2 is up");
    log_line(&log_out, LOG_INFO, "n2 is up");
    log_tick(&log_out, true);
    ck_assert_uint_eq(end("n2"), 0);
}

TEST(an_unread_log_does_not_block)
{
    enum { LINES = 1000 };
    char read_so_far[65536];
    begin(LOG_INFO);
    for (int i = 0; i < LINES; i++) {
        log_change(&log_out, LOG_INFO, "line %0200d", i); /* More than a pipe holds. */
    }
    ck_assert_int_gt(read(ends[0], read_so_far, sizeof(read_so_far)), 0);
    ck_assert_uint_gt(log_out.lost, 0);
    log_change(&log_out, LOG_INFO, "somebody reads again");
    ck_assert_uint_eq(log_out.lost, 0);
    ck_assert_uint_eq(end("log lines were dropped because the output was not being read"), 1);
}

TEST(audit_lines_survive_the_log_level_repetition_and_an_unread_output)
{
    char read_so_far[65536];

    begin(LOG_ERROR);
    while (log_out.lost == 0) {
        log_change(&log_out, LOG_ERROR, "line %0200d", 0);
    }
    for (int i = 0; i < 3; i++) {
        log_line(&log_out, LOG_AUDIT, "audit: FLUSHALL");
    }
    ck_assert_int_gt(read(ends[0], read_so_far, sizeof(read_so_far)), 0);
    log_tick(&log_out, false);
    ck_assert_uint_eq(end(" info n1 audit: FLUSHALL\n"), 3);
}

TEST(control_characters_and_invalid_utf8_are_replaced)
{
    begin(LOG_INFO);
    log_line(&log_out, LOG_INFO, "%s",
             "<\n\033|\xc2\x9b|\xe2\x80\xa8|\xff\xc0\x8a|\xc3\xa9|\xe2\x82");
    ck_assert_uint_eq(end("<?\?|?\?|?\?\?|?\?\?|\xc3\xa9|?\?\n"), 1);
}

UNIT_MAIN(audit_lines_survive_the_log_level_repetition_and_an_unread_output,
          control_characters_and_invalid_utf8_are_replaced,
          a_line_repeated_within_a_second_is_counted, a_change_of_state_is_never_suppressed,
          a_line_below_the_log_level_is_not_written, an_unread_log_does_not_block)
