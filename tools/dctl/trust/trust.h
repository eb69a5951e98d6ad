/* Taking trust back: dctl machine revoke, forget and rotate.
 *
 * Invariants: a step first looks at what is so, and never undoes a later one. So a command that was
 * interrupted is run again. New secrets travel only as the input of ssh.
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_TRUST_H
#define DCTL_TRUST_H

#include "auth/certificate_id.h"
#include "draft/certificates/v1/certificates.chassis.h"
#include "draft/process/v1/process.chassis.h"
#include "member/member.h"

#define TRUST_PLAN MACHINE_ETC "/rotation" /* from rotate until its --finish */

#define CERT(name)      Draft__Certificates__V1__##name
#define CERT_INIT(name) DRAFT__CERTIFICATES__V1__##name##__INIT

/* --- list.c: what Blueprint keeps. All call the present client, and wait for a leader. --- */

int trust_list(struct dctl *d, CERT(Revocations) * *ret_list, struct chassis_error *err);
bool trust_list_covers(const CERT(Revocations) * list, const struct certificate_id *id);
/* Whether a certificate is tied to this machine, and is not revoked as far as Blueprint says. */
bool trust_belongs_to(struct dctl *d, const char *certificate, const char *machine);
/* `ret_generation` may be NULL. */
int trust_revoke(struct dctl *d, const CERT(RevokeRequest) * req, uint64_t *ret_generation,
                 struct chassis_error *err);
int trust_note_removal(struct dctl *d, const char *machine, bool erased, struct chassis_error *err);
int trust_note_rotation(struct dctl *d, const char *id, bool finished, struct chassis_error *err);
int trust_set_authority(struct dctl *d, const char *certificate, const char *key,
                        struct chassis_error *err);
/* The newest certificate of each holder at each place, unless it has expired. */
struct trust_certificate {
    struct certificate_id id;
    const char *host; /* "" = none */
};
int trust_issued(struct dctl *d, struct trust_certificate **ret_list, size_t *ret_n,
                 struct chassis_error *err);

/* --- processes.c: what the platform's processes use now --- */

typedef Draft__Process__V1__TrustResponse trust_state;

struct trust_process {
    const char *service, *address;
    const char *server_name;      /* from the registry; may be NULL */
    enum machine_service cluster; /* of a member; else MACHINE_SERVICES */
    const machine_member *member; /* NULL = it is only registered */
    const trust_state *state;     /* its last answer; NULL = none */
    const char *failure;          /* why there is none */
};

struct trust_platform {
    struct machine_survey survey;
    struct trust_process *processes; /* the members, and what is registered with TLS */
    size_t n;
};

/* Root on a machine calls as that machine, unless the options name other credentials. */
bool trust_calls_as_self(struct dctl *d);
/* Finds the processes and asks each. This and the next two leave the client at Blueprint. */
int trust_survey(struct dctl *d, struct trust_platform *platform, struct chassis_error *err);
/* With the credentials that are in their files now. */
int trust_at_blueprint(struct dctl *d, const struct machine_survey *survey,
                       struct chassis_error *err);
/* Whether there is no more to wait for. The process has a state. */
typedef bool (*trust_done_fn)(const struct trust_process *process, const void *data);
/* Asks until all are done or `limit_ms` have passed. Only a member is asked again if it does not
 * answer, and only with `members`. Sets the first that is still waited for, or NULL. */
int trust_await(struct dctl *d, struct trust_platform *platform, trust_done_fn done,
                const void *data, bool members, uint64_t limit_ms,
                const struct trust_process **ret_late, struct chassis_error *err);
/* Asks the processes that are no members again, unless they have not answered. */
int trust_refresh(struct dctl *d, struct trust_platform *platform, struct chassis_error *err);
const char *trust_process_text(struct dctl *d, const struct trust_process *process);

/* --- remote.c: commands on the machines --- */

struct trust_machine {
    const char *name, *host;
    const char *destination; /* of ssh; NULL = it is this machine */
};
enum { TRUST_MACHINES_MAX = 64 };
struct trust_machines {
    struct trust_machine list[TRUST_MACHINES_MAX]; /* by name */
    size_t n;
};

/* Of the option --ssh. 0 or the exit code. */
int trust_check_ssh(struct dctl *d);
int trust_machines(struct dctl *d, const struct machine_survey *survey,
                   struct trust_machines *ret_machines, struct chassis_error *err);
/* Runs "dctl machine WORDS" as root. `words` are constants. `ret_printed` may be NULL. */
int trust_run(struct dctl *d, const struct trust_machine *machine, const char *words,
              const char *input, const char **ret_printed, struct chassis_error *err);
/* On each machine, or with `only_here` on this one if it is among them. Sets the number of backups.
 * Fails if one fails. */
int trust_back_up(struct dctl *d, const struct trust_machines *machines, bool only_here,
                  unsigned *ret_n, struct chassis_error *err);

/* --- plan.c: what a rotation brings --- */

