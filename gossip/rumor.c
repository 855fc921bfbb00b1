#include "gossip/rumor.h"

#include "base/bytes.h"
#include "base/mutant.h"

#include <string.h>

enum { EPOCH_MAX = (1 << 10) - 1, BOOT_MAX = (1 << 24) - 1, BOOT_SHIFT = 28, EPOCH_SHIFT = 52 };

static const uint64_t JUMP_MAX = (uint64_t)64 << EPOCH_SHIFT;

uint64_t rumor_incarnation(uint64_t epoch, uint64_t boot)
{
    return MIN(epoch, (uint64_t)EPOCH_MAX) << EPOCH_SHIFT | MIN(boot, (uint64_t)BOOT_MAX)
                                                                << BOOT_SHIFT;
}

bool rumor_is_plausible(const struct rumor *received, uint64_t known)
{
    return received->incarnation <= RUMOR_INCARNATION_MAX &&
           (known == 0 || received->incarnation <= known ||
            received->incarnation - known <= JUMP_MAX);
}

/* Return whether the rumor lists `accuser`. */
static bool rumor_has_accuser(const struct rumor *rumor, uint16_t accuser)
{
    ASSERT(rumor->accusers_count <= RUMOR_ACCUSERS_MAX);
    for (unsigned i = 0; i < rumor->accusers_count; i++) {
        if (rumor->accusers[i] == accuser) {
            return true;
        }
    }
    return false;
}

/* Keeping the lowest member numbers makes the result independent of arrival order. */
void rumor_add_accuser(struct rumor *rumor, uint16_t accuser)
{
    unsigned at = rumor->accusers_count;

    ASSERT(accuser != ROSTER_NONE);
    if (rumor_has_accuser(rumor, accuser)) {
        return;
    }
    while (at > 0 && rumor->accusers[at - 1] > accuser) {
        at--;
    }
    if (at == RUMOR_ACCUSERS_MAX) {
        return;
    }
    unsigned kept = MIN((unsigned)rumor->accusers_count, (unsigned)RUMOR_ACCUSERS_MAX - 1);
    memmove(&rumor->accusers[at + 1], &rumor->accusers[at],
            (kept - at) * sizeof(rumor->accusers[0]));
    rumor->accusers[at] = accuser;
    rumor->accusers_count = (uint8_t)(kept + 1);
}

bool rumor_merge(struct rumor *known, const struct rumor *received)
{
    struct rumor before = *known;

    ASSERT(known->member == received->member);
    if (received->incarnation != known->incarnation) {
        if (received->incarnation < known->incarnation && !MUTANT(gossip_old_incarnation)) {
            return false;
        }
        *known = *received;
        return true;
    }
    known->state = MAX(known->state, received->state);
    for (unsigned i = 0; i < received->accusers_count; i++) {
        rumor_add_accuser(known, received->accusers[i]);
    }
    return known->state != before.state || known->accusers_count != before.accusers_count ||
           memcmp(known->accusers, before.accusers, sizeof(before.accusers)) != 0;
}

void rumor_put(struct buf *out, const struct roster *roster, const struct rumor *rumor)
{
    ASSERT(rumor->state <= RUMOR_LEFT);
    ASSERT(rumor->accusers_count <= RUMOR_ACCUSERS_MAX);
    buf_put_u8(out, (uint8_t)(rumor->state << 4 | rumor->accusers_count));
    buf_put(out, roster_id(roster, rumor->member), ROSTER_ID_SIZE);
    buf_put_be64(out, rumor->incarnation);
    for (unsigned i = 0; i < rumor->accusers_count; i++) {
        buf_put(out, roster_id(roster, rumor->accusers[i]), ROSTER_ID_SIZE);
    }
}

bool rumor_get(struct reader *in, const struct roster *roster, struct rumor *out)
{
    uint8_t head = reader_u8(in);
    struct bytes id = reader_bytes(in, ROSTER_ID_SIZE);

    *out = (struct rumor){.incarnation = reader_be64(in), .state = head >> 4};
    if (in->failed || out->state > RUMOR_LEFT || (head & 15) > RUMOR_ACCUSERS_MAX) {
        return false;
    }
    out->member = roster_find(roster, id.data);
    for (unsigned i = 0; i < (head & 15U); i++) {
        struct bytes accuser = reader_bytes(in, ROSTER_ID_SIZE);
        uint16_t number = in->failed ? ROSTER_NONE : roster_find(roster, accuser.data);
        if (number != ROSTER_NONE) {
            rumor_add_accuser(out, number);
        }
    }
    return !in->failed;
}
