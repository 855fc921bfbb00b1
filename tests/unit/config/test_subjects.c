/* Tests that the references list every option under exactly one subject. */
#include "config/options.h"
#include "config/subjects.h"
#include "tests/lib/unit.h"

static unsigned count_subjects(const char *name)
{
    unsigned count = 0;

    for (unsigned i = 0; option_subject_at(i) != NULL; i++) {
        if (option_subject_has(option_subject_at(i), name)) {
            count++;
        }
    }
    return count;
}

TEST(every_option_has_one_subject)
{
    for (unsigned i = 0; options_key(i) != NULL; i++) {
        if (options_category(i) == OPTION_OTHER) {
            unsigned count = count_subjects(options_key(i));
            ck_assert_msg(count == 1, "%s has %u subjects: give it one in config/subjects.c",
                          options_key(i), count);
        }
    }
}
END_TEST

TEST(an_unknown_option_has_no_subject)
{
    ck_assert_uint_eq(count_subjects("a-new-option"), 0);
}
END_TEST

UNIT_MAIN(every_option_has_one_subject, an_unknown_option_has_no_subject)
