/* The rows, commands and results of executions. Times are milliseconds since 1970. */
#ifndef DRACO_EXECUTIONS_RECORDS_H
#define DRACO_EXECUTIONS_RECORDS_H

#include "draco/catalog/records.h"

enum {
    DRACO_KEY_LEN = 16,
    DRACO_ID_MAX = 3 * (DRACO_UUID_LEN + 1) + DRACO_TENANT_MAX,
    DRACO_DATA_MAX = 256 << 10,
    DRACO_WAITING_MAX = 1000000,
    DRACO_EVENTS_MAX = 1000000,
    DRACO_STORE_NAME_MAX = 64,
    DRACO_RULES_MAX = 1024,
    DRACO_TICK_ROWS = 1000,
    DRACO_TAKE_MAX = 256, /* jobs of one command */
    DRACO_RETRY_AFTER_MAX_MS = 24 * 60 * 60 * 1000,
    DRACO_DELAY_MAX_S = 366 * 24 * 60 * 60,
    DRACO_LOG_MAX = 64 << 10,    /* bytes of an attempt's log that are kept */
    DRACO_INLINE_MAX = 16 << 10, /* bytes of the outputs in one report */
};

/* Why an attempt ends without a result. */
enum draco_setback {
    DRACO_BUSY,        /* the extension asks for a later attempt, or does not answer */
    DRACO_INTERRUPTED, /* by a signal, a lost agent or the deadline */
    DRACO_NOT_STARTED,
    DRACO_STOPPED, /* the agent, or the instance that called the extension, was told to stop */
};

/* Why an attempt or an execution has failed. The numbers are stored. */
enum draco_reason {
    DRACO_REASON_BUSY = 1, /* these four are in the order of the setbacks */
    DRACO_REASON_INTERRUPTED,
    DRACO_REASON_NOT_STARTED,
    DRACO_REASON_STOPPED,
    DRACO_REASON_ERROR,
    DRACO_REASON_INVALID,
    DRACO_REASON_AGENT_LOST,
    DRACO_REASON_DEADLINE,
    DRACO_REASON_OUTPUT_MISSING,
    DRACO_REASON_NOT_TAKEN,
    DRACO_REASON_INPUT_MISSING,
};

/* What an execution is counted as in the usage of its extension and its tenant. Stored. */
enum draco_stage {
    DRACO_STAGE_NONE, /* it has ended, or it is older than cluster version 4 and not counted yet */
    DRACO_STAGE_PENDING,
    DRACO_STAGE_DELAYED, /* Queued, but not to be taken before `resume_ms` */
    DRACO_STAGE_QUEUED,
    DRACO_STAGE_RUNNING,
    DRACO_STAGE_DEAD,
};

enum draco_status {
    DRACO_PENDING = 1,
    DRACO_QUEUED,
    DRACO_PROCESSING,
    DRACO_VALIDATION_FAILED,
    DRACO_VALIDATION_SUCCEEDED,
    DRACO_SUCCEEDED,
    DRACO_FAILED,
    DRACO_CANCELED,
    DRACO_TIMED_OUT,
    DRACO_DIRECT,
};

/* --- rows --- */

#define DRACO_VALIDATION_ERROR(FIELD, RECORD, LIST, LOCAL)                                         \
    FIELD(error_id, TEXT, 1, DRACO_TEXT_MAX)                                                       \
    FIELD(error_code, TEXT, 1, DRACO_TEXT_MAX)                                                     \
    FIELD(error_message, TEXT, 1, DRACO_TEXT_MAX)                                                  \
    FIELD(error_data, TEXT, 1, DRACO_DATA_MAX)
RECORD_DEFINE(draco_validation_error, 0, "validation error", DRACO_VALIDATION_ERROR);

