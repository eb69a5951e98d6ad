/* A server with a configurable probe service and a client in one process. */
#ifndef DRAFT_TESTS_INTEGRATION_RPC_RIG_H
#define DRAFT_TESTS_INTEGRATION_RPC_RIG_H

#include "test.h"

#include <pthread.h>
#include <stdatomic.h>

#include <chassis/call.h>
#include <chassis/client.h>

#include "http/http.h"
#include "os/os.h"
#include "rpc/recent.h"
#include "rpc/server.h"

#define RIG_SERVICE "draft.test.Probe"

struct rig {
    struct chassis_pool *pool;
    struct chassis_server *server;
    struct chassis_http *http;
    struct chassis_client *client;
    char address[64];
};

/* Zeroed options get a gRPC port on loopback, two threads for it, and four workers. */
void rig_start(struct rig *rig, struct chassis_server_options options);
void rig_start_with(struct rig *rig, struct chassis_server_options options,
                    struct chassis_http_options ports);
void rig_stop(struct rig *rig);
struct chassis_client *rig_client(const struct rig *rig, struct chassis_client_options options);

/* Before the first client: it turns lines on, and makes the probes blocking calls. */
void rig_use_lines(void);
extern atomic_bool rig_probes_block; /* a test of the core's one connection clears it for a while */
/* chassis_client_call_bytes as a blocking call on a new thread, once no line is being dialed. */
void rig_call_blocking(struct chassis_client *client, const char *path, struct chassis_view request,
                       const struct chassis_call_options *options, chassis_reply_cb done,
                       void *data);

/* The same with the options as designated initializers. */
#define RIG_START(rig, ...)  rig_start(rig, (struct chassis_server_options){__VA_ARGS__})
#define RIG_CLIENT(rig, ...) rig_client(rig, (struct chassis_client_options){__VA_ARGS__})

/* What came of a call or stream, waited for. */
struct result {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    atomic_bool done;
    bool not_run;
    bool counted; /* somebody has waited for messages, and not only for the end */
    int code;
    atomic_uint messages, writable, times;
    char text[256], trailer[128], first[64], details[256];
    char raw[1024]; /* the start of the first message of a stream */
    size_t details_len, raw_len;
};
void result_init(struct result *r);
int result_wait(struct result *r); /* returns its code */
void result_wait_messages(struct result *r, unsigned n);
void on_reply(const struct chassis_reply *reply, void *data); /* data: struct result */
extern const struct chassis_stream_handlers result_stream;    /* data: struct result */

/* Calls with raw bytes. `method` is a method of draft.test.Probe, or a whole path.
 * `probe` waits and returns the code. The others only start the call. */
int probe(struct chassis_client *client, const char *method, const char *request,
          const struct chassis_call_options *options, struct result *ret);
void probe_start(struct chassis_client *client, const char *method, const char *request,
                 const struct chassis_call_options *options, struct result *ret);
struct chassis_client_stream *probe_open(struct chassis_client *client, const char *method,
                                         const struct chassis_call_options *options,
                                         struct result *ret);
/* Calls "Park" and waits until the handler has the call. */
void probe_park(struct chassis_client *client, const struct chassis_call_options *options,
                struct result *ret);

/* The probe service (raw bytes): what its handlers saw. */
extern atomic_uint probe_calls, probe_cancels, probe_sent, probe_refused, probe_bytes_peak;
unsigned probe_flood(void); /* the number of messages of "Flood" and "Pour" */
/* Calls of "Park" that wait; release ends them with OK. */
unsigned probe_parked(void);
void probe_release(void);
/* The same by chassis_dispatch; how many were released on this thread. */
unsigned probe_release_here(void);
struct chassis_call *probe_parked_call(void);   /* the first of them */
struct chassis_executor *probe_parked_on(void); /* where the first of them belongs */
void probe_last_peer(struct chassis_peer *ret, char name[128]);
struct chassis_service probe_service(void);

#endif
