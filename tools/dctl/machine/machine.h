/* What the commands of `dctl machine` share. ../README.md explains the order of their steps.
 *
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_MACHINE_MACHINE_H
#define DCTL_MACHINE_MACHINE_H

#include "member/member.h"

/* --- renew.c, renew_context.c, expiry.c --- */

/* Exchanges the certificate of an invitation for a lasting one. */
int machine_renew(struct dctl *d, struct chassis_error *err);
/* If the machine's certificate is out of date, signs one without Blueprint. */
int machine_renew_expired(struct dctl *d, struct chassis_error *err);
/* The last step of init and join: root's context, and the timers.
 * `*ret_signs`: Blueprint keeps the authority. */
int machine_settle(struct dctl *d, bool *ret_signs, struct chassis_error *err);
/* After any command: renews the certificate that it has used, if that is of a context of dctl machine
 * and in the last third of its year. A failure is at most a warning. */
void machine_renew_context(struct dctl *d);
int machine_cmd_renew(struct dctl *d, int argc, char **argv, struct chassis_error *err);
int machine_cmd_expiry(struct dctl *d, int argc, char **argv, struct chassis_error *err);

/* --- data.c: data directories --- */

bool machine_data_empty(struct dctl *d, const char *data);
/* Asks the service that runs here without TLS. True if it holds nothing that a user has put in. */
bool machine_data_unused(struct dctl *d, enum machine_service s, const char *port);
/* Moves everything into a new folder "aside-TIME" within. */
int machine_data_move_aside(struct dctl *d, const char *data, struct chassis_error *err);

/* --- init.c, join.c, issue.c --- */

/* dctl machine init, without output. The present command has the --machine-… options. */
int machine_init(struct dctl *d, const struct machine *m, bool *ret_signs,
                 struct chassis_error *err);
int machine_cmd_init(struct dctl *d, int argc, char **argv, struct chassis_error *err);
int machine_cmd_join(struct dctl *d, int argc, char **argv, struct chassis_error *err);
int machine_cmd_certificate(struct dctl *d, int argc, char **argv, struct chassis_error *err);

enum machine_past {
    MACHINE_NO_PAST,     /* it is new, or a member */
    MACHINE_REMOVED,     /* as with --force */
    MACHINE_REINSTALLED, /* as with --replace and its own name */
};
/* machine.c: dctl machine add --ssh, with the result of that command. */
int machine_add(struct dctl *d, const struct machine *m, const char *ssh, enum machine_past past,
                struct chassis_error *err);

#endif
