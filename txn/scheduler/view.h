/* txn/scheduler/view.h - the records that a transaction reads, and the writes that it buffers.
 *
 * A program sees the database only through a view. The view loads each record once, notes which
 * records were read, and keeps all writes in memory. Several programs can run in one view, one
 * after another: each sees the writes of the earlier ones and can be rolled back to a savepoint.
 *
 * A view that has grown beyond `large_size` stops keeping what it can load again. It omits the
 * values of further keys until a program asks for them, so a DEL of many keys holds none. And it
 * can free the further pages of collections, so a search holds only those that it has just read.
 *
 * The first part of this header is for programs, and the second part is for the owner of a view.
 * All keys are in the form that key_encode makes. The view copies what it keeps, and everything
 * that it returns stays valid until the program ends, unless it is called temporary. Pure. */
#pragma once

#include "base/prng.h"
#include "quorum/env/conditions.h"
#include "quorum/record/txn_request.h"
#include "txn/commit/record.h"

struct txn_view;

/* -- For programs. */

/* The value of a live key. */
struct txn_value {
    uint8_t type;      /* enum value_type. */
    bool has_siblings; /* The key has further values. A write ignores this field. */
    bool is_as_read;   /* At most the TTL differs from the record's. A write ignores this field. */
    /* If not 0, the value has this size, and `bytes` is empty: see txn_view_get_range. It is a
     * separate string, or in a large view any string or a collection without pages and field TTLs.
     * A write ignores this field. */
    uint32_t omitted_size;
    struct bytes bytes; /* The contents. */
    int64_t expiry_ms;  /* Unix ms; 0: never. */
};

enum txn_get {
    TXN_GET_FOUND,
    TXN_GET_ABSENT,
    /* The program may ask for further keys, so that they are loaded together. It must then end with
     * TXN_EXECUTION_YIELD, and repeat the call later. */
    TXN_GET_NOT_LOADED,
    /* The transaction has failed, for example at a limit. The program should end at once. */
    TXN_GET_FAILED,
};

/* How far the result of txn_view_lookup can be trusted. */
enum txn_certainty {
    TXN_CONFIRMED,   /* A linearizable read has shown this state since txn_view_began_ns. */
    TXN_CHANGING,    /* This view is using the key, so only txn_view_get can tell its state. */
    TXN_UNCONFIRMED, /* Without a quorum: the state at one replica, or absent if none answers. */
};

struct txn_lookup {
    enum txn_certainty certainty;
    struct txn_value value; /* If the key is found. */
    struct txn_stamp stamp; /* Of the value or of the last delete; zero if none is known. */
};

/* State that a program keeps between TXN_EXECUTION_YIELD and the next call. */
struct txn_continuation {
    void *state;
    void (*release)(void *state); /* Called once, when the execution ends or is abandoned. */
};

/* Return the encoded form of a key of at most KEY_USER_MAX bytes. The view owns the memory. */
struct bytes txn_view_key(struct txn_view *view, uint8_t database, struct bytes user);
/* Read a key. `*value` is set only for TXN_GET_FOUND. An expired key is absent, and a key with
 * causal siblings shows its newest value. */
enum txn_get txn_view_get(struct txn_view *view, struct bytes key, struct txn_value *value);
/* Read a range of the value that txn_view_get has omitted, even if the key has been written since.
 * The range must be within the value, and not empty. `*bytes` is set for TXN_GET_FOUND, and the
 * result is never TXN_GET_ABSENT. */
enum txn_get txn_view_get_range(struct txn_view *view, struct bytes key, struct txn_range range,
                                struct bytes *bytes);
/* If txn_view_get has found `key` with a separate string, give it a new expiry time, which has
 * not passed, and return true. The value is not loaded, but counts toward the limit, at which the
 * transaction fails. Otherwise do nothing, and return false. */
bool txn_view_keep_value(struct txn_view *view, struct bytes key, int64_t expiry_ms);
/* Declare that the latest write of `key` has changed only the TTL of a string with `is_as_read`.
 * The contexts of causal writes then stay valid. This needs feature level 4. */