/* An execution as its events show it. */
#define DRACO_SUMMARY(FIELD, RECORD, LIST, LOCAL)                                                  \
    FIELD(id, TEXT, 1, 0)                                                                          \
    FIELD(profile, TEXT, 1, 0)                                                                     \
    FIELD(user, TEXT, 1, 0)                                                                        \
    FIELD(priority, U32, 1, 0)                                                                     \
    FIELD(has_properties, BOOL, 1, 0)                                                              \
    FIELD(status, U32, 1, 0)                                                                       \
    FIELD(message, TEXT, 1, 0)                                                                     \
    FIELD(progress, U32, 1, 0) /* millionths of a percent, plus 1; 0: not known */                 \
    FIELD(attempt, U32, 1, 0)  /* a number is never used twice */                                  \
    FIELD(dead, BOOL, 1, 0)                                                                        \
    FIELD(updated_ms, U64, 1, 0)                                                                   \
    FIELD(deadline_ms, U64, 1, 0) /* 0 after the end */                                            \
    FIELD(reason, U32, 4, 0)                                                                       \
    FIELD(schedule, TEXT, 4, 0)
RECORD_DEFINE(draco_summary, 0, "summary", DRACO_SUMMARY);

/* What commands need of request, version and profile. A set of objects has a bit for each. */
#define DRACO_POLICY(FIELD, RECORD, LIST, LOCAL)                                                   \
    FIELD(definition, U64, 1, 0) /* its hash */                                                    \
    FIELD(model, U32, 1, 0)                                                                        \
    FIELD(direct, BOOL, 1, 0)                                                                      \
    FIELD(validate_only, BOOL, 1, 0)                                                               \
    FIELD(hooks, BOOL, 1, 0)                                                                       \
    FIELD(attempts, U32, 1, 0)                                                                     \
    FIELD(max_running, U32, 1, 0)                                                                  \
    FIELD(attempt_s, U32, 1, 0)                                                                    \
    FIELD(direct_s, U32, 1, 0)                                                                     \
    FIELD(keep_s, U32, 1, 0)                                                                       \
    FIELD(required, U64, 1, 0)                                                                     \
    FIELD(job_bytes, U64, 1, 0) /* an estimate */                                                  \
    FIELD(pause_s, U32, 2, 0)   /* the first one; 0: the default */                                \
    FIELD(required_outputs, U64, 2, 0)                                                             \
    FIELD(adapter, TEXT, 4, 0)                                                                     \
    FIELD(backoff, U32, 4, 0)                                                                      \
    FIELD(pause_max_s, U32, 4, 0)                                                                  \
    FIELD(retry_jitter, U32, 4, 0)                                                                 \
    FIELD(retry_failures, BOOL, 4, 0)                                                              \
    FIELD(share_logs, BOOL, 4, 0)
RECORD_DEFINE(draco_policy, 0, "policy", DRACO_POLICY);

#define DRACO_EXECUTION(FIELD, RECORD, LIST, LOCAL)                                                \
    RECORD(now, draco_summary, 1)                                                                  \
    RECORD(policy, draco_policy, 1)                                                                \
    FIELD(revision, U64, 1, 0) /* of its last event */                                             \
    FIELD(created_ms, U64, 1, 0)                                                                   \
    FIELD(since_ms, U64, 1, 0) /* in this status */                                                \
    FIELD(timer_ms, U64, 1, 0)                                                                     \
    FIELD(due_ms, U64, 1, 0)                                                                       \
    FIELD(resume_ms, U64, 1, 0) /* end of the pause between attempts; 0: no pause */               \
    FIELD(spent, U32, 1, 0)     /* attempts that count */                                          \
    FIELD(reported_attempt, U32, 1, 0)                                                             \
    FIELD(reported_status, U32, 1, 0)                                                              \
    FIELD(inputs, U64, 1, 0)                                                                       \
    FIELD(outputs, U64, 1, 0)                                                                      \
    FIELD(result_data, TEXT, 1, 0)                                                                 \
    LIST(errors, draco_validation_error, 1, 0)                                                     \
    FIELD(returns, U32, 2, 0)  /* attempts that were given back before they began */               \
    FIELD(start_ms, U64, 4, 0) /* of a delay, until its inputs have come */                        \
    FIELD(delayed, BOOL, 4, 0) /* `resume_ms` is the end of that delay */                          \
    FIELD(held, BOOL, 4, 0)    /* it is in a line of its tenant */                                 \
    FIELD(stage, U32, 4, 0)                                                                        \
    FIELD(queued_ms, U64, 4, 0) /* since when it has DRACO_STAGE_QUEUED */                         \
    FIELD(agent, TEXT, 4, 0)    /* these three are of the attempt that runs */                     \
    FIELD(began_ms, U64, 4, 0)                                                                     \
    FIELD(log_bytes, U64, 4, 0)