struct trust_plan {
    const char *id;
    const char *seed;   /* the new secrets are derived from it */
    const char *former; /* the hash of the authority that goes; NULL = only the secrets change */
    const char *certificate, *key; /* of the new authority, PEM; NULL likewise */
    bool devices;                  /* their secret is replaced too */
};

void trust_plan_make(struct dctl *d, const char *former, struct trust_plan *ret_plan);
struct dctl_node *trust_plan_node(struct dctl *d, const struct trust_plan *plan);
/* False if it is no plan. `node` may be NULL. */
bool trust_plan_of(const struct dctl_node *node, struct trust_plan *ret_plan);
/* But for `devices`, which a later run may add. */
bool trust_plan_equals(const struct trust_plan *a, const struct trust_plan *b);
/* That of this machine. CHASSIS_NOT_FOUND without one. */
int trust_plan_load(struct dctl *d, struct trust_plan *ret_plan, struct chassis_error *err);
/* `name` is a service, or "devices". */
void trust_plan_secret(const struct trust_plan *plan, const char *name,
                       uint8_t ret_secret[CHASSIS_AUTH_MAC_LEN]);
/* The text at a key of a map, or NULL. Both may be missing. */
const char *trust_text_of(const struct dctl_node *map, const char *key);

/* --- files.c: certificates and authorities in files --- */

/* The authorities `ca` with that of the plan, and with `drop` without the former. */
const char *trust_authorities(struct dctl *d, const char *ca, const struct trust_plan *plan,
                              bool drop);
/* What a folder's ca.pem, `present`, becomes beside a certificate that came with the authorities
 * `given`. It gets the others of them if it has one. NULL for NULL. */
const char *trust_authorities_for(struct dctl *d, const char *present, const char *given);
/* trust_authorities for a file. */
int trust_update_authorities(struct dctl *d, const char *path, const struct trust_plan *plan,
                             bool drop, struct chassis_error *err);
/* Whether the certificate in this file is from the authority that goes. */
bool trust_is_former(struct dctl *d, const char *path, const struct trust_plan *plan);
/* A new key and its certificate from the plan's authority, which Blueprint is told of. */
int trust_sign(struct dctl *d, const struct trust_plan *plan, const char *const *names,
               size_t n_names, uint64_t lifetime_s, struct machine_tls *ret_tls,
               struct chassis_error *err);
/* A new key and certificate with the names of the one in `path`. Without `of_machine` it lacks the
 * name that ties it to a machine. Blueprint signs if `plan` is NULL. */
int trust_reissue(struct dctl *d, const struct trust_plan *plan, const char *path, bool of_machine,
                  struct machine_tls *ret_tls, struct chassis_error *err);
/* The same in place, for two files that only their owner reads. */
int trust_reissue_files(struct dctl *d, const struct trust_plan *plan,
                        const struct machine_tls *paths, bool of_machine,
                        struct chassis_error *err);
/* Between rotate and its --finish, root signs with the new authority: 1 and the files. 0 if no
 * rotation is under way or this is not root, who is then warned. */
int trust_sign_ahead(struct dctl *d, const char *const *names, size_t n_names, uint64_t lifetime_s,
                     struct machine_tls *ret_tls, struct chassis_error *err);

/* --- removal.c: the part of dctl machine remove and add --replace --- */

/* Whether the machine has left the clusters, and its certificates are not revoked yet. */
bool trust_removal_is_open(struct dctl *d, const struct machine_survey *survey, const char *name);
/* Before its first member is removed. */
int trust_removal_begin(struct dctl *d, const struct machine_survey *survey, const char *name,
                        struct chassis_error *err);
/* Gives its Blueprint a moment to learn of the removal, which it cannot do afterwards. */
void trust_removal_await_exit(struct dctl *d, const machine_member *member);
/* Revokes its certificates, but for `spared` (PEM), and ends the registrations at its `host`. Both may
 * be NULL. */
int trust_removal_end(struct dctl *d, const struct machine_survey *survey, const char *name,
                      const char *host, const char *spared, struct chassis_error *err);

/* --- steps.c: the steps of a rotation on one machine --- */

enum trust_step {
    TRUST_SHOW,    /* changes nothing: prints the machine's name and plan */
    TRUST_ADD,     /* keeps the plan, and trusts its authority too */
    TRUST_REISSUE, /* the machine's certificates */
    TRUST_ACCEPT,  /* drops the former authority, and accepts the new secrets too */
    TRUST_USE,     /* signs with them */
    TRUST_DROP,    /* the former secrets */
    TRUST_DEVICES, /* replaces their secret, and restarts Catalyst */
    TRUST_CLEAN,   /* deletes the plan */
    TRUST_STEPS,
};
extern const char *const trust_step_names[TRUST_STEPS + 1];

/* Its input is {"machine": NAME, "time": SECONDS, "clusters": {SERVICE: ID}, "plan": …}. */
int trust_step_here(struct dctl *d, enum trust_step step, struct chassis_error *err);

int trust_cmd_rotate(struct dctl *d, int argc, char **argv, struct chassis_error *err);

#endif
