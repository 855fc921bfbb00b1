/* cli/backup/survey.h - compares the keys of a snapshot with a cluster, and writes nothing.
 *
 * Values of up to 16 MB are compared by a hash of their contents, and larger ones by their length.
 */
#pragma once

#include "cli/backup/converter.h"
#include "cli/bulk/loader.h"

struct options;
struct survey;

enum survey_depth {
    SURVEY_COUNTS, /* The cluster has none of the keys. */
    SURVEY_VALUES, /* The first keys that have another value in the cluster are printed. */
    SURVEY_KEPT,   /* Like SURVEY_VALUES, beside a key writer, which reports the refused keys. */
    /* The newest sibling is compared by its contents at any size. Nothing is counted or printed. */
    SURVEY_EXACT,
};

/* Receives each key that has another value or none, or that cannot be read. It may call the loader
 * only to print. */
struct survey_listener {
    void (*on_different)(void *context, unsigned database, struct bytes key);
    void *context;
};

/* Return a survey that uses `loader`, which is borrowed. SURVEY_EXACT needs a `listener`, which is
 * copied. For the other depths it is NULL. */
struct survey *survey_new(struct loader *loader, enum survey_depth depth,
                          const struct survey_listener *listener);
/* Free a survey, whose loader has no command in flight or has stopped. */
void survey_free(struct survey *survey);
/* Begin to examine a key. One that the cluster would refuse is reported through the loader. The
 * results are complete after loader_flush. Return false if the loader has stopped. */
MUST_CHECK bool survey_take(struct survey *survey, const struct value *value);
/* Return the number of keys that have another value in the cluster. */
uint64_t survey_changed_count(const struct survey *survey);
/* Print what a restore would do in each database. Report through the loader each limit in `limits`
 * that the data would exceed, according to an estimate of its size. */
void survey_print(const struct survey *survey, const struct options *limits);
