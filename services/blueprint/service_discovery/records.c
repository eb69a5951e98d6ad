#include "records.h"

RECORD_DEFINE(bp_sd_metadata, 0, "metadata", BP_SD_METADATA_FIELDS);
RECORD_DEFINE(bp_sd_text, 0, "text", BP_SD_TEXT_FIELDS);
RECORD_DEFINE(bp_sd_details, 0, "details", BP_SD_DETAILS_FIELDS);
RECORD_DEFINE(bp_sd_register, BP_SD_REGISTER, "register command", BP_SD_REGISTER_FIELDS);
RECORD_DEFINE(bp_sd_report, BP_SD_REPORT, "report command", BP_SD_REPORT_FIELDS);
RECORD_DEFINE(bp_sd_remove, BP_SD_REMOVE, "remove command", BP_SD_REMOVE_FIELDS);
RECORD_DEFINE(bp_sd_node_key, BP_SD_NODE_KEY, "node key command", BP_SD_NODE_KEY_FIELDS);
RECORD_DEFINE(bp_sd_set_health, BP_SD_HEALTH, "health command", BP_SD_SET_HEALTH_FIELDS);
RECORD_DEFINE(bp_sd_register_result, BP_SD_REGISTER_RESULT, "register result",
              BP_SD_REGISTER_RESULT_FIELDS);
RECORD_DEFINE(bp_sd_change_result, BP_SD_CHANGE_RESULT, "change result",
              BP_SD_CHANGE_RESULT_FIELDS);
RECORD_DEFINE(bp_sd_process, BP_RECORD_PROCESS, "process record", BP_SD_PROCESS_FIELDS);
RECORD_DEFINE(bp_sd_transition, BP_RECORD_TRANSITION, "transition record", BP_SD_TRANSITION_FIELDS);
RECORD_DEFINE(bp_sd_nonce, BP_RECORD_NONCE, "nonce record", BP_SD_NONCE_FIELDS);
RECORD_DEFINE(bp_sd_key, BP_RECORD_KEY, "key record", BP_SD_KEY_FIELDS);
RECORD_DEFINE(bp_sd_heartbeats, BP_SD_HEARTBEATS, "heartbeats", BP_SD_HEARTBEATS_FIELDS);
RECORD_DEFINE(bp_sd_seen, 0, "last report", BP_SD_SEEN_FIELDS);
RECORD_DEFINE(bp_sd_last_seen, BP_SD_LAST_SEEN_ANSWER, "last reports", BP_SD_LAST_SEEN_FIELDS);
RECORD_DEFINE(bp_sd_ask_last_seen, BP_SD_LAST_SEEN, "question for last reports",
              BP_SD_HEARTBEATS_FIELDS);
