/* dctl machine secrets: the certificates and secrets of a platform in containers.
 *
 *     DIR/authority   its key signs the others, and stays away from the platform
 *     DIR/platform    for the services: one certificate for all nodes, and their secrets
 *     DIR/operator    a context for dctl
 *     DIR/NAME        the certificate of a service of the user
 *
 * It makes what is missing and renews what is due, so it may be run any number of times. */
#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <time.h>
#include <unistd.h>

#include <chassis/plugin/secret_store.h>

#include "auth/auth.h"
#include "auth/authority.h"
#include "auth/jwt.h"
#include "base/array.h"
#include "cli/value.h"
#include "machine.h"
#include "os/files.h"

enum { HOSTS_MAX = AUTHORITY_NAMES_MAX - 3 };

struct secrets {
    const char *folder;
    struct authority authority;
    const char *hosts[HOSTS_MAX];
    size_t n_hosts;
    uint64_t lifetime_s;
    struct dctl_node *rows;
};

/* The files STEM.pem and STEM.key in a folder, beside ca.pem. */
struct holder {
    const char *folder, *stem;
    const char *names[AUTHORITY_NAMES_MAX];
    size_t n_names;
};

static const char *take_text(struct dctl *d, struct chassis_buf *text)
{
    const char *copy = MACHINE_TEXT(d, "%.*s", CHASSIS_VIEW_ARG(*text));
    chassis_secret_wipe(text);
    return copy;
}

static int make_authority(struct dctl *d, const struct secrets *s, const char *certificate_file,
                          const char *key_file, struct chassis_error *err)
{
    struct chassis_buf certificate = {0}, key = {0};
    if (access(MACHINE_TEXT(d, "%s/platform/ca.pem", s->folder), F_OK) == 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "'%s' has certificates, but not their authority: put the folder "
                                 "'authority' back",
                                 s->folder);
    }
    authority_make(time(NULL), &certificate, &key);
    const char *certificate_text = take_text(d, &certificate), *key_text = take_text(d, &key);
    int rc = host_make_folder(d, MACHINE_TEXT(d, "%s/authority", s->folder), 0700, err);
    if (rc != 0) {
        return rc;
    }
    rc = host_write(key_file, chassis_view_str(key_text), 0600, false, err);
    return rc != 0
               ? rc
               : host_write(certificate_file, chassis_view_str(certificate_text), 0644, false, err);
}

static int open_authority(struct dctl *d, struct secrets *s, struct chassis_error *err)
{
    const char *certificate_file = MACHINE_TEXT(d, "%s/authority/ca.pem", s->folder);
    const char *key_file = MACHINE_TEXT(d, "%s/authority/ca.key", s->folder);
    if (access(certificate_file, F_OK) != 0 &&
        make_authority(d, s, certificate_file, key_file, err) != 0) {
        return dctl_code_of(err);
    }
    const char *certificate = host_read(d, certificate_file, err);
    const char *key = certificate != NULL ? host_read(d, key_file, err) : NULL;
    if (key == NULL) {
        return dctl_code_of(err);
    }
    s->authority = (struct authority){.certificate = chassis_view_str(certificate),
                                      .key = chassis_view_str(key)};
    return authority_check(&s->authority, time(NULL), err) != 0
               ? chassis_error_wrap(err, "'%s'", key_file)
               : 0;
}

static struct machine_tls paths_of(struct dctl *d, const struct holder *h)
{
    return (struct machine_tls){.ca = MACHINE_TEXT(d, "%s/ca.pem", h->folder),
                                .certificate = MACHINE_TEXT(d, "%s/%s.pem", h->folder, h->stem),
                                .key = MACHINE_TEXT(d, "%s/%s.key", h->folder, h->stem)};
}

/* The files fit each other, have these names, and less than half of their time is over. */
static bool is_good(struct dctl *d, const struct secrets *s, const struct holder *h,
                    struct authority_facts *facts)
{
    struct chassis_error ignored = {0};
    struct machine_tls tls, paths = paths_of(d, h);
    if (dctl_flag(d, "force") || machine_tls_load(d, &paths, &tls, &ignored) != 0 ||
        authority_verify(s->authority.certificate, chassis_view_str(tls.certificate), NULL,
                         &ignored) != 0 ||
        authority_describe(chassis_view_str(tls.certificate), facts, &ignored) != 0 ||
        facts->n_names != h->n_names ||
        facts->ends_s - time(NULL) < (facts->ends_s - facts->begins_s - AUTHORITY_SKEW_S) / 2) {
        return false;
    }
    for (size_t i = 0; i < h->n_names; i++) {
        if (strcasecmp(facts->names[i], h->names[i]) != 0) {
            return false;
        }
    }
    return true;
}

