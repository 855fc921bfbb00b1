/* node/cli/main.c - the verbs of the one program, ringfort. */
#include "node/cli/demo.h"
#include "node/cli/join.h"
#include "node/cli/members.h"
#include "node/cli/recover.h"
#include "node/cli/repair.h"
#include "node/cli/status.h"
#include "node/command/admin/help.h"
#include "node/command/table.h"
#include "node/config/options.h"
#include "node/io/config_file.h"
#include "node/io/server.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct verb {
    const char *name;
    int (*run)(int count, char **arguments);
    const char *usage, *summary, *help;
};

static const struct verb VERBS[] = {
    {"server", server_main, "server [-c FILE] [--KEY VALUE ...]", "run one node",
     "Runs one node until SIGTERM or SIGINT. FILE holds lines of `key = value`; every key is also "
     "an\n"
     "option and then overrides the file."},
    {"demo", demo_main, "demo [--nodes 3] [--dir DIR] [--port 7001] [--KEY VALUE ...]",
     "run a cluster on this machine, one process per node",
     "Starts 1 to 64 nodes on 127.0.0.1: plain clients on PORT and the ports after it, cluster\n"
     "clients on +100, peers on +1000, a web page on +2000. Data and logs stay in DIR\n"
     "(./ringfort-demo) for the next start. Other options go to every node; see `ringfort help\n"
     "server`. Ctrl-C ends all nodes."},
    {"status", status_main, "status [-h HOST] [-p PORT] [--json] [--wait [SECONDS]]",
     "print the cluster as one node sees it",
     "Asks the node at HOST (127.0.0.1) and PORT (6379). A node with requirepass is given the\n"
     "password in the environment variable REDISCLI_AUTH, as the user that RINGFORT_USER names.\n"
     "Exit status 0: the node is ready and every partition has a quorum; 3: either is not the "
     "case;\n"
     "1: the node gave no status. A ready node has caught up with its peers and counts in the\n"
     "quorums of all its partitions. --wait retries until the exit status is 0, also while the "
     "node\n"
     "is down, for at most SECONDS if they are given."},
    {"ring", ring_main, "ring [-h HOST] [-p PORT] [--json | --svg]",
     "draw the ring, and what each node has of it",
     "Asks as status does. Each letter is a node; a partition's owners stand one behind the "
     "other,\n"
     "the first one outermost. --json lists every partition with its slots and owners; --svg is a\n"
     "drawing for a browser: ringfort ring --svg > ring.svg"},
    {"repair", repair_main, "repair [-h HOST] [-p PORT] [--slots FIRST-LAST | --key KEY] [--anew]",
     "have a node read all that it stores, and heal what is damaged",
     "The node at HOST (127.0.0.1) and PORT (6379) verifies every checksum, compares what it "
     "holds\n"
     "with the other owners, and fetches damaged partitions from them; clients are served "
     "meanwhile.\n"
     "All of it by itself now and then (scrub-period-s): this is for at once. --anew fetches the\n"
     "node's copy from the others whatever it says; where there are none it gives up what cannot "
     "be\n"
     "read. Exit status 0: all owners hold the same."},
    {"join", join_main, "join HOST:PORT[,HOST:PORT...] [--plan] [-c FILE] [--KEY VALUE ...]",
     "run a node that a running cluster takes in",
     "Runs one node, as `ringfort server --join HOST:PORT` does, with an empty data directory, a\n"
     "node-name of its own and a peer-listen that the others reach. HOST:PORT is where any member\n"
     "serves plain clients; when it dies, others that it told of are asked. The new node takes "
     "its\n"
     "share of the partitions while all go on serving; `ringfort status` shows how far that is.\n"
     "Started again it needs no --join.\n"
     "--plan only tells what would be copied, and what each member would have."},
    {"replace", replace_main, "replace OLD NEW HOST:PORT [--plan] [-c FILE] [--KEY VALUE ...]",
     "run a node that takes the place of another",
     "As `ringfort join HOST:PORT --node-name NEW --replace OLD`: the new node gets what OLD has, "
     "and\n"
     "OLD leaves, or is given up with `ringfort remove` when it is dead."},
    {"leave", leave_main, "leave [-h HOST] [-p PORT] [--plan] [--force] NODE",
     "have a node hand over its partitions and leave the cluster",
     "Asks the member at HOST (127.0.0.1) and PORT (6379), any of them, and waits until NODE has\n"
     "left; the change goes on without this command. The node then stops by itself, and its data\n"
     "directory can be deleted. Its name is not given again.\n"
     "Without --force the command is refused if fewer than n members would remain."},
    {"remove", remove_main, "remove [-h HOST] [-p PORT] [--plan] [--force] NODE",
     "have the others take over from a node that is dead for good",
     "As leave, for a node that does not run and never will again: what only it held is lost."},
    {"rebalance", rebalance_main, "rebalance [-h HOST] [-p PORT] [--plan] [NODE=WEIGHT ...]",
     "give nodes another share of the data",
     "A node's share is proportional to its weight, from 1 to 1000 and 1 unless it was started "
     "with\n"
     "another. Waits until each has its share; the change goes on without this command."},
    {"set-n", set_n_main, "set-n [-h HOST] [-p PORT] [--plan] N [R W]",
     "keep another number of copies of every key",
     "Reads then need R answers and writes W durable copies: majorities of N unless they are "
     "given.\n"
     "Clients are served meanwhile."},
    {"pause", pause_main, "pause [-h HOST] [-p PORT]",
     "stop the copying of join, leave, remove, rebalance and set-n",
     "All members obey it, also after a restart, until `ringfort resume`. Clients are served; a "
     "dead\n"
     "node's partitions have a copy less meanwhile."},
    {"resume", resume_main, "resume [-h HOST] [-p PORT]", "go on with what was paused", ""},
    {"cancel", cancel_main, "cancel [-h HOST] [-p PORT] [--plan]", "take back what is under way",
     "Who was to leave stays, who was taken in leaves again, weights and n are as before; what "
     "has\n"
     "been moved already comes back. Who has left for good, or was removed, does not return."},
    {"recover", recover_main,
     "recover [-h HOST] [-p PORT] | --data-dir DIR [--plan | --i-accept-data-loss]",
     "go on after a loss that nothing else can mend",
     "MEMBERS: when half of them or more are lost for good, or were put back from a backup, the\n"
     "members can agree on no changes any more.\n"
     "Asked of one that is left (-h, -p) this verb says who is lost and what is lost with them; "
     "with\n"
     "--i-accept-data-loss those that are left go on alone. Who was lost is turned away if it "
     "comes\n"
     "back. Start what can be started first, and be sure that the lost ones do not run elsewhere.\n"
     "\n"
     "ONE NODE (--data-dir): one that cannot prove that it remembers every write it acknowledged\n"
     "(amnesiac) serves nothing until it has caught up from its peers, by itself. Where that "
     "cannot\n"
     "be, because it is the only copy or too many members are amnesiac, this marks its directory, "
     "so\n"
     "that the next start takes what is there as the truth. Acknowledged writes that are missing "
     "are\n"
     "then lost for good, and deleted keys may be back. The node must not run. Put the lost files\n"
     "back instead if you can; and if others have joined this node, `ringfort join` fills it from\n"
     "them. Without --i-accept-data-loss, or with --plan, nothing is changed."},
};