void txn_view_note_only_expiry(struct txn_view *view, struct bytes key);
/* Read a key like txn_view_get, but do not have the commit validate it. The value can be stale, so
 * the program must be able to tell from a validated record whether it is the right one. */
enum txn_get txn_view_peek(struct txn_view *view, struct bytes key, struct txn_value *value);
/* Read a page like txn_view_peek. `*value` is valid, and counts toward the limit, only until
 * txn_view_release_temporary. */
enum txn_get txn_view_peek_temporary(struct txn_view *view, struct bytes key,
                                     struct txn_value *value);
/* Return memory that lives until txn_view_release_temporary, or NULL unless the view is large. A
 * view that is large stays so. */
struct arena *txn_view_temporary_arena(struct txn_view *view);
/* Return true if the view has enough temporary pages and memory to be worth releasing. */
bool txn_view_should_release(const struct txn_view *view);
/* Free the temporary memory, and the pages that were loaded into a large view and have been read
 * only by txn_view_peek_temporary. Such a page is loaded again if a program asks for it. */
void txn_view_release_temporary(struct txn_view *view);
/* Discard a loaded copy that was only peeked at, so that the key is next loaded from a quorum. Do
 * nothing if the key has been read, written or reloaded. */
void txn_view_reload(struct txn_view *view, struct bytes key);
/* Read a key from outside the transaction. The key is not validated, does not count toward the
 * limits, and affects neither the queue nor the route, and the lack of a quorum is no failure.
 * `*lookup` is set for TXN_GET_FOUND and TXN_GET_ABSENT. */
enum txn_get txn_view_lookup(struct txn_view *view, struct bytes key, struct txn_lookup *lookup);
/* Return a monotonic time in ns after the arrival of the program, and before the view's loads. */
uint64_t txn_view_began_ns(const struct txn_view *view);
/* Start to load the record of `key` unless it has been requested, without counting it as read. */
void txn_view_prefetch(struct txn_view *view, struct bytes key);
/* Set a key, which need not have been read. A value that has already expired deletes the key.
 * Return false if the transaction has failed: at a limit, or because the program has read the key
 * and the key has causal siblings. The program should then end at once. */
bool txn_view_put(struct txn_view *view, struct bytes key, const struct txn_value *value);
/* Set a key like txn_view_put, and reuse the memory of the program's previous txn_view_rewrite of
 * it. That value becomes invalid, and only growth counts toward the limit. */
bool txn_view_rewrite(struct txn_view *view, struct bytes key, const struct txn_value *value);
/* Record that the program uses the contents of a value with `has_siblings`. It has not seen the
 * other values, so it must not delete the key. */
void txn_view_note_sibling_read(struct txn_view *view, struct bytes key);
/* Delete a key, which need not have been read. Return false if the transaction has failed, as it
 * does after txn_view_note_sibling_read. */
bool txn_view_delete(struct txn_view *view, struct bytes key);
/* Delete a key that txn_view_get has reported as absent. This writes nothing unless an expired
 * value is still stored, which sets `*was_expired`, or an unreachable replica may hold a value
 * (vnode/settling.h). Return false if the transaction has failed. */
bool txn_view_delete_absent(struct txn_view *view, struct bytes key, bool *was_expired);
/* Delete the keys of `database` that the program has used, and from now on each further one when it
 * is first used. The caller has deleted the keys that a scan shows. Return false if the transaction
 * has failed. */
bool txn_view_flush(struct txn_view *view, uint8_t database);
/* Return true if the running program has called txn_view_flush for `database`. */
bool txn_view_is_flushed(const struct txn_view *view, uint8_t database);
/* Return true if the view has set or deleted `key`. This does not count as a use of the key. */
bool txn_view_is_written(const struct txn_view *view, struct bytes key);
/* Return the time in Unix ms of a key that txn_view_get has found: now if the view has written it,
 * and otherwise that of its rank (rank_written_ms). */
int64_t txn_view_written_ms(struct txn_view *view, struct bytes key);
/* Read the stamp of a key, for WATCH. `*stamp` is set for TXN_GET_FOUND and TXN_GET_ABSENT. A
 * program must not call this function for a key that it has written. */
