/* dctl machine certificate; the TLS files of a machine and the contexts of operators. */
#include <errno.h>
#include <unistd.h>

#include <chassis/plugin/secret_store.h>

#include "auth/authority.h"
#include "auth/identity.h"
#include "auth/keyring.h"
#include "authority.h"
#include "draft/certificates/v1/certificates.chassis.h"
#include "host/untrusted.h"
#include "os/files.h"
#include "cli/value.h"

#define SHARED_SECRET MACHINE_ETC "/cluster-secret"

/* --- files --- */

struct machine_tls machine_tls_paths(struct dctl *d, const char *folder)
{
    return (struct machine_tls){MACHINE_TEXT(d, "%s/ca.pem", folder),
                                MACHINE_TEXT(d, "%s/machine.pem", folder),
                                MACHINE_TEXT(d, "%s/machine.key", folder)};
}

/* With the checks that a service makes before it takes new files. */
int machine_tls_load(struct dctl *d, const struct machine_tls *paths, struct machine_tls *ret_tls,
                     struct chassis_error *err)
{
    struct chassis_auth_identity *identity;
    int rc = chassis_auth_identity_open(paths->ca, paths->certificate, paths->key, &identity, err);
    if (rc != 0) {
        return rc;
    }
    const struct chassis_auth_tls *tls = chassis_auth_identity_ref(identity);
    bool pair = paths->certificate != NULL;
    *ret_tls = (struct machine_tls){
        MACHINE_TEXT(d, "%.*s", CHASSIS_VIEW_ARG(tls->ca)),
        pair ? MACHINE_TEXT(d, "%.*s", CHASSIS_VIEW_ARG(tls->certificate)) : NULL,
        pair ? MACHINE_TEXT(d, "%.*s", CHASSIS_VIEW_ARG(tls->key)) : NULL};
    chassis_auth_identity_unref(tls);
    chassis_auth_identity_close(identity);
    return 0;
}

int machine_tls_of_options(struct dctl *d, struct machine_tls *ret_tls, struct chassis_error *err)
{
    struct machine_tls paths = {dctl_string(d, "machine-ca"), dctl_string(d, "machine-cert"),
                                dctl_string(d, "machine-key")};
    *ret_tls = (struct machine_tls){0};
    if (paths.ca == NULL && paths.certificate == NULL && paths.key == NULL) {
        return 0;
    }
    if (paths.ca == NULL || paths.certificate == NULL || paths.key == NULL) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "--machine-ca, --machine-cert and --machine-key belong together");
    }
    return machine_tls_load(d, &paths, ret_tls, err);
}

int machine_tls_check(const struct machine_tls *tls, const char *host, struct chassis_error *err)
{
    if (strstr(tls->ca, "PRIVATE KEY") != NULL || strstr(tls->certificate, "PRIVATE KEY") != NULL) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "a file of certificates holds a key too: keep them apart");
    }
    int rc =
        authority_verify(chassis_view_str(tls->ca), chassis_view_str(tls->certificate), host, err);
    return rc == 0 ? 0 : chassis_error_wrap(err, "the machine's certificate cannot be used");
}

static const char *holder_of(const struct authority_facts *facts)
{
    for (size_t i = 0; i < facts->n_names; i++) {
        if (!authority_name_is_address(facts->names[i])) {
            return facts->names[i];
        }
    }
    return "";
}

int machine_tls_check_holder(const struct machine_tls *tls, const char *peers,
                             struct chassis_error *err)
{
    struct authority_facts facts;
    int rc = authority_describe(chassis_view_str(tls->certificate), &facts, err);
    return rc != 0 || machine_listed(peers, holder_of(&facts))
               ? rc
               : chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                   "the first DNS name of the machine's certificate is '%.80s': it "
                                   "must be " MACHINE_HOLDER
                                   ", or be in service.network.peers of blueprint.yaml",
                                   holder_of(&facts));
}

int machine_tls_write(const struct machine_tls *paths, const struct machine_tls *tls,
                      bool for_services, struct chassis_error *err)
{
    int rc = host_write(paths->ca, chassis_view_str(tls->ca), 0644, false, err);
    rc = rc != 0 ? rc
                 : host_write(paths->key, chassis_view_str(tls->key), for_services ? 0640 : 0600,
                              for_services, err);
    return rc != 0 ? rc
                   : host_write(paths->certificate, chassis_view_str(tls->certificate), 0644, false,
                                err);
}

