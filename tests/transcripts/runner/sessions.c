#include "tests/transcripts/runner/sessions.h"

#include "base/base.h"
#include "base/bytes.h"
#include "base/prng.h"
#include "tests/lib/harnesses/transcript.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { KEYS_MAX = 60, KEYS_FEW = 3, STEPS = 40, MSET_KEYS = 20 };
enum { COMMANDS_MAX = 1 + STEPS + KEYS_MAX / MSET_KEYS };
/* NUMBER_STEP separates the values of SETs, and exceeds the increments of a script. EXPIRY_STEP
 * separates TTLs, in seconds, and exceeds the clock skew. */
enum { NUMBER_STEP = 100, EXPIRY_STEP = 100000 };

enum verb {
    VERB_GET,
    VERB_TTL,
    VERB_SET,
    VERB_SET_GET,
    VERB_SET_KEEPTTL,
    VERB_INCR,
    VERB_EXPIRE,
    VERB_PERSIST,
    VERB_GETEX,
    VERB_GETEX_PERSIST,
    VERB_MSET,
    VERB_OTHER_INCR, /* Sent by a client without a session. */
};

/* A command, with the data needed to check its reply. */
struct sent {
    enum verb verb;
    unsigned key; /* For MSET, the first key. */
    unsigned number;
};

struct scenario {
    struct prng prng;
    struct buf script, output;
    struct sent commands[COMMANDS_MAX];
    unsigned commands_count;
    unsigned nodes, keys;
    unsigned written; /* The number of the last command. */
    unsigned dead;    /* The node that is down, or 0. */
};

static unsigned below(struct scenario *scenario, unsigned limit)
{
    return (unsigned)prng_below(&scenario->prng, limit);
}

static unsigned one_alive(struct scenario *scenario)
{
    unsigned node = 1 + below(scenario, scenario->nodes);

    return node == scenario->dead ? 1 + node % scenario->nodes : node;
}

/* Kill a node, or restart the dead node and give it time to reconnect. */
static void kill_or_start(struct scenario *scenario)
{
    struct buf *script = &scenario->script;

    if (scenario->dead == 0) {
        scenario->dead = 1 + below(scenario, scenario->nodes);
        buf_printf(script, "%s n%u\n", below(scenario, 2) == 0 ? "kill" : "crash", scenario->dead);
        return;
    }
    for (unsigned other = 1; other <= scenario->nodes; other++) {
        if (other != scenario->dead) {
            buf_printf(script, "heal n%u n%u\n", scenario->dead, other);
        }
    }
    buf_printf(script, "start n%u\nwait 3000\n", scenario->dead);
    scenario->dead = 0;
}

static void write_command(struct scenario *scenario, enum verb verb, unsigned key)
{
    struct buf *script = &scenario->script;
    unsigned number = ++scenario->written;
    unsigned value = number * NUMBER_STEP, seconds = number * EXPIRY_STEP;

    ASSERT(scenario->commands_count < COMMANDS_MAX);
    scenario->commands[scenario->commands_count++] = (struct sent){verb, key, number};
    switch (verb) {
    case VERB_GET:
        buf_printf(script, "get k%u\n", key);
        break;
    case VERB_TTL:
        buf_printf(script, "ttl k%u\n", key);
        break;
    case VERB_SET:
        buf_printf(script, "set k%u %u\n", key, value);
        break;
    case VERB_SET_GET:
        buf_printf(script, "set k%u %u get\n", key, value);
        break;
    case VERB_SET_KEEPTTL:
        buf_printf(script, "set k%u %u keepttl\n", key, value);
        break;
    case VERB_INCR:
    case VERB_OTHER_INCR:
        buf_printf(script, "incr k%u\n", key);
        break;
    case VERB_EXPIRE:
        buf_printf(script, "expire k%u %u\n", key, seconds);
        break;
    case VERB_PERSIST:
        buf_printf(script, "persist k%u\n", key);
        break;
    case VERB_GETEX:
        buf_printf(script, "getex k%u ex %u\n", key, seconds);
        break;
    case VERB_GETEX_PERSIST:
        buf_printf(script, "getex k%u persist\n", key);
        break;
    case VERB_MSET:
        buf_printf(script, "mset");
        for (unsigned i = key; i < key + MSET_KEYS; i++) {
            buf_printf(script, " k%u %u", i, value);
        }
        buf_printf(script, "\n");
        break;
    }
}

/* Append RF.WITH options. Most quorums do not overlap; only R = W = 2 is linearizable. */
static void write_options(struct scenario *scenario, unsigned node)
{
    unsigned r = below(scenario, 4) == 0 ? 2 : 1;

    buf_printf(&scenario->script, "n%u rf.with r %u w %u ", node, r, 1 + below(scenario, 2));
}

