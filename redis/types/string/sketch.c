#include "redis/types/string/sketch.h"

#include <math.h>

enum {
    INDEX_BITS = 14,
    RANK_BITS = 64 - INDEX_BITS, /* Ertl's q. */
    REGISTER_BITS = 6,
    REGISTER_MASK = (1 << REGISTER_BITS) - 1,
    ENCODING_OFFSET = 4,
    CACHE_OFFSET = 8,
    SPARSE_SIZE_MAX = 3000, /* The default of Redis's hll-sparse-max-bytes. */
    SPARSE_VALUE_MAX = 32,
    VALUE_RUN = 0x80,
    VALUE_RUN_MAX = 4,
    LONG_RUN = 0x40,
    SHORT_RUN_MAX = 64,
};
enum encoding { ENCODING_DENSE, ENCODING_SPARSE };

static const char MAGIC[4] = {'H', 'Y', 'L', 'L'};
static const uint64_t CACHE_STALE = (uint64_t)1 << 63;

static_assert(SKETCH_REGISTERS == 1 << INDEX_BITS, "the low bits of a hash select a register");

/* ---- Registers ---- */

/* MurmurHash64A (Appleby, 2008), with the seed that Redis's format prescribes. */
static uint64_t murmur_hash(struct bytes bytes)
{
    const uint64_t seed = 0xadc83b19, multiplier = 0xc6a4a7935bd1e995;
    const unsigned shift = 47;
    uint64_t hash = seed ^ bytes.size * multiplier;

    for (size_t at = 0; at < bytes.size; at += sizeof(uint64_t)) {
        size_t size = MIN(bytes.size - at, sizeof(uint64_t));
        uint64_t block = 0;
        memcpy(&block, bytes.data + at, size);
        if (size == sizeof(block)) {
            block *= multiplier;
            block = (block ^ block >> shift) * multiplier;
        }
        hash = (hash ^ block) * multiplier;
    }
    hash = (hash ^ hash >> shift) * multiplier;
    return hash ^ hash >> shift;
}

void sketch_init(struct sketch *sketch)
{
    *sketch = (struct sketch){.is_stale = true};
}

bool sketch_add(struct sketch *sketch, struct bytes element)
{
    uint64_t hash = murmur_hash(element);
    uint8_t *value = &sketch->registers[hash % SKETCH_REGISTERS];
    uint8_t rank = (uint8_t)(1 + __builtin_ctzll(hash >> INDEX_BITS | (uint64_t)1 << RANK_BITS));

    if (rank <= *value) {
        return false;
    }
    *value = rank;
    sketch->is_stale = true;
    return true;
}

void sketch_merge(struct sketch *into, const struct sketch *from)
{
    for (size_t i = 0; i < SKETCH_REGISTERS; i++) {
        into->registers[i] = MAX(into->registers[i], from->registers[i]);
    }
    into->is_dense |= from->is_dense;
    into->is_stale = true;
}

/* ---- The estimator ---- */

/* Ertl's sigma, which corrects for registers that are 0. */
static double sigma(double x)
{
    double sum = x, previous, weight = 1;

    if (x == 1) {
        return INFINITY;
    }
    do {
        previous = sum;
        x *= x;
        sum += x * weight;
        weight *= 2;
    } while (sum != previous);
    return sum;
}

/* Ertl's tau, which corrects for registers that are saturated. */
static double tau(double x)
{
    double sum = 1 - x, previous, weight = 1;

    if (x == 0 || x == 1) {
        return 0;
    }
    do {
        previous = sum;
        x = sqrt(x);
        weight /= 2;
        sum -= (1 - x) * (1 - x) * weight;
    } while (sum != previous);
    return sum / 3;
}

uint64_t sketch_estimate(const struct sketch *sketch)
{
    const double m = SKETCH_REGISTERS, alpha = 0.5 / M_LN2;
    uint32_t histogram[REGISTER_MASK + 1] = {0};

    for (size_t i = 0; i < SKETCH_REGISTERS; i++) {
        histogram[sketch->registers[i]]++;
    }
    double z = m * tau(1 - histogram[RANK_BITS + 1] / m);
    for (unsigned k = RANK_BITS; k >= 1; k--) {
        z = (z + histogram[k]) / 2;
    }
    z += m * sigma(histogram[0] / m);
    double estimate = z > 0 ? round(alpha * m * m / z) : INFINITY;
    return estimate < 0x1p63 ? (uint64_t)estimate : INT64_MAX;
}

/* ---- Decoding ---- */

bool sketch_decode_header(struct sketch *sketch, struct bytes string)
{
    uint64_t cache;

    if (string.size < SKETCH_HEADER_SIZE || memcmp(string.data, MAGIC, sizeof(MAGIC)) != 0) {
        return false;
    }
    sketch->is_dense = string.data[ENCODING_OFFSET] == ENCODING_DENSE;
    memcpy(&cache, string.data + CACHE_OFFSET, sizeof(cache));
    sketch->is_stale = (cache & CACHE_STALE) != 0;
    sketch->estimate = cache & ~CACHE_STALE;
    return sketch->is_dense ? string.size == SKETCH_DENSE_SIZE
                            : string.data[ENCODING_OFFSET] == ENCODING_SPARSE;
}

