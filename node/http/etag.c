#include "node/http/etag.h"

#include "base/hash.h"
#include "base/hex.h"

const char *etag_of(struct arena *arena, struct bytes value)
{
    uint8_t hash[32];

    hash_sha256(value, hash);
    return arena_printf(arena, "\"%s\"", hex_text(arena, hash, 16));
}

/* Read the next tag of a list, with its quotes. Return false at the end or at anything else. */
static bool next_tag(const char **list, struct bytes *tag, bool *is_weak)
{
    *list += strspn(*list, ", \t");
    *is_weak = strncmp(*list, "W/", 2) == 0;
    const char *open = *list + (*is_weak ? 2 : 0);
    const char *close = *open == '"' ? strchr(open + 1, '"') : NULL;

    if (close == NULL) {
        return false;
    }
    *tag = (struct bytes){(const uint8_t *)open, (size_t)(close - open) + 1};
    *list = close + 1;
    return true;
}

bool etag_list_is_valid(const char *header)
{
    const char *rest = header;
    unsigned count = 0;
    struct bytes tag;
    bool is_weak;

    while (next_tag(&rest, &tag, &is_weak)) {
        count++;
    }
    return (count > 0 && *rest == '\0') || strcmp(header, "*") == 0;
}

bool etag_list_matches(const char *header, const char *etag, bool allows_weak)
{
    struct bytes tag;
    bool is_weak;

    if (etag == NULL || strcmp(header, "*") == 0) {
        return etag != NULL;
    }
    while (next_tag(&header, &tag, &is_weak)) {
        if ((allows_weak || !is_weak) && bytes_equal(tag, bytes_of(etag))) {
            return true;
        }
    }
    return false;
}