RECORD_DEFINE(draco_execution, 150, "execution", DRACO_EXECUTION);

/* What a request has in place of its profile's retry policy. Zero: as the profile. */
#define DRACO_RETRY_POLICY(FIELD, RECORD, LIST, LOCAL)                                             \
    FIELD(attempts, U32, 4, 100)                                                                   \
    FIELD(pause_s, U32, 4, 0)                                                                      \
    FIELD(backoff, U32, 4, DRACO_FIXED)                                                            \
    FIELD(pause_max_s, U32, 4, 0)                                                                  \
    FIELD(retry_jitter, U32, 4, 100)                                                               \
    FIELD(retry_failures, BOOL, 4, 0)
RECORD_DEFINE(draco_retry_policy, 0, "retry policy", DRACO_RETRY_POLICY);

#define DRACO_REQUEST(FIELD, RECORD, LIST, LOCAL)                                                  \
    FIELD(node, TEXT, 1, DRACO_USER_MAX) /* the instance that has the files */                     \
    FIELD(idempotency_key, TEXT, 1, DRACO_NAME_MAX)                                                \
    LIST(properties, draco_pair, 1, DRACO_LIST_MAX)                                                \
    FIELD(request_data, TEXT, 1, DRACO_DATA_MAX)                                                   \
    FIELD(input_digest, TEXT, 2, DRACO_NAME_MAX)                                                   \
    RECORD(retry_policy, draco_retry_policy, 4)                                                    \
    FIELD(delay_s, U32, 4, DRACO_DELAY_MAX_S)                                                      \
    FIELD(start_ms, U64, 4, INT64_MAX)
RECORD_DEFINE(draco_request, 151, "request", DRACO_REQUEST);

#define DRACO_DEFINITION(FIELD, RECORD, LIST, LOCAL)                                               \
    FIELD(provider, TEXT, 1, 0)                                                                    \
    LIST(settings, draco_pair, 1, 0)                                                               \
    LIST(inputs, draco_object, 1, 0)                                                               \
    LIST(outputs, draco_object, 1, 0)                                                              \
    LIST(services, draco_service, 1, 0)                                                            \
    FIELD(store, TEXT, 4, 0) /* empty: the provider says where */
RECORD_DEFINE(draco_definition, 152, "definition", DRACO_DEFINITION);

#define DRACO_LEASE(FIELD, RECORD, LIST, LOCAL)                                                    \
    FIELD(extension_id, TEXT, 1, 0)                                                                \
    FIELD(attempt, U32, 1, 0)                                                                      \
    FIELD(epoch, U64, 1, 0)                                                                        \
    FIELD(agent, TEXT, 1, 0)                                                                       \
    FIELD(reported, BOOL, 1, 0) /* so the work has begun */                                        \
    FIELD(tenant, TEXT, 6, 0)   /* these three are of an attempt that is being stopped */          \
    FIELD(schedule, TEXT, 6, 0)                                                                    \
    FIELD(profile, BYTES, 6, 0) /* its key in the counts; empty: it has no limit */
RECORD_DEFINE(draco_lease, 153, "lease", DRACO_LEASE);

#define DRACO_HOOK(FIELD, RECORD, LIST, LOCAL)                                                     \
    FIELD(status, U32, 1, 0)                                                                       \
    FIELD(failures, U32, 1, 0)                                                                     \
    FIELD(until_ms, U64, 1, 0)                                                                     \
    FIELD(stop, BOOL, 4, 0) /* it is the adapter that has to hear of the end */
