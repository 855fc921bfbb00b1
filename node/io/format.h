/* node/io/format.h - the version of a data directory, and whether this program reads it.
 *
 * Shell. Asked before anything else is read, and above all before anything is deleted that seems to
 * belong to nobody: the version that wrote the directory may know better. */
#pragma once

#include "storage/storage.h"

/* Return ERR_UNSUPPORTED after words, else OK: it can be read, or is empty, or damaged. */
MUST_CHECK enum err format_check(struct storage *storage, const char *data_dir, struct buf *words);
