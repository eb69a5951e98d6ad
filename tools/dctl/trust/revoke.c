/* dctl machine revoke and forget, and the table of this folder's commands. */
#include "auth/authority.h"
#include "trust.h"

enum { SERIAL_DIGITS_MIN = 16, SPREAD_MS = 20000 };

struct revoking {
    const char *name, *serial; /* one is "" */
    struct trust_platform platform;
    uint64_t generation;
};

static int parse(struct dctl *d, const char *text, struct revoking *r)
{
    char serial[CERTIFICATE_SERIAL_SIZE];
    bool marked = strncmp(text, "serial=", 7) == 0; /* as openssl x509 -serial prints it */
    if ((marked || strlen(text) >= SERIAL_DIGITS_MIN) &&
        certificate_serial_parse(marked ? text + 7 : text, serial)) {
        *r = (struct revoking){.name = "", .serial = chassis_arena_strdup(&d->arena, serial)};
        return 0;
    }
    if (marked || text[0] == '\0' || strlen(text) >= CHASSIS_AUTH_CALLER_SIZE ||
        strpbrk(text, " \t\r\n") != NULL || authority_name_is_address(text)) {
        return dctl_usage(d, "'%.80s' is neither the name of a holder nor a serial number", text);
    }
    if (strcmp(text, MACHINE_HOLDER) == 0) {
        return dctl_usage(d, "every machine has the name " MACHINE_HOLDER
                             ": name one machine, or use dctl machine rotate");
    }
    *r = (struct revoking){.name = text, .serial = ""};
    return 0;
}

static bool names(const struct revoking *r, const char *holder, const char *machine,
                  const char *serial)
{
    return r->name[0] != '\0' ? strcmp(holder, r->name) == 0 || strcmp(machine, r->name) == 0
                              : strcmp(serial, r->serial) == 0;
}

static bool is_hit(const struct revoking *r, const struct trust_process *p)
{
    return p->state != NULL ? names(r, p->state->holder, p->state->machine, p->state->serial)
                            : p->member != NULL && strcmp(p->member->name, r->name) == 0;
}

/* --- before --- */

/* A revoked member is cut off. If the rest were no majority, nothing could undo that. */
static int check_majorities(const struct revoking *r, struct chassis_error *err)
{
    const struct trust_process *first = r->platform.processes, *end = first + r->platform.n;
    for (enum machine_service s = 0; s < MACHINE_FUSE; s++) {
        unsigned voters = 0, left = 0, lost = 0;
        for (const struct trust_process *p = first; p < end; p++) {
            if (p->cluster == s && !p->member->learner) {
                voters++;
                left += p->member->connected && !is_hit(r, p);
                lost += p->member->connected && is_hit(r, p);
            }
        }
        if (lost != 0 && left <= voters / 2) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "%s would lose its majority: use dctl machine remove, which "
                                     "revokes too, or dctl machine rotate",
                                     machine_services[s]);
        }
    }
    return 0;
}

static int check_own(struct dctl *d, const struct revoking *r, struct chassis_error *err)
{
    const char *file = dctl_tls().certificate;
    struct certificate_id id;
    if (file == NULL || !certificate_id_of_pem(chassis_view_str(host_read(d, file, NULL)), &id) ||
        !names(r, id.holder, id.machine, id.serial)) {
        return 0;
    }
    return chassis_error_set(
        err, CHASSIS_FAILED_PRECONDITION,
        "that would revoke '%s', which this command uses: run it as root on "
        "%s machine",
        file, id.machine[0] != '\0' && strcmp(id.holder, r->name) != 0 ? "another" : "a");
}

/* A machine signs for itself when its certificate has expired, and would thus outlive the revocation
 * of a serial number. So its name is revoked. */
static bool matches(struct dctl *d, struct revoking *r, const char *holder, const char *machine,
                    const char *serial)
{
    if (!names(r, holder, machine, serial)) {
        return false;
    }
    if (r->name[0] == '\0' && strcmp(holder, MACHINE_HOLDER) == 0 && machine[0] != '\0') {
        dctl_printf(d->err, "that is the certificate of the machine %s\n", machine);
        r->name = machine;
        r->serial = "";
    }
    return true;
}