static const char *verb_name(unsigned index)
{
    return index < ARRAY_COUNT(VERBS) ? VERBS[index].name : NULL;
}

static const struct verb *verb_find(const char *name)
{
    for (size_t i = 0; i < ARRAY_COUNT(VERBS); i++) {
        if (strcmp(VERBS[i].name, name) == 0) {
            return &VERBS[i];
        }
    }
    fprintf(stderr, "ringfort: unknown verb '%s'", name);
    const char *nearest = options_nearest(name, verb_name);
    if (nearest != NULL) {
        fprintf(stderr, "; did you mean %s?\n", nearest);
    } else {
        fprintf(stderr, "; see ringfort --help\n");
    }
    return NULL;
}

static void print_help(void)
{
    printf("ringfort %s: a key-value store without a leader that speaks the Redis protocol\n\n",
           RINGFORT_VERSION);
    for (size_t i = 0; i < ARRAY_COUNT(VERBS); i++) {
        printf("  ringfort %s\n      %s\n", VERBS[i].usage, VERBS[i].summary);
    }
    printf("  ringfort help VERB\n      more about one of them\n"
           "  ringfort help commands|config [--markdown]\n      list the Redis commands, or the "
           "options\n"
           "  ringfort --version\n\n"
           "Subcommands that ask a node take its password from --password-file FILE or "
           "REDISCLI_AUTH.\n"
           "Exit status: 0 done, 1 failed, 2 bad usage.\n");
}

