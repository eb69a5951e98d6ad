/* A stream: its headers, its steps and its end. What is asked for is the business of its role. */
#include "base/array.h"
#include "base/view.h"
#include "http/http2/internal.h"
#include "http/protocols/varying.h"
#include "rpc/span.h"

enum { POOLED_MAX = 256, POOLED_BUFFER_MAX = 1024, POOLED_FIELDS_MAX = 32 };

/* ---- the object ---- */

struct http2_stream *http2_stream_new(struct http2_connection *c, int32_t id)
{
    struct http2 *h2 = c->h2;
    struct http2_stream *s;
    if (h2->n_pooled != 0) {
        s = chassis_list_entry(h2->pool.prev, struct http2_stream, link);
        chassis_list_remove(&s->link);
        h2->n_pooled--;
        size_t from = offsetof(struct http2_stream, h2);
        memset((char *)s + from, 0, sizeof *s - from);
    } else {
        s = chassis_base_zalloc(sizeof *s);
        pthread_mutex_init(&s->lock, NULL);
    }
    s->h2 = h2;
    s->connection = c;
    s->id = id;
    chassis_list_init(&s->due);
    chassis_list_append(&c->streams, &s->link);
    c->n_streams++;
    return s;
}

static void trim(struct http2_stream *s, size_t max)
{
    struct chassis_buf *all[] = {&s->text, &s->in, &s->head, &s->out, &s->tail, &s->answer};
    for (size_t i = 0; i < ARRAY_LEN(all); i++) {
        all[i]->len = 0;
        if (all[i]->cap > max) {
            chassis_buf_fini(all[i]);
        }
    }
}

static void destroy(struct http2_stream *s)
{
    trim(s, 0);
    pthread_mutex_destroy(&s->lock);
    free(s->fields);
    free(s);
}

static void stream_free(struct http2_stream *s)
{
    struct http2 *h2 = s->h2;
    struct http2_connection *c = s->connection;
    chassis_cancel(h2->home.executor, &s->upload_timer);
    if (s->last_reset.slot != 0) {
        chassis_cancel(h2->home.executor, &s->last_reset);
    }
    http2_input_release(s);
    chassis_list_remove(&s->due);
    chassis_list_remove(&s->link);
    if (--c->n_streams == 0) {
        c->used_ns = chassis_os_monotonic_ns();
    }
    if (c->state == HTTP2_CLOSED) {
        http2_schedule_flush(c);
    }
    if (h2->n_pooled == POOLED_MAX || s->fields_cap > POOLED_FIELDS_MAX) {
        destroy(s);
        return;
    }
    trim(s, POOLED_BUFFER_MAX);
    chassis_list_append(&h2->pool, &s->link);
    h2->n_pooled++;
}

void http2_pool_free(struct http2 *h2)
{
    chassis_list_foreach_safe (it, &h2->pool) {
        destroy(chassis_list_entry(it, struct http2_stream, link));
    }
    http2_session_memory_clear(&h2->session_memory);
}

/* ---- the request's headers ---- */

static enum http2_known known_as(struct chassis_view name)
{
#define NAME(text)                                                                                 \
    {                                                                                              \
        (const uint8_t *)(text), sizeof(text) - 1                                                  \
    }
    static const struct chassis_view names[HTTP2_OTHER] = {
        [HTTP2_METHOD] = NAME(":method"),
        [HTTP2_PATH] = NAME(":path"),
        [HTTP2_AUTHORITY] = NAME(":authority"),
        [HTTP2_SCHEME] = NAME(":scheme"),
        [HTTP2_CONTENT_TYPE] = NAME("content-type"),
        [HTTP2_TE] = NAME("te"),
        [HTTP2_TIMEOUT] = NAME("grpc-timeout"),
        [HTTP2_ENCODING] = NAME("grpc-encoding"),
        [HTTP2_ACCEPT_ENCODING] = NAME("grpc-accept-encoding"),
    };
#undef NAME
    for (enum http2_known i = 0; i < HTTP2_OTHER; i++) {
        if (names[i].len == name.len && memcmp(names[i].data, name.data, name.len) == 0) {
            return i;
        }
    }
    return HTTP2_OTHER;
}

static uint32_t add_text(struct chassis_buf *text, struct chassis_view view)
{
    size_t at = text->len;
    chassis_buf_append(text, view.data, view.len);
    text->len++; /* the NUL that follows */
    return (uint32_t)at;
}

struct http2_field *http2_stream_new_field(struct http2_stream *s)
{
    if (s->n_fields == s->fields_cap) {
        s->fields = array_grow(s->fields, &s->fields_cap, s->n_fields + 1, sizeof *s->fields);
    }
    return &s->fields[s->n_fields++];
}

void http2_stream_add_field(struct http2_stream *s, struct chassis_view name,
                            struct chassis_view value)
{
    struct http2_field *f = http2_stream_new_field(s);
    f->known = known_as(name);
    f->name_len = (uint32_t)name.len;
    f->value_len = (uint32_t)value.len;
    f->name_at = add_text(&s->text, name);
    f->value_at = add_text(&s->text, value);
    if (f->known != HTTP2_OTHER && s->known[f->known] == 0) {
        s->known[f->known] = f->value_at;
    }
}

/* ---- the answer's headers ---- */

