#include "client/flags.h"

#include "base/redact.h"
#include "config/parse.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct tables {
    const struct flag *own, *shared;
};

bool flags_refuse(const char *subcommand, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    flags_vrefuse(subcommand, format, arguments);
    va_end(arguments);
    return false;
}

void flags_vrefuse(const char *subcommand, const char *format, va_list arguments)
{
    fprintf(stderr, "ringfort %s: ", subcommand);
    vfprintf(stderr, format, arguments);
    fputc('\n', stderr);
}

/* Return row `index` of both tables together, or NULL after the last one. */
static const struct flag *flag_at(const struct tables *tables, unsigned index)
{
    const struct flag *const both[] = {tables->own, tables->shared};

    for (size_t i = 0; i < ARRAY_COUNT(both); i++) {
        for (const struct flag *flag = both[i]; flag != NULL && flag->name != NULL; flag++) {
            if (index-- == 0) {
                return flag;
            }
        }
    }
    return NULL;
}

static const char *flag_name(const void *tables, unsigned index)
{
    const struct flag *flag = flag_at(tables, index);

    return flag != NULL ? flag->name : NULL;
}

static const struct flag *find(const struct tables *tables, const char *name)
{
    const struct flag *flag = flag_at(tables, 0);

    for (unsigned i = 1; flag != NULL && strcmp(flag->name, name) != 0; i++) {
        flag = flag_at(tables, i);
    }
    return flag;
}

static bool refuse_unknown(const char *subcommand, const struct tables *tables, const char *name,
                           const char *argument)
{
    if (strncmp(name, "-a", 2) == 0 || strncmp(name, "--pass", 6) == 0 ||
        strncmp(name, "--requirepass", 13) == 0) {
        return flags_refuse(subcommand, "give the password with --password-file FILE or in the "
                                        "environment variable REDISCLI_AUTH");
    }
    const char *nearest = parse_suggest(name, flag_name, tables);
    char shown[REDACT_SIZE];
    name = redact(name, argument, shown);
    return nearest != NULL
               ? flags_refuse(subcommand, "unknown option '%s'; did you mean %s?", name, nearest)
               : flags_refuse(subcommand, "unknown option '%s'; see ringfort help %s", name,
                              subcommand);
}

/* Return false after printing an error if an address, a name or a path has credentials, which later
 * messages would repeat. */
static bool check_no_credentials(const char *subcommand, const char *text)
{
    char shown[REDACT_SIZE];

    return strncmp(redact(text, text, shown), text, REDACT_SIZE - 1) == 0 ||
           flags_refuse(subcommand,
                        "'%s' cannot have credentials; a node's password goes in --password-file "
                        "FILE or in the environment variable REDISCLI_AUTH",
                        shown);
}

static bool set_value(const char *subcommand, const struct flag *flag, const char *value)
{
    char shown[REDACT_SIZE];

    if (value == NULL || (value[0] == '\0' && !flag->allows_empty)) {
        return flags_refuse(subcommand, "%s needs a value", flag->name);
    }
    if (flag->text != NULL) {
        *flag->text = value;
        bool is_address = strcmp(flag->name, "-h") == 0 || strcmp(flag->name, "--host") == 0 ||
                          strcmp(flag->name, "--nodes") == 0;
        return !is_address || check_no_credentials(subcommand, value);
    }
    char *end;
    double number = strtod(value, &end);
    if (end == value || *end != '\0' || number < flag->min || number > flag->max ||
        value[strspn(value, flag->integer != NULL ? "0123456789" : ".0123456789")] != '\0') {
        return flags_refuse(subcommand, "%s must be a number from %g to %.0f, not '%s'", flag->name,
                            flag->min, flag->max, redact(value, value, shown));
    }
    if (flag->integer != NULL) {
        *flag->integer = (uint64_t)number;
    } else {
        *flag->decimal = number;
    }
    return true;
}

/* Apply the flag in arguments[0]. Return the number of arguments used, or 0 after an error. */
static int apply(const char *subcommand, const struct flag *flag, int count, char **arguments)
{
    const char *equals = strchr(arguments[0], '='), *next = count > 1 ? arguments[1] : NULL;

    if (flag->is_set != NULL) {
        *flag->is_set = true;
        return equals == NULL || flags_refuse(subcommand, "%s takes no value", flag->name);
    }
    if (equals != NULL) {
        return set_value(subcommand, flag, equals + 1);
    }
    if (flag->integer != NULL && flag->allows_empty && (next == NULL || next[0] == '-')) {
        *flag->integer = (uint64_t)flag->max;
        return 1;
    }
    return set_value(subcommand, flag, next) ? 2 : 0;
}

static bool check_operands(const struct syntax *syntax, int count, char **arguments)
{
    for (int i = 0; i < syntax->operands_min; i++) {
        if (i == count || arguments[i][0] == '-' || arguments[i][0] == '\0') {
            return flags_refuse(syntax->subcommand, "%s; see ringfort help %s", syntax->missing,
                                syntax->subcommand);
        }
    }
    if (!syntax->takes_node_options && count > syntax->operands_max) {
        const char *extra = arguments[syntax->operands_max];
        char shown[REDACT_SIZE];
        return flags_refuse(syntax->subcommand, "unexpected argument '%s'; see ringfort help %s",
                            redact(extra, extra, shown), syntax->subcommand);
    }
    for (int i = 0; i < (syntax->takes_node_options ? syntax->operands_min : count); i++) {
        /* The name of a consumer or a member is no URL, but may resemble a connection string. */
        bool is_address = syntax->takes_node_options || strstr(arguments[i], ":/") != NULL;
        if (is_address && !syntax->takes_url &&
            !check_no_credentials(syntax->subcommand, arguments[i])) {
            return false;
        }
    }
    return true;
}

bool flags_parse(const struct syntax *syntax, const struct flag *shared, int *count,
                 char **arguments)
{
    const struct tables tables = {syntax->flags, shared};
    int kept = 0;

    for (int i = 0; i < *count;) {
        char name[64];
        snprintf(name, sizeof(name), "%.*s", (int)strcspn(arguments[i], "="), arguments[i]);
        const struct flag *flag = find(&tables, name);
        if (flag != NULL) {
            int used = apply(syntax->subcommand, flag, *count - i, arguments + i);
            if (used == 0) {
                return false;
            }
            i += used;
            continue;
        }
        if (name[0] == '-' && !syntax->takes_node_options) {
            return refuse_unknown(syntax->subcommand, &tables, name, arguments[i]);
        }
        if (name[0] == '-' && strchr(arguments[i], '=') == NULL && i + 1 < *count) {
            arguments[kept++] = arguments[i++]; /* The value of an option may look like a flag. */
        }
        arguments[kept++] = arguments[i++];
    }
    arguments[kept] = NULL;
    *count = kept;
    return check_operands(syntax, kept, arguments);
}
