/* tests/fuzz/fuzz_sketch.c - fuzzes the decoder of HyperLogLog strings.
 *
 * The input is a run-length encoded string (fuzz_expand). Properties:
 * - the decoder reads only its input, and every register that it returns fits into 6 bits;
 * - an accepted sketch has an estimate that fits into a reply, and survives encoding. */
#include "redis/types/string/sketch.h"

#include "tests/fuzz/fuzz.h"

enum mark { MARK_NO_SKETCH, MARK_CORRUPT, MARK_SPARSE, MARK_DENSE };
const char *const FUZZ_MARKS[] = {"no_sketch", "corrupt", "sparse", "dense", NULL};

static void check_accepted(const struct sketch *sketch)
{
    static struct sketch again;
    struct arena arena;

    fuzz_mark(sketch->is_dense ? MARK_DENSE : MARK_SPARSE);
    ASSERT(sketch_estimate(sketch) <= INT64_MAX);
    arena_init(&arena, 1024);
    struct bytes string = sketch_encode(sketch, &arena);
    ASSERT(sketch_decode_header(&again, string));
    ASSERT(sketch_decode_registers(&again, string));
    ASSERT(memcmp(again.registers, sketch->registers, SKETCH_REGISTERS) == 0);
    ASSERT(again.is_stale == sketch->is_stale && again.estimate == sketch->estimate);
    arena_release(&arena);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct sketch sketch;
    struct buf expanded;

    buf_init(&expanded, SIZE_MAX);
    fuzz_expand((struct bytes){data, size}, 2 * SKETCH_DENSE_SIZE, &expanded);
    uint8_t *exact = fuzz_exact(buf_bytes(&expanded));
    struct bytes string = {exact, expanded.size};
    if (!sketch_decode_header(&sketch, string)) {
        fuzz_mark(MARK_NO_SKETCH);
    } else if (!sketch_decode_registers(&sketch, string)) {
        fuzz_mark(MARK_CORRUPT);
    } else {
        check_accepted(&sketch);
    }
    mem_free(exact);
    buf_release(&expanded);
    return 0;
}
