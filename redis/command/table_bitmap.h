/* redis/command/table_bitmap.h - table rows for bitmap commands.
 *
 * This file is part of the initializer in redis/command/table.c, which describes the columns. */
/* clang-format off */
    {"bitcount", -2, {ACCESS}, "readonly", "read bitmap slow", 1, 1, 1, "RO access", "", "2.6.0",
     "bitmap",
     "Counts the 1 bits in a value, or in a range of it.",
     "key:key [index(start:integer [end_index(end:integer [index_unit<=byte:BYTE|"
     "=bit:BIT>@7.0.0])])]",
     PATH_READ, run_read, 0, apply_bitcount},
    {"bitfield", -2, {GROW}, "write", "write bitmap slow", 1, 1, 1,
     "RW access update variable_flags", "", "3.2.0", "bitmap",
     "Reads, writes and increments integers of any width inside a value.",
     "key:key [operation<GET=encoding_offset(encoding:string offset:integer)|"
     "write([OVERFLOW=wrap_sat_fail<=wrap:WRAP|=sat:SAT|=fail:FAIL>] write_operation<"
     "SET=encoding_offset_value(encoding:string offset:integer value:integer)|"
     "INCRBY=encoding_offset_increment(encoding:string offset:integer increment:integer)>)>...]",
     PATH_TRANSACTION, NULL, 0, apply_bitfield},
    {"bitfield_ro", -2, {ACCESS}, "readonly fast", "read bitmap fast", 1, 1, 1, "RO access", "",
     "6.0.0", "bitmap",
     "Reads integers of any width inside a value.",
     "key:key [GET=encoding_offset(encoding:string offset:integer)+++]",
     PATH_READ, run_read, 1, apply_bitfield},
    {"bitop", -4, {GROW}, "write", "write bitmap slow", 2, -1, 1, "OW update", "", "2.6.0",
     "bitmap",
     "Stores the bitwise AND, OR, XOR, NOT, ONE, DIFF, DIFF1 or ANDOR of values.",
     "operation:string destkey:key key:key1...",
     PATH_TRANSACTION, NULL, 0, apply_bitop, "RO access"},
    {"bitpos", -3, {ACCESS}, "readonly", "read bitmap slow", 1, 1, 1, "RO access", "", "2.8.7",
     "bitmap",
     "Returns the offset of the first 0 or 1 bit in a value, or in a range of it.",
     "key:key bit:integer [index(start:integer [end_index(end:integer [index_unit<=byte:BYTE|"
     "=bit:BIT>@7.0.0])])]", PATH_READ, run_read, 0, apply_bitpos},
    {"getbit", 3, {ACCESS}, "readonly fast", "read bitmap fast", 1, 1, 1, "RO access", "", "2.2.0",
     "bitmap",
     "Reads one bit of a value.",
     "key:key offset:integer", PATH_READ, run_read, 0, apply_getbit},
    {"setbit", 4, {GROW}, "write", "write bitmap slow", 1, 1, 1, "RW access update", "",
     "2.2.0", "bitmap",
     "Changes one bit of a value and returns the previous bit.",
     "key:key offset:integer value:integer", PATH_TRANSACTION, NULL, 0, apply_setbit},
    /* clang-format on */
