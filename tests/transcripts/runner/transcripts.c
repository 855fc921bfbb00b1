/* tests/transcripts/runner/transcripts.c - runs transcripts and compares their output.
 *
 *     transcripts FILE...       check the files, or rewrite their output if UPDATE=1 is set
 *     transcripts --sessions N  run N random scripts of tests/transcripts/runner/sessions.h
 *     transcripts --expiries N  run N random scripts of tests/transcripts/runner/expiries.h
 *
 * A file holds a script (tests/lib/harnesses/transcript.h), a line of four dashes, and the expected
 * output. An update runs each script twice, so that it records only deterministic output. */
#include "tests/lib/harnesses/transcript.h"
#include "tests/transcripts/runner/expiries.h"
#include "tests/transcripts/runner/sessions.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const char *const SEPARATOR = "----\n";

static bool read_file(const char *path, struct buf *out)
{
    FILE *file = fopen(path, "rb");
    char block[4096];
    size_t size;

    if (file == NULL) {
        return false;
    }
    while ((size = fread(block, 1, sizeof(block), file)) > 0) {
        buf_put(out, block, size);
    }
    return fclose(file) == 0;
}

static bool write_file(const char *path, struct bytes script, struct bytes output)
{
    FILE *file = fopen(path, "wb");

    if (file == NULL) {
        return false;
    }
    bool good = fwrite(script.data, 1, script.size, file) == script.size;
    good = good && fputs(SEPARATOR, file) >= 0;
    good = good && fwrite(output.data, 1, output.size, file) == output.size;
    return fclose(file) == 0 && good;
}

/* Split a file at the separator. Without a separator, the expected output is empty. */
static void split(struct bytes all, struct bytes *script, struct bytes *output)
{
    size_t size = strlen(SEPARATOR);

    *script = all;
    *output = (struct bytes){NULL, 0};
    for (size_t at = 0; at + size <= all.size; at++) {
        bool begins = at == 0 || all.data[at - 1] == '\n';
        if (begins && memcmp(all.data + at, SEPARATOR, size) == 0) {
            *script = (struct bytes){all.data, at};
            *output = (struct bytes){all.data + at + size, all.size - at - size};
            return;
        }
    }
}

static struct bytes line_next(struct bytes *text)
{
    const uint8_t *end = text->size > 0 ? memchr(text->data, '\n', text->size) : NULL;
    size_t size = end != NULL ? (size_t)(end - text->data) : text->size;
    struct bytes line = {text->data, size};
    size_t used = MIN(size + 1, text->size);

    *text = (struct bytes){text->data + used, text->size - used};
    return line;
}

/* Print the first line that differs, after three lines of context. */
static void print_difference(const char *path, struct bytes wanted, struct bytes got)
{
    struct bytes before[3] = {{NULL, 0}};
    unsigned number = 1;

    for (;; number++) {
        struct bytes a = line_next(&wanted), b = line_next(&got);
        if (!bytes_equal(a, b)) {
            printf("%s: line %u of the output differs\n", path, number);
            for (unsigned i = 0; i < 3; i++) {
                printf("   %.*s\n", (int)before[i].size, (const char *)before[i].data);
            }
            printf(" - %.*s\n + %.*s\n", (int)a.size, (const char *)a.data, (int)b.size,
                   (const char *)b.data);
            return;
        }
        before[0] = before[1];
        before[1] = before[2];
        before[2] = a;
    }
}

static bool check(const char *path, bool update)
{
    struct buf all, first, second;
    struct bytes script, output;
    bool good = true;

    buf_init(&all, SIZE_MAX);
    buf_init(&first, SIZE_MAX);
    buf_init(&second, SIZE_MAX);
    if (!read_file(path, &all)) {
        printf("%s: cannot be read\n", path);
        good = false;
    } else {
        split(buf_bytes(&all), &script, &output);
        if (!transcript_run(script, &first)) {
            printf("%s: %.*s", path, (int)first.size, (char *)first.data);
            good = false;
        } else if (update && !(transcript_run(script, &second) &&
                               bytes_equal(buf_bytes(&first), buf_bytes(&second)))) {
            printf("%s: the output differs between two runs\n", path);
            print_difference(path, buf_bytes(&first), buf_bytes(&second));
            good = false;
        } else if (update) {
            good = write_file(path, script, buf_bytes(&first));
        } else if (!bytes_equal(output, buf_bytes(&first))) {
            print_difference(path, output, buf_bytes(&first));
            good = false;
        }
    }
    buf_release(&all);
    buf_release(&first);
    buf_release(&second);
    return good;
}

int main(int argc, char **argv)
{
    const char *update = getenv("UPDATE");
    int failed = 0;

    if (argc == 3 && strcmp(argv[1], "--sessions") == 0) {
        unsigned seeds = (unsigned)strtoul(argv[2], NULL, 10);
        return sessions_hold(seeds) && sessions_are_free(seeds) ? EXIT_SUCCESS : EXIT_FAILURE;
    }
    if (argc == 3 && strcmp(argv[1], "--expiries") == 0) {
        unsigned seeds = (unsigned)strtoul(argv[2], NULL, 10);
        return expiries_hold(seeds) ? EXIT_SUCCESS : EXIT_FAILURE;
    }
    for (int i = 1; i < argc; i++) {
        failed += !check(argv[i], update != NULL && strcmp(update, "1") == 0);
    }
    printf("COUNT transcripts %d\n", argc - 1);
    if (failed > 0) {
        printf("%d of %d transcripts differ. If the change is intended, run UPDATE=1 ctest -R "
               "transcripts and explain the difference in the commit.\n",
               failed, argc - 1);
    }
    return failed == 0 && argc > 1 ? EXIT_SUCCESS : EXIT_FAILURE;
}