RECORD_DEFINE(draco_hook, 154, "hook", DRACO_HOOK);

#define DRACO_ORIGINAL(FIELD, RECORD, LIST, LOCAL)                                                 \
    FIELD(key, BYTES, 1, 0)                                                                        \
    FIELD(hash, U64, 1, 0)
RECORD_DEFINE(draco_original, 155, "idempotency key", DRACO_ORIGINAL);

#define DRACO_EVENT(FIELD, RECORD, LIST, LOCAL)                                                    \
    RECORD(now, draco_summary, 1)                                                                  \
    FIELD(number, U64, 1, 0)    /* from 1, without gaps */                                         \
    FIELD(before, U32, 1, 0)    /* status; 0: it is new */                                         \
    FIELD(before_ms, U64, 1, 0) /* how long it had that status */                                  \
    FIELD(http, BOOL, 1, 0)     /* Draco itself takes it */                                        \
    FIELD(model, U32, 4, 0)                                                                        \
    FIELD(adapter, TEXT, 4, 0)                                                                     \
    FIELD(resume_ms, U64, 4, 0)
RECORD_DEFINE(draco_event, 156, "event", DRACO_EVENT);

#define DRACO_TOTALS(FIELD, RECORD, LIST, LOCAL)                                                   \
    FIELD(time_ms, U64, 1, 0) /* see times.h */                                                    \
    FIELD(epoch, U64, 1, 0)   /* counts leaders */                                                 \
    FIELD(cluster_id, BYTES, 1, 0)                                                                 \
    FIELD(first_seen_ms, U64, 1, 0) /* of that id */                                               \
    FIELD(pending, U64, 1, 0)                                                                      \
    FIELD(low, U64, 1, 0)                                                                          \
    FIELD(normal, U64, 1, 0)                                                                       \
    FIELD(high, U64, 1, 0)                                                                         \
    FIELD(running, U64, 1, 0)                                                                      \
    FIELD(events, U64, 1, 0)                                                                       \
    FIELD(resumed, U64, 1, 0)         /* changes without an event after which there may be work */ \
    FIELD(delayed, U64, 4, 0)         /* Queued, but not among the three priorities yet */         \
    FIELD(counted_below, BYTES, 4, 0) /* executions with a smaller key are in the usage */         \
    FIELD(all_counted, BOOL, 4, 0)                                                                 \
    FIELD(hooks_indexed, U64, 5, 0) /* see owed.h */                                               \
    FIELD(epoch_ms, U64, 7, 0)      /* when the epoch began */
RECORD_DEFINE(draco_totals, 157, "totals", DRACO_TOTALS);

/* --- commands; the first six answer with the execution --- */

/* For the store of a new execution. A condition that is empty fits all. */
#define DRACO_RULE(FIELD, RECORD, LIST, LOCAL)                                                     \
    FIELD(extension, TEXT, 4, DRACO_TEXT_MAX)                                                      \
    FIELD(profile, TEXT, 4, DRACO_TEXT_MAX)                                                        \
    FIELD(provider, TEXT, 4, DRACO_TEXT_MAX)                                                       \
    FIELD(store, TEXT, 4, DRACO_STORE_NAME_MAX) /* empty: Draco's own */                           \
    FIELD(store_provider, TEXT, 4, DRACO_NAME_MAX)
RECORD_DEFINE(draco_rule, 0, "rule", DRACO_RULE);

