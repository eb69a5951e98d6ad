/* The files that every member keeps: their rows, and the commands that write them.
 *
 * Each upload is a file of its own, with a rising number. An object has at most one file.
 * Its rows go with the execution.
 * Threads: the transaction's.
 */
#ifndef DRACO_EXECUTIONS_FILES_H
#define DRACO_EXECUTIONS_FILES_H

#include "draco/executions/read.h"

enum { DRACO_HASH_LEN = 32, DRACO_FILE_NAME_MAX = 255 };

#define DRACO_COUNTER_FILES "files" /* the last number */

#define DRACO_FILE(FIELD, RECORD, LIST, LOCAL)                                                     \
    FIELD(execution_id, TEXT, 3, DRACO_ID_MAX)                                                     \
    FIELD(output, BOOL, 3, 0)                                                                      \
    FIELD(attempt, U32, 3, 0) /* 0 for an input */                                                 \
    FIELD(name, BYTES, 3, DRACO_FILE_NAME_MAX)                                                     \
    FIELD(uuid, TEXT, 3, DRACO_UUID_LEN)                                                           \
    FIELD(size, U64, 3, 0)                                                                         \
    FIELD(sha256, BYTES, 3, DRACO_HASH_LEN)                                                        \
    FIELD(replaced, TEXT, 3, DRACO_UUID_LEN) /* the object's file before; set by the command */    \
    LOCAL(number, uint64_t)
RECORD_DEFINE(draco_file, 158, "file", DRACO_FILE);

/* A majority has the file. No result. */
#define DRACO_STORE_FILE(FIELD, RECORD, LIST, LOCAL)                                               \
    RECORD(file, draco_file, 3)                                                                    \
    FIELD(taken_over, BOOL, 3, 0) /* it was accepted earlier, and replaces nothing */
RECORD_DEFINE(draco_store_file, 31, "store file command", DRACO_STORE_FILE);

/* This instance has no file left that only it knows of. No result. */
#define DRACO_TAKEN_OVER(FIELD, RECORD, LIST, LOCAL) FIELD(node, TEXT, 3, DRACO_USER_MAX)
RECORD_DEFINE(draco_taken_over, 32, "taken over command", DRACO_TAKEN_OVER);

extern const struct replica_command draco_file_commands[];

/* CHASSIS_FAILED_PRECONDITION unless the execution takes this input, or outputs of this attempt. */
int draco_check_writable(const struct draco_summary *execution, bool output, uint32_t attempt,
                         struct chassis_error *err);
/* The file of the object that the first four fields of `object` name. CHASSIS_NOT_FOUND. */
int draco_read_file(struct chassis_txn *txn, const struct draco_file *object,
                    struct draco_file *ret_file, struct chassis_error *err);
/* The first file from this number on. CHASSIS_NOT_FOUND. */
int draco_read_file_from(struct chassis_txn *txn, uint64_t number, struct draco_file *ret_file,
                         struct chassis_error *err);
/* Appends the UUIDs of an execution's files, without anything between them. */
int draco_read_file_uuids(struct chassis_txn *txn, const struct draco_id *id,
                          struct chassis_buf *out, struct chassis_error *err);
/* Whether the command draco_taken_over was applied for this instance. */
bool draco_is_taken_over(struct chassis_txn *txn, struct chassis_view node);
void draco_files_remove(struct replica_change *change, const struct draco_id *id);

#endif
