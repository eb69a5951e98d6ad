#include "catalyst/engines/nats_store.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/assert.h"

enum {
    /* Messages. Since 2.11 a server refuses those beyond its max_buffered_msgs, 10,000 at first. */
    UNANSWERED_MAX = 8192,
    STALL_MS = ANSWER_MS - 1000, /* for room among them */
    RECONNECT_MS = 250,
    PING_MS = 10000, /* two without an answer end the connection */
};

/* Maps a pending message to its event, because the library's answer has only the message. */
struct waiting {
    struct waiting *next;
    const natsMsg *message;
    struct cat_stored *stored;
};

static int status_from_nats(natsStatus status)
{
    switch ((int)status) { /* most other codes mean that the servers are unreachable */
    case NATS_OK:
        return 0;
    case NATS_TIMEOUT:
        return CHASSIS_DEADLINE_EXCEEDED;
    case NATS_MAX_PAYLOAD:
        return CHASSIS_TOO_LARGE;
    case NATS_INVALID_ARG:
        return CHASSIS_INVALID_ARGUMENT;
    case NATS_NOT_PERMITTED:
    case NATS_CONNECTION_AUTH_FAILED:
        return CHASSIS_PERMISSION_DENIED;
    case NATS_INSUFFICIENT_BUFFER:
        return CHASSIS_BUSY;
    default:
        return CHASSIS_UNAVAILABLE;
    }
}

int cat_nats_failed(natsStatus status, struct chassis_error *err, const char *what,
                    const char *name)
{
    const char *last = status == NATS_NO_RESPONDERS ? "is JetStream on (nats-server -js)?"
                                                    : nats_GetLastError(NULL);
    return chassis_error_set(err, status_from_nats(status), "%s '%s': %s%s%s", what, name,
                             natsStatus_GetText(status), last != NULL ? ": " : "",
                             last != NULL ? last : "");
}

/* ---- answers ---- */

static struct waiting **bucket(struct cat_backend *backend, const natsMsg *message)
{
    return &backend->waiting[((uintptr_t)message >> 5) % WAITING];
}

static void wait_for(struct cat_backend *backend, const natsMsg *message, struct cat_stored *stored)
{
    struct waiting *w = chassis_base_alloc(sizeof *w);
    pthread_mutex_lock(&backend->lock);
    struct waiting **head = bucket(backend, message);
    *w = (struct waiting){.next = *head, .message = message, .stored = stored};
    *head = w;
    pthread_mutex_unlock(&backend->lock);
}

static struct cat_stored *answered(struct cat_backend *backend, const natsMsg *message)
{
    struct cat_stored *stored = NULL;
    pthread_mutex_lock(&backend->lock);
    for (struct waiting **at = bucket(backend, message); *at != NULL; at = &(*at)->next) {
        if ((*at)->message == message) {
            struct waiting *w = *at;
            stored = w->stored;
            *at = w->next;
            free(w);
            break;
        }
    }
    pthread_mutex_unlock(&backend->lock);
    return stored;
}

static void on_answer(jsCtx *js, natsMsg *message, jsPubAck *ack, jsPubAckErr *error, void *closure)
{
    struct cat_stored *stored = answered(closure, message);
    if (stored != NULL && ack != NULL) {
        cat_remote_stored(stored, ack->Sequence, ack->Duplicate);
    } else if (stored != NULL) {
        bool too_large = error->ErrCode == JSStreamMessageExceedsMaximumErr;
        cat_remote_failed(stored, too_large ? CHASSIS_TOO_LARGE : status_from_nats(error->Err),
                          error->ErrText);
    }
    natsMsg_Destroy(message);
}

/* The library gives no answer on a closed connection, not even a timeout. */
static void on_closed(natsConnection *nats, void *closure)
{
    struct connection *c = closure;
    struct cat_backend *backend = c->backend;
    pthread_mutex_lock(&backend->lock);
    for (size_t i = 0; c == &backend->storing && i < WAITING; i++) {
        while (backend->waiting[i] != NULL) {
            struct waiting *w = backend->waiting[i];
            backend->waiting[i] = w->next;
            cat_remote_failed(w->stored, CHASSIS_UNAVAILABLE, "the connection was closed");
            free(w);
        }
    }
    pthread_mutex_unlock(&backend->lock);
    sem_post(&c->closed);
}

/* ---- connections ---- */

static natsStatus set_servers(natsOptions *options, const char *list)
{
    char *copy = chassis_base_strdup(list), *rest = NULL;
    const char **urls = chassis_base_alloc((strlen(list) + 1) * sizeof *urls);
    int n = 0;
    for (char *url = copy; (url = strtok_r(url, ", \t\n", &rest)) != NULL; url = NULL) {
        urls[n++] = url;
    }
    natsStatus status = n > 0 ? natsOptions_SetServers(options, urls, n) : NATS_ADDRESS_MISSING;
    free(urls);
    free(copy);
    return status;
}

