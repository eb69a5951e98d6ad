#include "fuse/haproxy/filters.h"

#include <ctype.h>
#include <stdio.h>

#include "base/hash.h"
#include "fuse/haproxy/auth.h"
#include "fuse/haproxy/claims.h"
#include "fuse/haproxy/early_answer.h"
#include "fuse/haproxy/guards.h"
#include "fuse/haproxy/no_answer.h"
#include "fuse/haproxy/text.h"

enum { RATE_KEYS_MAX = 100000 }; /* of a route; the oldest are dropped */
enum { COPIED_BYTES = 8192 };    /* of the headers from an authorization server */

/* Any bytes as one word. */
static void write_bytes(const char *text, struct chassis_buf *out)
{
    for (const uint8_t *p = (const uint8_t *)text; *p != '\0'; p++) {
        if (*p < 0x80 && isalnum(*p)) {
            chassis_buf_append_byte(out, *p);
        } else {
            chassis_buf_printf(out, "\\x%02x", *p);
        }
    }
}

/* ---- headers ---- */

static void write_header(const char *rule, const char *action, const struct fuse_header *header,
                         const char *condition, struct chassis_buf *out)
{
    /* A value that is "if" or "unless" is still taken as the value. */
    chassis_buf_printf(out, "    %s %s %s '", rule, action, header->name);
    fuse_text_format(out, header->value);
    chassis_buf_printf(out, "'%s\n", condition);
}

static void write_changes(const char *rule, const struct fuse_header_changes *changes,
                          struct chassis_buf *out)
{
    for (unsigned i = 0; i < changes->n_remove; i++) {
        chassis_buf_printf(out, "    %s del-header %s\n", rule, changes->remove[i]);
    }
    for (unsigned i = 0; i < changes->n_set; i++) {
        write_header(rule, "set-header", &changes->set[i], "", out);
    }
    for (unsigned i = 0; i < changes->n_add; i++) {
        write_header(rule, "add-header", &changes->add[i], "", out);
    }
}

static void write_headers(const struct fuse_headers *headers, struct chassis_buf *out)
{
    write_changes("http-request", &headers->request, out);
    write_changes("http-after-response", &headers->response, out);
}

static bool sets(const struct fuse_header_changes *changes, const char *header)
{
    bool found = false;
    for (unsigned i = 0; i < changes->n_set; i++) {
        found = found || strcmp(changes->set[i].name, header) == 0;
    }
    return found;
}

bool fuse_filters_set(const struct fuse_route *route, const struct fuse_headers *of_target,
                      const char *header)
{
    return sets(&route->filters->headers.request, header) ||
           (of_target != NULL && sets(&of_target->request, header));
}

static size_t bytes_added(const struct fuse_header_changes *changes)
{
    enum { BLOCK_BYTES = 8 }; /* HAProxy's own, for each header */
    size_t bytes = 0;
    for (unsigned i = 0; i < changes->n_set + changes->n_add; i++) {
        const struct fuse_header *header =
            i < changes->n_set ? &changes->set[i] : &changes->add[i - changes->n_set];
        bytes += BLOCK_BYTES + strlen(header->name) + strlen(header->value);
    }
    return bytes;
}

uint32_t fuse_filters_room(const struct fuse_route *route, const struct fuse_headers *of_target)
{
    enum { SPARE_BYTES = 256, KIB = 1024 }; /* forwarding headers leave that much of the reserve */
    const struct fuse_filters *f = route->filters;
    size_t request = bytes_added(&f->headers.request) + strlen(route->prefix_rewrite) +
                     strlen(f->rewrite_path.text) + 2 * strlen(f->rewrite_host);
    size_t response = bytes_added(&f->headers.response) + strlen(f->cors.expose_headers) +
                      strlen(f->sticky.cookie);
    if (of_target != NULL) {
        request += bytes_added(&of_target->request);
        response += bytes_added(&of_target->response);
    }
    request += f->auth != NULL && f->auth->n_response_headers != 0 ? COPIED_BYTES : 0;
    response += f->auth != NULL && f->auth->forwards_cookies ? FUSE_AUTH_COOKIE_BYTES : 0;
    size_t most = request > response ? request : response;
    return most <= SPARE_BYTES ? 0 : (uint32_t)((most + KIB - 1) / KIB * KIB);
}