#define DRACO_CREATE(FIELD, RECORD, LIST, LOCAL)                                                   \
    FIELD(key, BYTES, 1, DRACO_KEY_LEN)                                                            \
    FIELD(tenant, TEXT, 1, DRACO_TENANT_MAX)                                                       \
    FIELD(user, TEXT, 1, DRACO_USER_MAX)                                                           \
    FIELD(extension_id, TEXT, 1, DRACO_TEXT_MAX)                                                   \
    FIELD(extension_version_id, TEXT, 1, DRACO_TEXT_MAX)                                           \
    FIELD(profile_name, TEXT, 1, DRACO_TEXT_MAX)                                                   \
    FIELD(priority, TEXT, 1, DRACO_TEXT_MAX)                                                       \
    FIELD(validate_only, BOOL, 1, 0)                                                               \
    RECORD(request, draco_request, 1)                                                              \
    LIST(store_rules, draco_rule, 4, DRACO_RULES_MAX) /* the proposer's, for this tenant */        \
    FIELD(schedule, TEXT, 4, DRACO_NAME_MAX)                                                       \
    FIELD(schedule_serial, U64, 4, 0) /* it is due in this state; 0: a client has triggered it */
RECORD_DEFINE(draco_create, 20, "request", DRACO_CREATE);

#define DRACO_CONTINUE(FIELD, RECORD, LIST, LOCAL)                                                 \
    FIELD(execution_id, TEXT, 1, DRACO_ID_MAX)                                                     \
    FIELD(inputs, U64, 1, 0)
RECORD_DEFINE(draco_continue, 21, "continue command", DRACO_CONTINUE);

#define DRACO_INLINE(FIELD, RECORD, LIST, LOCAL)                                                   \
    FIELD(name, BYTES, 6, DRACO_NAME_MAX)                                                          \
    FIELD(content, BYTES, 6, DRACO_INLINE_MAX)
RECORD_DEFINE(draco_inline, 0, "inline output", DRACO_INLINE);

/* What is zero or empty stays as it was. */
#define DRACO_REPORT(FIELD, RECORD, LIST, LOCAL)                                                   \
    FIELD(execution_id, TEXT, 1, DRACO_ID_MAX)                                                     \
    FIELD(attempt, U32, 1, 0)                                                                      \
    FIELD(status, U32, 1, DRACO_DIRECT)                                                            \
    FIELD(status_message, TEXT, 1, DRACO_TEXT_MAX)                                                 \
    FIELD(progress, U32, 1, 0)                                                                     \
    FIELD(deadline_ms, U64, 1, 0)                                                                  \
    FIELD(result_data, TEXT, 1, DRACO_DATA_MAX)                                                    \
    LIST(validation_errors, draco_validation_error, 1, DRACO_LIST_MAX)                             \
    FIELD(outputs, U64, 1, 0)                                                                      \
    FIELD(release, BOOL, 1, 0) /* the attempt goes on without a lease */                           \
    FIELD(retry_after_ms, U32, 2, DRACO_RETRY_AFTER_MAX_MS)                                        \
    FIELD(setback, U32, 2, DRACO_STOPPED)                                                          \
    FIELD(log, BYTES, 4, DRACO_LOG_MAX)                                                            \
    FIELD(log_at, U64, 4, INT64_MAX)                      /* its offset plus 1; 0: the end */      \
    LIST(inline_outputs, draco_inline, 6, DRACO_LIST_MAX) /* they are among `outputs` */
RECORD_DEFINE(draco_report, 22, "report", DRACO_REPORT);

#define DRACO_BY_ID(FIELD, RECORD, LIST, LOCAL) FIELD(execution_id, TEXT, 1, DRACO_ID_MAX)
RECORD_DEFINE(draco_cancel, 23, "cancel command", DRACO_BY_ID);
RECORD_DEFINE(draco_retry, 24, "retry command", DRACO_BY_ID);
#define DRACO_PROMOTE(FIELD, RECORD, LIST, LOCAL) FIELD(execution_id, TEXT, 4, DRACO_ID_MAX)
RECORD_DEFINE(draco_promote, 33, "promote command", DRACO_PROMOTE);

/* It has no result. */
#define DRACO_DELETE(FIELD, RECORD, LIST, LOCAL) FIELD(execution_id, TEXT, 2, DRACO_ID_MAX)
RECORD_DEFINE(draco_delete, 30, "delete command", DRACO_DELETE);