/* libnats itself takes tls:// for nats://, and would talk to a server without TLS. */
static natsStatus set_tls(natsOptions *options, const char *urls,
                          const struct cat_engine_login *login)
{
    bool tls =
        strcasestr(urls, "tls://") != NULL || login->ca != NULL || login->certificate != NULL;
    natsStatus status = tls ? natsOptions_SetSecure(options, true) : NATS_OK;
    if (status == NATS_OK && login->ca != NULL) {
        status = natsOptions_LoadCATrustedCertificates(options, login->ca);
    }
    if (status == NATS_OK && login->certificate != NULL) {
        status = natsOptions_LoadCertificatesChain(options, login->certificate, login->key);
    }
    return status;
}

const char *cat_nats_escape(const char *text, struct chassis_buf *out)
{
    for (const char *at = text; at != NULL && *at != '\0'; at++) {
        char code[8];
        bool plain = (unsigned char)*at >= ' ' && *at != '"' && *at != '\\';
        snprintf(code, sizeof code, plain ? "%c" : "\\u%04x", (unsigned char)*at);
        chassis_buf_append(out, code, strlen(code));
    }
    chassis_buf_append(out, "", 1);
    return text != NULL ? (const char *)out->data : NULL;
}

/* `secret` is the password of a user, else a token. libnats puts both into its JSON as they are. */
static natsStatus set_login(natsOptions *options, const struct cat_engine_login *login,
                            const char *secret)
{
    if (login->credentials != NULL) {
        return natsOptions_SetUserCredentialsFromFiles(options, login->credentials, NULL);
    }
    struct chassis_buf user = {0}, room = {0};
    natsStatus status = NATS_OK;
    if (login->user != NULL) {
        status = natsOptions_SetUserInfo(options, cat_nats_escape(login->user, &user),
                                         cat_nats_escape(secret, &room));
    } else if (secret != NULL) {
        status = natsOptions_SetToken(options, cat_nats_escape(secret, &room));
    }
    chassis_buf_fini(&user);
    cat_remote_wipe(&room);
    return status;
}

static natsStatus connect_anew(struct connection *c, const char *secret)
{
    const struct cat_engine_plugin_options *o = c->backend->options;
    natsOptions *options = NULL;
    natsStatus status = natsOptions_Create(&options);
    status = status == NATS_OK ? set_servers(options, o->url) : status;
    status = status == NATS_OK ? set_tls(options, o->url, &o->login) : status;
    status = status == NATS_OK ? set_login(options, &o->login, secret) : status;
    if (status == NATS_OK) {
        sem_init(&c->closed, 0, 0);
        natsOptions_SetClosedCB(options, on_closed, c);
        natsOptions_SetMaxReconnect(options, -1);
        natsOptions_SetReconnectWait(options, RECONNECT_MS);
        natsOptions_SetPingInterval(options, PING_MS);
        natsOptions_SetWriteDeadline(options, PING_MS);
        natsOptions_SetName(options, "catalyst");
        status = natsConnection_Connect(&c->nats, options);
    }
    natsOptions_Destroy(options);
    jsOptions js;
    jsOptions_Init(&js);
    if (c == &c->backend->checking) {
        js.Wait = CAT_REMOTE_CHECK_MS;
    }
    js.PublishAsync.MaxPending = UNANSWERED_MAX;
    js.PublishAsync.StallWait = STALL_MS;
    js.PublishAsync.AckHandler = on_answer;
    js.PublishAsync.AckHandlerClosure = c->backend;
    return status == NATS_OK ? natsConnection_JetStream(&c->js, c->nats, &js) : status;
}

void cat_nats_close(struct connection *c)
{
    if (c->nats == NULL) {
        return;
    }
    natsConnection_Close(c->nats);
    while (sem_wait(&c->closed) != 0) {
    }
    jsCtx_Destroy(c->js);
    natsConnection_Destroy(c->nats);
    c->js = NULL;
    c->nats = NULL;
}

static int64_t now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* A long list is cut, so that the cause fits. Its passwords go first: half of one would not be found. */
static void describe_failure(natsStatus status, const char *urls, struct chassis_error *err)
{
    const char *cause = nats_GetLastError(NULL);
    /* The library quotes the port, and that may be the first part of a password. */
    if (cause != NULL && strstr(cause, "invalid port") != NULL && strchr(urls, '@') != NULL) {
        chassis_error_set(err, status_from_nats(status),
                          "catalyst.engines.nats.url has an invalid port, or a password with a "
                          "comma or a space, which needs catalyst.engines.nats.password-secret");
        return;
    }
    struct chassis_buf redacted = {0};
    char shown[200];
    chassis_config_redact(chassis_view_str(urls), &redacted);
    snprintf(shown, sizeof shown, "%.*s", CHASSIS_VIEW_ARG(chassis_buf_view(&redacted)));
    chassis_buf_fini(&redacted);
    cat_nats_failed(status, err, "connect to", shown);
}

