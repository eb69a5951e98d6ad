#include "ssh.h"

#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "member/member.h"
#include "progress.h"

static volatile sig_atomic_t interrupted;

static void on_signal(int number)
{
    static const char note[] =
        "\ndctl: finishing the present step; interrupt again to leave now, which does not end it\n";
    interrupted = 1;
    (void)!write(STDERR_FILENO, note, sizeof note - 1);
    deploy_progress_repeat_advice();
}

void deploy_catch_interrupt(void)
{
    struct sigaction action = {.sa_handler = on_signal, .sa_flags = (int)SA_RESETHAND | SA_RESTART};
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    signal(SIGPIPE, SIG_IGN); /* Ctrl-C also ends the reader of `dctl deploy | tee` */
}

bool deploy_interrupted(void)
{
    return interrupted != 0;
}

static int by_name(const void *a, const void *b)
{
    return strverscmp(((const struct deploy_machine *)a)->name,
                      ((const struct deploy_machine *)b)->name);
}

int deploy_machines(struct dctl *d, const char *user, struct deploy_machine **ret_machines,
                    size_t *ret_n, struct chassis_error *err)
{
    const char *blueprints = d->target;
    machine_cluster *cluster;
    if (machine_status(d, blueprints, &cluster, err) != 0 ||
        dctl_client_at(d, blueprints, err) != 0) {
        return chassis_error_wrap(err, "ask Blueprint for its machines");
    }
    struct deploy_machine *all =
        chassis_arena_alloc(&d->arena, (cluster->n_nodes + 1) * sizeof *all);
    size_t n = 0;
    for (size_t i = 0; i < cluster->n_nodes; i++) {
        const machine_member *m = cluster->nodes[i];
        const char *host = machine_host_of(d, m->peer_address);
        if (m->removing || m->unstarted) {
            continue;
        }
        if (!host_is_destination(host) || !host_is_destination(m->name)) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "Blueprint's member '%.80s' at '%.80s' is no machine: run "
                                     "dctl machine init",
                                     m->name, m->peer_address);
        }
        all[n++] = (struct deploy_machine){
            m->name, host, user != NULL ? MACHINE_TEXT(d, "%s@%s", user, host) : host};
    }
    qsort(all, n, sizeof *all, by_name);
    *ret_machines = all;
    *ret_n = n;
    return 0;
}

struct step {
    struct dctl *d;
    const char *machine;
};

static bool take_progress(void *arg, const char *line)
{
    static const char indent[] = DEPLOY_PROGRESS_INDENT;
    const struct step *step = arg;
    if (strncmp(line, indent, strlen(indent)) != 0) {
        return false;
    }
    char shown[512];
    snprintf(shown, sizeof shown, "%s: %s", step->machine, line + strlen(indent));
    deploy_progress_relay(step->d, shown);
    return true;
}

static void show_sending(void *arg, double bytes, double of_bytes)
{
    const struct step *step = arg;
    deploy_progress(step->d, "%s: sending, %.1f of %.1f MB", step->machine, bytes / 1e6,
                    of_bytes / 1e6);
}

int deploy_ssh(struct dctl *d, const struct deploy_machine *machine, struct host_ssh *run,
               struct chassis_error *err)
{
    struct step step = {d, machine->name};
    struct host_ssh ssh = *run;
    ssh.destination = machine->destination;
    ssh.shielded = true;
    ssh.take_line = take_progress;
    ssh.on_sent = show_sending;
    ssh.arg = &step;
    deploy_progress_expire_advice();
    int rc = host_ssh(d, &ssh, err);
    deploy_progress_end(d);
    run->printed = ssh.printed;
    return rc == 0 ? 0 : chassis_error_wrap(err, "%s", machine->name);
}
