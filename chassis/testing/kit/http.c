/* The servers that chassis_fetch meets. Each of its attempts comes here in the place of libcurl. */
#include "base/view.h"
#include "fetch/fetch.h"
#include "testing/kit/kit.h"

enum { LOOK_MS = 100 }; /* for a cancellation */

/* An answer that the test has given, or a request that was sent. */
struct message {
    const struct message *next; /* an older one */
    const char *method, *url, *body;
    unsigned status;
};

static const struct message *answers, *requests;

static void add(const struct message **list, const char *method, const char *url, unsigned status,
                struct chassis_view body)
{
    struct message *m = chassis_arena_alloc(&kit.arena, sizeof *m);
    *m = (struct message){*list, chassis_arena_strdup(&kit.arena, method),
                          chassis_arena_strdup(&kit.arena, url),
                          chassis_arena_text(&kit.arena, body), status};
    *list = m;
}

static bool fits(const char *url, const char *pattern)
{
    size_t len = strlen(pattern);
    return len != 0 && pattern[len - 1] == '*' ? strncmp(url, pattern, len - 1) == 0
                                               : strcmp(url, pattern) == 0;
}

void chassis_test_http(struct chassis_test *t, const char *method, const char *url, unsigned status,
                       const char *body)
{
    if (status < 200 || status > 599) {
        kit_fail("%u is no status of an HTTP answer", status);
    }
    add(&answers, method, url, status, chassis_view_str(body));
}

const char *chassis_test_fetched(struct chassis_test *t, const char *method, const char *url,
                                 unsigned times)
{
    const char *body = "", *seen = "";
    unsigned n = 0;
    service_running();
    service_settle();
    for (const struct message *m = requests; m != NULL; m = m->next) {
        if (strcmp(m->method, method) == 0 && fits(m->url, url) && n++ == 0) {
            body = m->body;
        }
    }
    if (n == times) {
        return body;
    }
    for (const struct message *m = requests; m != NULL; m = m->next) {
        seen = chassis_test_format(t, "\n  sent:     %s %s%s", m->method, m->url, seen);
    }
    kit_differs(chassis_test_format(t, "the number of requests %s %s differs", method, url),
                chassis_test_format(t, "%u", times), chassis_test_format(t, "%u%s", n, seen));
}

/* With its port, if the URL has one. NULL if it is no URL of HTTP. */
static const char *host_of(const char *url)
{
    if (strncasecmp(url, "http://", 7) != 0 && strncasecmp(url, "https://", 8) != 0) {
        return NULL;
    }
    const char *host = strstr(url, "://") + 3, *end = host + strcspn(host, "/?#");
    const char *at = memrchr(host, '@', (size_t)(end - host));
    host = at != NULL ? at + 1 : host;
    return host != end ? chassis_arena_strndup(&kit.arena, host, (size_t)(end - host)) : NULL;
}

static int travel(struct chassis_fetch_request *r, uint64_t delay_ns)
{
    uint64_t now_ns = threads_now_ns(), arrival_ns = now_ns + delay_ns;
    uint64_t deadline_ns = now_ns + r->timeout_ms * CHASSIS_NS_PER_MS;
    uint64_t until_ns = arrival_ns < deadline_ns ? arrival_ns : deadline_ns;
    threads_pause();
    while (!atomic_load(&r->cancelled) && (now_ns = threads_now_ns()) < until_ns) {
        uint64_t left_ns = until_ns - now_ns, look_ns = LOOK_MS * CHASSIS_NS_PER_MS;
        threads_sleep(left_ns < look_ns ? left_ns : look_ns);
    }
    if (atomic_load(&r->cancelled)) {
        return chassis_error_set(&r->error, CHASSIS_CANCELLED, "the request was cancelled");
    }
    return arrival_ns < deadline_ns
               ? 0
               : chassis_error_set(&r->error, CHASSIS_DEADLINE_EXCEEDED, "no answer in time");
}

void http_attempt(struct chassis_fetch_request *r, void *data)
{
    const char *method = r->method != NULL ? r->method : "GET", *host = host_of(r->url);
    const struct message *a = answers;
    if (host == NULL) {
        chassis_error_set(&r->error, CHASSIS_INVALID_ARGUMENT, "the URL is not one of HTTP");
        return;
    }
    struct fate fate = fakes_next_fate(host);
    add(&requests, method, r->url, 0, r->body);
    while (a != NULL && (strcmp(a->method, method) != 0 || !fits(r->url, a->url))) {
        a = a->next;
    }
    if (a == NULL && fate.fault == 0) {
        kit_fail("%s %s was requested, which has no fake: see chassis_test_http", method, r->url);
    }
    r->unsent = fate.fault != 0;
    if (travel(r, fate.delay_ns + exchanges_latency_ns()) != 0) {
        return;
    }
    if (a == NULL || fate.fault != 0) {
        chassis_error_set(&r->error, fate.fault, "a fault of the test");
    } else if (fate.loses_answer) {
        chassis_error_set(&r->error, CHASSIS_UNAVAILABLE, "the test has lost the answer");
    } else if (r->answer_bytes_max != 0 && strlen(a->body) > r->answer_bytes_max) {
        chassis_error_set(&r->error, CHASSIS_TOO_LARGE, "the answer is too large");
    } else {
        r->status = a->status;
        chassis_buf_append_str(&r->answer, r->answer_bytes_max != 0 ? a->body : "");
    }
}