static void add(struct http2_head *head, struct chassis_view name, struct chassis_view value,
                uint8_t flags)
{
    CHASSIS_ASSERT(head->n < HTTP2_ANSWER_FIELDS_MAX);
    head->fields[head->n++] =
        (nghttp2_nv){(uint8_t *)(uintptr_t)name.data, (uint8_t *)(uintptr_t)value.data, name.len,
                     value.len, flags};
}

void http2_head_add_constant(struct http2_head *head, struct chassis_view name,
                             struct chassis_view value)
{
    add(head, name, value, NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE);
}

/* nghttp2 copies the name in lower case. A value must not begin or end with white space. */
void http2_head_add(struct http2_head *head, const char *name, const char *value)
{
    struct chassis_view text = chassis_view_str(value + strspn(value, " \t"));
    while (text.len != 0 && (text.data[text.len - 1] == ' ' || text.data[text.len - 1] == '\t')) {
        text.len--;
    }
    add(head, chassis_view_str(name), text, NGHTTP2_NV_FLAG_NONE);
}

/* RFC 9113, 8.2.2. The length is that of what is really sent. */
static bool is_left_out(const char *name, bool grpc)
{
    static const char *const names[] = {"connection",        "keep-alive", "proxy-connection", "te",
                                        "transfer-encoding", "upgrade",    "content-length"};
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        if (strcasecmp(name, names[i]) == 0) {
            return true;
        }
    }
    return grpc && strcmp(name, "content-type") == 0;
}

void http2_head_add_pairs(struct http2_head *head, const struct chassis_buf *pairs, bool grpc)
{
    const char *name, *value;
    for (size_t at = 0; http_pairs_next(pairs, &at, &name, &value);) {
        if (!is_left_out(name, grpc)) {
            http2_head_add(head, name, value);
        }
    }
}

void http2_respond(struct http2_stream *s, struct http2_head *head,
                   nghttp2_data_source_read_callback read, bool lasting)
{
    /* Without this a stream that always has data would keep all later ones waiting. */
    static const nghttp2_extpri in_turns = {NGHTTP2_EXTPRI_DEFAULT_URGENCY, 1};
    nghttp2_session *session = s->connection->session;
    const nghttp2_data_provider body = {.source = {.ptr = s}, .read_callback = read};
    for (size_t i = 0; i < head->n; i++) {
        nghttp2_nv *field = &head->fields[i];
        if (chassis_view_is(chassis_view(field->name, field->namelen), CHASSIS_TRACE_ID_HEADER)) {
            field->flags |= http2_flag_varying(s->id);
        }
    }
    if (lasting) {
        nghttp2_session_change_extpri_stream_priority(session, s->id, &in_turns, 1);
    }
    if (nghttp2_submit_response(session, s->id, head->fields, head->n,
                                read != NULL ? &body : NULL) != 0) {
        http2_stream_reset(s, NGHTTP2_INTERNAL_ERROR);
    }
    http2_schedule_flush(s->connection);
}

void http2_resume(struct http2_stream *s)
{
    if (s->deferred && s->state == HTTP2_STREAM_OPEN) {
        s->deferred = false;
        nghttp2_session_resume_data(s->connection->session, s->id);
        http2_schedule_flush(s->connection);
    }
}

/* ---- steps ---- */

/* The stream stays until its reset is sent, which a client that does not read can put off. */
static void drop_head(struct http2_stream *s)
{
    chassis_buf_fini(&s->text);
    free(s->fields);
    s->fields = NULL;
    s->n_fields = s->fields_cap = 0;
    memset(s->known, 0, sizeof s->known);
    http2_input_count(s);
}

void http2_stream_stop(struct http2_stream *s, enum http2_stream_state state)
{
    if (s->state < state) {
        s->state = state;
        if (s->role == HTTP2_NO_ROLE) {
            drop_head(s);
        }
        http2_schedule(s);
    }
}

void http2_stream_reset(struct http2_stream *s, uint32_t code)
{
    if (s->state != HTTP2_STREAM_CLOSED) {
        nghttp2_submit_rst_stream(s->connection->session, NGHTTP2_FLAG_NONE, s->id, code);
        http2_stream_stop(s, HTTP2_STREAM_OVER);
        http2_schedule_flush(s->connection);
    }
}

/* gRPC's protocol asks for 415, so that no other client takes the answer for a success. */
static void refuse_other_protocol(struct http2_stream *s)
{
    struct http2_head head;
    head.n = 0;
    HTTP2_ADD_CONSTANT(&head, ":status", "415");
    HTTP2_ADD_CONSTANT(&head, "grpc-status", "13");
    HTTP2_ADD_CONSTANT(&head, "grpc-message", "this port serves only gRPC: use the HTTP port");
    s->role = HTTP2_REFUSED;
    http2_input_discard(s);
    http2_respond(s, &head, NULL, false);
}

void http2_stream_step(struct http2_stream *s)
{
    if (s->role == HTTP2_NO_ROLE && s->state == HTTP2_STREAM_OPEN && !http2_grpc_begin(s)) {
        bool of_peers = s->connection->listener->kind == HTTP_PEER_PORT;
        (of_peers ? refuse_other_protocol : http2_exchange_begin)(s);
    }
    bool done = s->role != HTTP2_GRPC || http2_grpc_step(s);
    if (s->role == HTTP2_EXCHANGE) {
        http2_exchange_step(s);
    }
    if (s->state >= HTTP2_STREAM_OVER) {
        http2_input_discard(s);
    }
    if (done && s->state == HTTP2_STREAM_CLOSED) {
        stream_free(s);
    }
}
