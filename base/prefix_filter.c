#include "base/prefix_filter.h"

void prefix_list_put(struct buf *list, struct bytes prefix)
{
    ASSERT(prefix.size > 0);
    buf_put_sized(list, prefix);
}

static void advance(struct prefix_filter *filter)
{
    filter->prefix = reader_sized(&filter->rest);
}

struct prefix_filter prefix_filter_of(struct bytes list)
{
    struct prefix_filter filter = {.selects_all = list.size == 0};

    if (!filter.selects_all) {
        filter.rest = reader_of(list);
        advance(&filter);
    }
    return filter;
}

bool prefix_matches(struct bytes prefix, struct bytes key)
{
    return prefix.size <= key.size && bytes_equal(prefix, (struct bytes){key.data, prefix.size});
}

enum prefix_match prefix_filter_test(struct prefix_filter *filter, struct bytes key)
{
    for (; filter->prefix.size > 0; advance(filter)) {
        if (prefix_matches(filter->prefix, key)) {
            return PREFIX_MATCHES;
        }
        if (bytes_compare(filter->prefix, key) > 0) {
            return PREFIX_IS_AHEAD;
        }
    }
    return filter->selects_all ? PREFIX_MATCHES : PREFIX_NONE_LEFT;
}
