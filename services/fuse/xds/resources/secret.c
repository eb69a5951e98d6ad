/* Secrets: "<name>" is a certificate with its key, "<name>/ca" the trusted CAs. A node group gets
 * only those that its listeners or clusters use, and never Fuse's own key. */
#include "envoy/extensions/transport_sockets/tls/v3/secret.pb-c.h"
#include "fuse/xds/resources/message.h"
#include "fuse/xds/resources/part.h"
#include "fuse/xds/resources/tls.h"

#include <chassis/message.h>

static CORE(DataSource) * inline_bytes(struct chassis_view bytes, struct chassis_arena *arena)
{
    CORE(DataSource) *data = CORE_NEW(arena, data_source);
    data->specifier_case = ENVOY__CONFIG__CORE__V3__DATA_SOURCE__SPECIFIER_INLINE_BYTES;
    data->inline_bytes.data = (uint8_t *)(uintptr_t)bytes.data;
    data->inline_bytes.len = bytes.len;
    return data;
}

static void certificate(TLS(Secret) * secret, const struct fuse_secret_files *files,
                        struct chassis_arena *arena)
{
    TLS(TlsCertificate) *tls = TLS_NEW(arena, tls_certificate);
    tls->certificate_chain = inline_bytes(files->certificate, arena);
    tls->private_key = inline_bytes(files->key, arena);
    secret->type_case = ENVOY__EXTENSIONS__TRANSPORT_SOCKETS__TLS__V3__SECRET__TYPE_TLS_CERTIFICATE;
    secret->tls_certificate = tls;
}

static void validation(TLS(Secret) * secret, const struct fuse_secret_files *files,
                       struct chassis_arena *arena)
{
    TLS(CertificateValidationContext) *context = TLS_NEW(arena, certificate_validation_context);
    context->trusted_ca = inline_bytes(files->ca, arena);
    secret->type_case =
        ENVOY__EXTENSIONS__TRANSPORT_SOCKETS__TLS__V3__SECRET__TYPE_VALIDATION_CONTEXT;
    secret->validation_context = context;
}

static bool is_used_by_group(const struct fuse_resource_source *source, const char *secret)
{
    const struct fuse_statics *statics = source->statics;
    for (unsigned i = 0; i < statics->n_listeners; i++) {
        const struct fuse_socket_listener *listener = &statics->listeners[i];
        if (listener->n_secrets != 0 &&
            fuse_listener_in_group(listener, fuse_snapshot_group(source->snapshot)) &&
            fuse_list_admits(listener->secrets, listener->n_secrets, secret)) {
            return true;
        }
    }
    return statics->upstream.secret != NULL && strcmp(statics->upstream.secret, secret) == 0;
}

bool fuse_secret_is_withheld(const struct fuse_resource_source *source, const char *name)
{
    const struct fuse_secret_files *files = fuse_secret_find(source->statics, name);
    return files != NULL && files->has_own_key && is_used_by_group(source, name);
}

bool fuse_secret_build(const struct fuse_resource_source *source, const char *name,
                       struct chassis_arena *arena, struct chassis_buf *out, uint64_t *ret_revision)
{
    if (strcmp(name, FUSE_UPSTREAM_CA) == 0 && source->statics->upstream.ca.len != 0) {
        TLS(Secret) *secret = TLS_NEW(arena, secret);
        secret->name = fuse_message_text(name);
        validation(secret, &(struct fuse_secret_files){.ca = source->statics->upstream.ca}, arena);
        chassis_encode(secret, out);
        *ret_revision = 0;
        return true;
    }
    for (unsigned i = 0; i < source->statics->n_secrets; i++) {
        const struct fuse_secret_files *files = &source->statics->secrets[i];
        size_t len = strlen(files->name);
        if (strncmp(name, files->name, len) != 0 || files->certificate.len == 0) {
            continue;
        }
        bool is_ca = strcmp(name + len, "/ca") == 0;
        if (is_ca ? files->ca.len == 0 : name[len] != '\0') {
            continue;
        }
        if (!is_used_by_group(source, files->name) || (files->has_own_key && !is_ca)) {
            return false;
        }
        TLS(Secret) *secret = TLS_NEW(arena, secret);
        secret->name = fuse_message_text(name);
        (is_ca ? validation : certificate)(secret, files, arena);
        chassis_encode(secret, out);
        *ret_revision = files->revision;
        return true;
    }
    return false;
}
