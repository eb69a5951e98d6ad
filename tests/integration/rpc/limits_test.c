/* What the server refuses, drops and ends by itself. */
#include "fixture.h"

#include <errno.h>
#include <nghttp2/nghttp2.h>
#include <sys/socket.h>

#include "lib/raw_http.h"
#include "lib/serve.h"

static struct result r; /* of the latest call */

static void a_peer_listener_serves_peers_only(void **state)
{
    struct chassis_buf secret = {0};
    char *path = test_path("secret");
    assert_ok(chassis_auth_secret_open(path, true, &secret, NULL));
    rig_start_with(&rig,
                   (struct chassis_server_options){.cluster_secret = chassis_buf_view(&secret)},
                   (struct chassis_http_options){.peer_address = "127.0.0.1:0"});
    char *address = test_printf("127.0.0.1:%u", chassis_http_peer_port(rig.http));
    struct chassis_client *stranger = RIG_CLIENT(&rig, .target = address);
    struct chassis_client *member =
        RIG_CLIENT(&rig, .target = address, .cluster_secret_file = path);
    assert_ok(probe(member, "Peer", "from a node", NULL, &r));
    assert_string_equal(r.first, "from a node");
    /* whoever asks: it is not there */
    assert_int_equal(probe(member, "Echo", "", NULL, &r), CHASSIS_UNIMPLEMENTED);
    assert_int_equal(probe(stranger, "Peer", "", NULL, &r), CHASSIS_UNAUTHENTICATED);
    assert_int_equal(probe_calls, 1);
    assert_ok(probe(rig.client, "Echo", "", NULL, &r));
    chassis_client_free(stranger);
    chassis_client_free(member);
    chassis_buf_fini(&secret);
    rig_stop(&rig);
}

static void request_bytes_in_flight_are_limited(void **state)
{
    static struct result waits[3];
    const char *request = test_repeat("x", 300);
    RIG_START(&rig, .call_bytes_max = 1000);
    for (unsigned i = 0; i < 3; i++) {
        probe_start(rig.client, "Park", request, NULL, &waits[i]);
    }
    test_wait_until(probe_parked() == 3);
    assert_int_equal(probe(rig.client, "Echo", request, NULL, &r), CHASSIS_RESOURCE_EXHAUSTED);
    assert_contains(r.text, "the limit of 1000 bytes");
    assert_ok(probe(rig.client, "Echo", "small enough", NULL, &r));
    probe_release();
    for (unsigned i = 0; i < 3; i++) {
        assert_ok(result_wait(&waits[i]));
    }
    test_wait_until(chassis_server_calls_in_flight(rig.server) == 0);
    /* the permits came back, all of them */
    assert_ok(probe(rig.client, "Echo", request, NULL, &r));
}

static void calls_in_flight_are_limited_and_permits_come_back(void **state)
{
    static struct result wait;
    RIG_START(&rig, .calls_max = 1);
    for (unsigned i = 0; i < 20; i++) { /* refused calls keep no permit */
        probe_park(rig.client, NULL, &wait);
        assert_int_equal(probe(rig.client, "Echo", "", NULL, &r), CHASSIS_RESOURCE_EXHAUSTED);
        assert_contains(r.text, "1 calls are in flight");
        probe_release();
        assert_ok(result_wait(&wait));
        test_wait_until(chassis_server_calls_in_flight(rig.server) == 0);
    }
}

static void a_call_without_its_request_runs_nothing_and_leaves_nothing(void **state)
{
    static const char *const paths[] = {"/draft.test.Probe/Rare", "/draft.test.Probe/Flood"};
    for (unsigned i = 0; i < 2; i++) {
        struct chassis_client_stream *stream = probe_open(rig.client, paths[i], NULL, &r);
        test_wait_until(chassis_server_calls_in_flight(rig.server) == 1);
        chassis_stream_cancel(stream);
        assert_int_equal(result_wait(&r), CHASSIS_CANCELLED);
        test_wait_until(chassis_server_calls_in_flight(rig.server) == 0);
        stream = probe_open(rig.client, paths[i], NULL, &r);
        chassis_stream_half_close(stream);
        assert_int_equal(result_wait(&r), CHASSIS_UNIMPLEMENTED);
        assert_contains(r.text, "carries no request message");
        test_wait_until(chassis_server_calls_in_flight(rig.server) == 0);
    }
    assert_int_equal(probe_calls, 0);
    assert_int_equal(probe_parked(), 0);
}