enum txn_get txn_view_stamp(struct txn_view *view, struct bytes key, struct txn_stamp *stamp);
/* Set `*unchanged` to whether the key still has a stamp that txn_view_stamp returned earlier, for
 * EXEC. `*unchanged` is set for TXN_GET_FOUND and TXN_GET_ABSENT. */
enum txn_get txn_view_check_stamp(struct txn_view *view, struct bytes key,
                                  const struct txn_stamp *stamp, bool *unchanged);
/* Note that the stored value of a key that was not loaded has about `size` bytes. */
void txn_view_expect_size(struct txn_view *view, struct bytes key, uint32_t size);
/* Note that the program has just invented the collection id in the key of this descriptor. */
void txn_view_note_new_id(struct txn_view *view, struct bytes descriptor_key);
/* Note that the program has found a field of the hash `key` that expires at `expiry_ms`, in Unix
 * ms. If a replica has reached that time at the commit, another client may have seen the expiry, so
 * the transaction conflicts. */
void txn_view_note_expiry(struct txn_view *view, struct bytes key, int64_t expiry_ms);
/* Return false if `key` has a quorum only with replicas whose disks are fuller than `fullest`. The
 * commit uses any disk that is not full, so a program must ask before it adds data. */
bool txn_view_has_space(struct txn_view *view, struct bytes key, enum disk_space fullest);
/* Return the splices of the running program (txn_request.splices), or NULL. */
const struct splices *txn_view_splices(const struct txn_view *view);
/* Return the time of the transaction in Unix ms. It does not change during an execution. */
int64_t txn_view_now_ms(const struct txn_view *view);
/* Return 64 random bits. */
uint64_t txn_view_random(struct txn_view *view);
/* Return scratch memory that lives at least as long as the execution. */
struct arena *txn_view_arena(struct txn_view *view);
/* Report that the running program holds `size` bytes besides the view and its output, and have all
 * three counted. Return false if the transaction has failed, for example for lack of memory. */
bool txn_view_hold(struct txn_view *view, uint64_t size);
/* Begin to wait for work that must be done on the node that started the transaction. The program
 * must end with TXN_EXECUTION_YIELD at once, and is not called until txn_view_end_wait. The view
 * stays usable meanwhile. Return false, and begin nothing, if the transaction has failed here and
 * will be executed on that node. */
bool txn_view_begin_wait(struct txn_view *view);
/* Return false if the transaction has failed during a wait, for example at its deadline. Work that
 * can take long calls this from time to time, and then ends early. */
bool txn_view_continue_wait(struct txn_view *view);
/* End the wait. */
void txn_view_end_wait(struct txn_view *view);
/* Return the id of the range watch that the scans of this view must use, or 0 if there is none
 * (txn/commit/range_watch.h). */
uint64_t txn_view_range_watch(struct txn_view *view);
/* Have the commit validate the loaded record of entry `index`, although the key has been written.
 */
void txn_view_validate(struct txn_view *view, uint32_t index);
/* Report that the program lacks a fiber or an interpreter, because other programs hold them all. It
 * must end with TXN_EXECUTION_YIELD at once, and need not be called until one of those has ended.
 */
void txn_view_await_others(struct txn_view *view);
/* Report that the running program holds a key that its user may not write, and must therefore not
 * keep that key's writers waiting for long. Its job has at most txn-max-time-ms left, for all its
 * attempts and their commits. Its keys, its loads and its lost attempts add no time. */
void txn_view_fix_deadline(struct txn_view *view);
/* Have a large commit of the view end only when the voters have applied it, and have therefore
 * reported its changes to the feeds (keyspace/notify/feeds.h). */
void txn_view_await_applied(struct txn_view *view);
/* Fail the running program with `outcome`, which is not OUTCOME_DONE. */
void txn_view_fail(struct txn_view *view, enum outcome outcome);
/* Return OUTCOME_DONE, or the reason why the running program has failed. */
enum outcome txn_view_outcome(const struct txn_view *view);
/* Mark the output of the running program as provisional: the request will be repeated, so the
 * output is not stored under its token. */
void txn_view_set_provisional(struct txn_view *view);
/* Record that the output of the running program has messages, which need a place in the order of
 * its keys (txn_result.publication). */
