/* base/size_text.h - writes a number of bytes for people to read. */
#pragma once

#include "base/arena.h"

/* Return a text in `arena` such as "512 B", "3.2 MB" or "43 GB". Each unit is 1024 times the one
 * before it. UINT64_MAX stands for an unknown size, and gives "-". */
const char *size_text(struct arena *arena, uint64_t bytes);
