#include "ring/host.h"

#include <stdio.h>
#include <string.h>

bool host_is_first(const char *name)
{
    return strchr(name, '+') == NULL;
}

struct bytes host_name_of(const char *name)
{
    return (struct bytes){(const uint8_t *)name, strcspn(name, "+")};
}

bool host_is_same(const char *a, const char *b)
{
    for (; *a == *b && *a != '\0' && *a != '+'; a++, b++) {
    }
    return (*a == '\0' || *a == '+') && (*b == '\0' || *b == '+');
}

bool host_name_covers(const char *name, const char *member)
{
    return host_is_first(name) ? host_is_same(name, member) : strcmp(name, member) == 0;
}

int host_member_index(const char *name)
{
    const char *plus = strchr(name, '+');
    int64_t index;

    if (plus == NULL) {
        return 0;
    }
    bool is_valid = plus != name && plus[1] >= '1' && plus[1] <= '9' &&
                    bytes_to_i64(bytes_of(plus + 1), &index) && index < HOST_MEMBERS_MAX;
    return is_valid ? (int)index : -1;
}

bool host_member_name(const char *name, unsigned index, char out[64])
{
    int size = (int)strcspn(name, "+");

    return (index == 0 ? snprintf(out, 64, "%.*s", size, name)
                       : snprintf(out, 64, "%.*s+%u", size, name, index)) < 64;
}

bool host_shift_address(const char *address, int distance, char *out, size_t size)
{
    const char *colon = strrchr(address, ':');
    char digits[8];
    int64_t port;

    if (colon == NULL || !bytes_to_i64(bytes_of(colon + 1 + strspn(colon + 1, "0")), &port) ||
        port < 1 - distance || port > UINT16_MAX - distance) {
        return false;
    }
    size_t kept = (size_t)(colon + 1 - address);
    size_t added = (size_t)snprintf(digits, sizeof(digits), "%u", (uint16_t)(port + distance)) + 1;
    if (kept + added > size) {
        return false;
    }
    memmove(out, address, kept);
    memcpy(out + kept, digits, added);
    return true;
}
