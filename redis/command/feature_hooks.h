/* redis/command/feature_hooks.h - connects the optional features to the sessions.
 *
 * redis/session/ calls no optional feature by name (redis/session/features.h). This module is the
 * one place that lists which feature hears of which event, and in which order. Pure. */
#pragma once

#include "redis/session/env.h"

/* Set the hooks that serve the optional features, and leave the others unchanged. */
void feature_hooks_install(struct session_hooks *hooks);
