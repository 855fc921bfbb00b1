#include "cli/follower/cut_over.h"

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

bool cut_over_check(const struct consumer_options *options, enum cut_over_state *state)
{
    struct consumer *consumer = consumer_new(options);
    struct consumer_batch batch = {.pending_count = 1};
    bool exists = false;
    bool is_ok = consumer != NULL && consumer_exists(consumer, &exists);

    while (is_ok && exists && batch.pending_count > 0 && batch.changes_count == 0) {
        is_ok = consumer_read(consumer, 0, (struct change_visitor){ignore, NULL}, &batch);
    }
    *state = !exists                   ? CUT_OVER_UNKNOWN
             : batch.changes_count > 0 ? CUT_OVER_WRITTEN
                                       : CUT_OVER_UNCHANGED;
    consumer_free(consumer);
    return is_ok;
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
