#include "fuse/haproxy/report.h"

#include "base/hex.h"
#include "base/json_text.h"
#include "base/utf8.h"
#include "base/view.h"
#include "fuse/haproxy/deadline.h"
#include "fuse/haproxy/early_answer.h"
#include "fuse/haproxy/no_answer.h"

/* The words of a line. After the details, if there are any, come the outcome of authorization and
 * "<flags>,<bytes received>,<txn.length>,<txn.late>,<txn.unanswered>,<txn.missing>,<txn.added>,
 * <name of the socket>,<retries>,<txn.unframed>". */
enum word {
    MARK,
    LISTENER,
    NODE, /* of lookup.h; workers of earlier releases write the route */
    STATUS,
    DURATION,
    END, /* the first of the details */
    WAIT,
    BYTES,
    RETRIES,
    ENDED,
    CLIENT,
    SERVER,
    SECOND_PASS, /* "<server>,<retries>,<answered>,<status>;<outcome of authorization>" */
    METHOD,
    HOST,
    PATH,
    TRACEPARENT,
    N_WORDS
};

/* Scripts write to the global log. */
void fuse_report_global(struct chassis_buf *out)
{
    chassis_buf_printf(out,
                       ".if defined(FUSE_REPORTS)\n    log fd@3 len %d format raw local0\n.endif\n",
                       FUSE_REPORT_MAX);
}

static void write_format(unsigned number, bool details, const char *duration, const char *bytes,
                         struct chassis_buf *out)
{
    chassis_buf_printf(out, "'request%%{+M}o %u %%[var(txn.n)] %%ST %s", number, duration);
    if (details) {
        chassis_buf_printf(
            out,
            " %%[date(0,ms)] %%Tr %s %%rc %%ts %%[var(txn.a)] %%s %%[var(txn.i)]"
            " %%[var(txn.m)] %%[var(txn.j),hex] %%[var(txn.u),hex] %%[var(txn.r),hex]",
            bytes);
    }
    chassis_buf_append_str(out, " %[var(txn.q)] %ts,%U,%[var(txn.length)],%[var(txn.late)],"
                                "%[var(txn.unanswered)],%[var(txn.missing)],"
                                "%[var(txn.added)],%[so_name],%rc,%[var(txn.unframed)]'");
}

/* txn.unframed = the client speaks HTTP/1.0, and only the close marks the end of its answer. HAProxy
 * cannot reset such a connection after an error: "option nolinger" applies to every close. */
static const char unframed_rules[] =
    "    http-request set-var(txn.http10) int(1) if HTTP_1.0 !METH_HEAD\n"
    "    http-response set-var(txn.unframed) int(1) if { var(txn.http10) -m found }"
    " { status 200 } !{ res.fhdr(content-length) -m found }\n";

/* txn.report is made before the request has ended, when HAProxy has no duration or size yet. */
void fuse_report_frontend(unsigned number, bool details, struct chassis_buf *out)
{
    chassis_buf_append_str(out, ".if defined(FUSE_REPORTS)\n"
                                "    log global\n"
                                "    option dontlognull\n"
                                "    log-format ");
    write_format(number, details, "%Ta", "%B", out);
    chassis_buf_append_str(out, "\n    http-after-response set-var-fmt(txn.report) ");
    write_format(number, details, "%[date(0,ms),sub(txn.began)]", "-", out);
    chassis_buf_append_str(out, " if " FUSE_IS_UNANSWERED " !" FUSE_SECOND_PASS "\n"
                                "    http-request set-var(txn.began) date(0,ms)\n"
                                "    http-request set-log-level silent if " FUSE_SECOND_PASS "\n");
    chassis_buf_printf(out, "%s.endif\n", unframed_rules);
    if (details) { /* the query string stays out: it may hold a secret */
        chassis_buf_append_str(
            out, "    http-request set-var(txn.m) method,concat(),bytes(0,32)\n"
                 "    http-request set-var(txn.j) req.fhdr(host),bytes(0,260)\n"
                 "    http-request set-var(txn.u) path,bytes(0,1024)\n"
                 "    http-request set-var(txn.r) req.fhdr(traceparent),bytes(0,55)\n");
    }
}

