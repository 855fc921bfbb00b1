#include "cli/changes.h"

#include "base/escape.h"
#include "cli/changes/line.h"
#include "client/interrupt.h"
#include "client/progress.h"
#include "client/target.h"
#include "storage/file.h"

#include <errno.h>
#include <fcntl.h>
#include <hiredis/hiredis.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

enum { BLOCK_MS = 1000, VALUE_SIZE_MAX = 64 << 20, OUTPUT_SIZE = 256 << 10 };
enum { EXIT_USAGE = 2, EXIT_INCOMPLETE = 3 };

struct changes {
    struct target target;
    bool starts_now, stops_when_idle, wants_siblings, lists, deletes;
    const char *name;
    char temporary_name[32]; /* Empty if the consumer has a name of its own. */
    struct consumer *consumer;
    struct progress progress;
    struct buf lines;
    bool is_incomplete; /* Something is missing from the output, and has been reported. */
    bool is_rolled_back;
    int error; /* The errno of the first failed write. */
    /* The range of slots that the next change may extend, with a copy of its reason. */
    bool has_range;
    struct change range;
    char reason[16];
};

/* ---- The output ---- */

static void write_lines(struct changes *changes)
{
    if (changes->error == 0) {
        changes->error = file_write_all(STDOUT_FILENO, buf_bytes(&changes->lines));
    }
    buf_clear_shrink(&changes->lines, 2 * OUTPUT_SIZE);
}

/* Return true if the output is a file that ends within a line, as an earlier run can leave it. */
static bool has_unfinished_line(void)
{
    struct stat status;
    char last = '\n';

    if (fstat(STDOUT_FILENO, &status) != 0 || !S_ISREG(status.st_mode) || status.st_size == 0) {
        return false;
    }
    int file = open("/proc/self/fd/1", O_RDONLY | O_CLOEXEC); /* The output is not readable. */
    bool is_unfinished =
        file >= 0 && pread(file, &last, 1, status.st_size - 1) == 1 && last != '\n';
    if (file >= 0) {
        (void)close(file);
    }
    return is_unfinished;
}

static void end_range(struct changes *changes)
{
    const struct change *range = &changes->range;

    if (!changes->has_range) {
        return;
    }
    changes->has_range = false;
    line_put(&changes->lines, range);
    if (strcmp(range->reason, "behind") == 0) {
        fprintf(stderr,
                "ringfort changes: warning: the consumer has fallen too far behind, so all keys "
                "of slots %u-%u follow\n",
                range->first_slot, range->last_slot);
    }
}

/* The stream has one range for each partition. Adjacent ones become one line. */
static void visit(void *context, const struct change *change)
{
    struct changes *changes = context;
    struct change *range = &changes->range;

    if (changes->has_range && change->kind == range->kind && change->database == range->database &&
        change->first_slot == range->last_slot + 1 && strcmp(change->reason, range->reason) == 0) {
        range->last_slot = change->last_slot;
        return;
    }
    end_range(changes);
    if (change->kind == CHANGE_RESET || change->kind == CHANGE_COMPLETE) {
        snprintf(changes->reason, sizeof(changes->reason), "%s", change->reason);
        *range = *change;
        range->reason = changes->reason;
        changes->has_range = true;
    } else {
        line_put(&changes->lines, change);
    }
    if (change->error != NULL && !changes->is_incomplete) {
        changes->is_incomplete = true;
        (void)flags_refuse("changes", "warning: the lines with \"error\" lack their values");
    }
    if (changes->lines.size >= OUTPUT_SIZE) {
        write_lines(changes);
    }
}

/* Write the rest of a batch. Return false after printing an error. */
static bool end_batch(struct changes *changes)
{
    end_range(changes);
    write_lines(changes);
    /* A pipe or a terminal cannot be synced. */
    if (changes->error == 0 && fdatasync(STDOUT_FILENO) != 0 && errno != EINVAL && errno != EROFS) {
        changes->error = errno;
    }
    return changes->error == 0 ||
           flags_refuse("changes", "cannot write the output: %s", strerror(changes->error));
}

/* ---- The actions ---- */

static bool print_changes(struct changes *changes)
{
    struct consumer_batch batch = {.changes_count = 1, .pending_count = 1};

    while (!interrupt_is_requested() && !(changes->stops_when_idle && batch.pending_count == 0)) {
        unsigned block_ms = changes->stops_when_idle && batch.changes_count > 0 ? 0 : BLOCK_MS;
        if (!consumer_read(changes->consumer, block_ms, (struct change_visitor){visit, changes},
                           &batch) ||
            (batch.changes_count > 0 && !end_batch(changes)) ||
            !consumer_acknowledge(changes->consumer)) {
            return false;
        }
        if (changes->stops_when_idle && batch.is_stalled) {
            changes->is_incomplete = true;
            (void)flags_refuse("changes", CONSUMER_STALLED);
            return true;
        }
    }
    return !changes->stops_when_idle || batch.pending_count == 0 ||
           flags_refuse("changes", "interrupted before the consumer had caught up");
}

