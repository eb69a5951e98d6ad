/* Runtime functions for the platform's own services, beyond <chassis/chassis.h>.
 *
 * Threads: the chassis_runtime_with_* functions before chassis_run on the main thread; the rest as
 * marked.
 */
#ifndef CHASSIS_RUNTIME_RUNTIME_H
#define CHASSIS_RUNTIME_RUNTIME_H

#include <chassis/chassis.h>

#include "auth/auth.h"
#include "proto/message.h"
#include "runtime/settings.h"

struct chassis_journal;
struct chassis_server;
struct chassis_loop;

/* One of Draft's own services, with its default gRPC port. People start these in the folder of a
 * service of their own. So it refuses that service's config.yaml, and marks its data directory. */
void chassis_runtime_with_platform_service(struct chassis *c, const char *port);
/* A config.yaml with this section is the service's own, whatever its service.name. */
void chassis_runtime_with_own_section(struct chassis *c, const char *section);
/* Defaults of the service's own keys under `service.profile: small`, up to a NULL name. Borrowed. */
void chassis_runtime_with_small_defaults(struct chassis *c,
                                         const struct chassis_config_pair *pairs);
/* Registers a message type for use inside an Any in JSON. */
void chassis_runtime_with_type(struct chassis *c, const ProtobufCMessageDescriptor *type);
/* HTTP on bind_port + `offset` instead of + 1, unless configured. */
void chassis_runtime_with_http_offset(struct chassis *c, unsigned offset);
/* Sets the limit for HTTP request headers (default 32 KiB). Each connection takes that much
 * memory. */
void chassis_runtime_with_header_bytes(struct chassis *c, size_t bytes_max);
/* Before chassis_run: overrides a key's default, as in ("service.network.bind_port", "2221").
 * Strings are borrowed. */
void chassis_runtime_with_default(struct chassis *c, const char *key, const char *value);

/* In a runner's start, for a journal that the loop owns and a closer closes: adds the checks
 * "journal" and "disk_space", and the gauges of free space and reserve. */
void chassis_runtime_with_journal_checks(struct chassis *c, struct chassis_journal *journal);

/* For resources that need the loop to close, such as a journal. `close` runs on the loop after the
 * runners stop. It calls `closed` once, now or later, from any thread. Shutdown waits for that. */
void chassis_runtime_with_closer(struct chassis *c,
                                 void (*close)(void *data, void (*closed)(void *closed_data),
                                               void *closed_data),
                                 void *data);

/* In a runner's start, after chassis_register: further metadata, such as a configured value. */
void chassis_runtime_add_metadata(struct chassis *c, const char *key, const char *value);

/* From the first runner on, any thread. */
const struct chassis_settings *chassis_runtime_settings(struct chassis *c);
/* Empty without one. */
struct chassis_view chassis_runtime_cluster_secret(struct chassis *c);
struct chassis_server *chassis_runtime_server(struct chassis *c);
/* NULL if none was read. */
const char *chassis_runtime_config_file(struct chassis *c);
/* Empty if the service has none. */
struct chassis_view chassis_runtime_cluster_secret(struct chassis *c);
/* The loop object, for code that starts processes. */
struct chassis_loop *chassis_runtime_loop(struct chassis *c);
/* brokers.<kind>.url; NULL when it is not set. */
const char *chassis_runtime_broker_url(struct chassis *c, const char *kind);
/* Options with only the TLS files and the token of this process, for clients that a library makes. */
struct chassis_client_options chassis_runtime_credentials(struct chassis *c);
/* As chassis_client, with callbacks on `executor`. */
int chassis_runtime_client(struct chassis *c, const char *target, struct chassis_executor *executor,
                           struct chassis_client **ret_client, struct chassis_error *err);
/* The same for Blueprint's nodes, with fast failover from a silent node. */
int chassis_runtime_blueprint_client(struct chassis *c, const char *target,
                                     struct chassis_executor *executor,
                                     struct chassis_client **ret_client, struct chassis_error *err);
/* As chassis_runtime_client, for temporary targets. The caller frees it, at the latest in a
 * closer. */
int chassis_runtime_client_new(struct chassis *c, const char *target,
                               struct chassis_executor *executor,
                               struct chassis_client **ret_client, struct chassis_error *err);
/* The same for long streams from a chassis server. It detects a silent server quickly. */
int chassis_runtime_stream_client_new(struct chassis *c, const char *target,
                                      struct chassis_executor *executor,
                                      struct chassis_client **ret_client,
                                      struct chassis_error *err);
/* The same for another member of this service's cluster, with the rights of a peer. Its callbacks run
 * on the loop. `response_bytes_max` sets its connection apart from that of the log. */
int chassis_runtime_member_client_new(struct chassis *c, const char *address,
                                      size_t response_bytes_max, struct chassis_client **ret_client,
                                      struct chassis_error *err);
/* As chassis_secret, but only from the store of secrets.<store>.url. */
int chassis_runtime_secret(struct chassis *c, const char *store, const char *name,
                           struct chassis_buf *ret_secret, struct chassis_error *err);
/* The pid Blueprint gave this process; false while it is not registered. */
bool chassis_runtime_pid(struct chassis *c, char ret_pid[64]);
/* Any thread: the process cannot go on. It drains and ends with 1. */
void chassis_runtime_fail(struct chassis *c, const char *text);
/* Ready as /readyz says. */
bool chassis_runtime_is_ready(struct chassis *c);
/* Appends what the checks complain of, as "name: cause; name: cause". */
void chassis_runtime_problems(struct chassis *c, struct chassis_buf *ret_text);

/* For a service of the platform, in a runner's start: its verifier of tokens, with a check in /readyz.
 * The chassis stops it after the last call. */
struct chassis_verifier;
struct chassis_verifier_options;
int chassis_runtime_verifier_start(struct chassis *c,
                                   const struct chassis_verifier_options *options,
                                   struct chassis_verifier **ret_verifier,
                                   struct chassis_error *err);

#endif
