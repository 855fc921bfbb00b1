#include "config/cluster_settings.h"

bool cluster_settings_next(struct reader *list, struct cluster_setting *out)
{
    if (reader_left(list) == 0) {
        return false;
    }
    out->name = reader_sized(list);
    out->value = reader_sized(list);
    return !list->failed;
}

bool cluster_settings_are_valid(struct bytes list)
{
    struct reader in = reader_of(list);
    struct cluster_setting setting;

    while (cluster_settings_next(&in, &setting)) {
    }
    return reader_done(&in);
}

bool cluster_settings_find(struct bytes list, struct bytes name, struct bytes *value)
{
    struct cluster_setting setting;

    for (struct reader in = reader_of(list); cluster_settings_next(&in, &setting);) {
        if (bytes_equal(setting.name, name)) {
            *value = setting.value;
            return true;
        }
    }
    return false;
}

static void put(struct buf *list, struct bytes name, struct bytes value)
{
    buf_put_sized(list, name);
    buf_put_sized(list, value);
}

void cluster_settings_set(struct buf *list, struct bytes name, const struct bytes *value)
{
    struct buf before = *list;
    struct cluster_setting setting;

    if (value != NULL && cluster_settings_find(buf_bytes(list), name, &setting.value) &&
        bytes_equal(setting.value, *value)) {
        return;
    }
    buf_init(list, before.size_max);
    for (struct reader in = reader_of(buf_bytes(&before)); cluster_settings_next(&in, &setting);) {
        if (!bytes_equal(setting.name, name)) {
            put(list, setting.name, setting.value);
        }
    }
    if (value != NULL) {
        put(list, name, *value);
    }
    buf_release(&before);
}
