/* The machines, and how dctl is run on each: see trust.h. */
#include <stdlib.h>
#include <unistd.h>

#include "host/ssh.h"
#include "trust.h"

#define DEFAULT_SSH "root@{host}"

enum { STEP_MS = 600000, BACKUP_MS = 3600000, WORDS_MAX = 8 };

static const char *expand(struct dctl *d, const char *pattern, const char *name, const char *host)
{
    const char *text = "";
    while (*pattern != '\0') {
        const char *word = strncmp(pattern, "{name}", 6) == 0   ? name
                           : strncmp(pattern, "{host}", 6) == 0 ? host
                                                                : NULL;
        text = word != NULL ? MACHINE_TEXT(d, "%s%s", text, word)
                            : MACHINE_TEXT(d, "%s%c", text, *pattern);
        pattern += word != NULL ? 6 : 1;
    }
    return text;
}

int trust_check_ssh(struct dctl *d)
{
    const char *given;
    for (unsigned i = 0; (given = dctl_repeated(d, "ssh", i)) != NULL; i++) {
        const char *equals = strchr(given, '=');
        if (strlen(given) > 255 ||
            !host_is_destination(expand(d, equals != NULL ? equals + 1 : given, "name", "host"))) {
            return dctl_usage(d,
                              "--ssh '%.80s' must be [NAME=][USER@]HOST, in which {name} and "
                              "{host} stand for those of the machine",
                              given);
        }
    }
    return 0;
}

static const char *pattern_for(struct dctl *d, const char *name)
{
    const char *given, *pattern = DEFAULT_SSH;
    size_t len = strlen(name);
    for (unsigned i = 0; (given = dctl_repeated(d, "ssh", i)) != NULL; i++) {
        if (strncmp(given, name, len) == 0 && given[len] == '=') {
            return given + len + 1;
        }
        pattern = strchr(given, '=') == NULL ? given : pattern;
    }
    /* A bare word is a user, as for dctl machine upgrade. */
    return strpbrk(pattern, "@{:/") == NULL ? MACHINE_TEXT(d, "%s@{host}", pattern) : pattern;
}

static bool is_here(struct dctl *d, const char *name)
{
    const char *own = machine_env_get(d, "DRAFT_RAFT_NODE_ID");
    return own != NULL && strcmp(own, name) == 0 && trust_calls_as_self(d);
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct trust_machine *)a)->name, ((const struct trust_machine *)b)->name);
}

static int add_machine(struct dctl *d, const machine_member *member, struct trust_machines *all,
                       struct chassis_error *err)
{
    struct trust_machine m = {member->name, machine_host_of(d, member->peer_address), NULL};
    if (bsearch(&m, all->list, all->n, sizeof m, by_name) != NULL || all->n == TRUST_MACHINES_MAX) {
        return 0;
    }
    if (!is_here(d, m.name)) {
        m.destination = expand(d, pattern_for(d, m.name), m.name, m.host);
    }
    if (m.destination != NULL && !host_is_destination(m.destination)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "'%.80s' is no destination of ssh: give --ssh", m.destination);
    }
    for (size_t i = 0; m.destination != NULL && i < all->n; i++) {
        if (all->list[i].destination != NULL &&
            strcmp(all->list[i].destination, m.destination) == 0) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "--ssh leads to '%s' for both %s and %s: write {name} or "
                                     "{host} in it, as in root@{host}",
                                     m.destination, all->list[i].name, m.name);
        }
    }
    all->list[all->n++] = m;
    qsort(all->list, all->n, sizeof m, by_name);
    return 0;
}

int trust_machines(struct dctl *d, const struct machine_survey *survey,
                   struct trust_machines *ret_machines, struct chassis_error *err)
{
    ret_machines->n = 0;
    for (size_t s = 0; s < MACHINE_CLUSTERS; s++) {
        for (size_t k = 0; survey->clusters[s] != NULL && k < survey->clusters[s]->n_nodes; k++) {
            if (add_machine(d, survey->clusters[s]->nodes[k], ret_machines, err) != 0) {
                return dctl_code_of(err);
            }
        }
    }
    return 0;
}

static int run_here(struct dctl *d, const char *words, struct host_ssh *step,
                    struct chassis_error *err)
{
    char self[4096] = "";
    const char *argv[WORDS_MAX] = {
        readlink("/proc/self/exe", self, sizeof self - 1) > 0 ? self : "dctl", "machine"};
    char *rest = MACHINE_TEXT(d, "%s", words);
    for (size_t n = 2; rest != NULL && n < WORDS_MAX - 1; n++) {
        argv[n] = strsep(&rest, " ");
    }
    struct host_run run = {
        .argv = argv, .input = (const char *)step->input.data, .limit_ms = step->limit_ms};
    int rc = host_run(d, &run, err);
    step->printed = run.printed;
    return rc;
}

int trust_run(struct dctl *d, const struct trust_machine *machine, const char *words,
              const char *input, const char **ret_printed, struct chassis_error *err)
{
    struct host_ssh step = {.destination = machine->destination,
                            .command = MACHINE_TEXT(d, "dctl machine %s", words),
                            .input = chassis_view_str(input),
                            .limit_ms = strcmp(words, "backup") == 0 ? BACKUP_MS : STEP_MS};
    int rc = step.destination != NULL ? host_ssh(d, &step, err) : run_here(d, words, &step, err);
    if (rc != 0) {
        err->code = CHASSIS_FAILED_PRECONDITION; /* the platform itself can be reached */
        return chassis_error_wrap(err, "`%s` on %s", step.command, machine->name);
    }
    if (ret_printed != NULL) {
        *ret_printed = step.printed;
    }
    return 0;
}

int trust_back_up(struct dctl *d, const struct trust_machines *machines, bool only_here,
                  unsigned *ret_n, struct chassis_error *err)
{
    int rc = 0;
    *ret_n = 0;
    for (const struct trust_machine *m = machines->list; m < machines->list + machines->n; m++) {
        struct chassis_error why = {0};
        if (only_here && m->destination != NULL) {
            continue;
        }
        if (trust_run(d, m, "backup", NULL, NULL, &why) == 0) {
            ++*ret_n;
        } else if (rc == 0) {
            rc = chassis_error_set(err, why.code, "%s", why.text);
        } else {
            dctl_printf(d->err, "dctl: %s\n", why.text);
        }
    }
    return rc;
}
