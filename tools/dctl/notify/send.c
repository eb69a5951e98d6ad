/* The message, and its delivery: see notify.h. */
#include <ctype.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/view.h"
#include "fetch/fetch.h"
#include "member/member.h"
#include "notify.h"
#include "status/status.h"

enum { DELIVERY_MS = 20000, LINE_MAX_BYTES = 400 };
/* Discord refuses more than 2,000 characters. Other chat programs split a long message, and the rest
 * would be outside the code block. The closing lines come on top of this. */
enum { TEXT_BYTES_MAX = 1950 };
enum { ANSWER_BYTES_MAX = 16 << 20, SECRET_BYTES_MIN = 4 };

enum markup { PLAIN, CHAT };

struct text {
    struct chassis_buf buf;
    enum markup markup;
    bool full;
};

/* Slack reads <…> as a link or a mention even in a code block, and a backtick could end that. */
static void append_byte(struct text *t, uint8_t byte)
{
    static const char special[] = "&<>`";
    static const char *const escaped[] = {"&amp;", "&lt;", "&gt;", "'"};
    const char *at = t->markup == CHAT ? memchr(special, byte, strlen(special)) : NULL;
    if (at != NULL) {
        chassis_buf_append_str(&t->buf, escaped[at - special]);
    } else {
        chassis_buf_append_byte(&t->buf, byte);
    }
}

static void add_line(struct text *t, const char *label, const char *line)
{
    struct chassis_buf plain = {0};
    if (line[0] == '\0' || t->full) {
        return;
    }
    size_t start = t->buf.len, end = start + LINE_MAX_BYTES;
    chassis_buf_printf(&t->buf, "%-9s", label);
    dctl_write_plain(chassis_view_str(line), false, &plain);
    for (size_t i = 0; i < plain.len && (t->buf.len < end || (plain.data[i] & 0xc0) == 0x80); i++) {
        append_byte(t, plain.data[i]);
    }
    chassis_buf_append_byte(&t->buf, '\n');
    chassis_buf_fini(&plain);
    if (t->buf.len > TEXT_BYTES_MAX) {
        t->buf.len = start;
        chassis_buf_append_str(&t->buf, "… dctl status shows more.\n");
        t->full = true;
    }
}

static void add_findings(struct text *t, const struct notify_plan *plan, bool errors)
{
    for (size_t i = 0; i < plan->n_begun; i++) {
        const struct survey_finding *f = plan->begun[i];
        if (f->error != errors) {
            continue;
        }
        add_line(t, errors ? "error" : "warning", f->text);
        add_line(t, "", f->reason);
        add_line(t, "", f->advice);
        add_line(t, "         See: ", f->command);
        for (size_t k = 0; k < MIN(f->n_effects, SURVEY_EFFECTS_MAX); k++) {
            add_line(t, "         Effect: ", f->effects[k]);
        }
    }
}

static const char *text_of(struct dctl *d, const char *machine, const struct notify_plan *plan,
                           enum markup markup)
{
    const char *fence = markup == CHAT ? "```\n" : "";
    struct text t = {.markup = markup};
    chassis_buf_printf(&t.buf, "Draft, from %s:\n%s", machine, fence);
    add_findings(&t, plan, true);
    add_findings(&t, plan, false);
    for (size_t i = 0; i < plan->n_ended; i++) {
        add_line(&t, "ended", plan->ended[i]->text);
    }
    if (plan->n_begun + plan->n_ended == 0) {
        add_line(&t, "test", "Notifications arrive here.");
    }
    chassis_buf_append_str(&t.buf, fence);
    return (const char *)chassis_arena_take(&d->arena, &t.buf).data;
}