struct sketch_run sketch_read_run(struct reader *in)
{
    uint8_t first = reader_u8(in);

    if ((first & VALUE_RUN) != 0) {
        return (struct sketch_run){.value = (uint8_t)((first - VALUE_RUN) / VALUE_RUN_MAX + 1),
                                   .count = (uint16_t)(first % VALUE_RUN_MAX + 1)};
    }
    if ((first & LONG_RUN) != 0) {
        return (struct sketch_run){
            .count = (uint16_t)((first - LONG_RUN) * 256 + reader_u8(in) + 1), .is_long = true};
    }
    return (struct sketch_run){.count = (uint16_t)(first + 1)};
}

static bool decode_sparse(uint8_t *registers, struct bytes runs)
{
    struct reader in = reader_of(runs);
    size_t filled = 0;

    while (reader_left(&in) > 0) {
        struct sketch_run run = sketch_read_run(&in);
        if (run.count > SKETCH_REGISTERS - filled) {
            return false;
        }
        memset(registers + filled, run.value, run.count);
        filled += run.count;
    }
    return !in.failed && filled == SKETCH_REGISTERS;
}

/* Every three bytes hold four registers. */
static void decode_dense(uint8_t *registers, const uint8_t *in)
{
    for (size_t i = 0; i < SKETCH_REGISTERS; i += 4, in += 3) {
        uint32_t bits = in[0] | (uint32_t)in[1] << 8 | (uint32_t)in[2] << 16;
        for (size_t k = 0; k < 4; k++) {
            registers[i + k] = bits >> k * REGISTER_BITS & REGISTER_MASK;
        }
    }
}

bool sketch_decode_registers(struct sketch *sketch, struct bytes string)
{
    ASSERT(string.size >= SKETCH_HEADER_SIZE);
    struct bytes body = {string.data + SKETCH_HEADER_SIZE, string.size - SKETCH_HEADER_SIZE};

    if (!sketch->is_dense) {
        return decode_sparse(sketch->registers, body);
    }
    ASSERT(string.size == SKETCH_DENSE_SIZE);
    decode_dense(sketch->registers, body.data);
    return true;
}

/* ---- Encoding ---- */

/* Write the runs after the header of `string`. Return the size of the string, or 0 if the sketch
 * must be dense. */
static size_t encode_sparse(const uint8_t *registers, uint8_t *string)
{
    size_t size = SKETCH_HEADER_SIZE;

    for (size_t first = 0, count; first < SKETCH_REGISTERS; first += count) {
        uint8_t value = registers[first];
        size_t end =
            value == 0 ? SKETCH_REGISTERS : MIN(first + VALUE_RUN_MAX, (size_t)SKETCH_REGISTERS);
        count = 1;
        while (first + count < end && registers[first + count] == value) {
            count++;
        }
        if (value > 0) {
            string[size++] = (uint8_t)(VALUE_RUN + (value - 1U) * VALUE_RUN_MAX + count - 1);
        } else if (count <= SHORT_RUN_MAX) {
            string[size++] = (uint8_t)(count - 1);
        } else {
            be16_set(string + size, (uint16_t)((LONG_RUN << 8) + count - 1));
            size += 2;
        }
        if (value > SPARSE_VALUE_MAX || size > SPARSE_SIZE_MAX) {
            return 0;
        }
    }
    return size;
}

static void encode_dense(const uint8_t *registers, uint8_t *out)
{
    for (size_t i = 0; i < SKETCH_REGISTERS; i += 4, out += 3) {
        uint32_t bits = 0;
        for (size_t k = 0; k < 4; k++) {
            bits |= (uint32_t)registers[i + k] << k * REGISTER_BITS;
        }
        memcpy(out, &bits, 3);
    }
}

struct bytes sketch_encode(const struct sketch *sketch, struct arena *arena)
{
    uint8_t *string = arena_alloc(arena, SKETCH_DENSE_SIZE);
    uint64_t cache = sketch->estimate | (sketch->is_stale ? CACHE_STALE : 0);
    size_t size = sketch->is_dense ? 0 : encode_sparse(sketch->registers, string);

    memset(string, 0, SKETCH_HEADER_SIZE);
    memcpy(string, MAGIC, sizeof(MAGIC));
    string[ENCODING_OFFSET] = size == 0 ? ENCODING_DENSE : ENCODING_SPARSE;
    memcpy(string + CACHE_OFFSET, &cache, sizeof(cache));
    if (size == 0) {
        encode_dense(sketch->registers, string + SKETCH_HEADER_SIZE);
        size = SKETCH_DENSE_SIZE;
    }
    return (struct bytes){string, size};
}