static bool consume(struct changes *changes)
{
    bool is_new, has_existed, was_known = consumer_has_position(changes->consumer);

    if (!consumer_create(changes->consumer, changes->starts_now, &is_new)) {
        changes->is_rolled_back = consumer_is_rolled_back(changes->consumer);
        return false;
    }
    fprintf(stderr, "%s the consumer %s.\n", is_new ? "Created" : "Resuming", changes->name);
    if (is_new && was_known && changes->starts_now) {
        changes->is_incomplete = true;
        (void)flags_refuse(
            "changes",
            "the cluster had lost the consumer, so the changes since its last run are "
            "missing. To get all keys, run `ringfort changes --delete %s`, and start "
            "again without --now",
            changes->name);
    }
    if (has_unfinished_line()) {
        buf_put_u8(&changes->lines, '\n');
    }
    bool is_done = print_changes(changes);
    changes->is_rolled_back = consumer_is_rolled_back(changes->consumer);
    return (changes->temporary_name[0] == '\0' ||
            consumer_delete(changes->consumer, &has_existed)) &&
           is_done;
}

static bool delete(struct changes *changes)
{
    bool has_existed;

    return consumer_delete(changes->consumer, &has_existed) &&
           (has_existed || flags_refuse("changes", "no consumer has the name %s", changes->name));
}

static bool list(struct changes *changes)
{
    redisReply *reply = consumer_call(changes->consumer, "RF.CHANGES", "LIST", REDIS_REPLY_ARRAY);

    if (reply == NULL) {
        return false;
    }
    struct arena arena;
    arena_init(&arena, 4096);
    printf("%-40s %-9s %12s %17s %10s\n", "NAME", "KIND", "LAG (WRITES)", "WHOLE PARTITIONS",
           "AGE (S)");
    for (size_t i = 0; i < reply->elements; i++) {
        redisReply *const *fields = reply->element[i]->element;
        if (reply->element[i]->elements >= 5 && fields[0]->str != NULL && fields[1]->str != NULL) {
            const struct bytes name = {(const uint8_t *)fields[0]->str, fields[0]->len};
            printf("%-40s %-9s %12lld %17lld %10lld\n",
                   escape_text(&arena, name, ESCAPE_NAME, " \\"),
                   escape_text(&arena, bytes_of(fields[1]->str), ESCAPE_NAME, " \\"),
                   fields[2]->integer, fields[3]->integer, fields[4]->integer / 1000);
        }
    }
    arena_release(&arena);
    freeReplyObject(reply);
    return true;
}

static bool parse_arguments(struct changes *changes, int count, char **arguments)
{
    const struct flag flags[] = {{"--now", .is_set = &changes->starts_now},
                                 {"--once", .is_set = &changes->stops_when_idle},
                                 {"--siblings", .is_set = &changes->wants_siblings},
                                 {"--list", .is_set = &changes->lists},
                                 {"--delete", .is_set = &changes->deletes},
                                 {0}};
    const struct syntax syntax = {"changes", flags, 0, 1, .missing = NULL};
    uint64_t random = 0;

    if (!target_parse(&changes->target, &syntax, &count, arguments)) {
        return false;
    }
    if (changes->lists + changes->deletes +
                (changes->starts_now || changes->stops_when_idle || changes->wants_siblings) >
            1 ||
        (changes->lists && count > 0) || (changes->deletes && count == 0)) {
        return flags_refuse("changes",
                            "give --list, --delete NAME, or [--now] [--once] [--siblings] "
                            "[NAME]; see ringfort help changes");
    }
    if (count == 0 && getrandom(&random, sizeof(random), 0) < 0) {
        return flags_refuse("changes", "the system provides no random numbers");
    }
    if (count == 0) {
        snprintf(changes->temporary_name, sizeof(changes->temporary_name), "temporary-%016" PRIx64,
                 random);
    }
    changes->name = count == 0 ? changes->temporary_name : arguments[0];
    return true;
}

int changes_main(int count, char **arguments)
{
    struct changes changes = {0};

    if (!parse_arguments(&changes, count, arguments)) {
        return EXIT_USAGE;
    }
    changes.consumer =
        consumer_new(&(struct consumer_options){.subcommand = "changes",
                                                .name = changes.name,
                                                .host = changes.target.host,
                                                .port = changes.target.port,
                                                .client = &changes.target.options,
                                                .saves_position = changes.temporary_name[0] == '\0',
                                                .wants_siblings = changes.wants_siblings,
                                                .value_size_max = VALUE_SIZE_MAX,
                                                .progress = &changes.progress});
    interrupt_catch();
    interrupt_catch_hangup();
    signal(SIGPIPE, SIG_IGN); /* A temporary consumer is deleted when the reader has gone. */
    buf_init(&changes.lines, SIZE_MAX);
    bool is_done = changes.consumer != NULL && (changes.lists     ? list(&changes)
                                                : changes.deletes ? delete (&changes)
                                                                  : consume(&changes));
    buf_release(&changes.lines);
    consumer_free(changes.consumer);
    if (changes.is_rolled_back && changes.temporary_name[0] == '\0') {
        (void)flags_refuse("changes",
                           "to get all keys, run `ringfort changes --delete %s`, and start again "
                           "without --now",
                           changes.name);
    }
    if (changes.is_rolled_back || (is_done && changes.is_incomplete)) {
        return EXIT_INCOMPLETE;
    }
    return is_done ? EXIT_SUCCESS : EXIT_FAILURE;
}
