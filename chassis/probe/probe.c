#include "probe/probe.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "grpc/health/v1/health.chassis.h"
#include "loop/loop.h"
#include "os/future.h"

enum { BODY_BYTES_MAX = 64 << 10 };

struct health_prober {
    struct chassis_loop *loop;
    struct chassis_fetcher *fetcher; /* NULL until the first HTTP probe */
    struct chassis_list calls;       /* gRPC probes under way */
    struct chassis_future *closed;   /* NULL until it closes */
    unsigned n_closing;              /* what `closed` waits for */
};

static void call_done(struct chassis_task *task)
{
    struct health_probe *probe = chassis_container_of(task, struct health_probe, task);
    probe->done(probe);
}

static void finish(struct health_probe *probe, const char *problem)
{
    if (probe->prober->closed != NULL) {
        return;
    }
    snprintf(probe->problem, sizeof probe->problem, "%s", problem);
    for (char *c = probe->problem; *c != '\0'; c++) { /* it may quote the process */
        *c = *c < ' ' || *c > '~' ? '?' : *c;
    }
    probe->task.run = call_done;
    chassis_post(probe->executor != NULL ? probe->executor
                                         : chassis_loop_executor(probe->prober->loop),
                 &probe->task);
}

static void give_up(struct health_probe *probe, const struct chassis_error *err)
{
    probe->not_attempted = true;
    finish(probe, chassis_error_text(err));
}

static void one_closed(void *data)
{
    struct health_prober *prober = data;
    if (--prober->n_closing == 0) {
        chassis_future_done(prober->closed);
    }
}

static void on_connected(int status, void *data)
{
    finish(data, status == 0 ? "" : chassis_status_text(status));
}

static void start_tcp(struct health_probe *probe)
{
    struct chassis_error err = {0};
    if (chassis_loop_probe_tcp(probe->prober->loop, probe->address, probe->timeout_ms, on_connected,
                               probe, &err) != 0) {
        finish(probe, chassis_error_text(&err));
    }
}

static void on_fetched(struct chassis_fetch_request *request)
{
    struct health_probe *probe = chassis_container_of(request, struct health_probe, request);
    char status[32];
    chassis_buf_fini(&probe->url);
    if (probe->ret_body != NULL && probe->prober->closed == NULL) {
        chassis_buf_append_view(probe->ret_body, chassis_buf_view(&request->answer));
    }
    chassis_buf_fini(&request->answer);
    snprintf(status, sizeof status, "status %u", request->status);
    bool well = probe->own_page != NULL ? request->status == 200 : request->status / 100 == 2;
    finish(probe, request->status == 0 ? chassis_error_text(&request->error) : well ? "" : status);
}

static void start_http(struct health_probe *probe)
{
    struct health_prober *prober = probe->prober;
    struct chassis_error err = {0};
    if (prober->fetcher == NULL && chassis_fetch_open(chassis_loop_executor(prober->loop),
                                                      "draft-probe", &prober->fetcher, &err) != 0) {
        give_up(probe, &err);
        return;
    }
    probe->url = (struct chassis_buf){0};
    bool own = probe->own_page != NULL;
    chassis_buf_printf(&probe->url, "http://%s%s", probe->address,
                       own ? probe->own_page : health_check_argument(&probe->check));
    size_t headers_at = probe->url.len + 1;
    chassis_buf_printf(&probe->url, "%cconnection: close%c", '\0', '\0');
    if (probe->check.host[0] != '\0') {
        chassis_buf_printf(&probe->url, "host: %s%c", probe->check.host, '\0');
    }
    /* Whoever registers chooses the URL. With Via the request is no caller from this machine, which
     * would be an operator. */
    if (!own) {
        chassis_buf_printf(&probe->url, "via: 1.1 draft-probe%c", '\0');
    }
    const char *headers = (const char *)probe->url.data + headers_at;
    probe->request = (struct chassis_fetch_request){.url = (const char *)probe->url.data,
                                                    .headers = headers,
                                                    .timeout_ms = probe->timeout_ms,
                                                    .at_most_once = true,
                                                    .no_proxy = true,
                                                    .done = on_fetched};
    probe->request.answer_bytes_max = probe->ret_body != NULL ? BODY_BYTES_MAX : 0;
    chassis_fetch_send(prober->fetcher, &probe->request);
}

