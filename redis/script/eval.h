/* redis/script/eval.h - EVAL, EVALSHA and SCRIPT.
 *
 * The record script:SHA holds a script's source. The record index:D lists the scripts whose SHA-1
 * starts with the digit D, oldest first, so that SCRIPT FLUSH can find them and their number stays
 * bounded. An entry is one byte, which is 1 after SCRIPT LOAD and 0 after EVAL, and the SHA-1.
 *
 * The results of all functions are those of scripts_run. */
#pragma once

#include "redis/types/data.h"

/* For each of the 16 indexes: its most entries, and its most entries that only EVAL has added. */
enum { EVAL_INDEX_MAX = 256, EVAL_INDEX_IMPLICIT_MAX = 32 };
/* The bytes of a stored script of a user who may write no key. It counts as added by EVAL. */
enum { EVAL_READER_SIZE_MAX = 128 * 1024 };

/* EVAL and EVAL_RO script numkeys [key ...] [arg ...]. EVAL also stores the script. */
void apply_eval(struct data_call *call);
/* EVALSHA and EVALSHA_RO sha1 numkeys [key ...] [arg ...]. */
void apply_evalsha(struct data_call *call);
/* SCRIPT LOAD script: compile and store a script, and reply with its SHA-1. Reply with -NOPERM if
 * EVAL_READER_SIZE_MAX forbids that. */
void apply_script_load(struct data_call *call);
/* SCRIPT EXISTS sha1 ...: reply with 1 for each stored script, and 0 for the others. */
void apply_script_exists(struct data_call *call);
/* SCRIPT SHOW sha1 (Valkey 8.0): reply with the source of a stored script, or with -NOSCRIPT. */
void apply_script_show(struct data_call *call);
/* SCRIPT FLUSH [ASYNC|SYNC]: delete all scripts. */
void apply_script_flush(struct data_call *call);
/* SCRIPT KILL, and with variant 1 FUNCTION KILL, inside MULTI: see scripts_kill. */
void apply_script_kill(struct data_call *call);
