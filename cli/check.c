#include "cli/check.h"

#include "client/flags.h"
#include "config/address.h"
#include "config/instances.h"
#include "node/io/datadir.h"
#include "node/io/loopback.h"
#include "node/io/socket.h"
#include "node/tls/certificate.h"

#include <errno.h>
#include <libgen.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum { PATH_SIZE = OPTIONS_TEXT_MAX + 16 };

/* --- Addresses -------------------------------------------------------------------------------- */

/* Copy to `out` an address in initial-members or join that is on another machine. Return false if
 * there is none. A machine can resolve its own names, so a member with an unknown name is
 * elsewhere. An unknown name in join can wait, because the join checks each member that answers. */
static bool find_other_machine(const struct options *options, char out[OPTIONS_TEXT_MAX])
{
    char numeric[64];

    for (unsigned i = 0; i < options->members_count; i++) {
        const struct options_member *member = &options->members[i];
        if (strcmp(member->name, options->node_name) == 0) {
            continue;
        }
        enum socket_place place = socket_place_of(member->address, numeric);
        if (place == SOCKET_OTHER_MACHINE || place == SOCKET_UNRESOLVED) {
            snprintf(out, OPTIONS_TEXT_MAX, "%s", member->address);
            return true;
        }
    }
    for (const char *rest = options->join; address_list_next(&rest, out);) {
        if (loopback_is_other_machine(out)) {
            return true;
        }
    }
    return false;
}

/* Without `is_thorough`, a mistake is only a warning, and a correct configuration needs no name
 * server for anything but its listeners. A member must be able to restart while none answers. */
static bool check_loopback(const char *subcommand, const struct options *options, bool is_thorough)
{
    struct loopback loopback;
    char other[OPTIONS_TEXT_MAX];

    if (!loopback_find(options, is_thorough, &loopback)) {
        /* A router is meant to serve only its own machine. */
        if (is_thorough && options->weight > 0 && options->advertise_client[0] == '\0' &&
            address_has_loopback_host(options->client_listen) &&
            find_other_machine(options, other)) {
            (void)flags_refuse(subcommand,
                               "warning: client-listen %s is a loopback address, so clients and "
                               "backups on other machines cannot reach this node",
                               options->client_listen);
        }
        return true;
    }
    if (find_other_machine(options, other)) {
        (void)flags_refuse(subcommand, "%sthe cluster includes another machine (%s), but %s",
                           is_thorough ? "" : "warning: ", other, loopback.text);
        return !is_thorough;
    }
    if (loopback.is_host_name) {
        (void)flags_refuse(subcommand, "warning: %s", loopback.text);
    }
    return true;
}

bool check_before_start(const char *subcommand, const struct options *options)
{
    struct commit_marker marker;
    bool is_member = commit_marker_peek(options->data_dir, &marker) && marker.bootstrapped;

    return check_loopback(subcommand, options, !is_member /* is_thorough */);
}

/* Return whether two listeners with these numeric addresses exclude each other. */
static bool addresses_collide(const char *a, const char *b)
{
    char host_a[128], host_b[128];
    uint16_t port_a, port_b;

    return address_parse(a, host_a, &port_a) && address_parse(b, host_b, &port_b) &&
           port_a == port_b &&
           (strcmp(host_a, host_b) == 0 || address_is_wildcard(host_a) ||
            address_is_wildcard(host_b));
}

/* A port that is in use is no error, because the node itself may be running. */
static bool check_listeners(const char *subcommand, const struct options *options)
{
    struct instances_ports ports[INSTANCES_LISTENERS_COUNT];
    char numeric[INSTANCES_LISTENERS_COUNT][64] = {{0}};
    bool is_ok = true;

    instances_list_ports(options, ports);
    for (unsigned i = 0; i < INSTANCES_LISTENERS_COUNT; i++) {
        if (ports[i].count == 0) {
            continue;
        }
        enum socket_place place = socket_place_of(ports[i].address, numeric[i]);
        if (place == SOCKET_UNRESOLVED || place == SOCKET_OTHER_MACHINE) {
            is_ok = flags_refuse(subcommand, "%s %s %s: use an address of this machine",
                                 ports[i].key, ports[i].address,
                                 place == SOCKET_UNRESOLVED ? "cannot be resolved"
                                                            : "is not on this machine");
        }
        for (unsigned j = 0; j < i; j++) {
            if (addresses_collide(numeric[j], numeric[i])) {
                is_ok =
                    flags_refuse(subcommand, "%s %s and %s %s need different ports", ports[j].key,
                                 ports[j].address, ports[i].key, ports[i].address);
            }
        }
    }
    return is_ok;
}

