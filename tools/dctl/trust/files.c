/* Certificates and authorities in files, during a rotation or a removal: see trust.h. */
#include <errno.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include <chassis/plugin/secret_store.h>

#include "auth/authority.h"
#include "trust.h"

/* --- authorities --- */

const char *trust_authorities(struct dctl *d, const char *ca, const struct trust_plan *plan,
                              bool drop)
{
    struct chassis_view rest = chassis_view_str(ca), text;
    struct certificate_id next, id;
    const char *kept = "";
    bool has_next = false;
    if (plan->former == NULL ||
        !certificate_id_of_pem(chassis_view_str(plan->certificate), &next)) {
        return ca;
    }
    while (certificate_id_next(&rest, &text, &id)) {
        has_next = has_next || strcmp(id.subject, next.subject) == 0;
        if (!drop || strcmp(id.subject, plan->former) != 0) {
            kept = MACHINE_TEXT(d, "%s%.*s%s", kept, CHASSIS_VIEW_ARG(text),
                                text.data[text.len - 1] != '\n' ? "\n" : "");
        }
    }
    return has_next ? kept : MACHINE_TEXT(d, "%s%s", kept, plan->certificate);
}

static bool has_authority(const char *ca, const char *subject)
{
    struct chassis_view rest = chassis_view_str(ca), text;
    struct certificate_id id;
    while (certificate_id_next(&rest, &text, &id)) {
        if (strcmp(id.subject, subject) == 0) {
            return true;
        }
    }
    return false;
}

const char *trust_authorities_for(struct dctl *d, const char *present, const char *given)
{
    struct chassis_view rest = chassis_view_str(given), text;
    struct certificate_id id;
    const char *missing = "";
    bool related = false;
    while (present != NULL && certificate_id_next(&rest, &text, &id)) {
        if (has_authority(present, id.subject)) {
            related = true;
        } else {
            missing = MACHINE_TEXT(d, "%s%.*s", missing, CHASSIS_VIEW_ARG(text));
        }
    }
    if (!related || missing[0] == '\0') {
        return present;
    }
    return MACHINE_TEXT(d, "%s%s%s", present, present[strlen(present) - 1] != '\n' ? "\n" : "",
                        missing);
}

int trust_update_authorities(struct dctl *d, const char *path, const struct trust_plan *plan,
                             bool drop, struct chassis_error *err)
{
    const char *ca = host_read(d, path, err);
    if (ca == NULL) {
        return dctl_code_of(err);
    }
    const char *changed = trust_authorities(d, ca, plan, drop);
    return strcmp(changed, ca) == 0 ? 0
                                    : host_write(path, chassis_view_str(changed), 0644, false, err);
}

bool trust_is_former(struct dctl *d, const char *path, const struct trust_plan *plan)
{
    struct certificate_id id;
    return plan->former != NULL && path != NULL &&
           certificate_id_of_pem(chassis_view_str(host_read(d, path, NULL)), &id) &&
           strcmp(id.issuer, plan->former) == 0;
}

/* --- signing --- */

int trust_sign(struct dctl *d, const struct trust_plan *plan, const char *const *names,
               size_t n_names, uint64_t lifetime_s, struct machine_tls *ret_tls,
               struct chassis_error *err)
{
    CERT(NoteCertificateRequest) note = CERT_INIT(NOTE_CERTIFICATE_REQUEST);
    CERT(NoteCertificateResponse) * noted;
    CERT(Revocations) *list = NULL;
    struct chassis_buf request = {0}, key = {0}, certificate = {0};
    if (trust_list(d, &list, err) != 0) {
        return dctl_code_of(err);
    }
    authority_request(&request, &key);
    struct authority a = {chassis_view_str(plan->certificate), chassis_view_str(plan->key)};
    struct authority_order order = {.request = chassis_buf_view(&request),
                                    .names = names,
                                    .n_names = n_names,
                                    .now_s = time(NULL),
                                    .lifetime_s = lifetime_s != 0 ? lifetime_s : AUTHORITY_YEAR_S,
                                    .generation = list->generation};
    int rc = authority_sign(&a, &order, &certificate, err);
    if (rc == 0) {
        note.certificate = MACHINE_TEXT(d, "%.*s", CHASSIS_VIEW_ARG(certificate));
        *ret_tls = (struct machine_tls){plan->certificate, note.certificate,
                                        MACHINE_TEXT(d, "%.*s", CHASSIS_VIEW_ARG(key))};
        struct chassis_error ignored = {0}; /* as in Sign, the note is no condition */
        (void)DCTL_READ(d, certificates_note_certificate, &note, &noted, &ignored);
    }
    chassis_secret_wipe(&key);
    chassis_buf_fini(&request);
    chassis_buf_fini(&certificate);
    return rc;
}