/* ---- CORS ---- */

/* txn.o = the origin, if it is allowed. txn.f = the method that a preflight request asks for. */
#define ALLOWED   " if { var(txn.o) -m found }"
#define PREFLIGHT " { var(txn.f) -m found }"

static void write_origin(const char *origin, struct chassis_buf *out)
{
    chassis_buf_append_str(out, "    acl origin req.fhdr(origin,-1) -m ");
    if (strcmp(origin, "*") == 0) {
        chassis_buf_append_str(out, "found\n");
        return;
    }
    chassis_buf_append_str(out, "reg '^");
    for (char one[2] = ""; *origin != '\0'; origin++) {
        one[0] = *origin;
        if (*origin == '*') {
            chassis_buf_append_str(out, FUSE_ORIGIN_WILDCARD);
        } else {
            fuse_text_literal(out, one);
        }
    }
    chassis_buf_append_str(out, "$'\n");
}

static void write_cors_header(const char *name, const char *value, const char *condition,
                              struct chassis_buf *out)
{
    if (*value != '\0') {
        write_header("http-after-response", "set-header", &(struct fuse_header){name, value},
                     condition, out);
    }
}

/* With credentials browsers take "*" as a name, so what they ask for is repeated instead. */
static void write_allowed(const char *name, const char *value, const char *variable,
                          struct chassis_buf *out)
{
    if (strcmp(value, "*") != 0) {
        write_cors_header(name, value, ALLOWED PREFLIGHT, out);
        return;
    }
    chassis_buf_printf(out,
                       "    http-after-response set-header %s %%[var(%s)]" ALLOWED PREFLIGHT
                       " { var(%s) -m found }\n",
                       name, variable, variable);
}

static void write_cors(const struct fuse_cors *cors, struct chassis_buf *out)
{
    for (unsigned i = 0; i < cors->n_origins; i++) {
        write_origin(cors->origins[i], out);
    }
    chassis_buf_append_str(
        out, "    http-request set-var(txn.o) req.fhdr(origin,-1) if origin\n"
             "    http-request set-var(txn.f) req.fhdr(access-control-request-method,-1)"
             " if METH_OPTIONS { req.fhdr(origin) -m found }\n"
             "    http-request set-var(txn.e) req.fhdr(access-control-request-headers,-1)"
             " if" PREFLIGHT "\n"
             "    http-request return status 200 if" PREFLIGHT "\n"
             "    http-after-response del-header access-control-allow- -m beg\n"
             "    http-after-response add-header vary Origin\n"
             "    http-after-response set-header access-control-allow-origin %[var(txn.o)]" ALLOWED
             "\n");
    write_cors_header("access-control-allow-credentials", cors->credentials ? "true" : "", ALLOWED,
                      out);
    write_cors_header("access-control-expose-headers", cors->expose_headers, ALLOWED, out);
    write_allowed("access-control-allow-methods", cors->methods, "txn.f", out);
    write_allowed("access-control-allow-headers", cors->headers, "txn.e", out);
    chassis_buf_printf(
        out,
        "    http-after-response set-header access-control-max-age %llu" ALLOWED PREFLIGHT "\n",
        (unsigned long long)cors->max_age_s);
}

/* ---- rate limits ---- */

static void write_table_name(const struct fuse_route *route, struct chassis_buf *out)
{
    chassis_buf_printf(out, "r-%016llx-%llu",
                       (unsigned long long)chassis_fnv1a(route->name, strlen(route->name)),
                       (unsigned long long)route->filters->rate_limit.per_ms);
}

void fuse_filters_write_table(const struct fuse_route *route, struct chassis_buf *out)
{
    unsigned long long ms = route->filters->rate_limit.per_ms;
    chassis_buf_append_str(out, "backend ");
    write_table_name(route, out);
    chassis_buf_printf(out,
                       "\n    stick-table type binary len 20 size %d expire %llums"
                       " store gpc0_rate(%llums) peers " FUSE_PEERS "\n\n",
                       RATE_KEYS_MAX, 2 * ms, ms);
}