static void a_rare_method_is_served_like_any_other(void **state)
{
    const struct chassis_call_options short_time = {.timeout_ms = 2500}; /* it must begin */
    char *big = test_repeat("x", 20000);
    RIG_START(&rig, .message_bytes_max = 10000);
    assert_int_equal(probe(rig.client, "Rare", big, NULL, &r), CHASSIS_RESOURCE_EXHAUSTED);
    assert_contains(r.text, "10000");
    test_wait_until(chassis_server_calls_in_flight(rig.server) == 0);
    assert_int_equal(probe_calls, 0);
    assert_int_equal(probe(rig.client, "Rare", "", &short_time, &r), CHASSIS_DEADLINE_EXCEEDED);
    test_wait_until(probe_cancels == 1);
    probe_release();
    test_wait_until(chassis_server_calls_in_flight(rig.server) == 0);
    probe_start(rig.client, "Rare", "x", NULL, &r);
    test_wait_until(probe_parked() == 1);
    probe_release();
    assert_ok(result_wait(&r));
}

static void streams_of_a_connection_are_limited(void **state)
{
    const struct chassis_call_options short_time = {.timeout_ms = 200};
    static struct result waits[2];
    bool blocked = atomic_exchange(&rig_probes_block, false); /* each line has streams of its own */
    RIG_START(&rig, .streams_max = 2);
    /* the limit is known to the client from here on */
    assert_ok(probe(rig.client, "Echo", "", NULL, &r));
    probe_start(rig.client, "Park", "", NULL, &waits[0]);
    probe_start(rig.client, "Park", "", NULL, &waits[1]);
    test_wait_until(probe_parked() == 2);
    /* waits for a place on the connection */
    assert_int_equal(probe(rig.client, "Echo", "", &short_time, &r), CHASSIS_DEADLINE_EXCEEDED);
    assert_int_equal(probe_calls, 3);
    probe_release();
    result_wait(&waits[0]);
    result_wait(&waits[1]);
    assert_ok(probe(rig.client, "Echo", "", NULL, &r));
    rig_probes_block = blocked;
}

static void metadata_is_limited(void **state)
{
    char *value = test_repeat("v", 3000);
    const struct chassis_metadata md = {"x-probe", value};
    const struct chassis_call_options options = {.metadata = &md, .n_metadata = 1};
    static struct result parked;
    RIG_START(&rig, .metadata_bytes_max = 2000);
    probe_park(rig.client, NULL, &parked);
    assert_int_equal(probe(rig.client, "Echo", "", &options, &r), CHASSIS_RESOURCE_EXHAUSTED);
    assert_contains(r.text, "limit of this server is 2000");
    assert_int_equal(probe_calls, 1);
    value[1000] = '\0';
    assert_ok(probe(rig.client, "Echo", "", &options, &r));
    probe_release();
    assert_ok(result_wait(&parked));
}

static void metadata_beyond_the_usual_limit_is_not_sent(void **state)
{
    const struct chassis_metadata md = {"x-probe", test_repeat("v", 16384)};
    const struct chassis_call_options options = {.metadata = &md, .n_metadata = 1};
    static struct result parked;
    struct chassis_client_stream *s = NULL;
    struct chassis_error err = {0};
    probe_park(rig.client, NULL, &parked);
    for (int i = 0; i < 10; i++) {
        assert_int_equal(probe(rig.client, "Echo", "", &options, &r), CHASSIS_RESOURCE_EXHAUSTED);
        assert_contains(r.text, "the limit is 16384");
    }
    assert_int_equal(chassis_stream_open_path(rig.client, "/draft.test.Probe/Chat", &options,
                                              &result_stream, &r, &s, &err),
                     CHASSIS_RESOURCE_EXHAUSTED);
    assert_int_equal(probe_calls, 1);
    probe_release(); /* calls beside it keep their connection */
    assert_ok(result_wait(&parked));
}

/* What goes before the `len` bytes of a value. */
static size_t literal(uint8_t *out, const char *key, size_t len)
{
    size_t n = 0, key_len = strlen(key); /* both below 127; len longer than that */
    out[n++] = 0;
    out[n++] = (uint8_t)key_len;
    memcpy(out + n, key, key_len);
    n += key_len;
    out[n++] = 127;
    for (len -= 127; len >= 128; len /= 128) {
        out[n++] = (uint8_t)(len % 128 + 128);
    }
    out[n++] = (uint8_t)len;
    return n;
}

