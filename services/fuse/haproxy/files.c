#include "fuse/haproxy/files.h"

#include <stdio.h>

#include "base/array.h"
#include "base/hash.h"
#include "base/host_port.h"

const char *fuse_files_add(struct fuse_plan *plan, const char *kind, const char *extension,
                           struct chassis_view content)
{
    char name[sizeof((struct fuse_plan_file *)0)->name];
    snprintf(name, sizeof name, "%s-%016llx.%s", kind,
             (unsigned long long)chassis_fnv1a(content.data, content.len), extension);
    bool is_new = false;
    uint32_t at = fuse_texts_put(&plan->file_names, chassis_view_str(name), plan->n_files, &is_new);
    if (is_new) {
        plan->files =
            array_grow(plan->files, &plan->files_cap, plan->n_files + 1, sizeof *plan->files);
        struct fuse_plan_file *file = &plan->files[plan->n_files++];
        *file = (struct fuse_plan_file){.content = {0}};
        memcpy(file->name, name, sizeof name);
        chassis_buf_append_view(&file->content, content);
    }
    return plan->files[at].name;
}

/* Other threads than the first load it after default-path has ended, so the path is absolute. */
void fuse_files_write_script(struct fuse_plan *plan, const char *directory, const char *kind,
                             struct chassis_view script, struct chassis_buf *out)
{
    chassis_buf_append_str(out, ".if feature(LUA)\n    lua-load-per-thread '");
    fuse_text_inner(out, directory);
    chassis_buf_printf(out, "/%s'\n.endif\n", fuse_files_add(plan, kind, "lua", script));
}

static void write_crt(struct fuse_plan *plan, struct chassis_view certificate,
                      struct chassis_view key, struct chassis_buf *out)
{
    struct chassis_buf pem = {0};
    chassis_buf_append_view(&pem, certificate);
    chassis_buf_append_byte(&pem, '\n');
    chassis_buf_append_view(&pem, key);
    chassis_buf_printf(out, " crt %s", fuse_files_add(plan, "tls", "pem", chassis_buf_view(&pem)));
    chassis_buf_fini(&pem);
}

const char *fuse_files_of_upstream(struct fuse_plan *plan, const struct fuse_upstream *upstream)
{
    if (upstream->ca.len == 0) {
        return "";
    }
    struct chassis_buf text = {0};
    chassis_buf_printf(&text, " ca-file %s", fuse_files_add(plan, "ca", "pem", upstream->ca));
    if (upstream->certificate.len != 0) {
        write_crt(plan, upstream->certificate, upstream->key, &text);
    }
    const char *files = chassis_arena_strndup(&plan->arena, text.data, text.len);
    chassis_buf_fini(&text);
    return files;
}

static void write_tls(struct fuse_plan *plan, const struct fuse_statics *statics,
                      const struct fuse_socket_listener *listener, struct chassis_buf *out)
{
    chassis_buf_append_str(out, " ssl");
    for (unsigned i = 0; i < listener->n_secrets; i++) {
        const struct fuse_secret_files *secret = fuse_secret_find(statics, listener->secrets[i]);
        write_crt(plan, secret->certificate, secret->key, out);
    }
    chassis_buf_append_str(out, " alpn h2,http/1.1");
    const struct fuse_secret_files *verifier = fuse_listener_ca(statics, listener);
    if (verifier != NULL) {
        chassis_buf_printf(out, " ca-file %s verify required",
                           fuse_files_add(plan, "ca", "pem", verifier->ca));
    }
}

bool fuse_files_write_bind(struct fuse_plan *plan, const struct fuse_statics *statics,
                           const struct fuse_socket_listener *listener, struct chassis_buf *out)
{
    for (unsigned i = 0; i < listener->n_secrets; i++) {
        const struct fuse_secret_files *secret = fuse_secret_find(statics, listener->secrets[i]);
        if (secret == NULL || secret->certificate.len == 0 || secret->key.len == 0) {
            return false;
        }
    }
    const char *address = listener->address != NULL ? listener->address : "";
    char where[HOST_PORT_SIZE];
    if (!fuse_text_is_plain(host_port_join(address, listener->port, where, sizeof where))) {
        return false;
    }
    chassis_buf_append_str(out, "    bind ");
    fuse_text_word(out, where);
    chassis_buf_append_str(out, strcmp(address, "::") == 0 ? " v4v6" : "");
    if (listener->n_secrets != 0) {
        write_tls(plan, statics, listener, out);
    }
    return true;
}