/* Only requests that pass are counted, so a client that goes on still gets its share. HAProxy lets a
 * count of 1 stand for two whole periods, so with that limit a request counts twice. */
static void write_rate_limit(const struct fuse_route *route, struct chassis_buf *out)
{
    const struct fuse_rate_limit *limit = &route->filters->rate_limit;
    unsigned weight = limit->requests == 1 ? 2 : 1;
    chassis_buf_append_str(out, "    http-request set-var(txn.l) str(-)\n");
    if (limit->key == FUSE_RATE_BY_ADDRESS) {
        fuse_claims_write_client("txn.l", out);
    } else if (limit->key == FUSE_RATE_BY_HEADER) {
        chassis_buf_printf(out, "    http-request set-var(txn.l) req.fhdr(%s,1)\n", limit->header);
    }
    chassis_buf_append_str(out, "    http-request track-sc0 var(txn.l),sha1 table ");
    write_table_name(route, out);
    chassis_buf_append_byte(out, '\n');
    char answer[128], exceeded[48];
    snprintf(
        answer, sizeof answer,
        "status 429 content-type text/plain string \"too many requests\\n\" hdr retry-after %llu",
        (unsigned long long)fuse_retry_after_s(limit));
    snprintf(exceeded, sizeof exceeded, " { sc0_gpc0_rate ge %u }", weight * limit->requests);
    fuse_early_answer_return(answer, exceeded, out);
    for (unsigned i = 0; i < weight; i++) {
        chassis_buf_append_str(out, "    http-request sc-inc-gpc0(0)\n");
    }
}

/* ---- paths, and answers of the proxy ---- */

/* The path with its query string, between the single quotes of a log-format string. */
static void write_path(const struct fuse_path_change *change, struct chassis_buf *out)
{
    fuse_text_format(out, change->text);
    switch (change->kind) {
    case FUSE_PATH_STAYS:
        chassis_buf_append_str(out, "%[pathq]");
        break;
    case FUSE_PATH_REPLACED:
        chassis_buf_append_str(out, "%[pathq,regsub(^[^?]*,)]");
        break;
    case FUSE_PREFIX_REPLACED:
        chassis_buf_printf(out,
                           change->text[0] != '\0' ? "%%[pathq,bytes(%zu)]"
                                                   : "/%%[pathq,bytes(%zu),regsub(^/,)]",
                           change->matched);
        break;
    }
}

static void write_location(const struct fuse_redirect *redirect, const char *scheme, int port,
                           const char *condition, struct chassis_buf *out)
{
    struct chassis_buf location = {0};
    chassis_buf_printf(&location, "'%s://%s", scheme,
                       redirect->host[0] != '\0' ? redirect->host
                       : port == FUSE_PORT_OF_REQUEST
                           ? "%[req.fhdr(host)]"
                           : "%[req.fhdr(host),host_only,regsub(\\.$,)]");
    if (port > 0) {
        chassis_buf_printf(&location, ":%d", port);
    }
    write_path(&redirect->path, &location);
    chassis_buf_append_byte(&location, '\'');
    fuse_early_answer_redirect(redirect->status, (const char *)location.data, condition, out);
    chassis_buf_fini(&location);
}

void fuse_filters_write_redirect(const struct fuse_redirect *redirect,
                                 const struct fuse_entrance *entrance, struct chassis_buf *out)
{
    int port = fuse_redirect_port(redirect, entrance);
    if (redirect->scheme[0] != '\0') {
        write_location(redirect, redirect->scheme, port, "", out);
        return;
    }
    write_location(redirect, "https", port, " " FUSE_IS_HTTPS, out);
    write_location(redirect, "http", port, "", out);
}

static void write_respond(const struct fuse_respond *respond, struct chassis_buf *out)
{
    struct chassis_buf answer = {0};
    chassis_buf_printf(&answer, "status %u", respond->status);
    if (respond->body[0] != '\0') {
        chassis_buf_append_str(&answer, " content-type ");
        fuse_text_word(&answer, respond->content_type);
        chassis_buf_append_str(&answer, " string ");
        write_bytes(respond->body, &answer);
    }
    fuse_early_answer_return((const char *)answer.data, "", out);
    chassis_buf_fini(&answer);
}

/* ---- the whole ---- */

