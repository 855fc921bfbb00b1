#include "redis/info/metric_table.h"

#include <stddef.h>

/* The offset of a figure. A figure of any other type does not compile. */
/* clang-format off */
#define AT(figure) _Generic(((struct figures *)NULL)->figure,                                      \
    uint64_t: offsetof(struct figures, figure),                                                    \
    const char *: offsetof(struct figures, figure),                                                \
    struct duration_histogram: offsetof(struct figures, figure))

#define ROW(name, figure, type, section, prometheus, help)                                         \
    {#name, SOURCE_FIGURE, AT(figure), METRIC_##type, INFO_##section, prometheus, help, NULL},
#define NODE_SAMPLED(name, value, ...) ROW(name, name, __VA_ARGS__)
#define QUORUM_STORED(name, ...) ROW(name, quorum.name, __VA_ARGS__)
#define QUORUM_SAMPLED(name, value, ...) ROW(name, quorum.name, __VA_ARGS__)
#define QUORUM_MEMBER(name, member, ...) ROW(name, quorum.member, __VA_ARGS__)
#define FAMILY(type, prometheus, help)                                                             \
    {"", SOURCE_FAMILY, 0, METRIC_##type, INFO_NONE, prometheus, help, NULL},
#define TITLE(text) {"", SOURCE_TITLE, .help = text},
#define VARYING(name, source, type, prometheus, labels, help)                                      \
    {#name, source, 0, METRIC_##type, INFO_NONE, prometheus, help, labels},
#define PER_MEMBER(name, source, section, help)                                                    \
    {#name, source, 0, METRIC_TEXT, INFO_##section, NULL, help, NULL},

const struct metric METRICS[] = {
    NODE_METRICS(NODE_SAMPLED, ROW, FAMILY, TITLE, VARYING, PER_MEMBER)
    QUORUM_METRICS(QUORUM_STORED, QUORUM_SAMPLED, QUORUM_MEMBER, FAMILY, TITLE)
    {.name = NULL},
};
/* clang-format on */

const void *metric_figure(const struct metric *metric, const struct figures *figures)
{
    ASSERT(metric->source == SOURCE_FIGURE);
    return (const char *)figures + metric->offset;
}

const char *metric_type_name(const struct metric *metric)
{
    static const char *const NAMES[] = {
        [METRIC_COUNTER] = "counter",
        [METRIC_GAUGE] = "gauge",
        [METRIC_HISTOGRAM] = "histogram",
        [METRIC_TEXT] = "text",
    };

    return NAMES[metric->type];
}
