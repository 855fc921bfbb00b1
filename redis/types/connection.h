/* redis/types/connection.h - the commands without data that a transaction can run. Pure. */
#pragma once

#include "redis/types/data.h"

/* Parse a database index as SELECT does. Return false, after writing the error to `reply` unless
 * that is NULL, if it is out of range, or is not 0 in `cluster_mode`. */
bool connection_parse_database(struct reply *reply, struct bytes text, bool cluster_mode,
                               uint8_t *database);
/* Return true if a client may publish on `channel`. Otherwise write to `reply` that the name is
 * too long, or is reserved for the server. */
bool connection_check_channel(struct reply *reply, const struct options *options,
                              struct bytes channel);

/* SELECT index: change the database for the rest of the script. */
void apply_select(struct data_call *call);
/* PING [message]: reply with PONG or the message. */
void apply_ping(struct data_call *call);
/* ECHO message: reply with the message. */
void apply_echo(struct data_call *call);
/* TIME: reply with the time of the transaction. */
void apply_time(struct data_call *call);
/* PUBLISH and SPUBLISH channel message: publish after the commit. A script gets the number of the
 * channel's subscribers on the executing node. A channel above KEY_USER_MAX bytes is an error. */
void apply_publish(struct data_call *call);
