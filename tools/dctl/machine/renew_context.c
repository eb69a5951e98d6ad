/* An operator's context renews itself when it is used: see machine.h. */
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "auth/certificate_id.h"
#include "auth/renewal.h"
#include "base/view.h"
#include "cli/project.h"
#include "draft/certificates/v1/certificates.chassis.h"
#include "machine.h"
#include "member/authority.h"

enum { DAY_S = 24 * 3600, WARN_S = 14 * DAY_S, SIGN_MS = 3000 };

/* Whoever has chosen another lifetime wants the certificate to end. */
static bool is_due(const struct authority_facts *facts)
{
    int64_t lifetime_s = facts->ends_s - facts->begins_s - AUTHORITY_SKEW_S;
    int64_t left_s = facts->ends_s - time(NULL);
    return lifetime_s == AUTHORITY_YEAR_S && left_s > 0 && left_s < lifetime_s / 3;
}

/* The context beside the certificate, if dctl machine has made it and this user owns it. That of root
 * on a machine is left to the timer. */
static bool find_context(struct dctl *d, const char *certificate, struct dctl_context *ret_context)
{
    struct chassis_error ignored = {0};
    struct stat used, named;
    const char *slash = strrchr(certificate, '/');
    const char *file = MACHINE_TEXT(
        d, "%.*sdraft.yaml", slash != NULL ? (int)(slash + 1 - certificate) : 0, certificate);
    const char *text = host_read(d, file, NULL);
    return text != NULL && strstr(text, MACHINE_ENDPOINT_MARK) != NULL &&
           dctl_project_context(&d->arena, file, ret_context, &ignored) == 0 &&
           ret_context->endpoint != NULL && ret_context->ca != NULL && ret_context->key != NULL &&
           ret_context->certificate != NULL && stat(certificate, &used) == 0 &&
           stat(ret_context->certificate, &named) == 0 && used.st_ino == named.st_ino &&
           used.st_uid == geteuid() && access(ret_context->root, W_OK) == 0 &&
           strcmp(ret_context->root, MACHINE_OPERATOR) != 0;
}

/* The key stays, so that one file changes, in one step: other commands may be reading the context. */
static int renew(struct dctl *d, const struct dctl_context *c, struct authority_facts *facts,
                 struct chassis_error *err)
{
    Draft__Certificates__V1__SignRequest req = DRAFT__CERTIFICATES__V1__SIGN_REQUEST__INIT;
    Draft__Certificates__V1__SignResponse *res;
    const struct chassis_call_options options = {.timeout_ms = SIGN_MS, .idempotent = true};
    struct machine_tls tls, paths = {c->ca, c->certificate, c->key};
    struct chassis_buf request = {0};
    char *names[AUTHORITY_NAMES_MAX];
    if (machine_tls_load(d, &paths, &tls, err) != 0 || dctl_client_at(d, c->endpoint, err) != 0) {
        return dctl_code_of(err);
    }
    if (!authority_request_for(chassis_view_str(tls.key), &request)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "'%s' cannot sign", c->key);
    }
    req.request = MACHINE_TEXT(d, "%.*s", CHASSIS_VIEW_ARG(request));
    chassis_buf_fini(&request);
    req.names = names;
    for (size_t i = 0; i < facts->n_names; i++) {
        /* A copy of root's context gets a certificate that outlasts the machine's removal. */
        if (strstr(facts->names[i], CERTIFICATE_MACHINE_SUFFIX) == NULL) {
            names[req.n_names++] = facts->names[i];
        }
    }
    if (DCTL_CALL(d, certificates_sign, &options, &req, &res, err) != 0) {
        return dctl_code_of(err);
    }
    const char *ca = machine_ca_updated(d, tls.ca, res->authority);
    struct chassis_view certificate = chassis_view_str(res->certificate);
    if (authority_verify(chassis_view_str(ca), certificate, NULL, err) != 0 ||
        authority_describe(certificate, facts, err) != 0) {
        return chassis_error_wrap(err, "Blueprint signs with another authority");
    }
    if (facts->begins_s > time(NULL)) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "Blueprint's clock is ahead");
    }
    if (strcmp(ca, tls.ca) != 0 && host_write(c->ca, chassis_view_str(ca), 0644, false, err) != 0) {
        return dctl_code_of(err);
    }
    return host_write(c->certificate, certificate, 0644, false, err);
}

void machine_renew_context(struct dctl *d)
{
    const char *file = d->target != NULL && d->context == NULL ? dctl_tls().certificate : NULL;
    struct chassis_error err = {0};
    struct authority_facts facts;
    struct dctl_context *c = chassis_arena_zalloc(&d->arena, sizeof *c);
    struct stat st;
    if (file == NULL || stat(file, &st) != 0 || !S_ISREG(st.st_mode)) {
        return;
    }
    const char *text = host_read(d, file, NULL);
    if (text == NULL || authority_describe(chassis_view_str(text), &facts, &err) != 0 ||
        !is_due(&facts) || !find_context(d, file, c)) {
        return;
    }
    int64_t left_s = facts.ends_s - time(NULL);
    d->context = c;
    if (renew(d, c, &facts, &err) == 0) {
        dctl_printf(d->err, "dctl: the certificate of the context was renewed for a year\n");
    } else if (left_s < WARN_S) {
        dctl_printf(d->err, "dctl: '%s' ends within %d days, and was not renewed: %s\n",
                    c->certificate, (int)((left_s - 1) / DAY_S) + 1, chassis_error_text(&err));
    }
}
