/* The chassis: turns plain C functions into a production service.
 *
 *     int main(int argc, char **argv)
 *     {
 *         struct chassis *c = chassis_new("echo", argc, argv);
 *         chassis_with_rpc_handler(c, echo_service_from(&functions, NULL));
 *         chassis_register(c, "examples", NULL, 0);
 *         return chassis_run(c);
 *     }
 *
 * chassis_new reads the configuration and command line. The chassis_with_* functions add parts.
 * chassis_run boots in stages (log, store, consensus, listeners, registry) and serves until SIGINT
 * or SIGTERM. Then it drains: it leaves the registry, hands over leadership, refuses new calls,
 * finishes open calls within the grace time and closes the rest in reverse order.
 *
 * Invariants: chassis_with_* only before chassis_run; a wrong configuration is reported in full on
 * standard error and ends chassis_run with 2 before anything is opened.
 * Threads: build and run on the main thread; accessors from any after boot.
 * Ownership: chassis_run frees the chassis; what is given to chassis_with_* must outlive it.
 */
#ifndef CHASSIS_CHASSIS_H
#define CHASSIS_CHASSIS_H

#include <chassis/arena.h>
#include <chassis/authenticator.h>
#include <chassis/buf.h>
#include <chassis/cache.h>
#include <chassis/call.h>
#include <chassis/client.h>
#include <chassis/config.h>
#include <chassis/consensus.h>
#include <chassis/error.h>
#include <chassis/events.h>
#include <chassis/executor.h>
#include <chassis/extension.h>
#include <chassis/http_route.h>
#include <chassis/interceptor.h>
#include <chassis/json.h>
#include <chassis/log.h>
#include <chassis/message.h>
#include <chassis/metrics.h>
#include <chassis/plugin/broker.h>
#include <chassis/plugin/log_sink.h>
#include <chassis/plugin/repository.h>
#include <chassis/plugin/secret_store.h>
#include <chassis/records.h>
#include <chassis/resource.h>
#include <chassis/rest.h>
#include <chassis/route.h>
#include <chassis/schedule.h>
#include <chassis/service.h>
#include <chassis/sql.h>
#include <chassis/trace.h>
#include <chassis/uuid.h>

