/* redis/command/table_hyperloglog.h - table rows for HyperLogLog commands.
 *
 * This file is part of the initializer in redis/command/table.c, which describes the columns. */
/* clang-format off */
    {"pfadd", -2, {GROW}, "write fast", "write hyperloglog fast", 1, 1, 1, "RW insert", "",
     "2.8.9", "hyperloglog",
     "Adds elements to a HyperLogLog and tells whether it changed.",
     "key:key [element:string...]", PATH_TRANSACTION, NULL, 0, apply_pfadd},
    /* PFCOUNT writes its cached estimate, and like a delete it needs no additional disk space. */
    {"pfcount", -2, {WRITE}, "readonly", "read hyperloglog slow", 1, -1, 1, "RW access", "",
     "2.8.9", "hyperloglog",
     "Estimates the number of different elements in HyperLogLogs.",
     "key:key...", PATH_TRANSACTION, NULL, 0, apply_pfcount},
    {"pfdebug", 3, {GROW}, "write admin", "write hyperloglog admin slow dangerous", 2, 2, 1,
     "RW access", "", "2.8.9", "hyperloglog",
     "Shows the representation of a HyperLogLog, or makes it dense.",
     "subcommand:string key:key", PATH_TRANSACTION, NULL, 0, apply_pfdebug},
    {"pfmerge", -2, {GROW}, "write", "write hyperloglog slow", 1, -1, 1, "RW access insert",
     "", "2.8.9", "hyperloglog",
     "Adds the elements of other HyperLogLogs to one.",
     "destkey:key sourcekey:key1...", PATH_TRANSACTION, NULL, 0, apply_pfmerge, "RO access"},
    {"pfselftest", 1, {SERVING}, "admin", "hyperloglog admin slow dangerous", 0, 0, 0, NULL, "",
     "2.8.9", "hyperloglog",
     "Checks the encodings and the accuracy of HyperLogLogs.",
     "", PATH_TRANSACTION, NULL, 0, apply_pfselftest},
    /* clang-format on */