/* The cookie is a hash of the server's address, and so the same in every HAProxy. */
static void write_sticky(const struct fuse_route *route, bool tls, struct chassis_buf *out)
{
    const struct fuse_sticky *sticky = &route->filters->sticky;
    chassis_buf_printf(out,
                       "    dynamic-cookie-key draft\n"
                       "    cookie %s insert indirect nocache dynamic httponly%s attr SameSite=Lax",
                       sticky->cookie, tls ? " secure" : "");
    if (sticky->max_age_s != 0) {
        chassis_buf_printf(out, " attr Max-Age=%llu", (unsigned long long)sticky->max_age_s);
    }
    chassis_buf_append_byte(out, '\n');
}

static void write_compressed_types(const char *start, struct chassis_buf *out)
{
    chassis_buf_append_str(out, start);
    for (unsigned i = 0; i < FUSE_COMPRESSED_TYPES; i++) {
        chassis_buf_printf(out, " %s", fuse_compressed_types[i]);
    }
    chassis_buf_append_byte(out, '\n');
}

/* HAProxy adds Vary only to what it compresses. A cache needs it on the other answers for the same
 * resource too: a range, a 304, and one to a client that takes no gzip (RFC 9110, 12.5.5). */
static void write_compression(struct chassis_buf *out)
{
    write_compressed_types("    compression algo gzip\n    compression type", out);
    write_compressed_types("    acl varies res.fhdr(content-type) -i -m beg", out);
    chassis_buf_append_str(out, "    acl varies status 304\n"
                                "    http-after-response add-header vary Accept-Encoding if varies"
                                " !{ res.comp } !{ res.hdr(vary) -i -m str accept-encoding * }\n");
}

void fuse_filters_write(const struct fuse_route *route, const struct fuse_headers *of_target,
                        const struct fuse_entrance *entrance, const char *auth,
                        struct chassis_buf *out)
{
    const struct fuse_filters *f = route->filters;
    fuse_guards_write_allowed(f, out);
    if (f->cors.n_origins != 0) {
        write_cors(&f->cors, out);
    }
    if (f->rate_limit.requests != 0) {
        write_rate_limit(route, out);
    }
    fuse_guards_write_body_limit(f, out);
    chassis_buf_append_str(out, auth);
    if (f->redirect.status != 0) {
        fuse_filters_write_redirect(&f->redirect, entrance, out);
    }
    if (f->respond.status != 0) {
        write_respond(&f->respond, out);
    }
    if (f->rewrite_path.kind != FUSE_PATH_STAYS) {
        chassis_buf_append_str(out, "    http-request set-pathq '");
        write_path(&f->rewrite_path, out);
        chassis_buf_append_str(out, "'\n");
    }
    if (f->rewrite_host[0] != '\0') {
        write_header("http-request", "set-header", &(struct fuse_header){"host", f->rewrite_host},
                     "", out);
    }
    if (of_target != NULL) {
        write_headers(of_target, out);
    }
    write_headers(&f->headers, out);
    if (f->sticky.cookie[0] != '\0') {
        write_sticky(route, entrance->tls, out);
    }
    if (f->compress) {
        write_compression(out);
    }
}

/* txn.b = the answer comes from the second pass, which has changed it. */
void fuse_filters_write_first_pass(const struct fuse_route *route,
                                   const struct fuse_headers *of_target, struct chassis_buf *out)
{
    const struct fuse_filters *f = route->filters;
    fuse_guards_write_counting(f, out);
    if (f->cors.n_origins == 0 && !fuse_changes_any(&f->headers.response) &&
        (of_target == NULL || !fuse_changes_any(&of_target->response))) {
        return;
    }
    chassis_buf_append_str(out, "    http-response set-var(txn.b) int(1)\n" FUSE_RULE_ANSWERED
                                "    http-after-response allow if { var(txn.b) -m found }\n");
    if (f->cors.n_origins != 0) { /* this pass answers preflight requests */
        fuse_guards_write_allowed(f, out);
        write_cors(&f->cors, out);
    }
    if (of_target != NULL) {
        write_changes("http-after-response", &of_target->response, out);
    }
    write_changes("http-after-response", &f->headers.response, out);
}