/* txn.z = the target has answered. */
void fuse_report_second_pass(struct chassis_buf *out)
{
    chassis_buf_append_str(out, "    http-response set-var(txn.z) int(1)\n"
                                "    http-after-response set-header " FUSE_INSTANCE_HEADER
                                " %s,%rc,%[var(txn.z)],%[status];%[var(txn.q)] if " FUSE_SECOND_PASS
                                "\n");
}

/* txn.missing = how many bytes of the body have not come yet; unset if that is unknown. */
void fuse_report_retries(struct chassis_buf *out)
{
    chassis_buf_append_str(
        out, "    http-request set-var(txn.missing) int(0) if " FUSE_IS_SAFE_METHOD
             " !{ req.fhdr(transfer-encoding) -m found }\n"
             "    http-request set-var(txn.come) req.body_len\n"
             "    http-request set-var(txn.missing) req.hdr(content-length),sub(txn.come)\n");
}

static int64_t number_of(struct chassis_view word)
{
    size_t sign = word.len != 0 && word.data[0] == '+'; /* after a change of server */
    uint64_t n;
    return chassis_view_decimal(chassis_view(word.data + sign, word.len - sign), INT64_MAX / 2, &n)
               ? (int64_t)n
               : -1;
}

static struct chassis_view up_to(struct chassis_view text, char end)
{
    const uint8_t *at = text.len != 0 ? memchr(text.data, end, text.len) : NULL;
    return chassis_view(text.data, at != NULL ? (size_t)(at - text.data) : text.len);
}

static struct chassis_view after(struct chassis_view text, size_t len)
{
    return len < text.len ? chassis_view(text.data + len + 1, text.len - len - 1)
                          : chassis_view("", 0);
}

/* Returns the text before the next comma, and moves past that. */
static struct chassis_view next_field(struct chassis_view *rest)
{
    struct chassis_view field = up_to(*rest, ',');
    *rest = after(*rest, field.len);
    return field;
}

/* HAProxy would take longer to cut the route out than to write the whole node. */
static struct chassis_view route_of(struct chassis_view node)
{
    size_t backend = up_to(node, '/').len;
    return backend < node.len ? up_to(after(node, backend), '/') : node;
}

/* To the first pass, an error page of the second one is an ordinary answer. */
static void parse_second_pass(struct chassis_view word, struct fuse_report *r)
{
    static const char *const flags[] = {"IH", "--", "SH", "SC", "sH"}; /* of 500 to 504 */
    word = up_to(word, ';');
    r->instance = next_field(&word);
    r->retries = number_of(next_field(&word));
    bool answered = number_of(next_field(&word)) == 1;
    int64_t status = number_of(next_field(&word));
    if (!answered && status >= 500 && status <= 504 &&
        memchr(r->instance.data, ':', r->instance.len) != NULL &&
        chassis_view_eq(r->ended, chassis_view_str("--"))) {
        r->ended = chassis_view_str(flags[status - 500]);
    }
}

static void parse_details(const struct chassis_view *words, struct fuse_report *r)
{
    r->end_ms = number_of(words[END]);
    r->wait_ms = number_of(words[WAIT]);
    r->bytes = number_of(words[BYTES]);
    r->retries = number_of(words[RETRIES]);
    bool by_script = chassis_view_is(words[ENDED], "LH"); /* in a worker of release 0.3.0 */
    r->ended = by_script ? chassis_view_str(r->status == 504 ? "sH" : "SH") : words[ENDED];
    r->client = words[CLIENT];
    r->method = words[METHOD];
    r->instance = words[SERVER];
    if (words[SECOND_PASS].len != 0) {
        parse_second_pass(words[SECOND_PASS], r);
    }
    struct chassis_view server = up_to(r->instance, '-'); /* see place_of in backend.c */
    r->instance = up_to(server, ':').len < server.len ? server : chassis_view("", 0);
    r->host = words[HOST];
    r->path = words[PATH];
    r->traceparent = words[TRACEPARENT];
}

static bool is_one_of(uint8_t flag, const char *flags)
{
    return memchr(flags, flag, strlen(flags)) != NULL;
}

