/* One process under the supervisor: its start, its health, its end. See supervisor.h. */
#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/backoff.h"
#include "cli/output.h"
#include "host/stack.h"
#include "journal/moved.h"
#include "member/member.h"
#include "supervisor_internal.h"

enum {
    PAUSE_FIRST_MS = 250,
    PAUSE_MAX_MS = 30000,
    STABLE_MS = 30000, /* a service that ran this long is restarted without a growing pause */
    COMPLAIN_MS = 10000,
    SETTLE_MS = 500, /* for a replaced instance to register, before the next one leaves */
};

static void arm(struct instance *in, chassis_timer_fn run, uint64_t ms)
{
    in->timer.run = run;
    chassis_post_after(in->s->executor, &in->timer, ms * CHASSIS_NS_PER_MS);
}

static void end_turn(struct instance *in)
{
    if (in->s->in_turn == in) {
        in->s->in_turn = NULL;
    }
}

static const char *port_file(const struct instance *in, char out[PATH_MAX])
{
    snprintf(out, PATH_MAX, "%s/data/%s.%u.ports", in->s->project->context.root, in->service->name,
             in->number);
    return out;
}

/* False while the service has not written them. */
static bool read_ports(struct instance *in)
{
    char path[PATH_MAX];
    FILE *f = fopen(port_file(in, path), "re");
    if (f == NULL) {
        return false;
    }
    bool read = fscanf(f, "{\"rpc\":%5u,\"http\":%5u,\"admin\":%5u", &in->ports.rpc,
                       &in->ports.http, &in->ports.admin) == 3;
    fclose(f);
    snprintf(in->probe_address, sizeof in->probe_address, "127.0.0.1:%u",
             in->ports.admin != 0 ? in->ports.admin : in->ports.http);
    return read;
}

static void on_settled(struct chassis_timer *timer)
{
    struct instance *in = chassis_container_of(timer, struct instance, timer);
    end_turn(in);
    supervisor_step(in->s);
}

static void become_healthy(struct instance *in)
{
    unsigned long long ms = supervisor_ms_since(in->s, in->started_ns);
    in->state = INSTANCE_HEALTHY;
    in->was_healthy = true;
    if (in->started.auto_ports) {
        voice_say(&in->voice, "healthy after %llu ms; ports: gRPC %u, HTTP %u, admin %u", ms,
                  in->ports.rpc, in->ports.http, in->ports.admin);
    } else {
        voice_say(&in->voice, "healthy after %llu ms", ms);
    }
    if (in->s->in_turn == in && in->service->instances > 1) {
        arm(in, on_settled, SETTLE_MS);
    } else {
        end_turn(in);
    }
}

static void on_probe_time(struct chassis_timer *timer);

/* Lists the failed checks of a chassis' /readyz, each with its reason. Nothing for other pages. */
static void list_failed_checks(struct chassis_view body, struct chassis_buf *out)
{
    struct chassis_arena arena;
    struct dctl_node *page;
    chassis_arena_init(&arena, NULL, 0, 0);
    bool is_map = dctl_json_parse(&arena, body, &page, &(struct chassis_error){0}) == 0 &&
                  page->kind == DCTL_MAP;
    const struct dctl_node *checks = is_map ? dctl_find(page, "checks") : NULL;
    const struct dctl_node *problems = is_map ? dctl_find(page, "problems") : NULL;
    for (const struct dctl_node *check = checks != NULL && checks->kind == DCTL_MAP ? checks->first
                                                                                    : NULL;
         check != NULL; check = check->next) {
        if (check->kind != DCTL_BOOL || check->boolean) {
            continue;
        }
        const struct dctl_node *why =
            problems != NULL && problems->kind == DCTL_MAP ? dctl_find(problems, check->key) : NULL;
        chassis_buf_printf(out, "%sthe check '%s' fails", out->len != 0 ? "; " : "", check->key);
        if (why != NULL && why->kind == DCTL_TEXT) {
            chassis_buf_append_str(out, ": ");
            dctl_write_plain(why->text, false, out);
        }
    }
    chassis_arena_fini(&arena);
}

static void complain(struct instance *in, const char *problem)
{
    struct chassis_buf checks = {0};
    list_failed_checks(chassis_buf_view(&in->readiness), &checks);
    in->complained_ns = chassis_now_ns(in->s->executor);
    voice_say(&in->voice, "not healthy yet: %s",
              checks.len != 0 ? (const char *)checks.data : problem);
    chassis_buf_fini(&checks);
    end_turn(in);
}

