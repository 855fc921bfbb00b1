/* base/step_profile.c - divides the duration of one step of the event loop among its causes. */
#include "base/step_profile.h"

static bool is_current(const struct step_profile *profile, struct step_cause cause)
{
    return profile->current.kind == cause.kind && profile->current.name == cause.name;
}

static struct step_share *current_share(struct step_profile *profile)
{
    struct step_share *replaced = &profile->shares[0];

    for (unsigned i = 0; i < profile->shares_count; i++) {
        struct step_share *share = &profile->shares[i];
        if (is_current(profile, share->cause)) {
            return share;
        }
        if (share->ns < replaced->ns) {
            replaced = share;
        }
    }
    if (profile->shares_count < STEP_CAUSES_MAX) {
        replaced = &profile->shares[profile->shares_count++];
    }
    *replaced = (struct step_share){.cause = profile->current};
    return replaced;
}

static void charge(struct step_profile *profile)
{
    uint64_t now_ns = profile->clock_ns();

    if (profile->current.kind == NULL) {
        profile->began_ns = now_ns;
    } else {
        current_share(profile)->ns += now_ns - profile->charged_ns;
    }
    profile->charged_ns = now_ns;
}

void step_profile_enter(struct step_profile *profile, const char *kind, const char *name)
{
    const struct step_cause cause = {kind, name};

    if (profile != NULL && !is_current(profile, cause)) {
        ASSERT(kind != NULL);
        charge(profile);
        profile->current = cause;
    }
}

void step_profile_suspend(struct step_profile *profile, uint64_t id)
{
    if (profile != NULL) {
        profile->suspended[id % STEP_SUSPENDED_MAX] = profile->current;
    }
}

void step_profile_resume(struct step_profile *profile, uint64_t id)
{
    if (profile == NULL) {
        return;
    }
    const struct step_cause cause = profile->suspended[id % STEP_SUSPENDED_MAX];
    if (cause.kind != NULL) {
        step_profile_enter(profile, cause.kind, cause.name);
    }
}

bool step_profile_end(struct step_profile *profile, struct step_summary *summary)
{
    if (profile->current.kind == NULL) {
        return false;
    }
    charge(profile);
    *summary = (struct step_summary){profile->charged_ns - profile->began_ns, profile->shares[0]};
    for (unsigned i = 1; i < profile->shares_count; i++) {
        if (profile->shares[i].ns > summary->largest.ns) {
            summary->largest = profile->shares[i];
        }
    }
    profile->current = (struct step_cause){0};
    profile->shares_count = 0;
    return true;
}