void txn_view_set_publishes(struct txn_view *view);
/* Record that the running program has begun a script. A peer knows only that the job has one. */
void txn_view_set_has_script(struct txn_view *view);
/* Attach state to the execution, which must not have any yet. */
void txn_view_set_continuation(struct txn_view *view, struct txn_continuation continuation);
/* Return the attached state, or NULL in the first call of an execution. */
void *txn_view_continuation(const struct txn_view *view);

/* -- For the owner of a view. */

enum txn_wait_event {
    TXN_WAIT_BEGIN,
    TXN_WAIT_CONTINUE,
    TXN_WAIT_END,
    TXN_WAIT_FOR_OTHERS,
    TXN_WAIT_FIXED_DEADLINE,
    TXN_WAIT_UNTIL_APPLIED,
};

struct txn_view_options {
    int64_t now_ms;
    uint64_t began_ns; /* See txn_view_began_ns. */
    uint64_t hash_seed;
    struct prng *prng;   /* Borrowed. May be NULL if no program calls txn_view_random. */
    uint32_t keys_max;   /* Distinct keys of one program; 0: no limit. */
    uint64_t bytes_max;  /* Bytes that one program reads and writes; 0: no limit. */
    uint64_t large_size; /* Bytes of txn_view_size and txn_view_hold; 0: the view is never large. */
    /* Called for each record that is needed. The owner answers with txn_view_supply or
     * txn_view_supply_failure, during the call or later. If NULL, the view is a plain map: a key
     * that was neither supplied nor written is absent. A call for an entry that is loaded asks for
     * its `range`, which txn_view_supply_range delivers. */
    void (*load)(void *context, uint32_t index, struct bytes key);
    /* Called when txn_view_memory or the output may have grown. An outcome other than OUTCOME_DONE
     * fails the running program. May be NULL. */
    enum outcome (*claim)(void *context);
    /* Called for txn_view_begin_wait and the five functions after it. An outcome other than
     * OUTCOME_DONE fails the running program. May be NULL. */
    enum outcome (*wait)(void *context, enum txn_wait_event event);
    /* Answers txn_view_has_space. If NULL, there always is space. */
    bool (*has_space)(void *context, struct bytes key, enum disk_space fullest);
    uint64_t (*range_watch)(void *context); /* Answers txn_view_range_watch. May be NULL. */
    void *context;
};

/* The state that only some keys of a view need. */
struct txn_view_details {
    uint8_t *buffer; /* The memory of txn_view_rewrite, if `buffer_of` is this program. */
    size_t buffer_size;
    uint32_t buffer_of;
    uint32_t expected_size;    /* See txn_view_expect_size. */
    int64_t stale_ms;          /* See txn_view_note_expiry; 0: never. */
    struct txn_range range;    /* The bytes of an omitted value that were requested last. */
    const uint8_t *range_data; /* NULL while they are being loaded. */
    uint32_t ranges_cost;      /* Of all requests for ranges, in bytes. */
    uint32_t sibling_read_by;  /* The last program that called txn_view_note_sibling_read. */
};

/* The state of one key of a view. A script can name a million keys that do not exist, so an entry
 * is small, and shares what it has in common with other entries. */
struct txn_view_entry {
    struct bytes key;
    /* The record as it was loaded, without its `key` and `collected_ms`. All zero until then. */
    const struct txn_record *base;
    const struct txn_value *value;    /* The buffered write if `live`, and otherwise all zero. */
    struct txn_view_details *details; /* May be NULL: see txn_view_details. */
    int64_t collected_ms;             /* Of the record that was loaded. */
    uint32_t hash;                    /* The low bits of hash_seeded of the key. */
    uint32_t next;                    /* 1 + the index of the next entry of its chain; 0: none. */
    uint32_t used_by;                 /* The number of the last program that used the key. */
    uint32_t read_by;                 /* The number of the last program that read the key. */
    enum outcome failure;             /* Why the record could not be loaded; else OUTCOME_DONE. */
    enum txn_certainty certainty;     /* If `is_lookup`. */
    bool requested, loaded;
    bool is_lookup;    /* txn_view_lookup has requested the record. */
    bool wants_latest; /* The owner must load the record from a quorum. */
    bool read;         /* A program depends on `base`, which must therefore be validated. */
    bool written;      /* A program has set (`live`) or deleted the key. */
    bool live;
    bool has_new_id;    /* See txn_view_note_new_id. */
    bool is_releasable; /* `base` is a page that txn_view_release_temporary may free. */
    bool is_dropped;    /* The value of `base` is omitted, although it is not a separate string. */
};

