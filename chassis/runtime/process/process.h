/* The parts of ProcessService: process.c has the service, look.c its method Look, and series.c the
 * load of the last hour.
 *
 * Invariants: nothing here has a timer. It works when it is called, and with the poll of the checks.
 * Threads: as marked.
 */
#ifndef CHASSIS_RUNTIME_PROCESS_H
#define CHASSIS_RUNTIME_PROCESS_H

#include <pthread.h>

#include <chassis/buf.h>

#include "base/list.h"

struct chassis;
struct chassis_call;

struct runtime_process {
    uint64_t handlers_due_ns; /* only the loop uses it */
    pthread_mutex_t lock;     /* guards the rest */
    struct runtime_series *series;
    struct chassis_list followers; /* of the log */
    unsigned n_followers;
};

/* The fields of LookResponse. */
enum {
    LOOK_NAME = 1,
    LOOK_VERSION,
    LOOK_STARTED,
    LOOK_NOW,
    LOOK_CHECKS,
    LOOK_SERIES,
    LOOK_ENDPOINTS,
    LOOK_ADMITTED,
    LOOK_WAIT,
    LOOK_ACTIONS,
    LOOK_SCHEDULES,
    LOOK_READY,
    LOOK_PROBLEMS,
    LOOK_LOAD,
    LOOK_PID,
    LOOK_CERTIFICATES,
    LOOK_BEYOND_LOOPBACK,
    LOOK_ACCESS_RULES,
    LOOK_HANDLERS = 20,
    LOOK_DATA_LOST,
    LOOK_STOPPING,
    LOOK_CLIENT_CERTIFICATE_REQUIRED = 41,
};

/* On the main thread, before the server listens and after it is gone. */
void process_init(struct chassis *c);
void process_fini(struct chassis *c);
/* On the loop: takes a sample when one is due, and sends new records to those who follow the log. */
void process_poll(struct chassis *c);

/* fields.c; any thread. Appends a string field; what is no UTF-8 is escaped. */
void process_append_text(struct chassis_buf *out, uint32_t number, const char *text);
/* Appends `*message` as a field, and frees it. */
void process_append_message(struct chassis_buf *out, uint32_t number, struct chassis_buf *message);

/* look.c: appends a LookResponse. Any thread. */
void process_look(struct chassis *c, uint64_t after_ns, struct chassis_buf *out);

/* series.c; under the lock. */
struct runtime_series *series_new(struct chassis *c);
void series_free(struct runtime_series *series);
void series_sample(struct runtime_series *series);
/* Appends the fields `series`, `load` and `wait_ns` of a LookResponse. */
void series_encode(const struct runtime_series *series, uint64_t after_ns, struct chassis_buf *out);
uint64_t series_resident_bytes(void); /* any thread */

#endif