/* NULL: it is healthy. */
static void note_health(struct instance *in, const char *problem)
{
    in->probing = false;
    if (in->state == INSTANCE_STARTING && !in->s->draining) {
        if (problem == NULL) {
            become_healthy(in);
        } else {
            if (in->complains) {
                complain(in, problem);
            }
            arm(in, on_probe_time, DCTL_PROBE_EVERY_MS);
        }
    }
    chassis_buf_fini(&in->readiness);
    supervisor_step(in->s);
}

static void on_probed(struct health_probe *probe)
{
    note_health(chassis_container_of(probe, struct instance, probe),
                probe->problem[0] != '\0' ? probe->problem : NULL);
}

static void on_probe_time(struct chassis_timer *timer)
{
    struct instance *in = chassis_container_of(timer, struct instance, timer);
    in->complains = supervisor_ms_since(in->s, in->complained_ns) >= COMPLAIN_MS;
    if (in->started.auto_ports && !read_ports(in)) {
        note_health(in, "it has written no port file; ports: auto is for programs on the chassis");
    } else if (in->started.health == DCTL_HEALTH_NONE && in->started.registered_probe == NULL) {
        note_health(in, NULL);
    } else {
        in->probing = true;
        in->probe = in->started.registered_probe != NULL ? *in->started.registered_probe
                                                         : dctl_health_probe(&in->started);
        in->probe.executor = in->s->executor;
        in->probe.done = on_probed;
        in->probe.ret_body = in->complains ? &in->readiness : NULL;
        health_probe_start(in->s->prober, &in->probe);
    }
}

static void on_pause_over(struct chassis_timer *timer)
{
    struct instance *in = chassis_container_of(timer, struct instance, timer);
    in->state = INSTANCE_WAITING;
    supervisor_step(in->s);
}

static void pause_or_end(struct instance *in, bool failed)
{
    struct supervisor *s = in->s;
    enum dctl_restart policy = in->service->restart;
    end_turn(in);
    if (in->is_without_data || policy == DCTL_RESTART_NEVER ||
        (policy == DCTL_RESTART_ON_FAILURE && !failed)) {
        in->state = INSTANCE_ENDED;
        in->failed = failed;
        in->was_healthy = !failed; /* a job that is done */
        if (failed && in->service->once && s->n_projects == 1) {
            voice_say(&in->voice, "this step has failed: stopping everything");
            supervisor_drain(s);
        } else if (failed) {
            voice_say(&in->voice, "failed for good: the project is not ready");
        }
        return;
    }
    in->restarts = supervisor_ms_since(s, in->started_ns) >= STABLE_MS ? 0 : in->restarts + 1;
    uint64_t pause = backoff_ceiling(PAUSE_FIRST_MS, PAUSE_MAX_MS, in->restarts);
    voice_say(&in->voice, "starting it again in %.1f s", (double)pause / 1000);
    in->state = INSTANCE_PAUSING;
    arm(in, on_pause_over, pause);
}

static void on_exited(struct chassis_child *child, int exit_code, int signal, void *data)
{
    struct instance *in = data;
    char path[PATH_MAX];
    if (in->state != INSTANCE_STOPPING && exit_code == 0 && signal == 0) {
        orphans_forget(&in->s->orphans, child); /* what it has left running is meant */
    } else if (in->state != INSTANCE_STOPPING) {
        (void)kill(-chassis_child_pid(child), SIGTERM); /* the children of a script */
    }
    in->child = NULL;
    chassis_cancel(in->s->executor, &in->timer);
    if (in->started.auto_ports) {
        unlink(port_file(in, path));
    }
    if (signal != 0) {
        voice_say(&in->voice, "ended by signal %d (%s)", signal, strsignal(signal));
    } else {
        voice_say(&in->voice, "ended with exit code %d", exit_code);
    }
    if (in->s->draining || in->fate == FATE_REMOVE) {
        in->state = INSTANCE_ENDED;
    } else if (exit_code ==
               JOURNAL_MOVED_EXIT_CODE) { /* restarted, it would be empty and seem well */
        voice_say(&in->voice, "its data have gone, so it stays down: end dctl run, put them back "
                              "or restore them if you need them, and run it again");
        in->is_without_data = true;
        pause_or_end(in, true);
    } else if (in->state == INSTANCE_STOPPING) {
        in->state = INSTANCE_WAITING;
    } else {
        pause_or_end(in, exit_code != 0 || signal != 0);
    }
    supervisor_step(in->s);
}