#define DRACO_FILTER(FIELD, RECORD, LIST, LOCAL)                                                   \
    LIST(extensions, draco_text, 1, DRACO_LIST_MAX) /* none: all that Draco takes itself */        \
    FIELD(priorities, U32, 1, 0)                                                                   \
    LIST(skipped, draco_text, 1, DRACO_LIST_MAX)  /* extensions */                                 \
    LIST(versions, draco_text, 4, DRACO_LIST_MAX) /* ids; none: all */                             \
    LIST(profiles, draco_text, 4, DRACO_LIST_MAX)
RECORD_DEFINE(draco_filter, 0, "filter", DRACO_FILTER);

#define DRACO_DEMAND(FIELD, RECORD, LIST, LOCAL)                                                   \
    FIELD(agent, TEXT, 1, DRACO_NAME_MAX)                                                          \
    FIELD(max, U32, 1, DRACO_LIST_MAX)
RECORD_DEFINE(draco_demand, 0, "demand", DRACO_DEMAND);

#define DRACO_TAKE(FIELD, RECORD, LIST, LOCAL)                                                     \
    RECORD(filter, draco_filter, 1)                                                                \
    LIST(demands, draco_demand, 1, DRACO_TAKE_MAX)                                                 \
    LIST(absent, draco_text, 2, DRACO_LIST_MAX) /* instances whose files are out of reach */
RECORD_DEFINE(draco_take, 25, "take command", DRACO_TAKE);

#define DRACO_GRANT(FIELD, RECORD, LIST, LOCAL)                                                    \
    FIELD(demand, U32, 1, 0) /* its index; ascending */                                            \
    FIELD(key, BYTES, 1, 0)                                                                        \
    FIELD(attempt, U32, 1, 0)
RECORD_DEFINE(draco_grant, 0, "grant", DRACO_GRANT);

#define DRACO_TAKEN(FIELD, RECORD, LIST, LOCAL) LIST(grants, draco_grant, 1, 0)
RECORD_DEFINE(draco_taken, 110, "take result", DRACO_TAKEN);

#define DRACO_SILENT(FIELD, RECORD, LIST, LOCAL)                                                   \
    FIELD(key, BYTES, 1, DRACO_KEY_LEN)                                                            \
    FIELD(attempt, U32, 1, 0)                                                                      \
    FIELD(started, BOOL, 1, 0)
RECORD_DEFINE(draco_silent, 0, "silent attempt", DRACO_SILENT);

/* Runs the timers that are due, ends silent attempts and shortens the log. */
#define DRACO_TICK(FIELD, RECORD, LIST, LOCAL)                                                     \
    FIELD(epoch, U64, 1, 0) /* of the leader that heard nothing */                                 \
    LIST(silent, draco_silent, 1, DRACO_TICK_ROWS)                                                 \
    FIELD(compact, U64, 1, 0) /* up to this revision */                                            \
    FIELD(time_ms, U64, 1, 0) /* it is at least so late */
RECORD_DEFINE(draco_tick, 26, "tick command", DRACO_TICK);

/* A leader begins its epoch. The result is a counter with it. */
#define DRACO_LEAD(FIELD, RECORD, LIST, LOCAL) FIELD(cluster_id, BYTES, 1, 16)
RECORD_DEFINE(draco_lead, 27, "lead command", DRACO_LEAD);

#define DRACO_HOOKED(FIELD, RECORD, LIST, LOCAL)                                                   \
    FIELD(row, BYTES, 1, 0) /* its key */                                                          \
    FIELD(failed, BOOL, 1, 0)
RECORD_DEFINE(draco_hooked, 28, "hooked command", DRACO_HOOKED);

#define DRACO_ADDRESS(FIELD, RECORD, LIST, LOCAL)                                                  \
    FIELD(node, TEXT, 1, DRACO_USER_MAX)                                                           \
    FIELD(address, TEXT, 1, 511)
RECORD_DEFINE(draco_address, 29, "address command", DRACO_ADDRESS);

#endif