/* A position in the history of a view. */
struct txn_savepoint {
    size_t changes_count, largest_size;
};

/* Create an empty view, in which a first program can run at once. */
struct txn_view *txn_view_new(const struct txn_view_options *options);
/* Free the view, and release its continuation. */
void txn_view_free(struct txn_view *view);
/* Begin the next program: release the continuation and all that is temporary, and reset the
 * outcome and the limits. */
struct txn_savepoint txn_view_begin(struct txn_view *view);
/* Lend the splices of the program that has just begun. */
void txn_view_set_splices(struct txn_view *view, const struct splices *splices);
/* Undo the writes since `savepoint`. Undo the reads too unless `keep_reads` is set. */
void txn_view_rollback(struct txn_view *view, struct txn_savepoint savepoint, bool keep_reads);
/* Return true if a write has been buffered since `savepoint`. */
bool txn_view_wrote_since(const struct txn_view *view, struct txn_savepoint savepoint);
/* Return true if the running program asked for the stamp of a key that an earlier program has
 * written. That stamp exists only after the commit, so the program must run in a later view. */
bool txn_view_must_defer(const struct txn_view *view);
/* Return true if the running program has called txn_view_set_provisional. */
bool txn_view_is_provisional(const struct txn_view *view);
/* Return true if the running program has called txn_view_set_publishes. */
bool txn_view_publishes(const struct txn_view *view);
/* Return true if the running program has called txn_view_set_has_script. */
bool txn_view_has_script(const struct txn_view *view);
/* As txn_view_prefetch, but from a quorum, unless the owner has begun to load the record. */
void txn_view_prefetch_latest(struct txn_view *view, struct bytes key);
/* Let every read of `key`, which is not loaded, fail with OUTCOME_DISPUTED. */
void txn_view_dispute(struct txn_view *view, struct bytes key);
/* Store a copy of the loaded record of `record->key`, which must not have been supplied yet. */
void txn_view_supply(struct txn_view *view, const struct txn_record *record);
/* Store a copy of the value of `record`, the result of txn_read_range for entry `index`. Return
 * false instead if the record is not the one that the entry has loaded. */
MUST_CHECK bool txn_view_supply_range(struct txn_view *view, uint32_t index,
                                      const struct txn_record *record);
/* Set what txn_view_lookup reports for the supplied entry `index`. The default is TXN_CONFIRMED. */
void txn_view_set_certainty(struct txn_view *view, uint32_t index, enum txn_certainty certainty);
/* Record that entry `index` cannot be loaded. A program that reads it fails with `outcome`. */
void txn_view_supply_failure(struct txn_view *view, uint32_t index, enum outcome outcome);
/* Return the number of entries. An entry keeps its index for the life of the view. */
uint32_t txn_view_count(const struct txn_view *view);
/* Return an entry. The pointer is valid until the view is used again. */
const struct txn_view_entry *txn_view_entry(const struct txn_view *view, uint32_t index);
/* Return the entry of `key`, like txn_view_entry, or NULL if there is none. */
const struct txn_view_entry *txn_view_find(const struct txn_view *view, struct bytes key);
/* Return the details of an entry, which are all zero if it has needed none. */
const struct txn_view_details *txn_view_details(const struct txn_view_entry *entry);
/* Return the indexes of the entries that the running program has used, and set `*count`. */
const uint32_t *txn_view_used(const struct txn_view *view, uint32_t *count);
/* Return the bytes that the running program has read and written, which `bytes_max` limits. */
uint64_t txn_view_used_bytes(const struct txn_view *view);
/* Return the bytes of memory that the view holds for keys and values. */
size_t txn_view_size(const struct txn_view *view);
/* Return an estimate in bytes of all memory that the view needs: its own, that of txn_view_hold,
 * and the copies that a commit makes of the writes. */
uint64_t txn_view_memory(const struct txn_view *view);