#ifdef __cplusplus
extern "C" {
#endif

struct chassis;

/* Never NULL. `--help`, `--version`, `--check-config` and `--print-config` are answered by
 * chassis_run. */
struct chassis *chassis_new(const char *name, int argc, char **argv);
/* Further keys of the service's own, filled into `config` before chassis_run's callbacks run. */
void chassis_with_config(struct chassis *c, const struct chassis_config_key *table, void *config);
void chassis_with_rpc_handler(struct chassis *c, struct chassis_service service);
void chassis_with_consensus(struct chassis *c, const struct chassis_state_machine *machine);
/* A store of the service's own, opened at boot: repositories.<kind>.path … */
void chassis_with_repository(struct chassis *c, const struct chassis_repository *repository,
                             const char *const *tables, unsigned n_tables);
/* A message broker, opened at boot if brokers.<kind>.url is set: chassis_broker(c, kind). */
void chassis_with_broker(struct chassis *c, const struct chassis_broker_plugin *plugin);
/* Events of `type`, from before READY until draining; see <chassis/plugin/broker.h>. What `options`
 * (may be NULL) points to is borrowed. Without brokers.<kind>.url the boot fails.
 * The consumers of <chassis/events.h> also get a message, and can say why they have failed. */
void chassis_with_subscription(struct chassis *c, const char *kind, const char *type,
                               const struct chassis_subscribe_options *options,
                               chassis_event_fn handler, void *data);
void chassis_with_secret_store(struct chassis *c, struct chassis_secret_store *store);
void chassis_with_log_sink(struct chassis *c, struct chassis_log_sink *sink);
/* `hook` runs on a thread that has crashed, after the crash record is written. It may call only
 * async-signal-safe functions. The process then dies of `signal`, after 10 seconds at the latest. */
void chassis_with_crash_hook(struct chassis *c, void (*hook)(int signal, void *data), void *data);
/* One file of an embedded single-page application; unknown paths fall back to "/index.html". */
struct chassis_web_file {
    const char *path; /* "/index.html" */
    const char *content_type;
    const void *data;
    size_t len;
};
void chassis_with_client_application(struct chassis *c, const struct chassis_web_file *files,
                                     size_t n);
/* Add a plain HTTP handler: <chassis/http_route.h>. `route` is copied, its strings borrowed. */
void chassis_with_http_route(struct chassis *c, const struct chassis_http_route *route);
/* `start` runs on the loop once everything is open and before READY, so it must not block.
 * `prepare` may block: it runs on the main thread after every `start`, before the first call
 * arrives. Non-zero from either ends the boot with `err`. `stop` runs on the loop while draining,
 * after the last call ended. `ready` runs once on a worker when the service has become ready, as
 * background work (<chassis/schedule.h>). Each may be NULL. */
struct chassis_runner {
    int (*start)(struct chassis *c, void *data, struct chassis_error *err);
    void (*stop)(struct chassis *c, void *data);
    void *data;
    int (*prepare)(struct chassis *c, void *data, struct chassis_error *err);
    void (*ready)(struct chassis *c, void *data);
};
void chassis_with_runner(struct chassis *c, const struct chassis_runner *runner);
/* Further readiness: READY only when all return true. Polled on the loop. */
void chassis_with_readiness(struct chassis *c, const char *name, bool (*ready)(void *data),
                            void *data);
/* A check that can say what is wrong. /readyz, the metric chassis_check_state and the log name it. */
enum chassis_check_state {
    CHASSIS_CHECK_OK,
    CHASSIS_CHECK_DEGRADED, /* a part of the work fails; callers should still come here */
    CHASSIS_CHECK_FAILING,  /* not ready */
    CHASSIS_CHECK_STUCK,    /* not ready, and systemd's watchdog is not fed */
};
/* `check` is polled on the loop and must not block. Unless all is well it appends the cause to
 * `ret_why`, which anybody may read. `name` is borrowed. Call before chassis_run or in a runner's
 * `start`. */
void chassis_with_check(struct chassis *c, const char *name,
                        enum chassis_check_state (*check)(void *data, struct chassis_buf *ret_why),
                        void *data);

/* One entry of the metadata that a process registers with. */
struct chassis_metadata_pair {
    const char *key, *value;
};
/* Register with Blueprint (service.entrypoint) under `group` and stay registered. */
void chassis_register(struct chassis *c, const char *group,
                      const struct chassis_metadata_pair *metadata, size_t n);
/* Keep a route to this service registered with Fuse while the process runs: <chassis/route.h>.
 * `route` is copied, its strings borrowed. chassis_with_routes_of makes the usual ones. */
void chassis_with_route(struct chassis *c, const struct chassis_route *route);
/* The routes for all that `service` answers: its gRPC calls, its JSON calls and its REST paths. */
void chassis_with_routes_of(struct chassis *c, struct chassis_service service);
/* Blocks; returns the process' exit code: 0 drained, 1 failed, 2 wrong configuration or usage. */
int chassis_run(struct chassis *c);
/* Begin draining, as SIGTERM does. From any thread. */
void chassis_stop(struct chassis *c);

/* Valid inside runners, handlers and callbacks. */
struct chassis_executor *chassis_loop(struct chassis *c);
struct chassis_executor *chassis_workers(struct chassis *c);
struct chassis_consensus *chassis_consensus(struct chassis *c); /* NULL without */
struct chassis_store *chassis_repository(struct chassis *c, const char *kind);
struct chassis_logger *chassis_logger(struct chassis *c);
/* The broker of that kind ("catalyst") from chassis_with_broker. NULL if brokers.KIND.url is not
 * set. The chassis owns it. */
struct chassis_broker *chassis_broker(struct chassis *c, const char *kind);
/* Reads a secret from the first secret store that has it. May block while it reads a file. Free the
 * result with chassis_secret_wipe. CHASSIS_NOT_FOUND if no store has it. */
int chassis_secret(struct chassis *c, const char *name, struct chassis_buf *ret_secret,
                   struct chassis_error *err);
/* Before chassis_run this declares a client of another service, by its name ("echo") or fixed
 * addresses. The client has the chassis' TLS and token, or the keys service.targets.NAME.*. It is opened
 * before the runners start, and the chassis frees it. Later calls return the same client, or NULL if
 * none was declared. "blueprint" stands for service.entrypoint. */
struct chassis_client *chassis_target(struct chassis *c, const char *target);
/* The same for a target that is not known before chassis_run. Call it in a runner's `start` or later.
 * The same target gives the same client. */
int chassis_client(struct chassis *c, const char *target, struct chassis_client **ret_client,
                   struct chassis_error *err);
/* host:port at which others reach this process, valid from READY on. */
const char *chassis_rpc_address(struct chassis *c);
const char *chassis_http_address(struct chassis *c);

#ifdef __cplusplus
}
#endif

#ifdef CHASSIS_STRICT
#include <chassis/strict.h>
#endif

#endif
