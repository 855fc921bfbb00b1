#include "cli/join.h"

#include "cli/server.h"
#include "node/io/join.h"

#include <stdio.h>
#include <string.h>

/* Print what joining with these options would copy. Return the exit status. */
static int print_plan(int count, char **arguments)
{
    struct options *options = mem_alloc(sizeof(*options));
    struct buf text;
    int status = 2;

    buf_init(&text, SIZE_MAX);
    if (server_load_options("join", options, count, arguments) && options->join[0] != '\0') {
        status = join_plan(options, &text) ? 0 : 1;
        buf_put_u8(&text, 0);
        if (status == 0) {
            fputs((const char *)text.data, stdout);
        } else {
            fprintf(stderr, "ringfort join: %s\n", (const char *)text.data);
        }
    }
    buf_release(&text);
    mem_free(options);
    return status;
}

/* Run the node, or with --plan print what joining would copy. */
static int join_with(int count, char **arguments)
{
    char **all = mem_alloc_zero((size_t)count + 1, sizeof(*all));
    int all_count = 0;

    for (int i = 0; i < count; i++) {
        if (strcmp(arguments[i], "--plan") != 0) {
            all[all_count++] = arguments[i];
        }
    }
    int status = all_count < count ? print_plan(all_count, all) : server_main(all_count, all);
    mem_free(all);
    return status;
}

/* Replace the first `taken` arguments by the options in `prefix`, and run the node. */
static int join_as(char **prefix, int prefix_count, int count, char **arguments, int taken)
{
    char **all = mem_alloc_zero((size_t)(prefix_count + count), sizeof(*all));

    memcpy(all, prefix, (size_t)prefix_count * sizeof(*all));
    memcpy(all + prefix_count, arguments + taken, (size_t)(count - taken) * sizeof(*all));
    int status = join_with(prefix_count + count - taken, all);
    mem_free(all);
    return status;
}

static bool has_positional(int count, char **arguments, int wanted)
{
    for (int i = 0; i < wanted; i++) {
        if (i >= count || arguments[i][0] == '-') {
            return false;
        }
    }
    return true;
}

int join_main(int count, char **arguments)
{
    char option[] = "--join";

    if (!has_positional(count, arguments, 1)) {
        fprintf(stderr, "ringfort join: missing the client address of a member. Usage: ringfort "
                        "join HOST:PORT --node-name n4 ...\n");
        return 2;
    }
    char *prefix[] = {option, arguments[0]};
    return join_as(prefix, ARRAY_COUNT(prefix), count, arguments, 1);
}

int replace_main(int count, char **arguments)
{
    char replace[] = "--replace", name[] = "--node-name", join[] = "--join";

    if (!has_positional(count, arguments, 3)) {
        fprintf(stderr,
                "ringfort replace: expected the old member, the new node's name and the client "
                "address of any member. Usage: ringfort replace n2 n5 HOST:PORT ...\n");
        return 2;
    }
    char *prefix[] = {replace, arguments[0], name, arguments[1], join, arguments[2]};
    return join_as(prefix, ARRAY_COUNT(prefix), count, arguments, 3);
}
