/* tests/sim/check/audit.h - checks that every node returns every key after the faults end.
 *
 * One audit client per node reads each key and retries after errors. These reads are recorded in
 * the histories like all others. */
#pragma once

#include "tests/sim/world/client.h"

struct sim;

/* Read every key and run KEYS and DBSIZE through every node. Fail the run on a timeout, or if
 * converged nodes disagree. */
void audit_run(struct sim *sim);
/* Discard the progress of the previous audit and run the audit again. */
void audit_again(struct sim *sim);
/* Check a KEYS reply against the audited values. Return false if the reply has the wrong type. */
bool audit_on_keys(struct sim *sim, const struct sim_client *client,
                   const struct resp_value *reply);
/* Check a DBSIZE reply against the audited values. Return false if the reply has the wrong type. */
bool audit_on_size(struct sim *sim, const struct sim_client *client,
                   const struct resp_value *reply);

/* Send the next command of an idle audit client. */
void audit_on_wake(struct sim *sim, struct sim_client *client);

/* Record the reply to an audit command and schedule the next command or a retry. */
void audit_on_reply(struct sim *sim, struct sim_client *client, const struct command *command,
                    const struct resp_value *reply);