int cat_nats_ready(struct connection *c, struct chassis_error *err)
{
    if (c->js != NULL && !natsConnection_IsClosed(c->nats)) {
        return 0;
    }
    cat_nats_close(c);
    if (now_ms() >= c->next_attempt_ms) {
        const struct cat_engine_login *login = &c->backend->options->login;
        const char *name = login->user != NULL ? login->password_secret : login->token_secret;
        struct chassis_buf secret = {0};
        chassis_error_clear(&c->err);
        if (cat_remote_secret(login, name, &secret, &c->err) != 0) {
            c->err.code = CHASSIS_FAILED_PRECONDITION;
        } else {
            natsStatus status = connect_anew(c, (const char *)secret.data);
            cat_remote_wipe(&secret);
            if (status == NATS_OK) {
                return 0;
            }
            describe_failure(status, c->backend->options->url, &c->err);
            if (strstr(c->err.text, "issuer certificate") != NULL ||
                strstr(c->err.text, "signed certificate") != NULL) { /* OpenSSL's words */
                chassis_error_wrap(&c->err, "name the authority in catalyst.engines.nats.tls.ca");
            }
        }
        c->next_attempt_ms = now_ms() + RECONNECT_MS;
    }
    *err = c->err;
    return err->code;
}

/* ---- storing ---- */

/* Sets JetStream's duplicate window to the stream's. If the servers refuse, they keep theirs. */
static int set_window(struct cat_backend_stream *stream, uint64_t ms, struct chassis_error *err)
{
    struct connection *c = &stream->backend->storing;
    jsStreamInfo *info = NULL;
    if (now_ms() >= c->next_attempt_ms) {
        natsStatus status = js_GetStreamInfo(&info, c->js, stream->name, NULL, NULL);
        if (status == NATS_OK) {
            uint64_t theirs_ms = (uint64_t)info->Config->Duplicates / 1000000;
            char ns[24];
            struct chassis_error ignored = {0};
            snprintf(ns, sizeof ns, "%" PRIu64, ms * 1000000);
            int rc = cat_nats_configure(c, stream->name, "duplicate_window", ns, &ignored);
            stream->window_ms = rc == 0 ? ms : theirs_ms;
            stream->asked_ms = ms;
            jsStreamInfo_Destroy(info);
            return 0;
        }
        cat_nats_failed(status, &c->err, "ask for stream", stream->name);
        c->next_attempt_ms = now_ms() + RECONNECT_MS;
    }
    *err = c->err;
    return err->code;
}

int cat_nats_prepare(struct cat_backend_stream *stream, const struct cat_append *append,
                     struct chassis_error *err)
{
    uint64_t ms = append->dedupe_ms;
    int rc = cat_nats_ready(&stream->backend->storing, err);
    if (rc == 0 && ms != 0 && ms != stream->window_ms && ms != stream->asked_ms) {
        rc = set_window(stream, ms, err);
    }
    return rc != 0 ? rc : ms == stream->window_ms;
}

void cat_nats_store(struct cat_backend_stream *stream, const struct cat_append *append, uint32_t i,
                    struct cat_stored *stored)
{
    struct cat_backend *backend = stream->backend;
    struct chassis_view event = append->events[i];
    char id[33], limit[96];
    natsMsg *message = NULL;
    int64_t began_ms = now_ms();
    if (began_ms < backend->stalled_until_ms) { /* else each event would wait in its turn */
        cat_remote_failed(stored, CHASSIS_UNAVAILABLE, "earlier events have no answer");
        return;
    }
    jsPubOptions options;
    jsPubOptions_Init(&options);
    options.MaxWait = ANSWER_MS;
    /* With a longer window than the stream's, JetStream would drop events that are no duplicates. */
    if (append->dedupe_ms != 0 && stream->window_ms <= append->dedupe_ms) {
        struct fingerprint fingerprint = append->identify(append, i);
        snprintf(id, sizeof id, "%016" PRIx64 "%016" PRIx64, fingerprint.high, fingerprint.low);
        options.MsgId = id;
    }
    natsStatus status =
        natsMsg_Create(&message, stream->subject, NULL, (const char *)event.data, (int)event.len);
    if (status == NATS_OK) {
        wait_for(backend, message, stored);
        status = js_PublishMsgAsync(backend->storing.js, &message, &options);
        stored = status != NATS_OK ? answered(backend, message) : NULL;
        natsMsg_Destroy(message); /* NULL if the library took it */
    }
    if (stored != NULL && now_ms() - began_ms >= STALL_MS / 2) {
        backend->stalled_until_ms = now_ms() + ANSWER_MS - STALL_MS;
        status = NATS_TIMEOUT;
    }
    if (stored != NULL) {
        snprintf(limit, sizeof limit, "the event is larger than max_payload, %" PRId64 " bytes",
                 natsConnection_GetMaxPayload(backend->storing.nats));
        cat_remote_failed(stored, status_from_nats(status),
                          status == NATS_MAX_PAYLOAD ? limit : natsStatus_GetText(status));
    }
}