static const char *spare_folder(void)
{
    char target[16] = "";
    bool first =
        readlink(MACHINE_TLS, target, sizeof target - 1) > 0 && strcmp(target, "machine.1") == 0;
    return first ? MACHINE_TLS ".2" : MACHINE_TLS ".1";
}

int machine_tls_stage(struct dctl *d, const struct machine_tls *tls, const char **ret_folder,
                      struct chassis_error *err)
{
    *ret_folder = spare_folder();
    struct machine_tls paths = machine_tls_paths(d, *ret_folder);
    int rc = host_make_folder(d, *ret_folder, 0755, err);
    return rc != 0 ? rc : machine_tls_write(&paths, tls, true, err);
}

int machine_tls_commit(struct dctl *d, const char *folder, struct chassis_error *err)
{
    unlink(MACHINE_TLS ".new");
    if (symlink(strrchr(folder, '/') + 1, MACHINE_TLS ".new") != 0 ||
        rename(MACHINE_TLS ".new", MACHINE_TLS) != 0) {
        return chassis_error_code(err, -errno, "make the link '%s'", MACHINE_TLS);
    }
    int rc = host_sync_folder(MACHINE_ETC, err);
    if (rc == 0) {
        (void)chassis_os_remove_tree(spare_folder()); /* the previous key */
    }
    return rc;
}

/* --- calling --- */

void machine_call_with(struct dctl *d, const char *folder, const char *secret_file)
{
    struct machine_tls paths =
        folder != NULL ? machine_tls_paths(d, folder) : (struct machine_tls){0};
    struct dctl_context *c = chassis_arena_alloc(&d->arena, sizeof *c);
    *c = (struct dctl_context){.ca = paths.ca,
                               .certificate = paths.certificate,
                               .key = paths.key,
                               .cluster_secret = secret_file};
    d->context = c;
    chassis_client_free(d->client);
    d->client = NULL;
}

/* A unit that was written by hand passes the secret as a credential. */
const char *machine_secret_file(const struct machine_config *config)
{
    return access(config->secret_file, F_OK) == 0 || access(SHARED_SECRET, F_OK) != 0
               ? config->secret_file
               : SHARED_SECRET;
}

const char *machine_secret_pin(struct dctl *d, const char *file, struct chassis_error *err)
{
    struct keyring_secrets secrets;
    struct chassis_error why = {0};
    const char *pinned = host_pin_untrusted(d, file, err);
    if (pinned == NULL) {
        return NULL;
    }
    if (keyring_read(pinned, &secrets, &why) == 0) {
        keyring_wipe(&secrets);
        return pinned;
    }
    /* The message must name the file, and not its descriptor. */
    const char *text = "", *rest = why.text;
    for (const char *at; (at = strstr(rest, pinned)) != NULL; rest = at + strlen(pinned)) {
        text = MACHINE_TEXT(d, "%s%.*s%s", text, (int)(at - rest), rest, file);
    }
    chassis_error_set(err, why.code, "%s%s", text, rest);
    return NULL;
}

static int find_entrypoint(struct dctl *d, const char **ret_entrypoint, struct chassis_error *err)
{
    *ret_entrypoint = machine_env_get(d, "DRAFT_SERVICE_ENTRYPOINT");
    return *ret_entrypoint != NULL
               ? 0
               : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                   "%s names no entrypoint: run dctl machine init or join first",
                                   MACHINE_ENV);
}

int machine_call_as(struct dctl *d, const struct machine_config *blueprint,
                    struct chassis_error *err)
{
    const char *entrypoint;
    if (find_entrypoint(d, &entrypoint, err) != 0) {
        return dctl_code_of(err);
    }
    const char *file = blueprint != NULL ? machine_secret_file(blueprint) : NULL, *secret = NULL;
    if (file != NULL && access(file, R_OK) == 0 && /* few calls need it */
        (secret = machine_secret_pin(d, file, err)) == NULL) {
        return dctl_code_of(err);
    }
    machine_call_with(d, MACHINE_TLS, secret);
    return dctl_client_at(d, entrypoint, err);
}

int machine_call_as_self(struct dctl *d, struct chassis_error *err)
{
    struct machine_config blueprint = {0};
    const char *entrypoint, *yaml = machine_yaml(d, MACHINE_BLUEPRINT);
    if (find_entrypoint(d, &entrypoint, err) != 0 ||
        machine_config_read(d, MACHINE_BLUEPRINT, yaml, &blueprint, err) != 0) {
        return dctl_code_of(err);
    }
    return machine_call_as(d, &blueprint, err);
}