static int sign(struct dctl *d, const struct secrets *s, const struct holder *h,
                struct authority_facts *facts, struct chassis_error *err)
{
    struct chassis_buf request = {0}, key = {0}, certificate = {0};
    struct machine_tls paths = paths_of(d, h);
    authority_request(&request, &key);
    struct authority_order order = {.request = chassis_buf_view(&request),
                                    .names = h->names,
                                    .n_names = h->n_names,
                                    .now_s = time(NULL),
                                    .lifetime_s = s->lifetime_s};
    int rc = authority_sign(&s->authority, &order, &certificate, err);
    chassis_buf_fini(&request);
    struct chassis_view key_text = chassis_view_str(take_text(d, &key));
    struct chassis_view text = chassis_view_str(take_text(d, &certificate));
    if (rc != 0 || host_write(paths.key, key_text, 0600, false, err) != 0 ||
        host_write(paths.certificate, text, 0644, false, err) != 0) {
        return dctl_code_of(err);
    }
    return authority_describe(text, facts, err);
}

/* A ca.pem that is there stays: it may hold further authorities. */
static int keep_certificate(struct dctl *d, const struct secrets *s, const struct holder *h,
                            struct chassis_error *err)
{
    struct authority_facts facts = {0};
    struct machine_tls paths = paths_of(d, h);
    const char *trusted = host_read(d, paths.ca, NULL);
    if (trusted != NULL && strstr(trusted, (const char *)s->authority.certificate.data) == NULL) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "'%s' is of another authority than '%s/authority/ca.pem'",
                                 paths.ca, s->folder);
    }
    if (host_make_folder(d, h->folder, 0700, err) != 0 ||
        (trusted == NULL &&
         host_write(paths.ca, s->authority.certificate, 0644, false, err) != 0)) {
        return dctl_code_of(err);
    }
    bool existed = access(paths.certificate, F_OK) == 0, good = existed && is_good(d, s, h, &facts);
    if (!good && sign(d, s, h, &facts, err) != 0) {
        return dctl_code_of(err);
    }
    struct dctl_node *row = dctl_add(s->rows, NULL, dctl_map(&d->arena));
    dctl_add_text(&d->arena, row, "certificate", paths.certificate);
    dctl_add_text(&d->arena, row, "holder", h->names[0]);
    dctl_add_text(&d->arena, row, "state", good ? "kept" : existed ? "renewed" : "made");
    dctl_add_time_ns(&d->arena, row, "expires", (uint64_t)facts.ends_s * 1000000000);
    return 0;
}

static int keep_secrets(struct dctl *d, const char *platform, struct chassis_error *err)
{
    static const char *const names[] = {"blueprint", "catalyst", "draco",       "drasi",
                                        "devices",   "acme",     "draco-keys/0"};
    const char *keys = MACHINE_TEXT(d, "%s/draco-keys", platform);
    /* Draco's first key may have been replaced by a later one, and must not come back. */
    bool has_keys = !machine_data_empty(d, keys);
    bool has_first = access(MACHINE_TEXT(d, "%s/0.pem", keys), F_OK) == 0;
    int rc = host_make_folder(d, keys, 0700, err);
    if (rc == 0 && !has_keys) {
        struct chassis_rsa *rsa = NULL;
        rc = chassis_rsa_open(MACHINE_TEXT(d, "%s/0.pem", keys), true, &rsa, err);
        chassis_rsa_close(rsa);
    }
    for (size_t i = 0; rc == 0 && i < ARRAY_LEN(names) - (has_keys && !has_first); i++) {
        struct chassis_buf secret = {0};
        rc = chassis_auth_secret_open(MACHINE_TEXT(d, "%s/%s.secret", platform, names[i]), true,
                                      &secret, err);
        chassis_secret_wipe(&secret);
    }
    return rc;
}

