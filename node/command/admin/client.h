/* node/command/admin/client.h - declarations of client.c. */
#pragma once

#include "node/session/env.h"

enum run run_client_id(struct invocation *in);
enum run run_client_getname(struct invocation *in);
bool client_set_name(struct invocation *in, struct bytes name);
enum run run_client_setname(struct invocation *in);
enum run run_client_setinfo(struct invocation *in);
enum run run_client_flag(struct invocation *in);
/* The address of ours that it is connected to, as host:port. */
void client_local(const struct session *session, char *out, size_t size);
/* normal, pubsub, master, replica or slave, in any mixture of case. */
bool client_is_of_type(const struct session *session, struct bytes type);
/* The client that a connection is, as CLIENT LIST shows it: one line without its end. */
void client_describe(struct buf *out, struct session *session);
enum run run_client_info(struct invocation *in);
enum run run_client_list(struct invocation *in);