static bool ties_to_machine(const char *name)
{
    size_t len = strlen(name), suffix = strlen(CERTIFICATE_MACHINE_SUFFIX);
    return len > suffix && strcmp(name + len - suffix, CERTIFICATE_MACHINE_SUFFIX) == 0;
}

int trust_reissue(struct dctl *d, const struct trust_plan *plan, const char *path, bool of_machine,
                  struct machine_tls *ret_tls, struct chassis_error *err)
{
    struct authority_facts facts;
    struct certificate_id id;
    const char *names[AUTHORITY_NAMES_MAX], *pem = host_read(d, path, err);
    size_t n = 1;
    if (pem == NULL || authority_describe(chassis_view_str(pem), &facts, err) != 0 ||
        !certificate_id_of_pem(chassis_view_str(pem), &id)) {
        return chassis_error_wrap(err, "'%s'", path);
    }
    names[0] = id.holder;
    for (size_t i = 0; i < facts.n_names && n < AUTHORITY_NAMES_MAX; i++) {
        if (strcmp(facts.names[i], id.holder) != 0 &&
            (of_machine || !ties_to_machine(facts.names[i]))) {
            names[n++] = facts.names[i];
        }
    }
    return plan != NULL ? trust_sign(d, plan, names, n, 0, ret_tls, err)
                        : machine_sign(d, names, n, 0, ret_tls, err);
}

/* Both files are written before either is renamed, so a full disk leaves the old pair. */
int trust_reissue_files(struct dctl *d, const struct trust_plan *plan,
                        const struct machine_tls *paths, bool of_machine, struct chassis_error *err)
{
    const char *key = MACHINE_TEXT(d, "%s.new", paths->key);
    const char *certificate = MACHINE_TEXT(d, "%s.new", paths->certificate);
    struct machine_tls tls = {0};
    if (trust_reissue(d, plan, paths->certificate, of_machine, &tls, err) != 0 ||
        host_write(key, chassis_view_str(tls.key), 0600, false, err) != 0 ||
        host_write(certificate, chassis_view_str(tls.certificate), 0644, false, err) != 0) {
        return dctl_code_of(err);
    }
    if (rename(key, paths->key) != 0 || rename(certificate, paths->certificate) != 0) {
        return chassis_error_code(err, -errno, "replace '%s'", paths->certificate);
    }
    const char *slash = strrchr(paths->key, '/');
    return host_sync_folder(
        slash != NULL ? MACHINE_TEXT(d, "%.*s", (int)(slash + 1 - paths->key), paths->key) : ".",
        err);
}

/* Blueprint gets the new authority only when the former is refused. Until then a stolen certificate
 * could have it sign. */
int trust_sign_ahead(struct dctl *d, const char *const *names, size_t n_names, uint64_t lifetime_s,
                     struct machine_tls *ret_tls, struct chassis_error *err)
{
    CERT(GetRevocationsRequest) req = CERT_INIT(GET_REVOCATIONS_REQUEST);
    CERT(GetRevocationsResponse) *res = NULL;
    struct chassis_error ignored = {0}; /* Sign fails too then, or it knows no rotations */
    struct trust_plan plan = {0};
    if (DCTL_READ(d, certificates_get_revocations, &req, &res, &ignored) != 0 ||
        res->list == NULL || res->list->rotation == NULL || res->list->rotation->finished) {
        return 0;
    }
    if (trust_plan_load(d, &plan, &ignored) != 0 || strcmp(plan.id, res->list->rotation->id) != 0) {
        dctl_printf(d->err,
                    "dctl: a rotation is under way, and finishing it will invalidate this "
                    "certificate: run this command as root on a machine for one that lasts\n");
        return 0;
    }
    if (plan.former == NULL) {
        return 0;
    }
    const char *ca = host_read(d, MACHINE_TLS "/ca.pem", err);
    if (ca == NULL || trust_sign(d, &plan, names, n_names, lifetime_s, ret_tls, err) != 0) {
        return dctl_code_of(err);
    }
    ret_tls->ca = trust_authorities(d, ca, &plan, false);
    return 1;
}
