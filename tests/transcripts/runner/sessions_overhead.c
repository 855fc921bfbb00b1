#include "tests/transcripts/runner/sessions.h"

#include "base/base.h"
#include "base/bytes.h"
#include "base/prng.h"
#include "tests/lib/harnesses/transcript.h"

#include <stdio.h>
#include <string.h>

enum { NODES = 3, KEYS = 3, COMMANDS = 30 };

static const char *const AFTER_KEY[][2] = {
    {"get", ""},           {"get", ""},  {"set", " 5"},       {"set", " 7 get"},
    {"set", " 9 keepttl"}, {"incr", ""}, {"expire", " 1000"}, {"persist", ""},
    {"getex", " ex 900"},  {"del", ""},  {"ttl", ""},         {"exists", ""},
};

/* Generate the commands of `seed`, with or without a session that follows the client. */
static void write_script(struct buf *script, unsigned seed, bool has_session)
{
    struct prng prng;

    prng_init(&prng, seed);
    /* Odd seeds cover the read-modify-write commands that run without a transaction. */
    buf_printf(script, "nodes %d n=3 r=2 w=2 partitions=4%s\n", NODES,
               seed % 2 == 1 ? " consistency=quorum linearizable-clients" : "");
    buf_printf(script, "show messages syncs milliseconds\n");
    for (unsigned i = 0; i < COMMANDS; i++) {
        unsigned node = 1 + (unsigned)prng_below(&prng, NODES);
        const char *const *words = AFTER_KEY[prng_below(&prng, ARRAY_COUNT(AFTER_KEY))];
        unsigned key = (unsigned)prng_below(&prng, KEYS);
        if (has_session) {
            buf_printf(script, "n%u rf.session%s\n", node, i == 0 ? "" : " @s");
        }
        buf_printf(script, "n%u %s k%u%s\n", node, words[0], key, words[1]);
        if (has_session) {
            buf_printf(script, "n%u rf.session\nsave s\n", node);
        }
    }
}

/* Copy a transcript without the RF.SESSION commands and their replies. */
static void drop_sessions(struct buf *output, struct buf *out)
{
    bool is_reply = false;

    buf_put_u8(output, 0);
    for (char *line = strtok((char *)output->data, "\n"); line != NULL; line = strtok(NULL, "\n")) {
        bool is_command = strstr(line, "< rf.session") != NULL;
        if (!is_command && !is_reply) {
            buf_printf(out, "%s\n", line);
        }
        is_reply = is_command;
    }
}

static bool run_script(unsigned seed, bool has_session, struct buf *out)
{
    struct buf script, output;

    buf_init(&script, SIZE_MAX);
    buf_init(&output, SIZE_MAX);
    write_script(&script, seed, has_session);
    bool ran = transcript_run(buf_bytes(&script), &output);
    drop_sessions(&output, out);
    buf_release(&script);
    buf_release(&output);
    return ran;
}

bool sessions_are_free(unsigned seeds)
{
    bool holds = true;

    for (unsigned seed = 1; seed <= seeds && holds; seed++) {
        struct buf with, without;
        buf_init(&with, SIZE_MAX);
        buf_init(&without, SIZE_MAX);
        holds = run_script(seed, true, &with) && run_script(seed, false, &without) &&
                bytes_equal(buf_bytes(&with), buf_bytes(&without));
        if (!holds) {
            printf("seed %u: with default quorums a session changes the transcript\n%.*s\n--- "
                   "without:\n%.*s",
                   seed, (int)with.size, (const char *)with.data, (int)without.size,
                   (const char *)without.data);
        }
        buf_release(&with);
        buf_release(&without);
    }
    return holds;
}
