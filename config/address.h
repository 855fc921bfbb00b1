/* config/address.h - network addresses in text form. Pure: names are never resolved. */
#pragma once

#include "config/options.h"

/* Split "host:port" or "[IPv6]:port". Return false, and change nothing, if `text` has another form
 * or the port is 0. */
MUST_CHECK bool address_parse(const char *text, char host[128], uint16_t *port);
/* Copy the first address of the comma-separated `*list` and advance `*list` past it. Return false
 * if the list is empty or does not start with an address. */
MUST_CHECK bool address_list_next(const char **list, char address[OPTIONS_TEXT_MAX]);
/* Look up `address` in `map`, a comma-separated list of host:port=host:port, and copy its
 * replacement, or else `address` itself, to `out`. Return false if `map` has another form. */
bool address_map(const char *map, const char *address, char out[OPTIONS_TEXT_MAX]);
/* Return true for 127.0.0.0/8, ::1 and localhost. */
bool address_is_loopback(const char *host);
/* Return whether `address` is a host:port whose host passes address_is_loopback. */
bool address_has_loopback_host(const char *address);
/* Return false for a numeric IPv4 or IPv6 address (without brackets) and for "". */
bool address_is_hostname(const char *host);
/* Return true for 0.0.0.0 and ::. */
bool address_is_wildcard(const char *host);
