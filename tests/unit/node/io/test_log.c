/* tests/unit/node/io/test_log.c - suppression of repeated lines, log levels and escaping. */
#include "node/io/log.h"

#include <signal.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/abort.h"
#include "node/io/log_output.h"
#include "tests/lib/unit.h"

static struct log log_out;
static int ends[2];

static void begin(enum log_level level)
{
    static struct options options;

    options = (struct options){.log_level = (enum log_level_option)level, .node_name = "n1"};
    ck_assert_int_eq(pipe(ends), 0);
    log_init(&log_out, &options);
    log_output_redirect(ends[1]);
}

static void *read_output(void *text)
{
    size_t size = 0;

    for (ssize_t got; (got = read(ends[0], (char *)text + size, LOG_OUTPUT_SIZE - size)) > 0;) {
        size += (size_t)got;
    }
    ((char *)text)[size] = '\0';
    return NULL;
}

/* Stop capturing, and return how often `needle` occurs in the output since begin(). Nothing reads
 * the output before this call. */
static unsigned end(const char *needle)
{
    static char text[LOG_OUTPUT_SIZE + 1];
    unsigned found = 0;
    pthread_t reader;

    ck_assert_int_eq(pthread_create(&reader, NULL, read_output, text), 0);
    log_output_flush();
    log_tick(&log_out, false /* all */);
    log_output_redirect(STDERR_FILENO);
    close(ends[1]);
    ck_assert_int_eq(pthread_join(reader, NULL), 0);
    close(ends[0]);
    for (const char *at = strstr(text, needle); at != NULL; at = strstr(at + 1, needle)) {
        found++;
    }
    return found;
}

/* Log until the pipe and the buffer are full. */
static void fill_output(void)
{
    while (log_out.lost < 1000) {
        log_change(&log_out, LOG_ERROR, "line %0200d", 0);
    }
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
    begin(LOG_INFO);
    fill_output();
    ck_assert_uint_ge(end("log lines were dropped because the output was not being read"), 1);
    ck_assert_uint_eq(log_out.lost, 0);
}

TEST(audit_lines_survive_the_log_level_repetition_and_an_unread_output)
{
    begin(LOG_ERROR);
    fill_output();
    for (int i = 0; i < 100; i++) {
        log_line(&log_out, LOG_AUDIT, "audit: FLUSHALL");
    }
    ck_assert_uint_eq(end(" info n1 audit: FLUSHALL\n"), 100);
}

/* Run `action` in a process that logs to the pipe, and return its wait status. */
static int status_after(void (*action)(void))
{
    int status = 0;
    pid_t child = fork();

    if (child == 0) {
        action();
        _exit(0);
    }
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    return status;
}

static void fail_with_full_output(void)
{
    fill_output();
    log_fatal(&log_out, "the end");
}

TEST(a_process_ends_although_its_output_is_not_read)
{
    begin(LOG_INFO);
    ck_assert_int_eq(WEXITSTATUS(status_after(fail_with_full_output)), 1);
    ck_assert_uint_eq(end("the end"), 0);
}

static void fail_after_many_lines(void)
{
    for (int i = 0; i < 500; i++) {
        log_change(&log_out, LOG_INFO, "a last line");
    }
    abort_with("a last line\n");
}

TEST(waiting_lines_are_written_before_an_abort)
{
    begin(LOG_INFO);
    ck_assert_int_eq(WTERMSIG(status_after(fail_after_many_lines)), SIGABRT);
    ck_assert_uint_eq(end("a last line\n"), 501);
}

TEST(control_characters_and_invalid_utf8_are_replaced)
{
    begin(LOG_INFO);
    log_line(&log_out, LOG_INFO, "%s",
             "<\n\033|\xc2\x9b|\xe2\x80\xa8|\xff\xc0\x8a|\xc3\xa9|\xe2\x82");
    ck_assert_uint_eq(end("<?\?|?\?|?\?\?|?\?\?|\xc3\xa9|?\?\n"), 1);
}

UNIT_MAIN(a_process_ends_although_its_output_is_not_read, waiting_lines_are_written_before_an_abort,
          audit_lines_survive_the_log_level_repetition_and_an_unread_output,
          control_characters_and_invalid_utf8_are_replaced,
          a_line_repeated_within_a_second_is_counted, a_change_of_state_is_never_suppressed,
          a_line_below_the_log_level_is_not_written, an_unread_log_does_not_block)
