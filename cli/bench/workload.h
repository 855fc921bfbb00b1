/* cli/bench/workload.h - generates the requests of `ringfort bench`.
 *
 * A request is made from a template, which is a list of words. The word __key__ becomes the prefix
 * and a key number of 12 digits, __number__ becomes such a number alone, and __value__ becomes
 * random letters and digits. The word ";" separates the commands of one request. */
#pragma once

#include "base/bytes.h"
#include "cli/bench/zipf.h"

struct workload_options {
    const char *prefix;
    uint64_t keys_count;
    uint64_t value_size;
    uint64_t read_percent;
    double zipf_exponent;       /* 0 for a uniform distribution. */
    const char *const *command; /* A NULL-terminated template that replaces GET and SET, or NULL. */
};

enum workload_operation {
    WORKLOAD_READ,   /* GET */
    WORKLOAD_WRITE,  /* SET, or the template of the options. */
    WORKLOAD_DELETE, /* DEL */
};

struct workload {
    struct workload_options options;
    struct prng prng;
    struct zipf zipf;
    uint8_t *text; /* Random text. Each value is a slice of it, so values compress poorly. */
};

/* Return whether a NULL-terminated template contains no empty command. */
bool workload_is_template(const char *const *words);
/* Prepare a workload. The strings of `options` are borrowed until workload_release. */
void workload_init(struct workload *workload, const struct workload_options *options,
                   uint64_t seed);
/* Free the contents. */
void workload_release(struct workload *workload);
/* Draw the next operation from the read/write mix. */
enum workload_operation workload_next_operation(struct workload *workload);
/* Draw a key number from the distribution. */
uint64_t workload_next_key(struct workload *workload);
/* Append one request to `out` as RESP, and return the number of its commands. The first __key__ is
 * `key`; further keys and numbers are drawn from the distribution. */
unsigned workload_put_request(struct workload *workload, enum workload_operation operation,
                              uint64_t key, struct buf *out);