int machine_sign(struct dctl *d, const char *const *names, size_t n_names, uint64_t lifetime_s,
                 struct machine_tls *ret_tls, struct chassis_error *err)
{
    Draft__Certificates__V1__SignRequest req = DRAFT__CERTIFICATES__V1__SIGN_REQUEST__INIT;
    Draft__Certificates__V1__SignResponse *res;
    struct chassis_buf request = {0}, key = {0};
    authority_request(&request, &key);
    req.request = (char *)request.data;
    req.names = (char **)(uintptr_t)names;
    req.n_names = n_names;
    req.lifetime_seconds = lifetime_s;
    int rc = DCTL_READ(d, certificates_sign, &req, &res, err);
    if (rc == 0) {
        *ret_tls = (struct machine_tls){res->authority, res->certificate,
                                        chassis_arena_strdup(&d->arena, (const char *)key.data)};
    }
    chassis_secret_wipe(&key);
    chassis_buf_fini(&request);
    return rc == 0 ? 0 : chassis_error_wrap(err, "sign for '%s'", names[0]);
}

/* --- contexts --- */

static const char *endpoint_line(struct dctl *d, const char *endpoints)
{
    struct chassis_buf text = {0};
    chassis_buf_append_str(&text, "endpoint: [\"");
    for (const char *p = endpoints; *p != '\0'; p++) {
        if (*p == ',') {
            chassis_buf_append_str(&text, "\", \"");
        } else if (*p > ' ' && *p != '"' && *p != '\\') {
            chassis_buf_append_byte(&text, (uint8_t)*p);
        }
    }
    const char *line = MACHINE_TEXT(d, "%s\"]" MACHINE_ENDPOINT_MARK, (const char *)text.data);
    chassis_buf_fini(&text);
    return line;
}

static void update_endpoints(struct dctl *d, const char *folder, const char *endpoints)
{
    struct chassis_error err = {0};
    const char *file = MACHINE_TEXT(d, "%s/draft.yaml", folder);
    const char *text = host_read(d, file, NULL);
    const char *mark = text != NULL ? strstr(text, MACHINE_ENDPOINT_MARK) : NULL, *line = mark;
    if (mark == NULL || endpoints == NULL) {
        return;
    }
    while (line != text && line[-1] != '\n') {
        line--;
    }
    const char *changed =
        MACHINE_TEXT(d, "%.*s%s%s", (int)(line - text), text, endpoint_line(d, endpoints),
                     mark + strlen(MACHINE_ENDPOINT_MARK));
    if (strcmp(changed, text) != 0 &&
        host_write(file, chassis_view_str(changed), 0644, false, &err) != 0) {
        dctl_printf(d->err, "dctl: the context keeps its old endpoints: %s\n", err.text);
    }
}

void machine_update_context(struct dctl *d, const char *endpoints)
{
    struct dctl_context c;
    struct chassis_error err = {0};
    if (!dctl_flag(d, "endpoint") && dctl_context_find(d, &c, &err) == 0 && c.root != NULL) {
        update_endpoints(d, c.root, endpoints);
    }
}

struct machine_tls machine_holder_paths(struct dctl *d, const char *folder, const char *name)
{
    return (struct machine_tls){MACHINE_TEXT(d, "%s/ca.pem", folder),
                                MACHINE_TEXT(d, "%s/%s.pem", folder, name),
                                MACHINE_TEXT(d, "%s/%s.key", folder, name)};
}

static const char *blueprints(struct dctl *d)
{
    machine_cluster *cluster;
    struct chassis_error err = {0};
    const char *known = d->target;
    const char *voters =
        machine_status(d, known, &cluster, &err) == 0 ? machine_voters(d, cluster, true) : NULL;
    return voters != NULL ? voters : known;
}

int machine_write_context(struct dctl *d, const char *folder, const char *name,
                          struct chassis_error *err)
{
    const char *file = MACHINE_TEXT(d, "%s/draft.yaml", folder), *endpoints = blueprints(d);
    if (access(file, F_OK) == 0) {
        update_endpoints(d, folder, endpoints);
        return 0;
    }
    const char *text = MACHINE_TEXT(d,
                                    "name: platform\n%s\n"
                                    "tls: {ca: ca.pem, certificate: \"%s.pem\", key: \"%s.key\"}\n",
                                    endpoint_line(d, endpoints), name, name);
    return host_write(file, chassis_view_str(text), 0644, false, err);
}
