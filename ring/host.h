/* ring/host.h - the members that share a machine, and how their names and addresses are derived.
 *
 * The first member of a host has the host's name, and further ones are NAME+1, NAME+2 and so on.
 * The number is also the distance of a member's peer port from that of the first member. Operators
 * cannot choose a name with a plus sign, so the name alone says on which host a member runs. A node
 * that runs by itself is a host with one member. Pure. */
#pragma once

#include "base/bytes.h"

enum { HOST_MEMBERS_MAX = 64 };

/* Return whether `name` is that of a host, and so of its first member. */
bool host_is_first(const char *name);
/* Return the part of the member name `name` that names its host. */
struct bytes host_name_of(const char *name);
/* Return whether the members named `a` and `b` are on the same host. */
bool host_is_same(const char *a, const char *b);
/* Return whether an operator means `member` by `name`: that is its name or its host's. */
bool host_name_covers(const char *name, const char *member);
/* Return the number of a member on its host, from 0, or -1 if `name` has a malformed suffix. */
int host_member_index(const char *name);
/* Write the name of member `index` on the host of the member `name`. Return false if it does not
 * fit. `out` must not be `name`. */
bool host_member_name(const char *name, unsigned index, char out[64]);
/* Write `address`, which is host:port, with `distance` added to its port. `out` may be `address`.
 * Return false, and change nothing, if the result is no port or needs more than `size` bytes. */
MUST_CHECK bool host_shift_address(const char *address, int distance, char *out, size_t size);