static void print_keys(void)
{
    struct options *options = mem_alloc(sizeof(*options));
    struct arena arena;
    options_init(options);
    arena_init(&arena, 4096);
    printf("\nKeys, with their defaults (sizes take kb, mb, gb):\n");
    for (unsigned i = 0; options_key(i) != NULL; i++) {
        if (strncmp(options_key(i), "db.", 3) != 0) {
            printf("  %-24s %-17s %s\n", options_key(i),
                   options_get(options, options_key(i), &arena), options_help(i));
        }
    }
    printf("  %-24s %-17s %s\n", "db.0.r ... db.15.r", "default",
           "r of one database; so too db.N.w");
    printf("  %-24s %-17s %s\n", "db.0.consistency ...", "default",
           "consistency of one database; so too db.N.sloppy-quorum");
    arena_release(&arena);
    mem_free(options);
}

static int print_verb(const struct verb *verb)
{
    printf("ringfort %s\n\n%s\n", verb->usage, verb->help);
    if (verb->run == server_main) {
        print_keys();
    }
    return 0;
}

/* ringfort help commands|config [--markdown] */
static int print_reference(int count, char **arguments)
{
    bool markdown = count == 2 && strcmp(arguments[1], "--markdown") == 0;
    struct buf text;

    if (count > 1 && !markdown) {
        fprintf(stderr, "ringfort: usage: ringfort help %s [--markdown]\n", arguments[0]);
        return 2;
    }
    buf_init(&text, SIZE_MAX);
    if (strcmp(arguments[0], "commands") == 0) {
        command_reference(&COMMAND_TABLE, &text, markdown);
    } else if (markdown) {
        config_reference(&text);
    } else {
        print_keys();
    }
    bool written = text.size == 0 || fwrite(text.data, text.size, 1, stdout) == 1;
    buf_release(&text);
    if (!written || fflush(stdout) != 0) {
        perror("ringfort: cannot write the reference");
        return 1;
    }
    return 0;
}

static int help_main(int count, char **arguments)
{
    if (count == 0) {
        print_help();
        return 0;
    }
    if (strcmp(arguments[0], "commands") == 0 || strcmp(arguments[0], "config") == 0) {
        return print_reference(count, arguments);
    }
    const struct verb *verb = verb_find(arguments[0]);
    return verb == NULL ? 2 : print_verb(verb);
}

/* Who starts this program may have closed its standard files. Those that are opened next would get
 * their numbers, and what is printed: files of the store, too. */
static void keep_standard_files(void)
{
    int file;

    do {
        file = open("/dev/null", O_RDWR);
    } while (file >= 0 && file <= STDERR_FILENO);
    if (file >= 0) {
        close(file);
    }
}

/* Remove `--password-file FILE` from the arguments, and put its password where status_connect looks
 * for one. Return false after printing an error. */
static bool take_password_file(const struct verb *verb, int *count, char **arguments)
{
    char password[OPTIONS_TEXT_MAX];
    struct buf words;
    int at = 0;

    while (at < *count - 1 && strcmp(arguments[at], "--password-file") != 0) {
        at++;
    }
    if (at >= *count - 1) {
        return true;
    }
    buf_init(&words, 8192);
    bool is_ok = config_password_file("--password-file", arguments[at + 1], password, &words) == OK;
    if (is_ok) {
        setenv("REDISCLI_AUTH", password, 1);
        *count -= 2;
        memmove(arguments + at, arguments + at + 2, (size_t)(*count - at + 1) * sizeof(*arguments));
    } else {
        fprintf(stderr, "ringfort %s: %.*s\n", verb->name, (int)words.size,
                (const char *)words.data);
    }
    buf_release(&words);
    return is_ok;
}

static int run_verb(const struct verb *verb, int count, char **arguments)
{
    bool runs_node = strstr(verb->usage, "--KEY VALUE") != NULL; /* Those have requirepass-file. */
    struct arena arena;

    if (!runs_node && !take_password_file(verb, &count, arguments)) {
        return 2;
    }
    arena_init(&arena, 1024);
    config_hide_passwords(count, arguments, &arena);
    int status = verb->run(count, arguments);
    arena_release(&arena);
    return status;
}

int main(int count, char **arguments)
{
    keep_standard_files();
    if (count < 2) {
        print_help();
        return 2;
    }
    const char *name = arguments[1];
    if (strcmp(name, "--version") == 0) {
        printf("ringfort %s\n", RINGFORT_VERSION);
        return 0;
    }
    if (strcmp(name, "--help") == 0 || strcmp(name, "-h") == 0 || strcmp(name, "help") == 0) {
        return help_main(count - 2, arguments + 2);
    }
    const struct verb *verb = verb_find(name);
    if (verb == NULL) {
        return 2;
    }
    if (count > 2 && strcmp(arguments[2], "--help") == 0) {
        return print_verb(verb);
    }
    return run_verb(verb, count - 2, arguments + 2);
}
