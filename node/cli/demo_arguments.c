/* node/cli/demo_arguments.c - what the demo is asked for; keys of a node are checked as a node
 * would.
 */
#include "node/cli/demo.h"

#include "node/io/config_file.h"

#include <stdio.h>
#include <string.h>

static bool is_own_key(const char *key)
{
    static const char *const KEYS[] = {
        "data-dir",         "client-listen",     "cluster-listen", "peer-listen", "node-name",
        "advertise-client", "advertise-cluster", "advertise-peer", "http-listen", "rack",
        "weight",           "initial-members"};
    for (size_t i = 0; i < ARRAY_COUNT(KEYS); i++) {
        if (strcmp(KEYS[i], key) == 0) {
            return true;
        }
    }
    return false;
}

static bool parse_number(const char *name, const char *value, unsigned max, unsigned *out)
{
    uint64_t number;
    if (!options_digits(value, strlen(value), &number) || number < 1 || number > max) {
        fprintf(stderr, "ringfort demo: %s must be a number from 1 to %u, not '%s'\n", name, max,
                value);
        return false;
    }
    *out = (unsigned)number;
    return true;
}

bool demo_fits_file(const char *value)
{
    size_t size = strlen(value);
    bool has_border = size > 0 && (strchr(" \t", value[0]) != NULL ||
                                   strchr(" \t", value[size - 1]) != NULL || value[0] == ';');
    return !has_border && strpbrk(value, "\r\n") == NULL && strstr(value, " ;") == NULL &&
           strstr(value, "\t;") == NULL;
}

/* A key for the servers: check it now rather than in 64 logs. */
static bool parse_passed(struct demo *demo, const char *key, const char *value)
{
    if (is_own_key(key)) {
        fprintf(stderr, "ringfort demo: --%s is chosen by the demo itself\n", key);
        return false;
    }
    if (!demo_fits_file(value)) {
        fprintf(stderr, "ringfort demo: the value of --%s cannot be written to a file\n", key);
        return false;
    }
    if (demo->passed_count == DEMO_PASSED_MAX) {
        fprintf(stderr, "ringfort demo: more than %d options for the nodes\n", DEMO_PASSED_MAX);
        return false;
    }
    struct buf words;
    buf_init(&words, 2048);
    enum err err = options_set(demo->options, key, value, &words);
    if (err != OK) {
        fprintf(stderr, "ringfort demo: %.*s%s\n", (int)words.size, (const char *)words.data,
                err == ERR_NOT_FOUND ? "; see ringfort help demo" : "");
    }
    buf_release(&words);
    demo->passed[demo->passed_count][0] = key;
    demo->passed[demo->passed_count++][1] = value;
    return err == OK;
}

static bool parse_one(struct demo *demo, char *key, const char *value)
{
    if (strcmp(key, "nodes") == 0) {
        return parse_number("--nodes", value, DEMO_NODES_MAX, &demo->nodes_count);
    }
    if (strcmp(key, "port") == 0) {
        return parse_number("--port", value, UINT16_MAX - DEMO_HTTP_PORT - DEMO_NODES_MAX,
                            &demo->port);
    }
    if (strcmp(key, "dir") == 0) {
        if (value[0] == '\0' || strlen(value) >= OPTIONS_TEXT_MAX - 16) {
            fprintf(stderr, "ringfort demo: --dir must be a directory of at most %d characters\n",
                    OPTIONS_TEXT_MAX - 17);
            return false;
        }
        snprintf(demo->directory, sizeof(demo->directory), "%s", value);
        return true;
    }
    return parse_passed(demo, key, value);
}

bool demo_was_passed(const struct demo *demo, const char *key)
{
    for (unsigned i = 0; i < demo->passed_count; i++) {
        if (strcmp(demo->passed[i][0], key) == 0) {
            return true;
        }
    }
    return false;
}

bool demo_parse(struct demo *demo, int count, char **arguments)
{
    for (int i = 0; i < count; i++) {
        char *argument = arguments[i];
        if (!config_is_option(argument)) {
            struct buf shown;
            buf_init(&shown, 1024);
            config_put_unexpected(&shown, arguments, i);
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
        if (!parse_one(demo, argument + 2, value)) {
            return false;
        }
    }
    /* A majority of the copies, unless other numbers were asked for. */
    struct options *options = demo->options;
    options->n = demo_was_passed(demo, "n") ? options->n : MIN(3, demo->nodes_count);
    options->r = demo_was_passed(demo, "r") ? options->r : options->n / 2 + 1;
    options->w = demo_was_passed(demo, "w") ? options->w : options->n / 2 + 1;
    struct buf words;
    buf_init(&words, 2048);
    bool is_ok = config_password(options, &words) == OK && options_check(options, &words) == OK;
    if (!is_ok) {
        fprintf(stderr, "ringfort demo: %.*s\n", (int)words.size, (const char *)words.data);
    }
    buf_release(&words);
    return is_ok;
}
