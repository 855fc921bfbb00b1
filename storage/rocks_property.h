/* storage/rocks_property.h - reads the figures that RocksDB keeps about an open database.
 *
 * Any thread may call this module. */
#pragma once

#include "storage/storage.h"

struct rocks_db;

/* Return the integer property `name` of a family, or 0 if RocksDB does not have it. */
uint64_t rocks_property(const struct rocks_db *db, enum storage_family family, const char *name);
