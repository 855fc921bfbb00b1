/* node/cli/members.h - the verbs that change who the members are, what each has, and what becomes
 * of it.
 *
 * Shell; a client of any member. Each asks again until all is done, and says how far that is. The
 * change goes on without it. They return the exit status. */
#pragma once

int leave_main(int count, char **arguments);
int remove_main(int count, char **arguments);
int rebalance_main(int count, char **arguments);
int set_n_main(int count, char **arguments);
int pause_main(int count, char **arguments);
int resume_main(int count, char **arguments);
int cancel_main(int count, char **arguments);
