/* Pages of the public listener: health, version, metrics. */
#include <stdio.h>
#include <unistd.h>

#include "http/internal.h"

static enum http_result page_live(struct http_exchange *x)
{
    struct chassis_buf body = {0};
    chassis_buf_append_str(&body, "{\"status\":\"alive\"}\n");
    return http_answer(x, 200, "application/json", &body);
}

/* With or without a value. */
static bool has_parameter(const struct http_exchange *x, const char *name)
{
    for (size_t i = 0; i < x->n_query; i++) {
        if (strcmp(x->query[i].name, name) == 0) {
            return true;
        }
    }
    return false;
}

static enum http_result answer_ready(struct http_exchange *x, bool details)
{
    const struct chassis_http_options *o = &x->http->options;
    struct chassis_buf checks = {0}, problems = {0}, body = {0};
    bool ready = o->ready == NULL || o->ready(o->ready_data, &checks, &problems);
    bool unregistered =
        o->registered != NULL && has_parameter(x, "registered") && !o->registered(o->ready_data);
    ready = ready && !unregistered;
    const char *status = problems.len != 0 ? "degraded" : "ready";
    chassis_buf_printf(&body, "{\"status\":\"%s\"", ready ? status : "not ready");
    if (details) {
        chassis_buf_printf(&body, ",\"checks\":%s",
                           checks.len != 0 ? (const char *)checks.data : "{}");
    }
    if (details && unregistered) {
        chassis_buf_append_str(&body, ",\"registered\":false");
    }
    if (details && problems.len != 0) {
        chassis_buf_printf(&body, ",\"problems\":%s", (const char *)problems.data);
    }
    chassis_buf_append_str(&body, "}\n");
    chassis_buf_fini(&checks);
    chassis_buf_fini(&problems);
    return http_answer(x, ready ? 200 : 503, "application/json", &body);
}

static enum http_result page_ready(struct http_exchange *x)
{
    return answer_ready(x, true);
}

bool http_probe_page(struct http_exchange *x, enum http_result *ret_result)
{
    bool live = strcmp(x->path, "/livez") == 0;
    if (!http_is_get(x) || (!live && strcmp(x->path, "/readyz") != 0) || http_foreign_host(x)) {
        return false;
    }
    *ret_result = live ? page_live(x) : answer_ready(x, false);
    return true;
}

static enum http_result page_version(struct http_exchange *x)
{
    const struct chassis_http_options *o = &x->http->options;
    struct chassis_buf body = {0};
    chassis_buf_append_str(&body, "{\"name\":");
    connect_json_string(o->name != NULL ? o->name : "", &body);
    chassis_buf_append_str(&body, ",\"version\":");
    connect_json_string(o->version != NULL ? o->version : "", &body);
    chassis_buf_printf(&body, ",\"pid\":%d,\"started\":%lld}\n", (int)getpid(),
                       (long long)x->http->started_s);
    return http_answer(x, 200, "application/json", &body);
}

static enum http_result page_metrics(struct http_exchange *x)
{
    struct chassis_buf body = {0};
    chassis_metrics_render(&body);
    return http_answer(x, 200, "text/plain; version=0.0.4; charset=utf-8", &body);
}

static const struct {
    const char *path;
    enum http_result (*page)(struct http_exchange *x);
} pages[] = {
    {"/livez", page_live},
    {"/readyz", page_ready},
    {"/version", page_version},
    {"/metrics", page_metrics},
};

bool http_is_page(const char *path)
{
    for (size_t i = 0; i < sizeof pages / sizeof pages[0]; i++) {
        if (path[0] != '\0' && pages[i].path[1] == path[1] && strcmp(pages[i].path, path) == 0) {
            return true;
        }
    }
    return false;
}

bool http_page(struct http_exchange *x, enum http_result *ret_result)
{
    for (size_t i = 0; i < sizeof pages / sizeof pages[0]; i++) {
        if (strcmp(pages[i].path, x->path) == 0) {
            *ret_result = http_is_get(x) ? pages[i].page(x) : http_wrong_method(x, "GET, HEAD");
            return true;
        }
    }
    return false;
}
