/* tests/sim/injections.h - tests the excuses of check/excuses.h with injected errors.
 *
 * For each row and each kind of anomaly that it covers, a checker of a healthy run is shown such an
 * anomaly. The run must pass if the row's cause concerns the same key and time. It must fail if the
 * cause concerns another key, partition, node or time, or if the anomaly lacks the row's symptom.
 * Those causes are only recorded, but one further test awaits a real cleanup. */
#pragma once

/* Run those tests, and look for the sentence of each row in the manual below the directory
 * `manual`. Print each failure, and return the exit status. */
int injections_run(const char *manual);
