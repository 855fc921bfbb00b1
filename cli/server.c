#include "cli/server.h"

#include "node/io/ballast.h"
#include "node/io/config_file.h"
#include "node/io/redis_client.h"
#include "node/io/server.h"

#include <stdio.h>

bool server_load_options(const char *subcommand, struct options *options, int count,
                         char **arguments)
{
    struct buf error;

    buf_init(&error, 4096);
    options_init(options);
    bool is_ok = config_file_read_arguments(options, count, arguments, &error) == OK &&
                 config_file_finish(options, &error) == OK;
    if (is_ok) {
        ballast_fit_reserve(options);
    } else {
        fprintf(stderr, "ringfort %s: %.*s\n", subcommand, (int)error.size,
                (const char *)error.data);
    }
    if (is_ok && redis_client_options_from_environment().uses_tls &&
        options->tls.cert_file[0] == '\0') {
        fprintf(stderr,
                "ringfort %s: warning: --tls applies to connections that this node opens; its "
                "listeners use TLS only with tls-cert-file\n",
                subcommand);
    }
    buf_release(&error);
    return is_ok;
}

int server_main(int count, char **arguments)
{
    struct options *options = mem_alloc(sizeof(*options));
    int status = 2;

    if (server_load_options("server", options, count, arguments)) {
        do {
            status = server_run(options);
        } while (status == SERVER_RESTART);
    }
    mem_free(options);
    return status;
}
