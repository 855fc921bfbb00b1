/* cli/bug_report.h - the subcommand that collects the state of all nodes into one archive.
 *
 *     bug-report/summary.txt       the versions, and what is missing and why
 *     bug-report/node-NAME/FILE    the files of cli/bug_report/parts.h
 *
 * The subcommand asks every host on the command line, and then the members that those have named.
 */
#pragma once

/* Run `ringfort bug-report` and return its exit status: 0 if the archive has all files of the nodes
 * that answer, 3 if such a node has not supplied a file, 1 if no node answers or the archive cannot
 * be written, and 2 for bad usage. */
int bug_report_main(int count, char **arguments);
