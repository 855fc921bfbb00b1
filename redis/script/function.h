/* redis/script/function.h - FCALL and FUNCTION.
 *
 * The results of all functions are those of scripts_run. */
#pragma once

#include "redis/types/data.h"

/* FCALL and FCALL_RO function numkeys [key ...] [arg ...]. */
void apply_fcall(struct data_call *call);
/* FUNCTION LOAD [REPLACE] code: store a library, and reply with its name. */
void apply_function_load(struct data_call *call);
/* FUNCTION DELETE library: delete a library and its functions. */
void apply_function_delete(struct data_call *call);
/* FUNCTION FLUSH [ASYNC|SYNC]: delete all libraries. */
void apply_function_flush(struct data_call *call);
/* FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE]: describe the libraries. */
void apply_function_list(struct data_call *call);
/* FUNCTION STATS: report this node's oldest busy function, and count the libraries. */
void apply_function_stats(struct data_call *call);
/* FUNCTION DUMP: reply with all libraries in Redis's format. */
void apply_function_dump(struct data_call *call);
/* FUNCTION RESTORE payload [FLUSH|APPEND|REPLACE]: store all libraries of a payload, or none. */
void apply_function_restore(struct data_call *call);
