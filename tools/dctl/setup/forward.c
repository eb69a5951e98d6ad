#include "forward.h"

#include "cli/value.h"
#include "deploy/rollout.h"
#include "host/words.h"
#include "member/member.h"
#include "notify/notify.h"

enum { RUN_MS = 24 * 3600 * 1000 };

struct forwarding {
    struct deploy_run run;
    struct host_ssh ssh;
    const char *only; /* the one machine; NULL = all */
};

struct relay {
    FILE *to;
    const char *machine;
};

static bool relay_line(void *arg, const char *line)
{
    static const char own[] = "dctl: ";
    const struct relay *relay = arg;
    dctl_printf(relay->to, "%s: %s\n", relay->machine,
                strncmp(line, own, strlen(own)) == 0 ? line + strlen(own) : line);
    fflush(relay->to);
    return true;
}

int forward_run(struct dctl *d, const struct deploy_machine *machine, struct host_ssh *ssh)
{
    struct host_ssh run = *ssh;
    run.destination = machine->destination;
    run.limit_ms = RUN_MS;
    run.take_line = relay_line;
    run.arg = &(struct relay){d->err, machine->name};
    struct chassis_error why = {0};
    int rc = host_ssh(d, &run, &why);
    ssh->printed = run.printed;
    if (rc != 0 && strstr(why.text, ssh->command) == NULL) { /* else dctl has said why */
        dctl_printf(d->err, "%s: %s\n", machine->name, why.text);
    }
    return rc;
}

static int append_word(struct dctl *d, const char *prefix, const char *word, const char **line)
{
    if (strpbrk(word, "'\\!\n") != NULL) { /* login shells differ in how they quote these */
        return dctl_usage(d, "'%s' cannot be sent by ssh: run the command on the machine", word);
    }
    *line = DCTL_TEXT(d, "%s '%s%s'", *line, prefix, word);
    return 0;
}

int forward_options(struct dctl *d, const char *names, const char **line)
{
    for (const struct dctl_given *g = d->given; g != d->given + d->n_given; g++) {
        if (!machine_listed(names, g->option->name)) {
            continue;
        }
        if (g->value == NULL) {
            *line = DCTL_TEXT(d, "%s --%s", *line, g->option->name);
        } else {
            CHASSIS_TRY(append_word(d, DCTL_TEXT(d, "--%s=", g->option->name), g->value, line));
        }
    }
    return 0;
}

bool forward_is_needed(const struct dctl *d)
{
    return dctl_flag(d, "env") &&
           machine_listed("machine backup,machine notify,machine restore", d->command->name);
}

static int make_request(struct dctl *d, int argc, char **argv, struct host_ssh *ssh,
                        struct chassis_error *err)
{
    const char *json = NULL;
    if (strcmp(d->command->name, "machine notify") == 0) {
        CHASSIS_TRY(notify_read_options(d, &json, err));
        ssh->input = chassis_view_str(json);
    } else if (dctl_flag(d, "settings")) {
        CHASSIS_TRY(
            dctl_read_text(d, dctl_file_input(d, dctl_string(d, "settings")), &ssh->input, err));
    }
    ssh->command = DCTL_TEXT(d, "dctl %s%s%s", d->command->name,
                             json != NULL || dctl_flag(d, "settings") ? " --settings=-" : "",
                             d->format != DCTL_TABLE ? " -o json" : "");
    for (int i = 0; i < argc; i++) {
        CHASSIS_TRY(append_word(d, "", argv[i], &ssh->command));
    }
    return forward_options(d,
                           "timeout,to,keep,period,verify,check,stop-copying,test,run,off,"
                           "service,dumps,no-start,snapshot,force",
                           &ssh->command);
}

static int choose_machine_to_restore(struct forwarding *f, struct chassis_error *err)
{
    struct dctl *d = f->run.d;
    f->only = dctl_string(d, "machine");
    if (f->only != NULL) {
        return 0;
    }
    const struct deploy_service *service =
        deploy_service_find(d, &f->run.environment, dctl_string(d, "service"), err);
    if (service == NULL) {
        return dctl_code_of(err);
    }
    size_t n = 0;
    for (size_t i = 0; i < f->run.n_machines; i++) {
        if (deploy_service_wants(service, f->run.machines[i].name)) {
            f->only = f->run.machines[i].name;
            n++;
        }
    }
    return n == 1 ? 0
                  : dctl_usage(d, "draft.yaml puts %s on %zu of the machines: give --machine",
                               service->settings->service, n);
}

static void add_result(struct dctl *d, const char *machine, const char *printed,
                       struct dctl_node *results)
{
    struct dctl_node *node;
    const char *name = DCTL_TEXT(d, "%s ", machine);
    if (d->format == DCTL_TABLE && printed[0] != '\0') {
        bool is_named = strncmp(printed, name, strlen(name)) == 0;
        dctl_printf(d->out, "%s %s\n", name, is_named ? printed + strlen(name) : printed);
        fflush(d->out);
    } else if (dctl_json_parse(&d->arena, chassis_view_str(printed), &node,
                               &(struct chassis_error){0}) == 0) {
        dctl_add(results, machine, node);
    }
}

/* One machine after another. A failure does not keep the others from their turn. */
static int run_on_machines(struct forwarding *f, struct chassis_error *err)
{
    struct dctl *d = f->run.d;
    struct dctl_node *results = dctl_map(&d->arena);
    size_t n_tried = 0;
    struct host_words failed = {0};
    for (const struct deploy_machine *m = f->run.machines; m != f->run.machines + f->run.n_machines;
         m++) {
        if (deploy_is_skipped(d, m->name) || (f->only != NULL && strcmp(f->only, m->name) != 0)) {
            continue;
        }
        n_tried++;
        if (forward_run(d, m, &f->ssh) != 0) {
            host_words_add(d, &failed, m->name);
        }
        add_result(d, m->name, f->ssh.printed, results);
    }
    if (n_tried == 0) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND,
                                 "the options leave no machine: see dctl machine list");
    }
    if (d->format != DCTL_TABLE) {
        dctl_print(d, results, NULL);
    }
    if (failed.n != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "%s has failed on %s",
                                 d->command->name, host_words_join(d, &failed, ", "));
    }
    return DCTL_OK;
}

int forward_command(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct forwarding f = {.run.d = d};
    const char *name = dctl_string(d, "env");
    bool restores = strcmp(d->command->name, "machine restore") == 0;
    if (dctl_flag(d, "context")) {
        return dctl_usage(d, "give only one of --env and --context");
    }
    if (restores && !dctl_flag(d, "service")) {
        return dctl_usage(
            d, "give --service, or restore the platform with dctl setup %s HOST --restore FILE",
            name);
    }
    CHASSIS_TRY(make_request(d, argc, argv, &f.ssh, err));
    CHASSIS_TRY(deploy_environment_load(d, NULL, name, &f.run.environment, err));
    CHASSIS_TRY(deploy_find_machines(&f.run, err));
    if (restores) {
        CHASSIS_TRY(choose_machine_to_restore(&f, err));
    }
    return run_on_machines(&f, err);
}