/* A client that does not look at its metadata, as others do not. */
static void sixty_kilobytes_of_metadata_cost_no_other_call(void **state)
{
    const struct chassis_metadata md = {"x-probe", test_repeat("v", 60000)};
    const struct chassis_call_options options = {.metadata = &md, .n_metadata = 1};
    static struct result parked;
    probe_park(rig.client, NULL, &parked);
    chassis_fault_arm("rpc.client.metadata", 1);
    probe(rig.client, "Echo", "", &options, &r);
    assert_true(chassis_fault_disarm());
    assert_int_equal(r.code, CHASSIS_RESOURCE_EXHAUSTED);
    assert_contains(r.text, "limit of this server is 16384");
    assert_false(parked.done);
    probe_release();
    assert_ok(result_wait(&parked));
}

/* The answer carries what the request did. */
static void answers_may_have_as_much_metadata_as_requests(void **state)
{
    const struct chassis_metadata md = {"x-probe", test_repeat("v", 12000)};
    const struct chassis_call_options options = {.metadata = &md, .n_metadata = 1};
    assert_ok(probe(rig.client, "Echo", "x", &options, &r));
    assert_int_equal(probe_calls, 1);
}

/* Other connections do not notice. */
static void boundless_metadata_costs_its_own_connection(void **state)
{
    enum { VALUE = 300000, FRAME = 16000 };
    static const uint8_t begin[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0";
    static uint8_t block[VALUE + 64];
    uint8_t answer[4096];
    static struct result parked;
    RIG_START(&rig, .metadata_bytes_max = 2000);
    probe_park(rig.client, NULL, &parked);
    size_t len = literal(block, "x-long", VALUE);
    memset(block + len, 'v', VALUE);
    len += VALUE;
    int fd = raw_connect(chassis_http_grpc_port(rig.http));
    assert_true(send(fd, begin, sizeof begin - 1, MSG_NOSIGNAL) > 0);
    assert_true(recv(fd, answer, sizeof answer, 0) > 0); /* its settings */
    for (size_t i = 0; i < len; i += FRAME) {            /* HEADERS, then CONTINUATION */
        size_t n = len - i < FRAME ? len - i : FRAME;
        const uint8_t head[9] = {
            0, (uint8_t)(n >> 8), (uint8_t)n, i == 0 ? 1 : 9, i + n == len ? 4 : 0, 0, 0, 0, 1};
        if (send(fd, head, sizeof head, MSG_NOSIGNAL) < 0 ||
            send(fd, block + i, n, MSG_NOSIGNAL) < 0) {
            break;
        }
    }
    shutdown(fd, SHUT_WR);
    while (recv(fd, answer, sizeof answer, 0) > 0) {
    }
    close(fd);
    assert_false(parked.done);
    probe_release();
    assert_ok(result_wait(&parked));
    assert_int_equal(probe_calls, 1);
}

/* ---- a client written by hand, which falls silent ---- */

static size_t frame(uint8_t *out, uint8_t type, uint8_t flags, uint8_t stream, const void *payload,
                    size_t len)
{
    const uint8_t head[9] = {0, 0, (uint8_t)len, type, flags, 0, 0, 0, stream};
    memcpy(out, head, sizeof head);
    if (len != 0) {
        memcpy(out + sizeof head, payload, len);
    }
    return sizeof head + len;
}

/* Preface, SETTINGS, and a complete call of "Park" or another method with the framed message; `path` has
 * its length before it. */
#define PARK  "\x04\x16/draft.test.Probe/Park" /* :path */
#define EARLY "\x04\x17/draft.test.Probe/Early"
#define FLOOD "\x04\x17/draft.test.Probe/Flood"

static int raw_client(const char *path, const void *message, size_t message_len, bool whole)
{
    static const char preface[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    static const char headers[] = "\x83\x86"  /* :method POST, :scheme http */
                                  "\x01\x01x" /* :authority */
                                  "\x0f\x10\x10"
                                  "application/grpc" /* content-type */
                                  "\x00\x02te\x08trailers"
                                  "\x00\x14grpc-accept-encoding\x04gzip";
    uint8_t out[256], block[128];
    size_t n = sizeof preface - 1, path_len = strlen(path);
    memcpy(block, path, path_len);
    memcpy(block + path_len, headers, sizeof headers - 1);
    memcpy(out, preface, n);
    n += frame(out + n, 4, 0, 0, NULL, 0);
    n += frame(out + n, 1, message_len != 0 ? 4 : 5, 1, block, sizeof headers - 1 + path_len);
    if (message_len != 0) {
        n += frame(out + n, 0, whole, 1, message, message_len);
    }
    int fd = raw_connect(chassis_http_grpc_port(rig.http));
    assert_int_equal(write(fd, out, n), (ssize_t)n);
    return fd;
}

static int silent_client(const char *path)
{
    return raw_client(path, (const uint8_t[5]){0}, 5, true);
}

static char heard[8192];

static void note_headers(nghttp2_hd_inflater *hpack, const uint8_t *block, size_t len)
{
    for (int flags = 0; (flags & NGHTTP2_HD_INFLATE_FINAL) == 0;) {
        nghttp2_nv h;
        ssize_t n = nghttp2_hd_inflate_hd2(hpack, &h, &flags, block, len, 1);
        assert_true(n >= 0);
        block += n;
        len -= (size_t)n;
        if ((flags & NGHTTP2_HD_INFLATE_EMIT) != 0) {
            snprintf(heard + strlen(heard), sizeof heard - strlen(heard), "%.*s: %.*s\n",
                     (int)h.namelen, h.name, (int)h.valuelen, h.value);
        }
    }
    nghttp2_hd_inflate_end_headers(hpack);
}

/* Reads the first headers of a connection into `heard`, until they contain `text`. */
static const char *hear(int fd, const char *text)
{
    static uint8_t frame[1 << 16];
    nghttp2_hd_inflater *hpack;
    assert_ok(nghttp2_hd_inflate_new(&hpack));
    for (heard[0] = '\0'; strstr(heard, text) == NULL;) {
        assert_int_equal(recv(fd, frame, 9, MSG_WAITALL), 9);
        size_t len = (size_t)frame[1] << 8 | frame[2];
        assert_true(len == 0 || recv(fd, frame + 9, len, MSG_WAITALL) == (ssize_t)len);
        if (frame[3] == NGHTTP2_HEADERS) {
            note_headers(hpack, frame + 9, len);
        }
    }
    nghttp2_hd_inflate_del(hpack);
    return strstr(heard, text) + strlen(text);
}

static int status_without_message(const char *path)
{
    int fd = raw_client(path, NULL, 0, true), status = atoi(hear(fd, "grpc-status: "));
    close(fd);
    return status;
}

/* https://github.com/grpc/grpc/blob/master/doc/statuscodes.md: "request cardinality violation" */
static void a_call_without_its_message_is_unimplemented(void **state)
{
    assert_int_equal(status_without_message(PARK), 12);
    assert_int_equal(status_without_message(FLOOD), 12);
}

/* "Early" sends its headers and waits; with a request that is not empty it sends 10,000 letters. */
static void headers_leave_before_messages_and_those_are_compressed(void **state)
{
    int fd = silent_client(EARLY);
    hear(fd, "x-early");
    assert_int_equal(probe_parked(), 1);
    probe_release();
    close(fd);
    fd = raw_client(EARLY, "\0\0\0\0\1x", 6, true);
    hear(fd, "grpc-status");
    assert_contains(heard, "grpc-encoding: gzip");
    close(fd);
}

/* A call of Park that sends 0.9 of the 4 MiB it promises. */
static int half_sent(void)
{
    enum { PIECE = 0x4000, PIECES = 3 };
    static const uint8_t message[5] = {0, 0, 0x3f, 0xff, 0xff};
    static const uint8_t settings_ack[9] = {0, 0, 0, 4, 1};
    static const uint8_t piece[9 + PIECE] = {0, PIECE >> 8, 0, 0, 0, 0, 0, 0, 1};
    uint8_t settings[64];
    int fd = raw_client(PARK, message, sizeof message, false);
    assert_true(recv(fd, settings, sizeof settings, MSG_PEEK) > 0);
    send(fd, settings_ack, sizeof settings_ack, MSG_NOSIGNAL); /* it may be cut off already */
    for (int i = 0; i < PIECES && send(fd, piece, sizeof piece, MSG_NOSIGNAL) > 0; i++) {
    }
    return fd;
}

static bool is_reset(int fd)
{
    static const uint8_t reset[9] = {0, 0, 4, 3, 0, 0, 0, 0, 1};
    uint8_t answer[4096];
    ssize_t n = recv(fd, answer, sizeof answer, MSG_PEEK | MSG_DONTWAIT);
    return n > 0 && memmem(answer, (size_t)n, reset, sizeof reset) != NULL;
}

/* gRPC holds them before anybody hears of them. */
static void requests_that_never_become_whole_have_a_limit(void **state)
{
    enum { CLIENTS = 40, MAX = 512 << 10 };
    int fds[CLIENTS];
    unsigned reset = 0;
    /* One request for each thread gets a permit. The others hold a window each. */
    RIG_START(&rig, .partial_bytes_max = MAX, .call_bytes_max = 12 << 20);
    for (unsigned i = 0; i < CLIENTS; i++) {
        fds[i] = half_sent();
    }
    for (int tries = 0; tries < 10000 && reset < CLIENTS / 2; tries++) {
        reset = 0;
        for (unsigned i = 0; i < CLIENTS; i++) {
            reset += is_reset(fds[i]);
        }
        poll(NULL, 0, 1);
    }
    assert_true(reset >= CLIENTS / 2);
    for (unsigned i = 0; i < CLIENTS; i++) {
        close(fds[i]);
    }
    assert_ok(probe(rig.client, "Echo", "x", NULL, &r));
}

static void a_port_outlives_an_error_of_accept(void **state)
{
    chassis_fault_arm("socket.accept", 1);
    int fd = silent_client("\x04\x02/x");
    assert_int_equal(poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, 10000), 1);
    assert_true(chassis_fault_disarm());
    close(fd);
}

static void those_who_do_not_read_share_memory_and_go_first(void **state)
{
    enum {
        CLIENTS = 16,
        MAX = 4 << 20,
        BESIDE = 128 << 10 /* of a call: gRPC's own, and sockets */
    };
    int fds[CLIENTS];
    char *big = test_repeat("x", 1 << 20);
    RIG_START(&rig, .call_bytes_max = MAX);
    for (unsigned i = 0; i < CLIENTS; i++) {
        fds[i] = silent_client(FLOOD);
        test_wait_until(chassis_server_calls_in_flight(rig.server) == i + 1);
    }
    assert_true(probe_sent < (MAX + CLIENTS * BESIDE) / 1024);
    do { /* one who does read needs room: those who have stood for a second make it */
        probe(rig.client, "Echo", big, NULL, &r);
        assert_true(r.code == 0 || r.code == CHASSIS_RESOURCE_EXHAUSTED);
    } while (r.code != 0);
    test_wait_until(chassis_server_calls_in_flight(rig.server) < CLIENTS);
    assert_true(chassis_server_calls_in_flight(rig.server) > CLIENTS / 2);
    for (unsigned i = 0; i < CLIENTS; i++) {
        close(fds[i]);
    }
}

static void a_client_that_stops_answering_is_dropped(void **state)
{
    char bytes[512];
    ssize_t n;
    RIG_START(&rig, .keepalive_ms = 100, .keepalive_timeout_ms = 2500);
    int fd = silent_client(PARK);
    test_wait_until(probe_cancels == 1); /* its call was told */
    do {
        n = read(fd, bytes, sizeof bytes);
    } while (n > 0);
    assert_true(n == 0 || errno == ECONNRESET);
    close(fd);
}

static void an_answering_client_outlives_the_keepalive(void **state)
{
    const struct chassis_call_options options = {.timeout_ms = 3000};
    RIG_START(&rig, .keepalive_ms = 100, .keepalive_timeout_ms = 2500);
    /* idle for longer than a keepalive and its timeout, then its deadline */
    assert_int_equal(probe(rig.client, "Park", "", &options, &r), CHASSIS_DEADLINE_EXCEEDED);
    assert_ok(probe(rig.client, "Echo", "", NULL, &r));
}

static void the_server_may_end_a_stream_in_the_middle(void **state)
{
    struct chassis_client_stream *s = probe_open(rig.client, "Refuse", NULL, &r);
    assert_ok(chassis_stream_send_bytes(s, V("first")));
    assert_int_equal(result_wait(&r), CHASSIS_ABORTED); /* the client's half was never closed */
    assert_string_equal(r.text, "refused 'first'");
    assert_int_equal(r.messages, 1);
    assert_int_equal(r.times, 1);
    test_wait_until(chassis_server_calls_in_flight(rig.server) == 0);
}

static void a_drain_out_of_time_cancels_streams(void **state)
{
    struct chassis_client_stream *s = probe_open(rig.client, "Chat", NULL, &r);
    assert_ok(chassis_stream_send_bytes(s, V("hello")));
    result_wait_messages(&r, 1);
    chassis_server_drain(rig.server, 20);
    result_wait(&r);
    assert_int_not_equal(r.code, 0);
}

/* The handler of Chat asks for no cancellation: nobody else would end the call. */
static void a_stream_whose_client_is_gone_leaves_nothing(void **state)
{
    for (int i = 0; i < 50; i++) {
        struct chassis_client_stream *s = probe_open(rig.client, "Chat", NULL, &r);
        assert_ok(chassis_stream_send_bytes(s, V("hello")));
        if ((i & 1) == 0) {
            result_wait_messages(&r, 1);
        }
        chassis_stream_cancel(s);
        assert_int_equal(result_wait(&r), CHASSIS_CANCELLED);
    }
    test_wait_until(chassis_server_calls_in_flight(rig.server) == 0);
}

/* ---- every step of start and of a client's creation fails once ---- */

static void start_and_call(void *data)
{
    const struct chassis_server_options options = {0};
    struct chassis_http *http = NULL;
    struct chassis_server *server = NULL;
    struct chassis_client *client = NULL;
    struct chassis_error err = {0};
    unsigned *complete = data;
    int rc = chassis_server_new(&options, &server, &err);
    rc = rc != 0 ? rc : chassis_server_add(server, probe_service(), &err);
    rc = rc != 0 ? rc : chassis_server_start(server, &err);
    const struct chassis_http_options ports = {
        .server = server, .grpc_address = "127.0.0.1:0", .peer_address = "127.0.0.1:0"};
    rc = rc != 0 ? rc : chassis_http_start(&ports, &http, &err);
    if (rc == 0) {
        char target[64];
        snprintf(target, sizeof target, "127.0.0.1:%u", chassis_http_grpc_port(http));
        const struct chassis_client_options co = {.target = target};
        rc = chassis_client_new(&co, &client, &err);
    }
    if (rc == 0) {
        assert_ok(probe(client, "Echo", "works", NULL, &r));
        ++*complete;
    } else {
        assert_int_equal(rc, err.code);
        assert_true(strlen(err.text) > 10);
        assert_null(client);
    }
    chassis_client_free(client);
    serve_end(server, http, 0);
}

static void each_failure_of_start_is_an_error_and_leaves_nothing(void **state)
{
    unsigned complete = 0;
    assert_int_equal(test_each_fault("net.", start_and_call, &complete), 2); /* the listeners */
    assert_int_equal(test_each_fault("rpc.", start_and_call, &complete), 2); /* queue and target */
    assert_int_equal(complete, 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST_IN_DIR(a_peer_listener_serves_peers_only),
        TEST_OWN_SERVER(request_bytes_in_flight_are_limited),
        TEST_OWN_SERVER(calls_in_flight_are_limited_and_permits_come_back),
        TEST(a_call_without_its_request_runs_nothing_and_leaves_nothing),
        TEST_OWN_SERVER(a_rare_method_is_served_like_any_other),
        TEST_OWN_SERVER(streams_of_a_connection_are_limited),
        TEST_OWN_SERVER(metadata_is_limited),
        TEST(metadata_beyond_the_usual_limit_is_not_sent),
        TEST(sixty_kilobytes_of_metadata_cost_no_other_call),
        TEST(answers_may_have_as_much_metadata_as_requests),
        TEST_OWN_SERVER(boundless_metadata_costs_its_own_connection),
        TEST(a_call_without_its_message_is_unimplemented),
        TEST(headers_leave_before_messages_and_those_are_compressed),
        TEST_OWN_SERVER(requests_that_never_become_whole_have_a_limit),
        TEST(a_port_outlives_an_error_of_accept),
        TEST_OWN_SERVER(those_who_do_not_read_share_memory_and_go_first),
        TEST_OWN_SERVER(a_client_that_stops_answering_is_dropped),
        TEST_OWN_SERVER(an_answering_client_outlives_the_keepalive),
        TEST(the_server_may_end_a_stream_in_the_middle),
        TEST(a_drain_out_of_time_cancels_streams),
        TEST(a_stream_whose_client_is_gone_leaves_nothing),
        cmocka_unit_test(each_failure_of_start_is_an_error_and_leaves_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
