/* node/command/admin/debug_digest.h - declarations of debug_digest.c. */
#pragma once

#include "node/session/env.h"

/* DEBUG DIGEST, DIGEST-VALUE key ... (node/command/admin/debug_digest.c) */
enum run debug_digest(struct invocation *in);
