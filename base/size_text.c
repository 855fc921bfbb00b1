#include "base/size_text.h"

const char *size_text(struct arena *arena, uint64_t bytes)
{
    static const char *const UNITS[] = {"B", "KB", "MB", "GB", "TB", "PB", "EB"};
    double value = (double)bytes;
    unsigned unit = 0;

    if (bytes == UINT64_MAX) {
        return "-";
    }
    while (value >= 1024) {
        value /= 1024;
        unit++;
    }
    int decimals = unit > 0 && value < 10 ? 1 : 0;
    return arena_printf(arena, "%.*f %s", decimals, value, UNITS[unit]);
}
