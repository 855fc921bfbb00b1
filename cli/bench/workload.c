#include "cli/bench/workload.h"

enum { KEY_DIGITS = 12, TEXT_OFFSETS = 1 << 20 };

static const char *const TEMPLATES[][4] = {
    [WORKLOAD_READ] = {"GET", "__key__"},
    [WORKLOAD_WRITE] = {"SET", "__key__", "__value__"},
    [WORKLOAD_DELETE] = {"DEL", "__key__"},
};

/* Return the number of words of the command that starts at `words`. */
static size_t command_length(const char *const *words)
{
    size_t count = 0;

    while (words[count] != NULL && strcmp(words[count], ";") != 0) {
        count++;
    }
    return count;
}

bool workload_is_template(const char *const *words)
{
    for (size_t count; (count = command_length(words)) > 0; words += count + 1) {
        if (words[count] == NULL) {
            return true;
        }
    }
    return false;
}

void workload_init(struct workload *workload, const struct workload_options *options, uint64_t seed)
{
    static const char ALPHABET[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
    size_t size = TEXT_OFFSETS + options->value_size;

    *workload = (struct workload){.options = *options, .text = mem_alloc(size)};
    prng_init(&workload->prng, seed);
    if (options->zipf_exponent > 0) {
        zipf_init(&workload->zipf, options->keys_count, options->zipf_exponent);
    }
    for (size_t i = 0; i < size; i++) {
        workload->text[i] = (uint8_t)ALPHABET[prng_below(&workload->prng, sizeof(ALPHABET) - 1)];
    }
}

void workload_release(struct workload *workload)
{
    mem_free(workload->text);
}

enum workload_operation workload_next_operation(struct workload *workload)
{
    bool is_read = workload->options.command == NULL &&
                   prng_below(&workload->prng, 100) < workload->options.read_percent;

    return is_read ? WORKLOAD_READ : WORKLOAD_WRITE;
}

uint64_t workload_next_key(struct workload *workload)
{
    return workload->options.zipf_exponent > 0
               ? zipf_next(&workload->zipf, &workload->prng)
               : prng_below(&workload->prng, workload->options.keys_count);
}

/* Append `number` with leading zeros up to `width` digits. buf_printf would double the generator's
 * CPU time. */
static void put_decimal(struct buf *out, uint64_t number, size_t width)
{
    char digits[20];
    size_t count = 0;

    for (; number > 0 || count < width; number /= 10) {
        digits[sizeof(digits) - ++count] = (char)('0' + number % 10);
    }
    buf_put(out, digits + sizeof(digits) - count, count);
}

static void put_header(struct buf *out, uint8_t type, size_t length)
{
    buf_put_u8(out, type);
    put_decimal(out, length, 1);
    buf_put(out, "\r\n", 2);
}

static void put_text(struct buf *out, struct bytes text)
{
    put_header(out, '$', text.size);
    buf_put_bytes(out, text);
    buf_put(out, "\r\n", 2);
}

static void put_numbered(struct buf *out, struct bytes prefix, uint64_t number)
{
    put_header(out, '$', prefix.size + KEY_DIGITS);
    buf_put_bytes(out, prefix);
    put_decimal(out, number, KEY_DIGITS);
    buf_put(out, "\r\n", 2);
}

unsigned workload_put_request(struct workload *workload, enum workload_operation operation,
                              uint64_t key, struct buf *out)
{
    const struct workload_options *options = &workload->options;
    bool is_custom = operation == WORKLOAD_WRITE && options->command != NULL;
    const char *const *words = is_custom ? options->command : TEMPLATES[operation];
    unsigned commands = 1, keys = 0;

    put_header(out, '*', command_length(words));
    for (; *words != NULL; words++) {
        if (strcmp(*words, "__key__") == 0) {
            put_numbered(out, bytes_of(options->prefix),
                         keys++ == 0 ? key : workload_next_key(workload));
        } else if (strcmp(*words, "__value__") == 0) {
            const uint8_t *value = workload->text + prng_below(&workload->prng, TEXT_OFFSETS);
            put_text(out, (struct bytes){value, options->value_size});
        } else if (strcmp(*words, "__number__") == 0) {
            put_numbered(out, BYTES_LITERAL(""), workload_next_key(workload));
        } else if (strcmp(*words, ";") == 0) {
            put_header(out, '*', command_length(words + 1));
            commands++;
        } else {
            put_text(out, bytes_of(*words));
        }
    }
    return commands;
}
