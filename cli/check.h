/* cli/check.h - finds the mistakes of a configuration that only the machine reveals.
 *
 * The options have passed config_file_finish. The functions resolve names and read files, but
 * change nothing and use no port, so they may run beside the node. They print to standard error. */
#pragma once

#include "config/options.h"

/* Before a start: warn of loopback addresses that other machines would get. Return false after
 * printing an error if the node is new, and its options name such machines. A node that is a member
 * only gets the warning, because its options may name addresses that are out of date. */
MUST_CHECK bool check_before_start(const char *subcommand, const struct options *options);
/* For --check: also check the listeners, the certificates and the directories, with the permissions
 * of this process. Return false after printing every error. */
MUST_CHECK bool check_configuration(const char *subcommand, const struct options *options);