/* Append one command on a random node, with the session resumed before it and saved after it. */
static void command(struct scenario *scenario, bool goes_on)
{
    static const enum verb VERBS[] = {
        VERB_GET,         VERB_GET,    VERB_GET,    VERB_GET,     VERB_TTL,   VERB_TTL,
        VERB_SET,         VERB_SET,    VERB_INCR,   VERB_INCR,    VERB_INCR,  VERB_SET_GET,
        VERB_SET_KEEPTTL, VERB_EXPIRE, VERB_EXPIRE, VERB_PERSIST, VERB_GETEX, VERB_GETEX_PERSIST};
    struct buf *script = &scenario->script;
    unsigned node = one_alive(scenario);
    unsigned key = below(scenario, scenario->keys);

    buf_printf(script, "n%u rf.session%s\n", node, goes_on ? " @s" : "");
    write_options(scenario, node);
    write_command(scenario, VERBS[below(scenario, ARRAY_COUNT(VERBS))], key);
    buf_printf(script, "n%u rf.session\nsave s\n", node);
}

/* Append an increment by another client, which the session may see before most replicas have it. */
static void count_elsewhere(struct scenario *scenario)
{
    unsigned node = one_alive(scenario);

    buf_printf(&scenario->script, "n%u reset\n", node);
    write_options(scenario, node);
    write_command(scenario, VERB_OTHER_INCR, below(scenario, scenario->keys));
}

/* Write more keys than a session token can list. */
static void write_many(struct scenario *scenario)
{
    for (unsigned from = 0; from < scenario->keys; from += MSET_KEYS) {
        buf_printf(&scenario->script, "n1 rf.with r 1 w 1 ");
        write_command(scenario, VERB_MSET, from);
    }
}

static void write_script(struct scenario *scenario)
{
    struct buf *script = &scenario->script;

    buf_printf(script, "nodes %u n=3 r=2 w=2 partitions=4\n", scenario->nodes);
    command(scenario, false);
    if (scenario->keys == KEYS_MAX) {
        buf_printf(script, "n1 rf.session @s\n");
        write_many(scenario);
        buf_printf(script, "n1 rf.session\nsave s\n");
    }
    for (unsigned i = 0; i < STEPS; i++) {
        unsigned a = 1 + below(scenario, scenario->nodes);
        unsigned b = 1 + below(scenario, scenario->nodes);
        unsigned dice = below(scenario, 14);
        if (dice < 3 && a != b) {
            buf_printf(script, "%s n%u n%u\n", below(scenario, 2) == 0 ? "cut" : "heal", a, b);
        } else if (dice == 3) {
            buf_printf(script, "wait %u\n", 1 + below(scenario, 2000));
        } else if (dice == 4) {
            buf_printf(script, "skew n%u %u\n", a, below(scenario, 100000));
        } else if (dice == 5) {
            kill_or_start(scenario);
        } else if (dice == 6) {
            unsigned pause_ms = 1 + below(scenario, 2000);
            buf_printf(script, "pause n%u %u\n", one_alive(scenario), pause_ms);
        } else if (dice < 9) {
            count_elsewhere(scenario);
        } else {
            command(scenario, true);
        }
    }
}

/* What the session knows about a key. */
struct knowledge {
    unsigned least;    /* The highest number written or read. */
    unsigned late;     /* The lowest value that an uncertain SET may still write, or 0. */
    unsigned expiry;   /* The number of the command that set the TTL, or 0 without a TTL. */
    bool expiry_vague; /* An uncertain command may still change the TTL. */
};

static void learn_set(struct knowledge *key, unsigned number, const char *reply, bool keeps)
{
    if (reply[0] != '-') {
        key->least = number * NUMBER_STEP;
        if (!keeps) {
            key->expiry = 0;
        }
    } else if (strncmp(reply, "-UNCERTAIN", 10) == 0 && key->late == 0) {
        key->late = number * NUMBER_STEP; /* Later SETs write higher values. */
    }
}

static bool learn_value(struct knowledge *key, const char *reply)
{
    unsigned value = 0;

    (void)sscanf(reply, "\"%u\"", &value);
    if (value < key->least && (key->late == 0 || value < key->late)) {
        return false;
    }
    key->least = value;
    return true;
}

/* Return whether the TTL is known. An uncertain SET makes it unknown. */
static bool expiry_is_known(const struct knowledge *key)
{
    return key->least > 0 && key->late == 0 && !key->expiry_vague;
}

