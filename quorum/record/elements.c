/* quorum/record/elements.c - a convergent collection as commands see it. */
#include "quorum/record/elements.h"

#include "quorum/record/value_type.h"

#include <math.h>
#include <string.h>

bool value_is_elements(uint8_t type, struct bytes value)
{
    return type >= VALUE_SET && type <= VALUE_HASH && value.size > 0 &&
           value.data[0] == ELEMENTS_MARK;
}

struct reader elements_reader(struct bytes value)
{
    struct reader in = reader_of(value);

    (void)reader_u8(&in);
    return in;
}

bool elements_next(struct reader *in, struct elements_item *out)
{
    if (in->failed || reader_left(in) == 0) {
        return false;
    }
    out->name = reader_sized(in);
    out->value = reader_sized(in);
    return !in->failed;
}

double elements_score(struct bytes value)
{
    double score = NAN;

    if (value.size == ELEMENTS_SCORE_SIZE) {
        uint64_t bits = be64_at(value.data);
        memcpy(&score, &bits, sizeof(score));
    }
    return score;
}

void elements_set_score(uint8_t out[ELEMENTS_SCORE_SIZE], double score)
{
    uint64_t bits;

    memcpy(&bits, &score, sizeof(bits));
    be64_set(out, bits);
}