/* Takes the script's invalid answer (no_answer.h) out of the report. Returns the true flags. */
static struct chassis_view remove_added(int64_t added, struct chassis_view flags,
                                        struct fuse_report *r)
{
    r->status -= r->status > 1000 ? 1000 : 0;
    r->bytes -= r->bytes >= added ? added : 0;
    r->may_seem_whole = added == 0 && !is_one_of(flags.data[0], "Cc");
    if (flags.data[0] == 'L') { /* the script has ended a request that had no error */
        r->ended = flags = chassis_view_str("--");
    }
    return flags;
}

/* The last word. False if another line reports the request: the script's (no_answer.h), or the new
 * worker's, once the old one has connected to it (handover.h). */
static bool parse_ending(struct chassis_view word, struct fuse_report *r)
{
    struct chassis_view flags = next_field(&word);
    int64_t received = number_of(next_field(&word)), length = number_of(next_field(&word));
    bool late = number_of(next_field(&word)) == 1;
    int64_t unanswered = number_of(next_field(&word));
    bool whole = number_of(next_field(&word)) == 0;
    int64_t added = number_of(next_field(&word));
    bool second_pass = chassis_view_is(next_field(&word), "second");
    int64_t retries = number_of(next_field(&word));
    r->unframed = number_of(next_field(&word)) == 1;
    if (flags.len != 2) {
        return true;
    }
    flags = added >= 0 ? remove_added(added, flags, r) : flags;
    /* While a retry waits for an interim answer to leave, HAProxy passes the target's close on to the
     * client, and then blames that: in whichever step the retry is by then. A client that leaves during a
     * retry looks the same, but its target has failed too. */
    if (whole && retries != 0 && flags.data[0] == 'C' &&
        (is_one_of(flags.data[1], "QC") || (flags.data[1] == 'H' && r->status == 400))) {
        r->status = 502;
        r->bytes = -1;
        r->ended = flags = chassis_view_str("SH");
    }
    bool in_service = unanswered == 1 && flags.data[0] == 'L'; /* of early_answer.h */
    bool by_client = in_service || is_one_of(flags.data[0], "Cc"), normal = flags.data[0] == '-';
    if (unanswered == 1 && by_client) {
        r->status = -1;
        r->ended = in_service ? chassis_view_str("CD") : flags;
    } else if (unanswered == 1 && is_one_of(flags.data[1], "-D")) { /* no headers have come */
        r->ended = chassis_view_str(flags.data[0] == 's' ? "sH" : "SH");
    }
    r->client_left = by_client && (r->status < 0 || is_one_of(flags.data[1], "RQCH"));
    r->unconnected = flags.data[1] == 'C';
    r->failed_inside = chassis_view_is(flags, "IH") || chassis_view_is(r->ended, "IH");
    /* The script's line has no count of bytes yet. */
    bool unfinished = unanswered == 1 ? length > FUSE_AWAITED_BYTES : received < length && !normal;
    r->may_be_lost = unfinished && r->status >= 200 && !by_client;
    return unanswered != 2 && !(second_pass && added == 0) &&
           (!late || is_one_of(flags.data[1], "RQC"));
}

bool fuse_report_parse(struct chassis_view line, struct fuse_report *ret_report)
{
    enum { LAST_WORDS = 2 }; /* the workers of earlier releases write fewer */
    struct chassis_view words[N_WORDS + LAST_WORDS + 1];
    unsigned n = 0;
    for (; line.len != 0 && n <= N_WORDS + LAST_WORDS; n++) {
        words[n] = up_to(line, ' ');
        line = after(line, words[n].len);
        words[n].len = chassis_view_eq(words[n], chassis_view_str("-")) ? 0 : words[n].len;
    }
    unsigned auth = n < N_WORDS ? END : N_WORDS;
    if (n < auth || n > auth + LAST_WORDS || !chassis_view_is(words[MARK], "request")) {
        return false;
    }
    struct fuse_report report = {.listener = number_of(words[LISTENER]),
                                 .route = route_of(words[NODE]),
                                 .auth = n > auth ? words[auth] : chassis_view("", 0),
                                 .status = number_of(words[STATUS]),
                                 .duration_ms = number_of(words[DURATION]),
                                 .has_details = auth == N_WORDS};
    if (report.has_details) {
        parse_details(words, &report);
    }
    report.is_duplicate = n > auth + 1 && !parse_ending(words[auth + 1], &report);
    if (report.is_duplicate && !report.may_seem_whole) {
        return false;
    }
    *ret_report = report;
    return true;
}