/* Only the newest certificate of a holder is noted, and none that another authority has signed. */
static bool look_up(struct dctl *d, struct revoking *r)
{
    struct trust_certificate *all = NULL;
    size_t n = 0;
    bool known = trust_issued(d, &all, &n, &(struct chassis_error){0}) != 0;
    for (size_t i = 0; i < n; i++) {
        known |= matches(d, r, all[i].id.holder, all[i].id.machine, all[i].id.serial);
    }
    for (size_t i = 0; i < r->platform.n; i++) {
        const trust_state *s = r->platform.processes[i].state;
        known |= s != NULL ? matches(d, r, s->holder, s->machine, s->serial)
                           : is_hit(r, &r->platform.processes[i]);
    }
    return known;
}

/* --- after --- */

static bool has_list(const struct trust_process *p, const void *data)
{
    const struct revoking *r = data;
    return is_hit(r, p) || p->state->revocations_generation >= r->generation;
}

static void report(struct dctl *d, const struct revoking *r, unsigned backups)
{
    struct chassis_arena *a = &d->arena;
    struct dctl_node *map = dctl_map(a), *unconfirmed = dctl_list(a);
    const char *member = NULL;
    unsigned confirmed = 0;
    for (size_t i = 0; i < r->platform.n; i++) {
        const struct trust_process *p = &r->platform.processes[i];
        if (is_hit(r, p)) {
            member = p->member != NULL ? p->member->name : member;
        } else if (p->state != NULL && has_list(p, r)) {
            confirmed++;
        } else {
            dctl_add_text(a, unconfirmed, NULL, trust_process_text(d, p));
            dctl_printf(d->err, "dctl: %s has not confirmed it: %s\n", trust_process_text(d, p),
                        p->state != NULL ? "it has not read the list yet" : p->failure);
        }
    }
    dctl_add_text(a, map, r->name[0] != '\0' ? "name" : "serial",
                  r->name[0] != '\0' ? r->name : r->serial);
    dctl_add_u64(a, map, "confirmed", confirmed);
    dctl_add(map, "unconfirmed", unconfirmed);
    dctl_add_u64(a, map, "backups", backups);
    dctl_print_or(d, map, "revoked %s%s; %u process%s\n", r->name, r->serial, confirmed,
                  confirmed == 1 ? " refuses it" : "es refuse it");
    if (member != NULL) {
        dctl_printf(d->err, "dctl: %s is cut off, and is still a member: see dctl machine remove\n",
                    member);
    }
}

static int back_up(struct dctl *d, const struct revoking *r, unsigned *ret_n,
                   struct chassis_error *err)
{
    struct trust_machines all, sound = {0};
    if (trust_machines(d, &r->platform.survey, &all, err) != 0) {
        return dctl_code_of(err);
    }
    for (const struct trust_machine *m = all.list; m < all.list + all.n; m++) {
        bool out = false;
        for (size_t i = 0; i < r->platform.n; i++) {
            const struct trust_process *p = &r->platform.processes[i];
            out = out || (p->member != NULL && strcmp(p->member->name, m->name) == 0 &&
                          (is_hit(r, p) || !p->member->connected));
        }
        if (!out) {
            sound.list[sound.n++] = *m;
        }
    }
    return trust_back_up(d, &sound, !dctl_flag(d, "ssh"), ret_n, err);
}

static int revoke_now(struct dctl *d, struct revoking *r, struct chassis_error *err)
{
    CERT(RevokeRequest) req = CERT_INIT(REVOKE_REQUEST);
    CERT(Revocations) * list; /* an older Blueprint is found out here */
    const struct trust_process *late;
    if (trust_survey(d, &r->platform, err) != 0 || trust_list(d, &list, err) != 0) {
        return dctl_code_of(err);
    }
    struct trust_machines machines; /* a wrong --ssh is found before the change */
    if (dctl_flag(d, "ssh") && trust_machines(d, &r->platform.survey, &machines, err) != 0) {
        return dctl_code_of(err);
    }
    bool known = look_up(d, r);
    if (check_majorities(r, err) != 0 || check_own(d, r, err) != 0) {
        return dctl_code_of(err);
    }
    if (!known && r->name[0] != '\0' && !dctl_flag(d, "force")) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND,
                                 "Blueprint knows no certificate of '%s', so nothing is revoked: "
                                 "check the name, or give --force for one from another authority "
                                 "or from before 0.6.0",
                                 r->name);
    }
    req.name = MACHINE_TEXT(d, "%s", r->name);
    req.serial = MACHINE_TEXT(d, "%s", r->serial);
    if (trust_revoke(d, &req, &r->generation, err) != 0) {
        return dctl_code_of(err);
    }
    if (!known && r->name[0] == '\0') {
        dctl_printf(d->err,
                    "dctl: '%s' is not among the newest certificates of Blueprint's "
                    "holders: check its spelling\n",
                    r->serial);
    }
    if (r->name[0] == '\0' && strlen(r->serial) < SERIAL_DIGITS_MIN) { /* counted, not random */
        dctl_printf(d->err,
                    "dctl: every certificate with the number %s is refused, whoever has issued it; "
                    "if an intermediate authority has it, so are all its clients\n",
                    r->serial);
    }
    return trust_await(d, &r->platform, has_list, r, false, SPREAD_MS, &late, err);
}

