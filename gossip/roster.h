/* gossip/roster.h - maps node ids to local member numbers and back.
 *
 * Datagrams identify a member by node id, because numbers are local and addresses can change or be
 * swapped. The roster owns its tables. Pure. */
#pragma once

#include "base/map.h"

enum {
    ROSTER_ID_SIZE = 16,
    ROSTER_MEMBERS_MAX = 0xfffe,
    ROSTER_NONE = 0xffff, /* No member. */
};

struct roster {
    uint8_t (*ids)[ROSTER_ID_SIZE]; /* Indexed by number; all zero if the number is free. */
    uint16_t capacity;
    struct map numbers; /* Maps the first 8 bytes of an id to its entry in `ids`. */
};

/* Initialise an empty roster for the numbers 0 to capacity - 1. */
void roster_init(struct roster *roster, uint16_t capacity);
/* Free the roster's tables. */
void roster_release(struct roster *roster);
/* Assign the free `number` to `id`. Return false, changing nothing, if the id is zero or its first
 * 8 bytes match another member's. The caller must then reject the member. */
MUST_CHECK bool roster_add(struct roster *roster, uint16_t number, const uint8_t *id);
/* Free `number`. Do nothing if it is already free. */
void roster_remove(struct roster *roster, uint16_t number);
/* Return the number of the member with this id, or ROSTER_NONE. */
uint16_t roster_find(const struct roster *roster, const uint8_t *id);
/* Return the id of member `number`, borrowed from the roster; all zero if the number is free. */
const uint8_t *roster_id(const struct roster *roster, uint16_t number);