static void on_answered(const struct chassis_reply *reply, void *data)
{
    struct health_probe *probe = data;
    chassis_list_remove(&probe->link);
    if (probe->prober->closed != NULL) {
        one_closed(probe->prober);
        return;
    }
    chassis_client_free(probe->client);
    if (reply->code != 0) {
        finish(probe, reply->text[0] != '\0' ? reply->text : chassis_status_text(reply->code));
        return;
    }
    bool serving = health_check_response(reply)->status ==
                   GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVING;
    finish(probe, serving ? "" : "it is not serving");
}

static void start_grpc(struct health_probe *probe)
{
    Grpc__Health__V1__HealthCheckRequest request = GRPC__HEALTH__V1__HEALTH_CHECK_REQUEST__INIT;
    struct chassis_client_options options = {.target = probe->address,
                                             .tls = probe->tls,
                                             .executor = chassis_loop_executor(probe->prober->loop),
                                             .timeout_ms = probe->timeout_ms,
                                             .attempts_max = 1,
                                             .response_bytes_max = 4096};
    struct chassis_error err = {0};
    if (chassis_client_new(&options, &probe->client, &err) != 0) {
        give_up(probe, &err);
        return;
    }
    request.service = (char *)(uintptr_t)health_check_argument(&probe->check);
    chassis_list_append(&probe->prober->calls, &probe->link);
    health_check(probe->client, &request, NULL, on_answered, probe);
}

static void start(struct chassis_task *task)
{
    struct health_probe *probe = chassis_container_of(task, struct health_probe, task);
    probe->not_attempted = false;
    switch (probe->check.kind) {
    case HEALTH_CHECK_TCP:
        start_tcp(probe);
        break;
    case HEALTH_CHECK_HTTP:
        start_http(probe);
        break;
    case HEALTH_CHECK_GRPC:
        start_grpc(probe);
        break;
    }
}

void health_probe_start(struct health_prober *prober, struct health_probe *probe)
{
    probe->prober = prober;
    probe->task.run = start;
    chassis_post(chassis_loop_executor(prober->loop), &probe->task);
}

int health_prober_open(struct health_prober **ret_prober, struct chassis_error *err)
{
    struct chassis_loop *loop;
    int rc = chassis_loop_start("probe", &loop, err);
    if (rc != 0) {
        return rc;
    }
    *ret_prober = chassis_base_zalloc(sizeof **ret_prober);
    (*ret_prober)->loop = loop;
    chassis_list_init(&(*ret_prober)->calls);
    return 0;
}

struct closing {
    struct health_prober *prober;
    struct chassis_future *closed;
};

/* TCP probes end with the loop. */
static void cancel_all(void *data)
{
    const struct closing *closing = data;
    struct health_prober *prober = closing->prober;
    prober->closed = closing->closed;
    prober->n_closing = 1;
    chassis_list_foreach_safe (link, &prober->calls) {
        prober->n_closing++;
        chassis_client_free(chassis_list_entry(link, struct health_probe, link)->client);
    }
    if (prober->fetcher != NULL) {
        prober->n_closing++;
        chassis_fetch_close(prober->fetcher, one_closed, prober);
    }
    one_closed(prober);
}

void health_prober_close(struct health_prober *prober)
{
    if (prober == NULL) {
        return;
    }
    struct closing closing = {prober, chassis_future_new()};
    chassis_os_call(chassis_loop_executor(prober->loop), cancel_all, &closing);
    chassis_future_wait(closing.closed);
    chassis_loop_stop(prober->loop);
    free(prober);
}
