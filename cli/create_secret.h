/* cli/create_secret.h - `ringfort create-secret`, which writes random secrets and passwords. */
#pragma once

/* Run the subcommand with the arguments after its name, and return the exit status. */
int create_secret_main(int count, char **arguments);