/* Leaves a draft.yaml that is there. */
static int keep_context(struct dctl *d, const struct secrets *s, const char *folder,
                        struct chassis_error *err)
{
    const char *file = MACHINE_TEXT(d, "%s/draft.yaml", folder);
    const char *endpoint =
        machine_address(d, s->hosts[0][0] != '*' ? s->hosts[0] : "127.0.0.1", "2221");
    if (access(file, F_OK) == 0) {
        return 0;
    }
    struct dctl_node *top = dctl_map(&d->arena), *tls = dctl_map(&d->arena);
    struct chassis_buf text = {0};
    dctl_add_text(&d->arena, top, "name", "platform");
    dctl_add_text(&d->arena, top, "endpoint", dctl_field_or(d, "endpoint", endpoint));
    dctl_add(top, "tls", tls);
    dctl_add_text(&d->arena, tls, "ca", "ca.pem");
    dctl_add_text(&d->arena, tls, "certificate", "operator.pem");
    dctl_add_text(&d->arena, tls, "key", "operator.key");
    dctl_write_yaml(top, &text);
    int rc = host_write(file, chassis_buf_view(&text), 0644, false, err);
    chassis_buf_fini(&text);
    return rc;
}

static struct holder holder_of(struct dctl *d, const struct secrets *s, const char *folder,
                               const char *stem, const char *name)
{
    return (struct holder){MACHINE_TEXT(d, "%s/%s", s->folder, folder), stem, {name}, 1};
}

static void add_name(struct holder *h, const char *name)
{
    for (size_t i = 0; i < h->n_names; i++) {
        if (strcasecmp(h->names[i], name) == 0) {
            return;
        }
    }
    h->names[h->n_names++] = name;
}

/* Of "NAME" or "NAME@HOST". */
static struct holder holder_of_service(struct dctl *d, const struct secrets *s, const char *option)
{
    size_t len = strcspn(option, "@");
    const char *name = chassis_arena_strndup(&d->arena, option, len);
    struct holder h = holder_of(d, s, name, "service", name);
    if (option[len] != '\0') {
        add_name(&h, option + len + 1);
    }
    return h;
}

static int give_away(struct dctl *d, const char *folder, struct chassis_error *err)
{
    uid_t owner = (uid_t)dctl_number(d, "owner", 0);
    if (!dctl_flag(d, "owner")) {
        return 0;
    }
    int rc = chown(folder, owner, owner) != 0 ? -errno : chassis_os_give_to_owner(folder, ".");
    return rc == 0 ? 0 : chassis_error_code(err, rc, "give '%s' to the user %u", folder, owner);
}

/* The console is an operator, and is opened through a forwarded port. So it has a certificate of its
 * own. */
static int keep_all(struct dctl *d, struct secrets *s, struct chassis_error *err)
{
    struct holder machine = holder_of(d, s, "platform", "machine", MACHINE_HOLDER);
    struct holder console = holder_of(d, s, "platform", "console", "console");
    struct holder person = holder_of(d, s, "operator", "operator", "operator");
    for (size_t i = 0; i < s->n_hosts; i++) {
        add_name(&machine, s->hosts[i]);
        add_name(&console, s->hosts[i]);
    }
    add_name(&console, "localhost");
    add_name(&console, "127.0.0.1");
    if (open_authority(d, s, err) != 0 || keep_certificate(d, s, &machine, err) != 0 ||
        keep_certificate(d, s, &console, err) != 0 || keep_secrets(d, machine.folder, err) != 0 ||
        give_away(d, machine.folder, err) != 0 || keep_certificate(d, s, &person, err) != 0 ||
        keep_context(d, s, person.folder, err) != 0 || give_away(d, person.folder, err) != 0) {
        return dctl_code_of(err);
    }
    const char *option;
    for (unsigned i = 0; (option = dctl_repeated(d, "service", i)) != NULL; i++) {
        struct holder service = holder_of_service(d, s, option);
        if (keep_certificate(d, s, &service, err) != 0 || give_away(d, service.folder, err) != 0) {
            return dctl_code_of(err);
        }
    }
    return 0;
}

