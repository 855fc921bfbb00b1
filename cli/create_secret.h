/* cli/create_secret.h - `ringfort create-secret`, which writes random secrets and passwords. */
#pragma once

#include "base/base.h"

enum { CREATE_SECRET_SIZE = 48 }; /* Hexadecimal digits. */

/* Write a random secret as a string. */
void create_secret_text(char out[CREATE_SECRET_SIZE + 1]);
/* Write a random secret to `path`, unless that file has content. Return false after printing an
 * error. */
MUST_CHECK bool create_secret_file(const char *subcommand, const char *path);

/* Run the subcommand with the arguments after its name, and return the exit status. */
int create_secret_main(int count, char **arguments);
