/* config/subjects.h - the subjects under which the references list the options.
 *
 * Every option of the category OPTION_OTHER belongs to exactly one subject, which subjects.c
 * derives from its name. tests/unit/config/test_subjects.c fails for a new option that has none.
 * Pure. */
#pragma once

enum { SUBJECT_PATTERNS_MAX = 12 };

struct option_subject {
    const char *title;        /* The heading, from which the anchor in the reference follows. */
    const char *introduction; /* Markdown, with links that are relative to docs/reference/. */
    const char *patterns[SUBJECT_PATTERNS_MAX]; /* Globs for option names. The rest are NULL. */
};

/* Return subject number `index` in the order of the references, or NULL after the last one. The
 * result is static. */
const struct option_subject *option_subject_at(unsigned index);
/* Return whether the option called `name` matches one of the patterns of `subject`. */
bool option_subject_has(const struct option_subject *subject, const char *name);
