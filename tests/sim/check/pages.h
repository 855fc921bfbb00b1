/* tests/sim/check/pages.h - checks that the stored pages are exactly those of the live collections.
 */
#pragma once

#include <stddef.h>

struct sim;

/* Return true if every stored head has its descriptor and all pages of its tree, in the versions
 * that the tree names, and if no other page is stored. Otherwise describe a difference in `detail`.
 * The former pages of a key with a TTL may stay until that key is deleted. The replicas must have
 * converged. */
bool pages_are_exact(struct sim *sim, char *detail, size_t detail_size);
