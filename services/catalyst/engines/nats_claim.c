/* Checks of a JetStream stream, and the claim on it: the last word of its description. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "catalyst/engines/nats_store.h"

static const char mark[] = "draft-owner=";

/* Under the lock of the connection. */
static int get_info(struct cat_backend_stream *stream, jsStreamInfo **ret_info,
                    struct chassis_error *err)
{
    struct connection *c = &stream->backend->checking;
    int rc = cat_nats_ready(c, err);
    if (rc != 0) {
        return rc;
    }
    natsStatus status = natsConnection_IsReconnecting(c->nats)
                            ? NATS_CONNECTION_DISCONNECTED
                            : js_GetStreamInfo(ret_info, c->js, stream->name, NULL, NULL);
    if (status == NATS_NOT_FOUND) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND, "NATS has no stream '%s'", stream->name);
    }
    return status == NATS_OK ? 0 : cat_nats_failed(status, err, "ask for stream", stream->name);
}

static const char *description_of(const jsStreamInfo *info)
{
    return info->Config->Description != NULL ? info->Config->Description : "";
}

int cat_nats_check_leader(const jsStreamInfo *info, struct chassis_error *err)
{
    if (info->Config->Replicas > 1 && info->Cluster != NULL &&
        (info->Cluster->Leader == NULL || info->Cluster->Leader[0] == '\0')) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "stream '%s' has no leader",
                                 info->Config->Name);
    }
    return 0;
}

int cat_nats_ping(struct cat_backend_stream *stream, struct chassis_error *err)
{
    jsStreamInfo *info = NULL;
    pthread_mutex_lock(&stream->backend->checking_lock);
    int rc = get_info(stream, &info, err);
    pthread_mutex_unlock(&stream->backend->checking_lock);
    if (info != NULL) {
        rc = cat_nats_check_leader(info, err);
    }
    jsStreamInfo_Destroy(info);
    return rc;
}

int cat_nats_get_claim(struct cat_backend_stream *stream, char ret_claim[CAT_REMOTE_CLAIM_MAX],
                       struct chassis_error *err)
{
    jsStreamInfo *info = NULL;
    pthread_mutex_lock(&stream->backend->checking_lock);
    int rc = get_info(stream, &info, err);
    pthread_mutex_unlock(&stream->backend->checking_lock);
    const char *at = info != NULL ? strstr(description_of(info), mark) : NULL;
    const char *claim = at != NULL ? at + strlen(mark) : "";
    snprintf(ret_claim, CAT_REMOTE_CLAIM_MAX, "%.*s", (int)strcspn(claim, " \n"), claim);
    jsStreamInfo_Destroy(info);
    return rc;
}

/* What the operator wrote before the claim stays. */
static int describe(struct connection *c, const jsStreamInfo *info, const char *claim,
                    struct chassis_error *err)
{
    const char *old = description_of(info), *at = strstr(old, mark);
    size_t kept = at != NULL ? (size_t)(at - old) : strlen(old);
    size_t size = kept + sizeof mark + strlen(claim) + 1;
    char *text = chassis_base_alloc(size);
    snprintf(text, size, "%.*s%s%s%s", (int)kept, old, at == NULL && kept != 0 ? " " : "", mark,
             claim);
    struct chassis_buf escaped = {0}, value = {0};
    chassis_buf_printf(&value, "\"%s\"", cat_nats_escape(text, &escaped));
    int rc =
        cat_nats_configure(c, info->Config->Name, "description", (const char *)value.data, err);
    chassis_buf_fini(&value);
    chassis_buf_fini(&escaped);
    free(text);
    return rc;
}

int cat_nats_set_claim(struct cat_backend_stream *stream, const char *claim,
                       struct chassis_error *err)
{
    jsStreamInfo *info = NULL;
    pthread_mutex_lock(&stream->backend->checking_lock);
    int rc = get_info(stream, &info, err);
    if (info != NULL) {
        rc = describe(&stream->backend->checking, info, claim, err);
    }
    pthread_mutex_unlock(&stream->backend->checking_lock);
    jsStreamInfo_Destroy(info);
    return rc;
}
