/* cli/backup/selection.c - the part of a snapshot that is read, and the slots that can hold it. */
#include "cli/backup/selection.h"

#include "base/glob.h"
#include "config/parse.h"

void selection_match(struct selection *selection, const char *pattern)
{
    const char *at = pattern;
    struct buf prefix;

    selection->pattern = pattern;
    buf_init(&prefix, SIZE_MAX);
    for (; strchr("*?[", *at) == NULL; at++) {
        at += at[0] == '\\' && at[1] != '\0';
        buf_put_u8(&prefix, (uint8_t)*at);
    }
    if (*at == '\0' || slot_has_tag(buf_bytes(&prefix))) {
        uint16_t only = slot_of(buf_bytes(&prefix));
        for (unsigned slot = 0; slot < SLOTS_COUNT; slot++) {
            selection->skipped_slots[slot] |= slot != only;
        }
    }
    buf_release(&prefix);
}

static bool take_slot(const char **at, uint64_t *slot)
{
    const char *digits = *at;

    *at += strspn(digits, "0123456789");
    return parse_digits(digits, (size_t)(*at - digits), slot) && *slot < SLOTS_COUNT;
}

bool selection_parse_slots(struct selection *selection, const char *list)
{
    bool is_listed[SLOTS_COUNT] = {false};
    uint64_t first, last;

    do {
        if (!take_slot(&list, &first)) {
            return false;
        }
        last = first;
        if (*list == '-') {
            list++;
            if (!take_slot(&list, &last) || last < first) {
                return false;
            }
        }
        memset(is_listed + first, true, last - first + 1);
    } while (*list++ == ',');
    if (list[-1] != '\0') {
        return false;
    }
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++) {
        selection->skipped_slots[slot] |= !is_listed[slot];
    }
    return true;
}

void selection_put_slots(const bool is_listed[SLOTS_COUNT], struct buf *out)
{
    const char *separator = "";

    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++) {
        bool is_first = slot == 0 || !is_listed[slot - 1];
        bool is_last = slot + 1 == SLOTS_COUNT || !is_listed[slot + 1];
        if (is_listed[slot] && (is_first || is_last)) {
            buf_printf(out, "%s%u", is_first ? separator : "-", slot);
            separator = ",";
        }
    }
}

bool selection_has_key(const struct selection *selection, uint64_t database, struct bytes key)
{
    uint64_t budget = UINT64_MAX;

    return (database >= 32 || (selection->skipped_databases >> database & 1) == 0) &&
           !selection->skipped_slots[slot_of(key)] &&
           (selection->pattern == NULL || strcmp(selection->pattern, "*") == 0 ||
            glob_match(bytes_of(selection->pattern), key, &budget) == GLOB_MATCH);
}

bool selection_find_partitions(const struct selection *selection, uint32_t count, bool *partitions)
{
    memset(partitions, false, count);
    for (uint16_t slot = 0; slot < SLOTS_COUNT; slot++) {
        partitions[slot_partition(slot, count)] |= !selection->skipped_slots[slot];
    }
    return memchr(partitions, false, count) == NULL;
}
