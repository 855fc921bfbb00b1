#include "cli/demo_config.h"

#include "node/io/config_file.h"

#include <stdio.h>
#include <string.h>

const char *demo_region_name(unsigned index)
{
    static const char *const NAMES[DEMO_REGIONS_MAX] = {"eu", "us", "tie"};

    return NAMES[index];
}

unsigned demo_layout_first(const struct demo_layout *layout, unsigned region)
{
    unsigned size = (layout->nodes_count + layout->regions_count - 1) / layout->regions_count;

    return MIN(region * size, layout->nodes_count);
}

unsigned demo_layout_region(const struct demo_layout *layout, unsigned node)
{
    return node / demo_layout_first(layout, 1);
}

static bool is_own_key(const char *key)
{
    static const char *const KEYS[] = {
        "data-dir",         "client-listen",     "cluster-listen", "peer-listen",     "node-name",
        "advertise-client", "advertise-cluster", "advertise-peer", "http-listen",     "rack",
        "weight",           "initial-members",   "instances",      "peer-address-map"};
    for (size_t i = 0; i < ARRAY_COUNT(KEYS); i++) {
        if (strcmp(KEYS[i], key) == 0) {
            return true;
        }
    }
    return false;
}

bool demo_config_is_writable(const char *value)
{
    size_t size = strlen(value);
    bool has_border = size > 0 && (strchr(" \t", value[0]) != NULL ||
                                   strchr(" \t", value[size - 1]) != NULL || value[0] == ';');
    return !has_border && strpbrk(value, "\r\n") == NULL && strstr(value, " ;") == NULL &&
           strstr(value, "\t;") == NULL;
}

/* Record an option for the nodes. Validate it here, so that an error does not end up in their
 * logs. */
static bool parse_passed(struct demo_config *config, const char *key, const char *value)
{
    if (is_own_key(key)) {
        fprintf(stderr,
                "ringfort demo: --%s cannot be given, because the demo sets it for each node\n",
                key);
        return false;
    }
    if (!demo_config_is_writable(value)) {
        fprintf(stderr, "ringfort demo: the value of --%s cannot be written to a file\n", key);
        return false;
    }
    if (config->passed_count == DEMO_PASSED_MAX) {
        fprintf(stderr, "ringfort demo: more than %d options for the nodes\n", DEMO_PASSED_MAX);
        return false;
    }
    struct buf error;
    buf_init(&error, 2048);
    enum err err = options_set(config->options, key, value, &error);
    if (err != OK) {
        fprintf(stderr, "ringfort demo: %.*s%s\n", (int)error.size, (const char *)error.data,
                err == ERR_NOT_FOUND ? "; see ringfort help demo" : "");
    }
    buf_release(&error);
    config->passed[config->passed_count][0] = key;
    config->passed[config->passed_count++][1] = value;
    return err == OK;
}

bool demo_config_has(const struct demo_config *config, const char *key)
{
    for (unsigned i = 0; i < config->passed_count; i++) {
        if (strcmp(config->passed[i][0], key) == 0) {
            return true;
        }
    }
    return false;
}

/* Give each region up to three replicas, and database 1 regional quorums, unless the command line
 * says otherwise. */
static bool add_region_defaults(struct demo_config *config)
{
    const struct demo_layout *layout = &config->layout;
    char *counts = config->replica_counts;

    for (unsigned i = 0; i < layout->regions_count; i++) {
        size_t at = strlen(counts);
        snprintf(counts + at, sizeof(config->replica_counts) - at, "%s%s=%u", i == 0 ? "" : ",",
                 demo_region_name(i),
                 MIN(3, demo_layout_first(layout, i + 1) - demo_layout_first(layout, i)));
    }
    config->has_regional_database =
        !demo_config_has(config, "db.1.consistency") && !demo_config_has(config, "db.1.scope");
    return (demo_config_has(config, "n") || parse_passed(config, "n", counts)) &&
           (!config->has_regional_database || (parse_passed(config, "db.1.consistency", "quorum") &&
                                               parse_passed(config, "db.1.scope", "region")));
}

