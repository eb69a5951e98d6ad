/* The server's part in lines (rpc/client/lines.h): it offers them, and refuses those it cannot spare. */
#include "base/view.h"
#include "http/http2/internal.h"
#include "http/lines/lines.h"

enum { OFFER_EVERY = 256 }; /* answers; a client forgets the offer when a line ends */

static struct chassis_view find_header(const struct http2_stream *s, const char *name)
{
    for (size_t i = 0; i < s->n_fields; i++) {
        if (chassis_view_is(http2_field_name(s, i), name)) {
            return http2_field_value(s, i);
        }
    }
    return chassis_view(NULL, 0);
}

static bool has_header(const void *stream, const char *name)
{
    return find_header(stream, name).data != NULL;
}

/* Lines leave half of a port's connections to the clients that have no other. */
static bool has_room(const struct http2_connection *c)
{
    return c->listener->n_http2 <= c->listener->http2_max / 2;
}

/* A line would lead to the proxy, and not to us. A plain nginx adds no header. But settings end at the
 * next hop, so no proxy of HTTP passes those of gRPC's core on. */
static bool is_direct(const struct http2_stream *s)
{
    return s->connection->from_grpc_core && !rpc_request_is_proxied(has_header, s);
}

bool http2_offers_lines(struct http2_stream *s)
{
    static const char wish[] = RPC_LINES_AGENT;
    struct http2_connection *c = s->connection;
    if (s->grpc.codec.rpc == NULL || s->grpc.codec.rpc->method->kind != CHASSIS_UNARY ||
        c->n_answers++ % OFFER_EVERY != 0 || c->listener->kind == HTTP_PEER_PORT) {
        return false;
    }
    struct chassis_view agent = find_header(s, "user-agent");
    return agent.len >= strlen(wish) &&
           memcmp(agent.data + agent.len - strlen(wish), wish, strlen(wish)) == 0 && is_direct(s) &&
           has_room(c);
}

/* A head that needs more pieces than it has room for is beyond HTTP2_HEAD_BYTES_MAX in any case. */
void http2_split_long_values(const struct http2_stream *s, struct http2_head *head)
{
    for (size_t i = 0; s->connection->is_line && i < head->n; i++) {
        nghttp2_nv *field = &head->fields[i];
        if (field->valuelen > HTTP_LINE_VALUE_BYTES && head->n < HTTP2_ANSWER_FIELDS_MAX) {
            memmove(field + 1, field, (head->n++ - i) * sizeof *field);
            field[0].valuelen = HTTP_LINE_VALUE_BYTES;
            field[1].name = (uint8_t *)(uintptr_t)HTTP_LINE_REST_FIELD;
            field[1].namelen = strlen(HTTP_LINE_REST_FIELD);
            field[1].value += HTTP_LINE_VALUE_BYTES;
            field[1].valuelen -= HTTP_LINE_VALUE_BYTES;
        }
    }
}

bool http2_note_settings(struct http2_connection *c, const nghttp2_settings *settings)
{
    enum { GRPC_ALLOW_TRUE_BINARY_METADATA = 0xfe03 }; /* gRPC's proposal G1 */
    for (size_t i = 0; i < settings->niv; i++) {
        int32_t id = settings->iv[i].settings_id;
        c->from_grpc_core = c->from_grpc_core || id == GRPC_ALLOW_TRUE_BINARY_METADATA;
        c->is_line = c->is_line || id == HTTP_LINE_SETTING;
        if (id == HTTP_LINE_SETTING && !(c->peer.admitted && has_room(c))) {
            return false;
        }
    }
    return true;
}