/* ---- the access log ---- */

/* Bytes that are no UTF-8 become U+FFFD. */
static void print_text(const char *key, struct chassis_view text, struct chassis_buf *out)
{
    struct chassis_buf valid = {0};
    for (size_t at = 0; at < text.len;) {
        size_t len = chassis_utf8_len(text.data + at, text.len - at);
        chassis_buf_append(&valid, len != 0 ? (const char *)text.data + at : "\xef\xbf\xbd",
                           len != 0 ? len : 3);
        at += len != 0 ? len : 1;
    }
    chassis_buf_printf(out, ",\"%s\":", key);
    if (text.len != 0) {
        text_print_string(chassis_buf_view(&valid), out);
    } else {
        chassis_buf_append_str(out, "null");
    }
    chassis_buf_fini(&valid);
}

static void print_number(const char *key, int64_t n, struct chassis_buf *out)
{
    if (n >= 0) {
        chassis_buf_printf(out, ",\"%s\":%lld", key, (long long)n);
    } else {
        chassis_buf_printf(out, ",\"%s\":null", key);
    }
}

static struct chassis_view decode(struct chassis_view hex, uint8_t room[FUSE_REPORT_MAX / 2])
{
    size_t n = 0;
    for (; n < hex.len / 2 && n < FUSE_REPORT_MAX / 2; n++) {
        unsigned high = (unsigned)hex_value((char)hex.data[2 * n], HEX_ANY_CASE);
        unsigned low = (unsigned)hex_value((char)hex.data[2 * n + 1], HEX_ANY_CASE);
        room[n] = (uint8_t)(high << 4 | (low & 15));
    }
    return chassis_view(room, n);
}

/* "00-<trace id>-<span id>-01" */
static struct chassis_view trace_id_of(struct chassis_view traceparent)
{
    enum { LEN = 32 };
    struct chassis_view id = up_to(after(traceparent, 2), '-');
    for (size_t i = 0; i < id.len; i++) {
        id.len = hex_value((char)id.data[i], HEX_ANY_CASE) >= 0 ? id.len : 0;
    }
    return id.len == LEN ? id : chassis_view("", 0);
}

static void print_instance(struct chassis_view name, struct chassis_buf *out)
{
    const uint8_t *colon = name.len != 0 ? memrchr(name.data, ':', name.len) : NULL;
    size_t len = colon != NULL ? (size_t)(colon - name.data) : 0;
    struct chassis_buf address = {0};
    if (up_to(name, ':').len < len) {
        chassis_buf_printf(&address, "[%.*s]%.*s", (int)len, (const char *)name.data,
                           (int)(name.len - len), (const char *)colon);
        name = chassis_buf_view(&address);
    }
    print_text("instance", name, out);
    chassis_buf_fini(&address);
}

void fuse_report_print(const struct fuse_report *r, const char *listener, struct chassis_buf *out)
{
    uint8_t room[FUSE_REPORT_MAX / 2];
    int64_t began_ms = r->end_ms > r->duration_ms ? r->end_ms - r->duration_ms : 0;
    chassis_buf_append_str(out, "{\"time\":");
    if (!text_print_timestamp(began_ms / 1000, began_ms % 1000 * 1000000, out)) {
        chassis_buf_append_str(out, "null");
    }
    print_text("listener", chassis_view_str(listener), out);
    print_text("client", r->client, out);
    print_text("method", r->method, out);
    print_text("host", decode(r->host, room), out);
    print_text("path", decode(r->path, room), out);
    print_text("route", r->route, out);
    print_instance(r->instance, out);
    print_number("status", r->status, out);
    print_number("bytes", r->bytes, out);
    print_number("duration_ms", r->duration_ms, out);
    print_number("wait_ms", r->wait_ms, out);
    print_number("retries", r->retries, out);
    print_text("flags", r->ended, out);
    if (r->auth.len != 0) {
        print_text("auth", r->auth, out);
    }
    print_text("trace_id", trace_id_of(decode(r->traceparent, room)), out);
    chassis_buf_append_str(out, "}\n");
}
