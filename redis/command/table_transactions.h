/* redis/command/table_transactions.h - table rows for MULTI and its related commands.
 *
 * This file is part of the initializer in redis/command/table.c, which describes the columns. */
/* clang-format off */
    {"discard", 1, {NONE}, "noscript loading stale fast allow_busy", "fast transaction", 0, 0, 0,
     NULL, "", "2.0.0", "transactions",
     "Drops the commands queued since MULTI.",
     "", PATH_HANDLER, run_discard, 0, .in_multi = IN_MULTI_RUNS},
    {"exec", 1, {TUNABLE, NO_SLOWLOG}, "noscript loading stale skip_slowlog",
     "slow transaction", 0, 0, 0, NULL, "", "1.2.0", "transactions",
     "Runs the commands queued since MULTI as one transaction.",
     "", PATH_HANDLER, run_exec, 0, .in_multi = IN_MULTI_EXEC},
    {"multi", 1, {NONE}, "noscript loading stale fast allow_busy", "fast transaction", 0, 0, 0,
     NULL, "", "1.2.0", "transactions",
     "Queues the following commands for EXEC.",
     "", PATH_HANDLER, run_multi, 0, .in_multi = IN_MULTI_RUNS},
    {"unwatch", 1, {NONE}, "noscript loading stale fast allow_busy", "fast transaction", 0, 0, 0,
     NULL, "", "2.2.0", "transactions",
     "Forgets all watched keys.",
     "", PATH_HANDLER, run_unwatch, 0},
    {"watch", -2, {UNTUNABLE_READ, EXCLUSIVE}, "noscript loading stale fast allow_busy",
     "fast transaction", 1, -1, 1, "RO", "", "2.2.0", "transactions",
     "Makes the next EXEC fail if one of the keys changes.",
     "key:key...", PATH_TRANSACTION, NULL, 0, apply_watch, .in_multi = IN_MULTI_WATCH},
    /* clang-format on */
