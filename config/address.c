#include "config/address.h"

#include "config/parse.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

bool address_parse(const char *text, char host[128], uint16_t *port)
{
    const char *colon = strrchr(text, ':');
    if (colon == NULL) {
        return false;
    }
    const char *from = text;
    size_t size = (size_t)(colon - text);
    bool is_v6 = size >= 2 && text[0] == '[' && colon[-1] == ']';
    if (is_v6) {
        from++;
        size -= 2;
    }
    uint64_t number;
    if (size == 0 || size >= 128 || !parse_digits(colon + 1, strlen(colon + 1), &number) ||
        number == 0 || number > UINT16_MAX) {
        return false;
    }
    for (size_t i = 0; i < size; i++) {
        bool allowed = is_v6
                           ? strchr("0123456789abcdefABCDEF:.%", from[i]) != NULL
                           : isalnum((unsigned char)from[i]) != 0 || strchr(".-_", from[i]) != NULL;
        if (!allowed) {
            return false;
        }
    }
    memcpy(host, from, size);
    host[size] = '\0';
    *port = (uint16_t)number;
    return true;
}

bool address_list_next(const char **list, char address[OPTIONS_TEXT_MAX])
{
    size_t size = strcspn(*list, ",");
    char host[128];
    uint16_t port;

    if (size >= OPTIONS_TEXT_MAX) {
        return false;
    }
    memcpy(address, *list, size);
    address[size] = '\0';
    if (!address_parse(address, host, &port)) {
        return false;
    }
    bool more = (*list)[size] == ',' && (*list)[size + 1] != '\0';
    *list += size + more;
    return true;
}

bool address_map(const char *map, const char *address, char out[OPTIONS_TEXT_MAX])
{
    char from[OPTIONS_TEXT_MAX], to[OPTIONS_TEXT_MAX], host[128];
    uint16_t port;

    snprintf(out, OPTIONS_TEXT_MAX, "%s", address);
    while (*map != '\0') {
        size_t size = strcspn(map, "=");
        snprintf(from, sizeof(from), "%.*s", (int)size, map);
        map += size + (map[size] == '=');
        if (!address_parse(from, host, &port) || !address_list_next(&map, to)) {
            return false;
        }
        if (strcmp(from, address) == 0) {
            memcpy(out, to, strlen(to) + 1);
        }
    }
    return true;
}

bool address_is_loopback(const char *host)
{
    if (bytes_equal_nocase(bytes_of(host), "localhost") || strcmp(host, "::1") == 0) {
        return true;
    }
    if (strncmp(host, "127.", 4) != 0) {
        return false;
    }
    /* A host name may also start with "127.", so check that the rest is numeric. */
    return strspn(host, "0123456789.") == strlen(host);
}

bool address_has_loopback_host(const char *address)
{
    char host[128];
    uint16_t port;

    return address_parse(address, host, &port) && address_is_loopback(host);
}

bool address_is_hostname(const char *host)
{
    return strchr(host, ':') == NULL && host[strspn(host, "0123456789.")] != '\0';
}

bool address_is_wildcard(const char *host)
{
    return strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0;
}