static void print_stack(struct instance *in, const struct stack *stack)
{
    struct dctl *d = in->s->d;
    struct chassis_error err = {0};
    const char *program = dctl_service_program(&d->arena, &in->started, in->s->options->path);
    char *text = program != NULL ? stack_resolve(d, stack, program, &err) : NULL;
    if (err.code != 0) {
        voice_say(&in->voice, "no lines for this stack: %s", chassis_error_text(&err));
    }
    while (text != NULL) {
        voice_say(&in->voice, "%s", strsep(&text, "\n"));
    }
}

static void on_line(struct chassis_child *child, enum chassis_child_stream stream,
                    struct chassis_view line, void *data)
{
    struct instance *in = data;
    struct stack stack;
    voice_print(&in->voice, false, line);
    if (stack_parse(in->s->d, line, &stack)) {
        print_stack(in, &stack);
    }
}

/* A service with a PATH of its own still finds the platform's programs. */
static const char *const *words_of(const struct instance *in, struct chassis_arena *arena)
{
    const char *const *argv = in->service->argv;
    const char *program = dctl_service_path(in->service) != NULL
                              ? dctl_service_program(arena, in->service, in->s->options->path)
                              : NULL;
    return dctl_service_words(arena, in->service, program != NULL ? program : argv[0],
                              "/proc/self/exe");
}

/* Also makes the folder `data`, because a service makes no parent of an absolute path. Removes the port
 * file that a killed process may have left. */
static const char *const *environment_of(const struct instance *in, struct chassis_arena *arena)
{
    char path[PATH_MAX];
    const char *added[2] = {0};
    const char *folder = chassis_arena_printf(arena, "%s/data/", in->s->project->context.root);
    const char *data = dctl_service_data(arena, in->service);
    if (in->service->auto_ports || (data != NULL && strncmp(data, folder, strlen(folder)) == 0)) {
        mkdir(folder, 0755);
    }
    if (in->service->auto_ports) {
        unlink(port_file(in, path));
        added[0] = chassis_arena_printf(arena, "DRAFT_SERVICE_NETWORK_PORT_FILE=%s", path);
    }
    return supervisor_environment(in->s, arena,
                                  dctl_environment_merge(arena, in->service->environment, added));
}

void instance_start(struct instance *in)
{
    struct chassis_error err = {0};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    struct chassis_child_options options = {
        .argv = words_of(in, &arena),
        .environment = environment_of(in, &arena),
        .directory = in->service->directory,
        .line = on_line,
        .exited = on_exited,
        .data = in,
    };
    in->started_ns = in->complained_ns = chassis_now_ns(in->s->executor);
    in->state = INSTANCE_STARTING;
    in->fate = FATE_KEEP;
    in->started = *in->service;
    if (in->started.auto_ports) {
        in->started.health = DCTL_HEALTH_HTTP;
        in->started.health_address = in->probe_address;
        in->started.health_path = "/readyz";
    }
    int rc = orphans_spawn(in->s, options, &in->child, &err);
    chassis_arena_fini(&arena);
    if (rc != 0) {
        in->child = NULL;
        voice_say(&in->voice, "cannot be started: %s", chassis_error_text(&err));
        const char *program = in->service->argv[0];
        if (rc == -ENOENT && machine_is_packaged(program)) {
            voice_say(&in->voice,
                      "install the package draft-%s, free its ports with systemctl disable --now "
                      "draft-%s, and run this again",
                      program, program);
        }
        pause_or_end(in, true);
        return;
    }
    voice_say(&in->voice, "started as process %d", (int)chassis_child_pid(in->child));
    if (!in->service->once) {
        arm(in, on_probe_time, 1);
    }
}

static void on_grace_over(struct chassis_timer *timer)
{
    struct instance *in = chassis_container_of(timer, struct instance, timer);
    voice_say(&in->voice, "does not end by itself; killing it");
    chassis_child_kill(in->child, SIGKILL);
}

void instance_stop(struct instance *in)
{
    if (in->state == INSTANCE_STOPPING) {
        return;
    }
    voice_say(&in->voice, "%s",
              in->s->draining           ? "stopping"
              : in->fate == FATE_REMOVE ? "no longer in the project: stopping"
                                        : "has changed: restarting");
    in->state = INSTANCE_STOPPING;
    chassis_child_kill(in->child, SIGTERM);
    arm(in, on_grace_over, DCTL_GRACE_MS);
}
