/* base/eta.h - the value of a remaining time, in seconds, that cannot be estimated. */
#pragma once

#include <stdint.h>

#define ETA_UNKNOWN UINT32_MAX
