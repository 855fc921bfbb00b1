/* node/command/table_bitmap.h - table rows for bitmap commands.
 *
 * This file is part of the initializer in node/command/table.c, which describes the columns. */
/* clang-format off */
    {"bitcount", -2, ACCESS, "readonly", "read bitmap slow", 1, 1, 1, "RO access", "", "2.6.0",
     "bitmap",
     "Counts the 1 bits in a value, or in a range of it.",
     "key:key [index(start:integer end:integer [index_unit<=byte:BYTE|=bit:BIT>@7.0.0])]",
     run_bitcount, 0},
    {"bitpos", -3, ACCESS, "readonly", "read bitmap slow", 1, 1, 1, "RO access", "", "2.8.7",
     "bitmap",
     "Returns the offset of the first 0 or 1 bit in a value, or in a range of it.",
     "key:key bit:integer [index(start:integer [end_index(end:integer [index_unit<=byte:BYTE|"
     "=bit:BIT>@7.0.0])])]", run_bitpos, 0},
    {"getbit", 3, ACCESS, "readonly fast", "read bitmap fast", 1, 1, 1, "RO access", "", "2.2.0",
     "bitmap",
     "Reads one bit of a value.",
     "key:key offset:integer", run_getbit, 0},
    /* clang-format on */
