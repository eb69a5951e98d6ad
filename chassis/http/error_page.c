#include "http/error_page.h"

#include "base/dead_stack.h"
#include "base/utf8.h"
#include "log/mistake.h"
#include "rpc/exceptions.h"

void http_append_location(const char *location, struct chassis_buf *out)
{
    chassis_buf_append_str(out, "");
    for (const uint8_t *c = (const uint8_t *)location; c != NULL && *c != '\0'; c++) {
        chassis_buf_printf(out, *c <= ' ' || *c >= 0x7f || *c == '\\' ? "%%%02X" : "%c", *c);
    }
}

struct writer_call {
    const struct chassis_http_options *options;
    struct chassis_http_failure failure;
    struct chassis_http_error_page page;
};

static int invoke_writer(void *data, struct chassis_error *err)
{
    struct writer_call *w = data;
    w->options->error_page(&w->failure, &w->page, w->options->error_page_data);
    return 0;
}

/* The stack below its caller is that of the writer, which has returned. */
static TAKES_DEAD_STACK bool is_usable(const struct chassis_http_error_page *page)
{
    const char *text = page->location != NULL ? page->location : page->html;
    if (dead_stack_has(DEAD_STACK(), text)) {
        log_mistake("the page for a failure points to a local variable of its writer, so the usual "
                    "answer is sent: use the page's arena",
                    "field", page->location != NULL ? "location" : "html");
        return false;
    }
    return text != NULL;
}

unsigned http_write_error_page(struct http_exchange *x, const struct chassis_outcome *outcome,
                               unsigned status, struct chassis_buf *out)
{
    struct chassis_error error;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    chassis_error_set(&error, chassis_status_from_grpc(chassis_status_to_grpc(outcome->code)), "%s",
                      outcome->text);
    chassis_utf8_show(error.text, sizeof error.text);
    struct writer_call w = {
        &x->http->options, {&error, status, x->method, x->path, x->wants_html}, {.arena = &arena}};
    bool has_page = rpc_run_catching(invoke_writer, &w, NULL) == 0 && is_usable(&w.page);
    chassis_buf_fini(&x->error_location);
    x->has_error_page = has_page;
    if (has_page && w.page.location != NULL) {
        http_append_location(w.page.location, &x->error_location);
        status = 303;
    } else if (has_page) {
        chassis_buf_append_str(out, w.page.html);
    }
    chassis_arena_fini(&arena);
    return has_page ? status : 0;
}

void http_add_error_headers(struct http_exchange *x)
{
    http_add_header(x, "Content-Type", x->has_error_page ? HTTP_HTML_TYPE : "application/json");
    if (x->error_location.data != NULL) {
        http_add_header(x, "Location", (const char *)x->error_location.data);
    }
}
