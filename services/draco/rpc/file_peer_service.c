/* The other end of the links of objects/link.h. It runs on the loop, and its work on the threads for
 * files. */
#include <stdlib.h>

#include "base/assert.h"
#include "draco/objects/holder.h"
#include "draco/rpc/rpc.h"
#include "rpc/server.h"
#include "runtime/runtime.h"

enum { BUSY_MAX = 256 }; /* questions that wait for the disk */

/* One link. It may outlive its call, until its work on the disk has ended. */
struct served {
    struct chassis_call *call; /* NULL after its end */
    struct objects_holder holder;
    struct chassis_buf question, answer;
    struct chassis_work work;
    struct chassis_list link;
    bool busy;
};

static struct {
    struct chassis_list all;
    size_t n_busy;
    bool stopped;
} self = {.all = {&self.all, &self.all}};

static void post(struct served *s, void (*run)(void *data), void (*done)(void *data))
{
    s->work = (struct chassis_work){run, done, .data = s};
    chassis_work_post(&s->work, draco_io_threads(), chassis_loop(draco_objects.chassis));
}

static void close_run(void *data)
{
    objects_holder_fini(&((struct served *)data)->holder);
}

static void on_closed(void *data)
{
    free(data);
    draco_io_unref();
}

static void answer_run(void *data)
{
    struct served *s = data;
    objects_holder_answer(&s->holder, chassis_buf_view(&s->question), &s->answer);
    chassis_buf_fini(&s->question);
}

static void on_answered(void *data)
{
    struct served *s = data;
    struct chassis_buf answer = chassis_buf_move(&s->answer);
    s->busy = false;
    self.n_busy--;
    if (s->call == NULL) {
        post(s, close_run, on_closed);
    } else {
        (void)chassis_call_send_bytes(s->call, chassis_buf_view(&answer));
        chassis_call_resume(s->call);
    }
    chassis_buf_fini(&answer);
}

static void on_end(struct chassis_call *call, void *data)
{
    struct served *s = data;
    s->call = NULL;
    chassis_list_remove(&s->link);
    if (!s->busy) {
        post(s, close_run, on_closed);
    }
}

static void on_question(const void *handlers, struct chassis_call *call, const void *request)
{
    struct served *s = chassis_call_state(call);
    if (self.stopped || self.n_busy >= BUSY_MAX) {
        chassis_call_fail(call, CHASSIS_UNAVAILABLE, "%s",
                          self.stopped ? "it is shutting down" : "its disk does not keep up");
        return;
    }
    if (s == NULL) {
        s = chassis_base_zalloc(sizeof *s);
        s->call = call;
        chassis_list_append(&self.all, &s->link);
        chassis_call_set_state(call, s);
        chassis_call_on_end(call, on_end, s);
        draco_io_ref();
    }
    s->busy = true;
    self.n_busy++;
    chassis_buf_append_view(&s->question, *(const struct chassis_view *)request);
    chassis_call_hold(call);
    post(s, answer_run, on_answered);
}

static void on_last(const void *handlers, struct chassis_call *call, const void *request)
{
    chassis_call_finish(call);
}

static bool present(const void *handlers)
{
    return true;
}

static void stop(struct chassis *c, void *data)
{
    self.stopped = true;
    while (!chassis_list_empty(&self.all)) {
        chassis_call_fail(chassis_list_entry(self.all.next, struct served, link)->call,
                          CHASSIS_UNAVAILABLE, "it is shutting down");
    }
}

/* The service has no contract, so it goes to the server itself. */
static int start(struct chassis *c, void *data, struct chassis_error *err)
{
    static const struct chassis_method method = {.name = "Pieces",
                                                 .path = OBJECTS_PEER_PATH,
                                                 .service = OBJECTS_PEER_SERVICE,
                                                 .kind = CHASSIS_BIDI_STREAM};
    static const struct chassis_method_binding binding = {&method, NULL, on_question, on_last,
                                                          present};
    static const struct chassis_service_type type = {
        .name = OBJECTS_PEER_SERVICE, .methods = &binding, .n_methods = 1};
    static const struct chassis_method_options options[] = {
        {"Pieces", CHASSIS_ACCESS_PEER, .rare = true, .runs_on = CHASSIS_ON_LOOP,
         .never_shed = true},
        {0}};
    return chassis_server_add(chassis_runtime_server(c),
                              (struct chassis_service){&type, &type, options, NULL}, err);
}

void draco_file_peer_setup(struct chassis *c)
{
    chassis_with_runner(c, &(struct chassis_runner){.start = start, .stop = stop});
}
