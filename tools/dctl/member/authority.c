/* Signing without Blueprint: see authority.h. */
#include "authority.h"

#include <errno.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include <chassis/plugin/secret_store.h>

#include "auth/keyring.h"
#include "auth/renewal.h"
#include "draft/certificates/v1/certificates.chassis.h"
#include "os/disk.h"

#define RECORD_TYPE "draft.certificates.v1.Authority"

enum { WEEK_S = 7 * 24 * 3600, RECORD_MAX = 1 << 20 };

static const char *keep(struct dctl *d, const struct chassis_buf *text)
{
    return MACHINE_TEXT(d, "%.*s", CHASSIS_VIEW_ARG(*text));
}

const char *machine_ca_updated(struct dctl *d, const char *ca, const char *newer)
{
    struct chassis_buf text = {0};
    if (authority_replace(chassis_view_str(ca), chassis_view_str(newer), &text)) {
        ca = keep(d, &text);
    }
    chassis_buf_fini(&text);
    return ca;
}

/* --- the copy --- */

static int read_copy(struct dctl *d, const char *file, struct chassis_view *ret_record,
                     struct chassis_error *err)
{
    struct chassis_buf bytes = {0};
    int rc = chassis_disk_read_file(chassis_disk_posix(), file, RECORD_MAX, &bytes, err);
    *ret_record = chassis_arena_copy(&d->arena, chassis_buf_view(&bytes));
    chassis_buf_fini(&bytes);
    return rc != -ENOENT
               ? rc
               : chassis_error_set(err, CHASSIS_NOT_FOUND,
                                   "this machine has no copy of the authority in '%s'", file);
}

/* Both are messages of one type, so together they are one message. */
static int get_records(struct dctl *d, struct chassis_view *ret_record, struct chassis_error *err)
{
    struct chassis_view authority = {0}, list = {0};
    struct chassis_buf both = {0};
    if (machine_record_get(d, RECORD_TYPE, "authority", &authority, err) != 0) {
        return dctl_code_of(err);
    }
    int rc = machine_record_get(d, RECORD_TYPE, "revocations", &list, err);
    if (rc != 0 && rc != CHASSIS_NOT_FOUND) {
        return rc;
    }
    chassis_error_clear(err);
    chassis_buf_append_view(&both, authority);
    chassis_buf_append_view(&both, list);
    *ret_record = chassis_arena_copy(&d->arena, chassis_buf_view(&both));
    chassis_buf_fini(&both);
    return 0;
}

int machine_authority_copy(struct dctl *d, const char *file, struct chassis_error *err)
{
    Draft__Certificates__V1__GetAuthorityRequest req =
        DRAFT__CERTIFICATES__V1__GET_AUTHORITY_REQUEST__INIT;
    Draft__Certificates__V1__GetAuthorityResponse *res;
    struct chassis_view record, present;
    int rc = DCTL_READ(d, certificates_get_authority, &req, &res, err);
    if (rc == CHASSIS_NOT_FOUND || rc == CHASSIS_FAILED_PRECONDITION) {
        chassis_error_clear(err);
        unlink(file);
        return 0;
    }
    if (rc != 0 || get_records(d, &record, err) != 0) {
        return chassis_error_wrap(err, "ask Blueprint for its authority");
    }
    bool same = read_copy(d, file, &present, &(struct chassis_error){0}) == 0 &&
                chassis_view_eq(present, record);
    return same ? 0 : host_write(file, record, 0600, false, err);
}

static int open_record(struct dctl *d, struct chassis_view record, const char *secret_file,
                       struct machine_authority *ret_authority, struct chassis_error *err)
{
    Draft__Certificates__V1__Authority *stored;
    struct keyring_secrets secrets;
    struct chassis_buf key = {0}, extended = {0};
    const char *pinned = machine_secret_pin(d, secret_file, err);
    if (pinned == NULL ||
        draft__certificates__v1__authority__decode(record, &d->arena, &stored, err) != 0 ||
        keyring_read(pinned, &secrets, err) != 0) {
        return chassis_error_wrap(err, "open the authority");
    }
    struct authority a = {.certificate = chassis_view_str(stored->certificate)};
    struct chassis_view encrypted = {stored->encrypted_key.data, stored->encrypted_key.len};
    bool opened = false;
    for (unsigned i = 0; i < secrets.n && !opened; i++) { /* two during a rotation */
        opened = authority_decrypt_key(keyring_secret(&secrets, i), a.certificate, encrypted, &key);
    }
    keyring_wipe(&secrets);
    if (opened) {
        a.key = chassis_buf_view(&key);
        bool due = authority_extend(&a, time(NULL), &extended);
        *ret_authority = (struct machine_authority){due ? keep(d, &extended) : stored->certificate,
                                                    keep(d, &key), due, stored->revocations};
    }
    chassis_secret_wipe(&key);
    chassis_buf_fini(&extended);
    return opened ? 0
                  : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                      "the authority was stored under another cluster secret than "
                                      "'%s'",
                                      secret_file);
}

