/* base/coverage.h - coverage marks: named conditions that a regression test must reach.
 *
 * A simulator test that guards a rare branch passes vacuously once its seeds no longer reach that
 * branch. A coverage mark names the branch, and `ringfort-sim-mutants --require NAME` fails unless
 * some run reaches it (tests/sim/CMakeLists.txt). FoundationDB's CODE_PROBE serves the same end.
 *
 *     COVERAGE_MARK(retry_after_timeout, request->tries > 0);
 *
 * Marks are counted only in builds with -DRINGFORT_MUTANTS. Other builds check the condition's
 * syntax and generate no code, so the condition must have no side effects. */
#pragma once

/* Count the mark `name`, a string literal, if `reached` is true. tests/lib/harnesses/coverage.c
 * defines this function. */
void coverage_count(const char *name, bool reached);

#ifdef RINGFORT_MUTANTS
#define COVERAGE_MARK(name, condition) coverage_count(#name, (condition))
#else
#define COVERAGE_MARK(name, condition) ((void)(false && (condition)))
#endif
