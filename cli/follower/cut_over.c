#include "cli/follower/cut_over.h"

#include <stdio.h>

enum { DRAIN_READS_MAX = 8 }; /* The application may have begun to write already. */

static void ignore(void *context, const struct change *change)
{
    (void)context;
    (void)change;
}

/* A new cursor starts from one replica, which may still lack the latest writes. */
bool cut_over_mark(const struct consumer_options *options)
{
    struct consumer *consumer = consumer_new(options);
    struct consumer_batch batch = {.pending_count = 1};
    bool is_new;
    bool is_ok = consumer != NULL && consumer_create(consumer, true /* starts_now */, &is_new);

    for (unsigned i = 0; is_ok && batch.pending_count > 0 && i < DRAIN_READS_MAX; i++) {
        is_ok = consumer_read(consumer, 0, (struct change_visitor){ignore, NULL}, &batch) &&
                consumer_acknowledge(consumer);
    }
    consumer_free(consumer);
    return is_ok;
}

struct examination {
    struct consumer *source;
    bool is_written, has_failed;
};

/* The expiry of a large collection, of a hash's field or of a sibling causes a change too. */
static void examine(void *context, const struct change *change)
{
    struct examination *examination = context;
    bool is_string = change->kind == CHANGE_SET && strcmp(change->type, "string") == 0;
    bool may_be_expiry = change->kind == CHANGE_DELETE || is_string ||
                         (change->kind == CHANGE_SET && strcmp(change->type, "hash") == 0);
    bool is_same = false;

    if (examination->is_written) {
        return;
    }
    if (may_be_expiry) {
        examination->has_failed = !consumer_has_state(examination->source, change, &is_same);
    }
    if (is_same && is_string) {
        int64_t expiry_ms = 0;
        examination->has_failed = !consumer_read_expiries(
            examination->source, (unsigned)change->database, &change->key, 1, &expiry_ms);
        is_same = MAX(expiry_ms, 0) == change->expiry_ms;
    }
    examination->is_written = !is_same;
}

bool cut_over_check(const struct consumer_options *options, struct consumer *source,
                    enum cut_over_state *state)
{
    struct consumer *consumer = consumer_new(options);
    struct consumer_batch batch = {.pending_count = 1};
    struct examination examination = {.source = source};
    bool exists = false;
    bool is_ok = consumer != NULL && consumer_exists(consumer, &exists);

    while (is_ok && exists && batch.pending_count > 0 && !examination.is_written) {
        is_ok = consumer_read(consumer, 0, (struct change_visitor){examine, &examination}, &batch);
        if (is_ok && !examination.is_written) {
            is_ok = consumer_acknowledge(consumer);
        }
        if (is_ok && batch.is_stalled) {
            fprintf(stderr,
                    "ringfort %s: cannot tell whether the target has been written to, because %s\n",
                    options->subcommand, CONSUMER_STALLED);
            is_ok = false;
        }
    }
    *state = !exists                  ? CUT_OVER_UNKNOWN
             : examination.is_written ? CUT_OVER_WRITTEN
                                      : CUT_OVER_UNCHANGED;
    consumer_free(consumer);
    return is_ok && !examination.has_failed;
}

bool cut_over_unmark(const struct consumer_options *options)
{
    struct consumer *consumer = consumer_new(options);
    bool exists = false;
    bool is_ok = consumer != NULL && consumer_exists(consumer, &exists);

    if (is_ok && exists) {
        is_ok = consumer_delete(consumer, &exists);
    }
    consumer_free(consumer);
    return is_ok;
}
