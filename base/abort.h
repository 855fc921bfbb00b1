/* base/abort.h - ends the process after a programming error, with a last line on standard error. */
#pragma once

#include "base/base.h"

/* Write `line`, which ends with a newline, to standard error, then abort. */
NORETURN void abort_with(const char *line);
/* Make abort_with() pass its line to `write_line`, which must neither allocate nor wait for ever.
 */
void abort_set_writer(void (*write_line)(const char *line));