static int cmd_revoke(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct revoking r = {0};
    unsigned backups = 0;
    int rc = parse(d, argv[0], &r);
    if (rc != 0 || (rc = trust_check_ssh(d)) != 0 || (rc = revoke_now(d, &r, err)) != 0) {
        return rc;
    }
    rc = back_up(d, &r, &backups, err);
    report(d, &r, backups);
    if (rc != 0) {
        return chassis_error_wrap(err, "it is revoked, but a restore would undo that");
    }
    if (backups == 0) {
        dctl_printf(d->err, "dctl: a restore would undo this: run `dctl machine backup` on a "
                            "machine, or give --ssh\n");
    } else {
        dctl_printf(d->err, "%u machine%s made a backup\n", backups,
                    backups == 1 ? " has" : "s have");
    }
    return DCTL_OK;
}

static int cmd_forget(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    CERT(Revocations) *list = NULL;
    const CERT(Removal) *removal = NULL;
    if ((trust_calls_as_self(d) && machine_call_as_self(d, err) != 0) ||
        trust_list(d, &list, err) != 0) {
        return dctl_code_of(err);
    }
    for (size_t i = 0; i < list->n_removals; i++) {
        removal = strcmp(list->removals[i]->machine, argv[0]) == 0 ? list->removals[i] : removal;
    }
    if (removal == NULL) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND,
                                 "no removed machine '%s' knows the cluster secrets", argv[0]);
    }
    if (removal->generation == 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "the removal of '%s' is not finished: run dctl machine remove",
                                 argv[0]);
    }
    if (trust_note_removal(d, argv[0], true, err) != 0) {
        return dctl_code_of(err);
    }
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_text(&d->arena, map, "name", argv[0]);
    return dctl_print_or(d, map, "%s is forgotten; its certificates stay revoked\n", argv[0]);
}

/* clang-format off */
static const struct dctl_option revoke_options[] = {
    {"ssh", 0, DCTL_STRING, "[NAME=]TO",
     "End with a backup on every machine, reached as for dctl machine rotate.", NULL, true},
    {"force", 0, DCTL_FLAG, NULL, "Revoke NAME although Blueprint knows no certificate of it.", NULL, false},
    {0},
};
static const struct dctl_option rotate_options[] = {
    {"finish", 0, DCTL_FLAG, NULL, "Change over, and refuse the former authority and secrets.", NULL, false},
    {"ssh", 0, DCTL_STRING, "[NAME=]TO",
     "How ssh reaches the machines, or the one called NAME (root@{host}; also {name}).", NULL, true},
    {"devices", 0, DCTL_FLAG, NULL, "Also replace the devices' secret: every device and site needs a new key.", NULL, false},
    {"step", 0, DCTL_CHOICE, "STEP", "For dctl itself: one step on this machine.", trust_step_names, false},
    {0},
};

const struct dctl_command dctl_trust_commands[] = {
    {"machine revoke", "NAME|SERIAL", "Have every service refuse a certificate, or all those of a holder or machine.",
     "Open connections are closed. Certificates that are signed for NAME later are good. A serial\n"
     "number has 16 hexadecimal digits or more, or is written serial=DIGITS.",
     1, 1, revoke_options, cmd_revoke},
    {"machine forget", "NAME", "Say that the disk of a removed machine is erased.",
     "This ends the finding machine-removed.", 1, 1, NULL, cmd_forget},
    {"machine rotate", "", "Replace the authority and the cluster secrets, without a pause.",
     "The first run makes the machines trust a new authority too, and lists the certificates that\n"
     "you must replace. Then run it with --finish. After an interruption, run the same command again.",
     0, 0, rotate_options, trust_cmd_rotate},
    {0},
};
/* clang-format on */
