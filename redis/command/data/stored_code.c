#include "redis/command/data/stored_code.h"

#include "base/mutant.h"
#include "redis/script/cache.h"
#include "redis/script/catalog.h"
#include "redis/script/eval.h"
#include "redis/script/function.h"
#include "redis/session/invocation.h"
#include "redis/types/program.h"

void stored_code_add(struct code_change *change, const struct invocation *in)
{
    void (*apply)(struct data_call *) = in->command->apply;

    change->removes |= apply == apply_script_flush || apply == apply_function_flush ||
                       apply == apply_function_delete || apply == apply_function_restore;
    if (apply == apply_function_load && in->argc > 3 /* REPLACE */) {
        change->may_replace = true;
        change->replacements_count = scripts_replacements_count(in->clients->scripts);
    }
}

/* Applications load the same libraries again and again. Only the node that has executed the
 * transaction knows that it has replaced nothing. */
uint64_t stored_code_delay_ns(const struct code_change *change, const struct clients *clients,
                              const struct txn_result *result)
{
    bool has_replaced = change->may_replace && (result->batch == 0 || result->replayed ||
                                                change->replacements_count !=
                                                    scripts_replacements_count(clients->scripts));

    return (change->removes || has_replaced) && !MUTANT(script_change_not_delayed)
               ? script_lease_wait_ns(clients->io.member_counts)
               : 0;
}

static void ignore_result(void *context, uint64_t token, const void *result)
{
    (void)context;
    (void)token;
    (void)result;
}

/* No function has an empty name, so this call only looks up the catalog. */
void stored_code_refresh(struct clients *clients)
{
    const struct bytes argv[] = {BYTES_LITERAL("FCALL_RO"), BYTES_LITERAL(""), BYTES_LITERAL("0")};
    struct buf program;

    if (!catalog_is_cached(clients->scripts) || MUTANT(functions_not_refreshed)) {
        return;
    }
    buf_init(&program, CLIENTS_BUF_SIZE_MAX);
    program_begin(&program, &(struct program_header){.resp = 2});
    program_add(&program, 0, argv, ARRAY_COUNT(argv));
    const struct txn_request request = {.program = buf_bytes(&program),
                                        .timeout_ms = clients->options->request_timeout_ms,
                                        .read_only = true,
                                        .local = true};
    clients->io.query(clients->io.context,
                      &(struct cluster_query){CLUSTER_QUERY_TRANSACTION, .transaction = &request,
                                              .waiter = {ignore_result, NULL, 0}});
    buf_release(&program);
}
