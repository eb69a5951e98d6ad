/* cache-redis.so. hiredis writes commands and reads replies. The bytes are moved here, because its
 * own TLS is missing in Debian 12 and does not check the name of the server. */
#include "cache/plugin.h"

#include <errno.h>
#include <hiredis/hiredis.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>

enum { DEPTH_MAX = 16, CHUNK = 16 << 10 };

struct cache_session {
    int fd;
    SSL *ssl; /* NULL = plaintext */
    redisReader *reader;
    char *command; /* NULL once it is sent */
    size_t len, sent, received;
};

static void *needed(void *memory)
{
    if (memory == NULL) {
        abort(); /* as the chassis does without memory */
    }
    return memory;
}

static enum cache_step fail(char *why, const char *what, const char *cause)
{
    snprintf(why, CACHE_WHY_SIZE, "%s: %s", what, cause);
    return CACHE_STEP_FAILED;
}

/* ---- TLS ---- */

static enum cache_step fail_tls(char *why, const char *what)
{
    unsigned long error = ERR_get_error();
    const char *cause =
        ERR_SYSTEM_ERROR(error) ? strerror(ERR_GET_REASON(error)) : ERR_reason_error_string(error);
    ERR_clear_error();
    return fail(why, what, cause != NULL ? cause : "the connection was closed");
}

static struct cache_tls *tls_new(const char *ca, char why[CACHE_WHY_SIZE])
{
    SSL_CTX *context = needed(SSL_CTX_new(TLS_client_method()));
    SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
    SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE);
    if ((ca != NULL ? SSL_CTX_load_verify_locations(context, ca, NULL)
                    : SSL_CTX_set_default_verify_paths(context)) != 1) {
        fail_tls(why, ca != NULL ? ca : "the system's authorities");
        SSL_CTX_free(context);
        return NULL;
    }
    return (struct cache_tls *)context;
}

static void tls_free(struct cache_tls *tls)
{
    SSL_CTX_free((SSL_CTX *)tls);
}

static bool start_tls(struct cache_session *s, const struct cache_session_options *o)
{
    s->ssl = needed(SSL_new((SSL_CTX *)o->tls));
    SSL_set_connect_state(s->ssl);
    bool named = X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(s->ssl), o->host) == 1 ||
                 (X509_VERIFY_PARAM_set1_host(SSL_get0_param(s->ssl), o->host, 0) == 1 &&
                  SSL_set_tlsext_host_name(s->ssl, (char *)(uintptr_t)o->host) == 1);
    return named && SSL_set_fd(s->ssl, o->fd) == 1 &&
           (o->certificate == NULL ||
            (SSL_use_certificate_chain_file(s->ssl, o->certificate) == 1 &&
             SSL_use_PrivateKey_file(s->ssl, o->key, SSL_FILETYPE_PEM) == 1));
}

static enum cache_step move_tls(struct cache_session *s, bool out, char *bytes, size_t *len,
                                char *why)
{
    ERR_clear_error();
    int rc = out ? SSL_write_ex(s->ssl, bytes, *len, len) : SSL_read_ex(s->ssl, bytes, *len, len);
    switch (rc == 1 ? SSL_ERROR_NONE : SSL_get_error(s->ssl, rc)) {
    case SSL_ERROR_NONE:
        return CACHE_STEP_DONE;
    case SSL_ERROR_WANT_READ:
        return CACHE_STEP_READ;
    case SSL_ERROR_WANT_WRITE:
        return CACHE_STEP_WRITE;
    default:
        break;
    }
    long verdict = SSL_get_verify_result(s->ssl);
    if (verdict != X509_V_OK) {
        ERR_clear_error();
        return fail(why, "its certificate", X509_verify_cert_error_string(verdict));
    }
    return fail_tls(why, "TLS");
}

/* ---- connections ---- */

static void session_free(struct cache_session *s)
{
    SSL_free(s->ssl);
    redisReaderFree(s->reader);
    redisFreeCommand(s->command);
    free(s);
}

static struct cache_session *session_new(const struct cache_session_options *o,
                                         char why[CACHE_WHY_SIZE])
{
    struct cache_session *s = needed(calloc(1, sizeof *s));
    s->fd = o->fd;
    s->reader = needed(redisReaderCreate());
    if (o->tls != NULL && !start_tls(s, o)) {
        fail_tls(why, "set up TLS");
        session_free(s);
        return NULL;
    }
    return s;
}

