#include "storage/rocks_property.h"

#include <rocksdb/c.h>

#include "storage/rocks_db.h"

uint64_t rocks_property(const struct rocks_db *db, enum storage_family family, const char *name)
{
    uint64_t value = 0;

    (void)rocksdb_property_int_cf(db->handle, db->families[family], name, &value);
    return value;
}