static const char *body_of(struct dctl *d, const char *machine, const struct notify_plan *plan)
{
    struct chassis_arena *a = &d->arena;
    struct dctl_node *map = dctl_map(a);
    dctl_add_text(a, map, "text", text_of(d, machine, plan, CHAT));
    dctl_add_text(a, map, "machine", machine);
    struct dctl_node *list = dctl_add(map, "begun", dctl_list(a));
    for (size_t i = 0; i < plan->n_begun; i++) {
        dctl_add_finding(a, list, plan->begun[i]);
    }
    list = dctl_add(map, "ended", dctl_list(a));
    for (size_t i = 0; i < plan->n_ended; i++) {
        struct dctl_node *item = dctl_add(list, NULL, dctl_map(a));
        dctl_add_text(a, item, "id", plan->ended[i]->id);
        dctl_add_text(a, item, "text", plan->ended[i]->text);
    }
    return dctl_json_text(a, map);
}

/* The client's own error may have the URL's path, which is the secret of most webhooks. */
static int request(const char *what, struct chassis_fetch_request *r, struct chassis_error *err)
{
    char host[CHASSIS_FETCH_HOST_MAX] = "";
    (void)chassis_fetch_host(r->url, host, NULL, NULL);
    r->timeout_ms = DELIVERY_MS;
    int rc = chassis_fetch_run(r, NULL);
    if (rc != 0) {
        bool safe = strchr(r->error.text, '/') == NULL;
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "the %s at %s does not answer: %s", what, host,
                                 safe ? r->error.text : chassis_status_text(rc));
    }
    if (r->status / 100 != 2) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "the %s at %s answers with status %u", what, host, r->status);
    }
    return 0;
}

/* Prints the start of a refusal. A server may repeat the URL, so the words of that are masked. */
static void print_refusal(struct dctl *d, struct chassis_fetch_request *r)
{
    struct chassis_buf plain = {0}, *answer = &r->answer;
    for (const char *word = r->url; *word != '\0';) {
        size_t len = 0;
        while (isalnum((unsigned char)word[len])) {
            len++;
        }
        size_t searched = MIN(answer->len, LINE_MAX_BYTES + len);
        for (void *at;
             len >= SECRET_BYTES_MIN && (at = memmem(answer->data, searched, word, len)) != NULL;) {
            memset(at, '*', len);
        }
        word += MAX(len, 1);
    }
    dctl_write_plain(chassis_view(answer->data, MIN(answer->len, LINE_MAX_BYTES)), false, &plain);
    dctl_printf(d->err, "dctl: the webhook says: %.*s\n", CHASSIS_VIEW_ARG(plain));
    chassis_buf_fini(&plain);
}

int notify_send(struct dctl *d, const notify_settings *settings, const char *machine,
                const struct notify_plan *plan, struct chassis_error *err)
{
    const char *body = body_of(d, machine, plan);
    if (settings->command[0] == '\0') {
        struct chassis_fetch_request r = {.method = "POST",
                                          .url = settings->webhook,
                                          .headers = "Content-Type: application/json\0",
                                          .body = chassis_view_str(body),
                                          .answer_bytes_max = ANSWER_BYTES_MAX};
        int rc = request("webhook", &r, err);
        if (rc != 0 && r.answer.len != 0) {
            print_refusal(d, &r);
        }
        chassis_fetch_request_fini(&r);
        return rc;
    }
    /* Its output may have secrets, so that goes to the journal and not into the finding. */
    struct host_run run = {.argv = (const char *[]){"/bin/sh", "-c", settings->command, NULL},
                           .input = body,
                           .shown = true,
                           .limit_ms = DELIVERY_MS};
    setenv("DRAFT_MESSAGE", text_of(d, machine, plan, PLAIN), 1);
    return host_run(d, &run, err) == 0 ? 0 : chassis_error_wrap(err, "run the command");
}

int notify_heartbeat(const notify_settings *settings, struct chassis_error *err)
{
    struct chassis_fetch_request r = {.url = settings->heartbeat};
    return r.url[0] != '\0' ? request("heartbeat", &r, err) : 0;
}
