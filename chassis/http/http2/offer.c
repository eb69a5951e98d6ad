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

/* libnghttp2 takes a longer field for an error of the whole connection. */
static bool has_long_field(const struct chassis_buf *pairs)
{
    enum { FIELD_BYTES_MAX = 64 << 10 };
    const char *name, *value;
    for (size_t at = 0;
         pairs->len > FIELD_BYTES_MAX && http_pairs_next(pairs, &at, &name, &value);) {
        if (strlen(name) > FIELD_BYTES_MAX || strlen(value) > FIELD_BYTES_MAX) {
            return true;
        }
    }
    return false;
}

bool http2_fits_line(const struct http2_stream *s)
{
    return !s->connection->is_line || !(has_long_field(&s->head) || has_long_field(&s->tail));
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
