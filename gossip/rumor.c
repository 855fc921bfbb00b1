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

uint64_t rumor_boot(uint64_t incarnation)
{
    return incarnation >> BOOT_SHIFT;
}

bool rumor_is_sane(const struct rumor *heard, uint64_t known)
{
    return heard->incarnation <= RUMOR_INCARNATION_MAX &&
           (known == 0 || heard->incarnation <= known || heard->incarnation - known <= JUMP_MAX);
}

bool rumor_has_word(const struct rumor *rumor, uint16_t accuser)
{
    ASSERT(rumor->words_count <= RUMOR_WORDS_MAX);
    for (unsigned i = 0; i < rumor->words_count; i++) {
        if (rumor->words[i] == accuser) {
            return true;
        }
    }
    return false;
}

/* Keeping the lowest member numbers makes the result independent of arrival order. */
void rumor_add_word(struct rumor *rumor, uint16_t accuser)
{
    unsigned at = rumor->words_count;

    ASSERT(accuser != ROSTER_NONE);
    if (rumor_has_word(rumor, accuser)) {
        return;
    }
    while (at > 0 && rumor->words[at - 1] > accuser) {
        at--;
    }
    if (at == RUMOR_WORDS_MAX) {
        return;
    }
    unsigned kept = MIN((unsigned)rumor->words_count, (unsigned)RUMOR_WORDS_MAX - 1);
    memmove(&rumor->words[at + 1], &rumor->words[at], (kept - at) * sizeof(rumor->words[0]));
    rumor->words[at] = accuser;
    rumor->words_count = (uint8_t)(kept + 1);
}

bool rumor_join(struct rumor *known, const struct rumor *heard)
{
    struct rumor before = *known;

    ASSERT(known->member == heard->member);
    if (heard->incarnation != known->incarnation) {
        if (heard->incarnation < known->incarnation && !MUTANT(gossip_old_incarnation)) {
            return false;
        }
        *known = *heard;
        return true;
    }
    known->state = MAX(known->state, heard->state);
    for (unsigned i = 0; i < heard->words_count; i++) {
        rumor_add_word(known, heard->words[i]);
    }
    return known->state != before.state || known->words_count != before.words_count ||
           memcmp(known->words, before.words, sizeof(before.words)) != 0;
}

void rumor_put(struct buf *out, const struct roster *roster, const struct rumor *rumor)
{
    ASSERT(rumor->state <= RUMOR_LEFT);
    ASSERT(rumor->words_count <= RUMOR_WORDS_MAX);
    buf_put_u8(out, (uint8_t)(rumor->state << 4 | rumor->words_count));
    buf_put(out, roster_id(roster, rumor->member), ROSTER_ID_SIZE);
    buf_put_be64(out, rumor->incarnation);
    for (unsigned i = 0; i < rumor->words_count; i++) {
        buf_put(out, roster_id(roster, rumor->words[i]), ROSTER_ID_SIZE);
    }
}

bool rumor_get(struct reader *in, const struct roster *roster, struct rumor *out)
{
    uint8_t head = reader_u8(in);
    struct bytes id = reader_bytes(in, ROSTER_ID_SIZE);

    *out = (struct rumor){.incarnation = reader_be64(in), .state = head >> 4};
    if (in->failed || out->state > RUMOR_LEFT || (head & 15) > RUMOR_WORDS_MAX) {
        return false;
    }
    out->member = roster_find(roster, id.data);
    for (unsigned i = 0; i < (head & 15U); i++) {
        struct bytes accuser = reader_bytes(in, ROSTER_ID_SIZE);
        uint16_t number = in->failed ? ROSTER_NONE : roster_find(roster, accuser.data);
        if (number != ROSTER_NONE) {
            rumor_add_word(out, number);
        }
    }
    return !in->failed;
}