/* Sends or receives up to `len` bytes, and says in `len` how many. */
static enum cache_step move(struct cache_session *s, bool out, char *bytes, size_t *len, char *why)
{
    if (s->ssl != NULL) {
        return move_tls(s, out, bytes, len, why);
    }
    ssize_t n = out ? send(s->fd, bytes, *len, MSG_NOSIGNAL) : recv(s->fd, bytes, *len, 0);
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
        return out ? CACHE_STEP_WRITE : CACHE_STEP_READ;
    }
    if (n <= 0) {
        return fail(why, "the connection is lost",
                    n < 0 ? strerror(errno) : "closed by the server");
    }
    *len = (size_t)n;
    return CACHE_STEP_DONE;
}

/* ---- commands ---- */

static void begin(struct cache_session *s, const struct chassis_view *words, size_t n)
{
    const char **texts = needed(calloc(n, sizeof *texts));
    size_t *lens = needed(calloc(n, sizeof *lens));
    for (size_t i = 0; i < n; i++) {
        texts[i] = words[i].len != 0 ? (const char *)words[i].data : "";
        lens[i] = words[i].len;
    }
    s->len = (size_t)redisFormatCommandArgv(&s->command, (int)n, texts, lens);
    needed(s->command);
    s->sent = s->received = 0;
    free(texts);
    free(lens);
}

static bool convert(const redisReply *from, struct cache_reader *r, unsigned depth,
                    struct chassis_cache_reply *to)
{
    *to = (struct chassis_cache_reply){.type = CHASSIS_CACHE_NIL};
    if (from->type == REDIS_REPLY_INTEGER) {
        to->type = CHASSIS_CACHE_INTEGER;
        to->integer = from->integer;
    } else if (from->type == REDIS_REPLY_ARRAY) {
        struct chassis_cache_reply *items = r->alloc(r->data, from->elements * sizeof *items + 1);
        bool fits = items != NULL && depth < DEPTH_MAX;
        for (size_t i = 0; fits && i < from->elements; i++) {
            fits = convert(from->element[i], r, depth + 1, &items[i]);
        }
        to->type = CHASSIS_CACHE_ARRAY;
        to->items = items;
        to->n_items = from->elements;
        return fits;
    } else if (from->str != NULL) {
        char *copy = r->alloc(r->data, from->len + 1);
        if (copy == NULL) {
            return false;
        }
        to->type = from->type == REDIS_REPLY_ERROR ? CHASSIS_CACHE_ERROR : CHASSIS_CACHE_STRING;
        to->string = chassis_view(memcpy(copy, from->str, from->len + 1), from->len);
    }
    return true;
}

static enum cache_step receive(struct cache_session *s, struct cache_reader *r, char *why)
{
    void *reply = NULL;
    while (reply == NULL) {
        char bytes[CHUNK];
        size_t len = sizeof bytes;
        enum cache_step step = move(s, false, bytes, &len, why);
        if (step != CACHE_STEP_DONE) {
            return step;
        }
        s->received += len;
        if (s->received > CACHE_REPLY_MAX) {
            return fail(why, "its reply", "larger than 64 MiB");
        }
        if (redisReaderFeed(s->reader, bytes, len) != REDIS_OK ||
            redisReaderGetReply(s->reader, &reply) != REDIS_OK) {
            return fail(why, "its reply", s->reader->errstr);
        }
    }
    bool fits = convert(reply, r, 0, &r->reply);
    freeReplyObject(reply);
    if (s->reader->pos != s->reader->len) { /* the next command would get this as its reply */
        return fail(why, "its reply", "followed by more than was asked for");
    }
    return fits ? CACHE_STEP_DONE : fail(why, "its reply", "too large or too deep");
}

static enum cache_step step(struct cache_session *s, struct cache_reader *r,
                            char why[CACHE_WHY_SIZE])
{
    if (s->command == NULL) {
        return receive(s, r, why);
    }
    while (s->sent < s->len) {
        size_t len = s->len - s->sent;
        enum cache_step moved = move(s, true, s->command + s->sent, &len, why);
        if (moved != CACHE_STEP_DONE) {
            return moved;
        }
        s->sent += len;
    }
    redisFreeCommand(s->command);
    s->command = NULL;
    return CACHE_STEP_READ;
}

__attribute__((visibility("default"))) extern const struct cache_plugin chassis_redis_plugin_1;
const struct cache_plugin chassis_redis_plugin_1 = {tls_new,      tls_free, session_new,
                                                    session_free, begin,    step};