static bool ttl_holds(const struct knowledge *key, const char *reply)
{
    int ttl = 0;

    if (sscanf(reply, "%d", &ttl) != 1) {
        return true; /* An error reply. */
    }
    unsigned number = ttl < 0 ? 0 : ((unsigned)ttl + EXPIRY_STEP / 2) / EXPIRY_STEP;
    return !expiry_is_known(key) || (ttl != -2 && number == key->expiry);
}

/* Record a TTL update. `applies` is whether the reply reports a change. */
static void learn_expiry(struct knowledge *key, unsigned number, const char *reply, bool applies)
{
    if (applies) {
        key->expiry = number;
    }
    key->expiry_vague = key->expiry_vague || strncmp(reply, "-UNCERTAIN", 10) == 0;
}

/* Update the session's knowledge from a reply. Return false if the reply contradicts it. */
static bool learn(struct knowledge *keys, const struct sent *sent, const char *reply)
{
    struct knowledge *key = keys + sent->key;
    bool done = reply[0] != '-', yes = reply[0] == '1', holds = true;

    switch (sent->verb) {
    case VERB_GET:
        return !done || learn_value(key, reply);
    case VERB_TTL:
        return ttl_holds(key, reply);
    case VERB_SET_GET:
        holds = !done || learn_value(key, reply);
        learn_set(key, sent->number, reply, false);
        return holds;
    case VERB_SET:
    case VERB_SET_KEEPTTL:
        learn_set(key, sent->number, reply, sent->verb == VERB_SET_KEEPTTL);
        return true;
    case VERB_OTHER_INCR:
        return true;
    case VERB_INCR:
        if (done) {
            unsigned before = key->least;
            (void)sscanf(reply, "%u", &key->least);
            holds = key->least > before || key->late != 0;
        }
        return holds;
    case VERB_EXPIRE:
        learn_expiry(key, sent->number, reply, yes);
        return !done || yes || key->least == 0;
    case VERB_PERSIST:
        holds = !done || !expiry_is_known(key) || yes == (key->expiry != 0);
        learn_expiry(key, 0, reply, yes);
        return holds;
    case VERB_GETEX:
    case VERB_GETEX_PERSIST:
        holds = !done || learn_value(key, reply);
        learn_expiry(key, sent->verb == VERB_GETEX ? sent->number : 0, reply,
                     done && key->least > 0);
        return holds;
    case VERB_MSET:
        for (unsigned i = 0; i < MSET_KEYS; i++) {
            learn_set(key + i, sent->number, reply, false);
        }
        return true;
    }
    return false;
}

/* Check the lines "[ 12] n1 < command" and "[ 14] n1 > reply" of the transcript. */
static bool transcript_holds(struct scenario *scenario)
{
    struct knowledge keys[KEYS_MAX] = {{0}};
    const struct sent *sent = NULL; /* NULL for RF.SESSION and RESET. */
    unsigned asked = 0;

    buf_put_u8(&scenario->output, 0);
    for (char *line = strtok((char *)scenario->output.data, "\n"); line != NULL;
         line = strtok(NULL, "\n")) {
        char *at = strchr(line, ']');
        unsigned node;
        char mark;
        int used = 0;
        if (at == NULL || sscanf(at, "] n%u %c %n", &node, &mark, &used) != 2 || used == 0) {
            continue;
        }
        const char *text = at + used;
        if (mark == '<') {
            sent = strncmp(text, "rf.with", 7) == 0 ? &scenario->commands[asked++] : NULL;
        } else if (mark == '>' && (sent == NULL ? text[0] == '-' : !learn(keys, sent, text))) {
            printf("%s\n", line);
            return false;
        }
    }
    ASSERT(asked == scenario->commands_count);
    return true;
}

bool sessions_hold(unsigned seeds)
{
    bool holds = true;

    for (unsigned seed = 1; seed <= seeds && holds; seed++) {
        struct scenario scenario = {.nodes = 3};
        prng_init(&scenario.prng, seed);
        scenario.nodes += below(&scenario, 2);
        scenario.keys = seed % 8 == 0 ? KEYS_MAX : KEYS_FEW;
        buf_init(&scenario.script, SIZE_MAX);
        buf_init(&scenario.output, SIZE_MAX);
        write_script(&scenario);
        holds = transcript_run(buf_bytes(&scenario.script), &scenario.output) &&
                transcript_holds(&scenario);
        if (!holds) {
            printf("seed %u: a session has read less than before\n%.*s", seed,
                   (int)scenario.script.size, (const char *)scenario.script.data);
        }
        buf_release(&scenario.script);
        buf_release(&scenario.output);
    }
    if (holds) {
        printf("COUNT simulated_sessions %u\n", seeds);
    }
    return holds;
}
