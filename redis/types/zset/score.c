#include "redis/types/zset/score.h"

#include <ctype.h>
#include <errno.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

static const char *terminated_copy(struct data_call *call, struct bytes text)
{
    char *copy = arena_alloc(data_arena(call), text.size + 1);

    if (text.size > 0) {
        memcpy(copy, text.data, text.size);
    }
    copy[text.size] = '\0';
    return copy;
}

bool score_parse(struct data_call *call, struct bytes text, const char *error, double *score)
{
    const char *copy = terminated_copy(call, text);
    char *end;

    errno = 0;
    double value = strtod(copy, &end);
    bool is_out_of_range = errno == ERANGE && (isinf(value) || value == 0);
    if (text.size == 0 || isspace(text.data[0]) || end != copy + text.size || is_out_of_range ||
        isnan(value)) {
        reply_error(call->reply, error);
        return false;
    }
    *score = value;
    return true;
}

bool score_parse_bound(struct data_call *call, struct bytes text, struct score_bound *bound)
{
    const char *copy = terminated_copy(call, text);
    char *end;

    bound->is_exclusive = copy[0] == '(';
    bound->score = strtod(copy + bound->is_exclusive, &end);
    return *end == '\0' && !isnan(bound->score);
}

void score_reply_array(struct reply *reply, uint64_t count, bool with_scores)
{
    reply_array(reply, with_scores && reply->resp < 3 ? 2 * count : count);
}

void score_reply_entry(struct reply *reply, struct zset_entry entry, bool with_scores)
{
    if (with_scores && reply->resp >= 3) {
        reply_array(reply, 2);
    }
    reply_bulk(reply, entry.member);
    if (with_scores) {
        reply_double(reply, entry.score);
    }
}
