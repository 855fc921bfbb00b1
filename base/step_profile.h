/* base/step_profile.h - divides the duration of one step of the event loop among its causes.
 *
 * Code that begins a different kind of work names it. The time until the next such call is charged
 * to that cause. The profile is only for diagnosis, and no protocol reads it. The functions that
 * name a cause accept NULL for a node that has no profile, as in the simulator. Owns no memory. */
#pragma once

#include "base/base.h"

enum { STEP_CAUSES_MAX = 16, STEP_SUSPENDED_MAX = 256 };

/* Both texts are static, and are compared by their addresses. */
struct step_cause {
    const char *kind; /* For example "command". */
    const char *name; /* For example "mset". It may be NULL. */
};

struct step_share {
    struct step_cause cause;
    uint64_t ns;
};

/* The owner zeroes the struct, and sets `clock_ns` to a monotonic clock. */
struct step_profile {
    uint64_t (*clock_ns)(void);
    struct step_cause current; /* Its kind is NULL between steps. */
    uint64_t began_ns, charged_ns;
    struct step_share shares[STEP_CAUSES_MAX]; /* A further cause replaces the smallest. */
    unsigned shares_count;
    struct step_cause suspended[STEP_SUSPENDED_MAX];
};

struct step_summary {
    uint64_t ns;
    struct step_share largest;
};

/* Charge the time from now on to this cause. The first call begins a step. */
void step_profile_enter(struct step_profile *profile, const char *kind, const char *name);
/* Remember the current cause for work that continues later under `id`, such as a disk read. Ids
 * that are equal modulo STEP_SUSPENDED_MAX share the latest cause. */
void step_profile_suspend(struct step_profile *profile, uint64_t id);
/* Enter the cause that was remembered for `id`, if there is one. */
void step_profile_resume(struct step_profile *profile, uint64_t id);
/* End the step and describe it. Return false if no step has begun. */
bool step_profile_end(struct step_profile *profile, struct step_summary *summary);
