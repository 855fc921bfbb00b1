#include "base/abort.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

static void (*_Atomic abort_writer)(const char *line);

void abort_set_writer(void (*write_line)(const char *line))
{
    atomic_store(&abort_writer, write_line);
}

void abort_with(const char *line)
{
    void (*write_line)(const char *line) = atomic_load(&abort_writer);

    if (write_line != NULL) {
        write_line(line);
    } else {
        fputs(line, stderr);
    }
    abort();
}