int machine_authority_load(struct dctl *d, const char *file, const char *secret_file,
                           struct machine_authority *ret_authority, struct chassis_error *err)
{
    struct chassis_view record;
    int rc = read_copy(d, file, &record, err);
    return rc != 0 ? rc : open_record(d, record, secret_file, ret_authority, err);
}

int machine_authority_fetch(struct dctl *d, const char *secret_file,
                            struct machine_authority *ret_authority, struct chassis_error *err)
{
    struct chassis_view record;
    int rc = get_records(d, &record, err);
    return rc != 0 ? rc : open_record(d, record, secret_file, ret_authority, err);
}

/* --- signing --- */

static int sign(struct dctl *d, const struct machine_authority *a, const char *ca,
                const struct authority_facts *like, struct machine_tls *ret_tls,
                struct chassis_error *err)
{
    const char *names[AUTHORITY_NAMES_MAX];
    struct chassis_buf request = {0}, key = {0}, certificate = {0};
    struct authority signer = {chassis_view_str(a->certificate), chassis_view_str(a->key)};
    int64_t now_s = time(NULL);
    struct authority_facts own;
    if (authority_check(&signer, now_s, err) != 0 ||
        authority_describe(signer.certificate, &own, err) != 0) {
        return dctl_code_of(err);
    }
    if (now_s < own.begins_s) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "by this machine's clock the authority does not exist yet");
    }
    for (size_t i = 0; i < like->n_names; i++) {
        names[i] = like->names[i];
    }
    int64_t from_s = MIN(now_s, like->begins_s + AUTHORITY_SKEW_S);
    int64_t until_s = MAX(now_s + WEEK_S, like->ends_s);
    authority_request(&request, &key);
    struct authority_order order = {.request = chassis_buf_view(&request),
                                    .names = names,
                                    .n_names = like->n_names,
                                    .now_s = from_s,
                                    .lifetime_s = (uint64_t)(until_s - from_s),
                                    .generation =
                                        a->revocations != NULL ? a->revocations->generation : 0};
    int rc = authority_sign(&signer, &order, &certificate, err);
    struct machine_tls tls = {machine_ca_updated(d, ca, a->certificate), keep(d, &certificate),
                              keep(d, &key)};
    chassis_secret_wipe(&key);
    chassis_buf_fini(&request);
    chassis_buf_fini(&certificate);
    if (rc != 0 || machine_tls_check(&tls, NULL, err) != 0) {
        return dctl_code_of(err);
    }
    *ret_tls = tls;
    return 0;
}

int machine_authority_prolong(struct dctl *d, const struct machine_authority *a, const char *ca,
                              const char *file, struct machine_tls *ret_tls,
                              struct chassis_error *err)
{
    const struct authority signer = {chassis_view_str(a->certificate), chassis_view_str(a->key)};
    const char *former = host_read(d, file, err);
    struct chassis_buf certificate = {0};
    struct authority_facts facts;
    struct machine_tls tls = {0};
    if (former == NULL || authority_describe(chassis_view_str(former), &facts, err) != 0 ||
        sign(d, a, ca, &facts, &tls, err) != 0) {
        return dctl_code_of(err);
    }
    if (!authority_copy_serial(&signer, chassis_view_str(former), chassis_view_str(tls.certificate),
                               &certificate)) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "the authority cannot sign");
    }
    *ret_tls = (struct machine_tls){tls.ca, keep(d, &certificate), tls.key};
    chassis_buf_fini(&certificate);
    return 0;
}

int machine_authority_certify(struct dctl *d, const struct machine_authority *a, const char *ca,
                              const struct machine *m, struct machine_tls *ret_tls,
                              struct chassis_error *err)
{
    const char *names[] = {MACHINE_HOLDER, m->name, m->host};
    /* More than a year makes it due for renewal at once, and no service warns of its end. */
    struct authority_facts like = {.begins_s = time(NULL),
                                   .ends_s = (int64_t)time(NULL) + AUTHORITY_YEAR_S + WEEK_S,
                                   .n_names = 2 + (strcmp(m->name, m->host) != 0)};
    for (size_t i = 0; i < like.n_names; i++) {
        snprintf(like.names[i], sizeof like.names[i], "%s", names[i]);
    }
    return sign(d, a, ca, &like, ret_tls, err);
}
