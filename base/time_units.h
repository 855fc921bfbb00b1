/* base/time_units.h - the factors between units of time.
 *
 * They have 64 bits and no sign, so that a product with a 32-bit duration cannot overflow. */
#pragma once

#include <stdint.h>

#define NS_PER_US UINT64_C(1000)
#define NS_PER_MS UINT64_C(1000000)
#define NS_PER_SECOND UINT64_C(1000000000)
#define US_PER_SECOND UINT64_C(1000000)
#define MS_PER_HOUR UINT64_C(3600000)
#define MS_PER_DAY UINT64_C(86400000)
