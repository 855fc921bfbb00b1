/* quorum/record/response.c - what one replica has said about a key in the query phase. */
#include "quorum/record/response.h"

#include "base/mutant.h"

enum dot_status response_status(const struct response *response, struct dot dot, bool *reported)
{
    *reported = true;
    for (uint32_t i = 0; i < response->versions_count; i++) {
        if (dot_equal(response->versions[i].dot, dot)) {
            return DOT_HELD;
        }
    }
    for (uint32_t i = 0; i < response->asked_count; i++) {
        if (dot_equal(response->asked[i], dot)) {
            return response->statuses.size == 0 ? DOT_HELD
                                                : (enum dot_status)response->statuses.data[i];
        }
    }
    *reported = false;
    return DOT_UNKNOWN;
}

bool response_is_same(const struct object *own, const struct response *response)
{
    if (response->versions_count > 0 || response->asked_count != own->versions_count) {
        return false;
    }
    for (uint32_t i = 0; i < response->asked_count; i++) {
        bool held = response->statuses.size == 0 || response->statuses.data[i] == DOT_HELD;
        if (!held || !dot_equal(response->asked[i], own->versions[i].dot)) {
            return false;
        }
    }
    return true;
}

bool response_must_report(const struct version *version)
{
    return version->kind != VERSION_COUNTER && version->kind != VERSION_CONVERGENT &&
           !MUTANT(pairwise);
}
