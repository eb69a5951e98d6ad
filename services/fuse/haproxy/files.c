#include "fuse/haproxy/files.h"

#include <stdio.h>

#include "base/array.h"
#include "base/hash.h"
#include "base/host_port.h"
#include "fuse/haproxy/automatic.h"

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

static const char *add_pair(struct fuse_plan *plan, struct chassis_view certificate,
                            struct chassis_view key)
{
    struct chassis_buf pem = {0};
    chassis_buf_append_view(&pem, certificate);
    chassis_buf_append_byte(&pem, '\n');
    chassis_buf_append_view(&pem, key);
    const char *name = fuse_files_add(plan, "tls", "pem", chassis_buf_view(&pem));
    chassis_buf_fini(&pem);
    return name;
}

const char *fuse_files_of_upstream(struct fuse_plan *plan, const struct fuse_upstream *upstream)
{
    if (upstream->ca.len == 0) {
        return "";
    }
    struct chassis_buf text = {0};
    chassis_buf_printf(&text, " ca-file %s", fuse_files_add(plan, "ca", "pem", upstream->ca));
    if (upstream->certificate.len != 0) {
        chassis_buf_printf(&text, " crt %s", add_pair(plan, upstream->certificate, upstream->key));
    }
    const char *files = chassis_arena_strndup(&plan->arena, text.data, text.len);
    chassis_buf_fini(&text);
    return files;
}

/* The lines of a crt-list. False if the files of a secret are missing. */
static bool list_secrets(struct fuse_plan *plan, const struct fuse_statics *statics,
                         const struct fuse_socket_listener *listener, struct chassis_buf *list)
{
    for (unsigned i = 0; i < listener->n_secrets && !listener->only_automatic; i++) {
        const struct fuse_secret_files *secret = fuse_secret_find(statics, listener->secrets[i]);
        if (secret == NULL || secret->certificate.len == 0 || secret->key.len == 0) {
            return false;
        }
        chassis_buf_printf(list, "%s\n", add_pair(plan, secret->certificate, secret->key));
    }
    return true;
}

/* Of the certificates for a name HAProxy takes the first, so the automatic ones go before the files.
 * The very first line is for clients that name no host, or an unknown one; "!*" gives it no names. */
static void list_certificates(struct fuse_plan *plan, const struct fuse_plan_options *options,
                              const struct fuse_socket_listener *listener, struct chassis_buf *list)
{
    struct chassis_buf files = {0}, automatic = {0};
    if (list_secrets(plan, options->statics, listener, &files)) {
        fuse_automatic_list(plan, options, listener->name, &automatic);
        if (files.len != 0 && automatic.len != 0) {
            chassis_buf_append(list, files.data, strcspn((const char *)files.data, "\n"));
            chassis_buf_append_str(list, " !*\n");
        }
        chassis_buf_append_view(list, chassis_buf_view(&automatic));
        chassis_buf_append_view(list, chassis_buf_view(&files));
    }
    chassis_buf_fini(&files);
    chassis_buf_fini(&automatic);
}

/* Without secrets, clients that name no known host are refused, so that a scan of addresses learns no
 * names. */
static bool write_tls(struct fuse_plan *plan, const struct fuse_plan_options *options,
                      const struct fuse_socket_listener *listener, struct chassis_buf *out)
{
    struct chassis_buf list = {0};
    list_certificates(plan, options, listener, &list);
    bool has_any = list.len != 0;
    if (has_any) {
        chassis_buf_printf(out, " ssl crt-list %s%s alpn h2,http/1.1",
                           fuse_files_add(plan, "certificates", "map", chassis_buf_view(&list)),
                           listener->only_automatic ? " strict-sni" : "");
    }
    chassis_buf_fini(&list);
    const struct fuse_secret_files *verifier = fuse_listener_ca(options->statics, listener);
    if (has_any && verifier != NULL) {
        chassis_buf_printf(out, " ca-file %s verify required",
                           fuse_files_add(plan, "ca", "pem", verifier->ca));
    }
    return has_any;
}

bool fuse_files_write_bind(struct fuse_plan *plan, const struct fuse_plan_options *options,
                           const struct fuse_socket_listener *listener, struct chassis_buf *out)
{
    const char *address = listener->address != NULL ? listener->address : "";
    char where[HOST_PORT_SIZE];
    if (!fuse_text_is_plain(host_port_join(address, listener->port, where, sizeof where))) {
        return false;
    }
    chassis_buf_append_str(out, "    bind ");
    fuse_text_word(out, where);
    chassis_buf_append_str(out, strcmp(address, "::") == 0 ? " v4v6" : "");
    return !fuse_listener_has_tls(listener) || write_tls(plan, options, listener, out);
}