/* Without --host, the names of the present certificate. */
static int read_hosts(struct dctl *d, struct secrets *s)
{
    const char *host,
        *present = host_read(d, MACHINE_TEXT(d, "%s/platform/machine.pem", s->folder), NULL);
    for (; (host = dctl_repeated(d, "host", (unsigned)s->n_hosts)) != NULL; s->n_hosts++) {
        if (s->n_hosts == HOSTS_MAX) {
            return dctl_usage(d, "at most %d --host fit a certificate: use a wildcard", HOSTS_MAX);
        }
        if (!authority_name_valid(host)) {
            return dctl_usage(d, "--host '%s' is no DNS name, wildcard or IP address", host);
        }
        s->hosts[s->n_hosts] = host;
    }
    struct authority_facts facts = {0};
    struct chassis_error ignored = {0};
    if (s->n_hosts == 0 && present != NULL &&
        authority_describe(chassis_view_str(present), &facts, &ignored) == 0) {
        for (size_t i = 1; i < facts.n_names && s->n_hosts < HOSTS_MAX; i++) {
            s->hosts[s->n_hosts++] = chassis_arena_strdup(&d->arena, facts.names[i]);
        }
    }
    return s->n_hosts != 0
               ? 0
               : dctl_usage(d, "--host must name the nodes, such as '*.draft.default.svc'");
}

static int read_options(struct dctl *d, struct secrets *s)
{
    const char *option;
    s->folder = dctl_field(d, "to");
    s->lifetime_s = dctl_duration_ms(d, "lifetime", 1000 * (uint64_t)AUTHORITY_YEAR_S) / 1000;
    if (s->folder[0] == '\0') {
        return dctl_usage(d, "--to must name the folder of the secrets");
    }
    if (s->lifetime_s == 0 || dctl_number(d, "owner", 0) > INT32_MAX) {
        return dctl_usage(d, "--lifetime is at least 1s, and --owner is the number of a user");
    }
    for (unsigned i = 0; (option = dctl_repeated(d, "service", i)) != NULL; i++) {
        struct holder h = holder_of_service(d, s, option);
        const char *name = h.names[0];
        if (!authority_name_valid(name) || name[0] == '*' || authority_name_is_address(name) ||
            machine_listed("authority,platform,operator,console," MACHINE_HOLDER,
                           dctl_lower(&d->arena, name))) {
            return dctl_usage(d, "--service '%s' is no name, or one that the platform has", name);
        }
        if (h.n_names > 1 && !authority_name_valid(h.names[1])) {
            return dctl_usage(d, "--service: '%s' is no DNS name, wildcard or IP address",
                              h.names[1]);
        }
    }
    return read_hosts(d, s);
}

static int cmd_secrets(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct secrets s = {.rows = dctl_list(&d->arena)};
    int rc = read_options(d, &s);
    if (rc != 0 || (rc = host_make_folder(d, s.folder, 0755, err)) != 0) {
        return rc;
    }
    int lock = open(s.folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (lock < 0) {
        return chassis_error_code(err, -errno, "open '%s'", s.folder);
    }
    rc = flock(lock, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK
             ? chassis_error_set(err, CHASSIS_BUSY, "another dctl writes to '%s'", s.folder)
             : keep_all(d, &s, err);
    close(lock);
    return rc != 0 ? rc : dctl_print_table(d, s.rows, "CERTIFICATE,HOLDER,STATE,EXPIRES");
}

/* clang-format off */
static const struct dctl_option secrets_options[] = {
    {"to", 0, DCTL_FILE, "DIRECTORY", "Where the files are kept.", NULL, false},
    {"host", 0, DCTL_STRING, "HOST",
     "A name or address at which nodes are called, or *.DOMAIN (those of the last time).", NULL, true},
    {"service", 0, DCTL_STRING, "NAME[@HOST]",
     "Also a certificate for this service of yours, which is called at NAME or at HOST.", NULL, true},
    {"lifetime", 0, DCTL_DURATION, "TIME", "How long new certificates are valid (365d).", NULL, false},
    {"force", 0, DCTL_FLAG, NULL, "Renew the certificates also if they are not due.", NULL, false},
    {"owner", 0, DCTL_NUMBER, "UID", "As root: give all but the authority to this user.", NULL, false},
    {0},
};

const struct dctl_command dctl_machine_secrets_commands[] = {
    {"machine secrets", "", "Make the certificates and secrets of a platform in containers.",
     "Writes an authority, the nodes' certificate, the cluster secrets, Draco's keys and an\n"
     "operator's context for --endpoint. It calls nobody. Run it again to renew the certificates\n"
     "that have lived half of their time; the authority and the secrets stay.",
     0, 0, secrets_options, cmd_secrets},
    {0},
};
/* clang-format on */
