#include "records.h"

RECORD_DEFINE(bp_kv_op, 0, "operation", BP_KV_OP_FIELDS);
RECORD_DEFINE(bp_kv_compare, 0, "comparison", BP_KV_COMPARE_FIELDS);
RECORD_DEFINE(bp_kv_write, BP_KV_WRITE, "write command", BP_KV_WRITE_FIELDS);
RECORD_DEFINE(bp_kv_txn, BP_KV_TXN, "transaction command", BP_KV_TXN_FIELDS);
RECORD_DEFINE(bp_kv_compact, BP_KV_COMPACT, "compact command", BP_KV_COMPACT_FIELDS);
RECORD_DEFINE(bp_kv_result, BP_KV_RESULT, "write result", BP_KV_RESULT_FIELDS);
RECORD_DEFINE(bp_kv_txn_result, BP_KV_TXN_RESULT, "transaction result", BP_KV_TXN_RESULT_FIELDS);
RECORD_DEFINE(bp_kv_version, BP_RECORD_VERSION, "version record", BP_KV_VERSION_FIELDS);
RECORD_DEFINE(bp_kv_index, BP_RECORD_INDEX, "index record", BP_KV_INDEX_FIELDS);