/* Take the demo's own flags, and leave the options of the nodes in `arguments`. */
static bool parse_flags(struct demo_config *config, int *count, char **arguments)
{
    static const struct {
        unsigned nodes_count;
        const char *directory;
    } DEFAULTS[DEMO_REGIONS_MAX] = {
        {3, "./ringfort-demo"}, {6, "./ringfort-demo-2-regions"}, {7, "./ringfort-demo-3-regions"}};
    uint64_t nodes_count = 0, regions_count = 1, round_trip_ms = 100, port = DEMO_PORT_DEFAULT;
    bool relays_all = false;
    const struct flag flags[] = {
        {"--nodes", .integer = &nodes_count, .min = 1, .max = DEMO_NODES_MAX},
        {"--port", .integer = &port, .min = 1, .max = UINT16_MAX - DEMO_HTTP_PORT - DEMO_NODES_MAX},
        {"--regions", .integer = &regions_count, .min = 1, .max = DEMO_REGIONS_MAX},
        {"--round-trip-ms", .integer = &round_trip_ms, .max = 500},
        {"--relay", .is_set = &relays_all},
        {"--dir", .text = &config->directory},
        {0},
    };

    if (!target_parse(&config->target, &(struct syntax){"demo", flags, .takes_node_options = true},
                      count, arguments)) {
        return false;
    }
    struct demo_layout *layout = &config->layout;
    *layout = (struct demo_layout){
        nodes_count != 0 ? (unsigned)nodes_count : DEFAULTS[regions_count - 1].nodes_count,
        (unsigned)regions_count, (unsigned)port, (unsigned)round_trip_ms, relays_all};
    if (config->directory == NULL) {
        config->directory = DEFAULTS[regions_count - 1].directory;
    }
    if (regions_count > 1 &&
        (layout->nodes_count > DEMO_RELAYED_NODES_MAX ||
         demo_layout_region(layout, layout->nodes_count - 1) + 1 < regions_count)) {
        return flags_refuse("demo", "with --regions %u, --nodes must be %s", layout->regions_count,
                            regions_count == 2 ? "2 to 9" : "3, or 5 to 9");
    }
    if (relays_all && layout->nodes_count > DEMO_RELAYED_NODES_MAX) {
        return flags_refuse("demo", "with --relay, --nodes must be 1 to %d",
                            DEMO_RELAYED_NODES_MAX);
    }
    return strlen(config->directory) < OPTIONS_TEXT_MAX - 16 ||
           flags_refuse("demo", "--dir must be a directory of at most %d characters",
                        OPTIONS_TEXT_MAX - 17);
}

bool demo_config_parse(struct demo_config *config, int count, char **arguments)
{
    if (!parse_flags(config, &count, arguments)) {
        return false;
    }
    for (int i = 0; i < count; i++) {
        char *argument = arguments[i];
        if (!config_file_is_option(argument)) {
            struct buf shown;
            buf_init(&shown, 1024);
            config_file_put_unexpected(&shown, arguments, i);
            fprintf(stderr, "ringfort demo: expected --key value, not %.*s\n", (int)shown.size,
                    (const char *)shown.data);
            buf_release(&shown);
            return false;
        }
        char *equals = strchr(argument, '=');
        const char *value = equals != NULL ? equals + 1 : arguments[i + 1];
        if (equals != NULL) {
            *equals = '\0';
        } else if (++i == count) {
            fprintf(stderr, "ringfort demo: %s needs a value\n", argument);
            return false;
        }
        if (!parse_passed(config, argument + 2, value)) {
            return false;
        }
    }
    const char *cluster_name = config->target.options.cluster_name;
    if (cluster_name != NULL && !demo_config_has(config, "cluster-name") &&
        !parse_passed(config, "cluster-name", cluster_name)) {
        return false;
    }
    if (config->target.options.uses_tls && !demo_config_has(config, "tls-cert-file")) {
        fprintf(stderr, "ringfort demo: --tls needs --tls-cert-file and --tls-key-file\n");
        return false;
    }
    if (config->layout.regions_count > 1 && !add_region_defaults(config)) {
        return false;
    }
    /* R and W default to a majority of the replicas. */
    struct options *options = config->options;
    if (!demo_config_has(config, "n")) {
        options->n = MIN(3, config->layout.nodes_count);
    }
    unsigned quorum =
        options->regions.count > 0 ? region_counts_quorum(&options->regions) : options->n / 2 + 1;
    if (!demo_config_has(config, "r")) {
        options->r = quorum;
    }
    if (!demo_config_has(config, "w")) {
        options->w = quorum;
    }
    struct buf error;
    buf_init(&error, 2048);
    bool is_ok = config_file_finish(options, &error) == OK;
    if (!is_ok) {
        fprintf(stderr, "ringfort demo: %.*s\n", (int)error.size, (const char *)error.data);
    }
    buf_release(&error);
    return is_ok;
}