/* --- Files ------------------------------------------------------------------------------------ */

/* A node starts with an expired certificate in order to serve its peers, but no client accepts it.
 */
static bool check_certificate(const char *subcommand, const struct options *options)
{
    struct certificate certificate = {0};
    char text[TLS_ERROR_SIZE];

    if (options->tls.cert_file[0] == '\0') {
        return true;
    }
    if (!certificate_load(&certificate, &options->tls, text)) {
        return flags_refuse(subcommand, "%s", text);
    }
    bool is_ok = true;
    if (!certificate_describe(&certificate, text)) {
        is_ok = flags_refuse(subcommand, "tls-cert-file %s: the certificate %s; replace the file",
                             options->tls.cert_file, text);
    } else if (certificate_expiry_ms(&certificate) / 1000 < (uint64_t)time(NULL)) {
        is_ok = flags_refuse(subcommand, "a certificate of an authority in tls-cert-file or "
                                         "tls-ca-cert-file has expired; replace the file");
    }
    certificate_release(&certificate);
    return is_ok;
}

/* Check that this process can write in the directory `path`. With `may_be_created`, a missing one
 * needs a parent for which that holds. */
static bool check_directory(const char *subcommand, const char *key, const char *path,
                            bool may_be_created)
{
    char copy[PATH_SIZE], *existing = copy;
    struct stat status;

    snprintf(copy, sizeof(copy), "%s", path);
    int error = stat(existing, &status) == 0 ? 0 : errno;
    while (error == ENOENT && may_be_created && strcmp(existing, ".") != 0) {
        existing = dirname(existing);
        error = stat(existing, &status) == 0 ? 0 : errno;
    }
    if (error == 0 && !S_ISDIR(status.st_mode)) {
        error = ENOTDIR;
    } else if (error == 0 && access(existing, W_OK | X_OK) != 0) {
        error = errno;
    }
    return error == 0 || flags_refuse(subcommand, "%s: the directory %s cannot be used: %s", key,
                                      path, strerror(error));
}

/* The store stays closed, because opening it rewrites files. */
static bool check_data(const char *subcommand, const struct options *options)
{
    struct commit_marker marker = {0};

    if (commit_marker_peek(options->data_dir, &marker) &&
        strcmp(marker.name, options->node_name) != 0) {
        return flags_refuse(subcommand,
                            "data-dir %s belongs to node '%s', but node-name is '%s': use the "
                            "original name, or another directory",
                            options->data_dir, marker.name, options->node_name);
    }
    if (!marker.bootstrapped && datadir_has_membership_file(options)) {
        (void)flags_refuse(subcommand,
                           "warning: %s shows that this machine has been a member, but data-dir %s "
                           "is empty: check that the data volume is mounted",
                           options->membership_file, options->data_dir);
    }
    return true;
}

bool check_configuration(const char *subcommand, const struct options *options)
{
    char path[PATH_SIZE];
    bool is_ok = check_listeners(subcommand, options);

    is_ok &= check_loopback(subcommand, options, true /* is_thorough */);
    is_ok &= check_certificate(subcommand, options);
    is_ok &= check_directory(subcommand, "data-dir", options->data_dir, true /* may_be_created */);
    is_ok &= check_data(subcommand, options);
    if (options->trace_dir[0] != '\0') {
        is_ok &= check_directory(subcommand, "trace-dir", options->trace_dir,
                                 false /* may_be_created */);
    }
    if (options->membership_file[0] != '\0') {
        snprintf(path, sizeof(path), "%s", options->membership_file);
        is_ok &= check_directory(subcommand, "membership-file", dirname(path),
                                 true /* may_be_created */);
    }
    return is_ok;
}
