/* The builds of dctl run, and --watch: see supervisor_internal.h. */
#include <signal.h>
#include <string.h>

#include "base/hash.h"
#include "os/os.h"
#include "supervisor_internal.h"

enum {
    LOOK_MS = 100,
    QUIET_MS = 200,
    LOOK_SHARE = 20, /* looking at a large tree takes at most this part of the time */
    DISTURBED_MAX = 3,
};

/* The build of the project or of a service. */
struct job {
    const struct dctl_build *build;
    const char *name, *directory;
    const char *const *environment;
};

static unsigned n_jobs(const struct builder *b)
{
    return 1 + b->project->n_services;
}

static struct job job_at(const struct builder *b, unsigned at)
{
    static const char *const none[] = {NULL};
    const struct dctl_project *p = b->project;
    if (at == 0) {
        return (struct job){&p->build, p->context.name, p->context.root,
                            p->environment != NULL ? p->environment : none};
    }
    const struct dctl_service *s = &p->services[at - 1];
    return (struct job){&s->build, s->name, s->directory, s->environment};
}

static const struct dctl_supervisor_options *options_of(const struct builder *b)
{
    return b->voice.s->options;
}

static bool is_watching(const struct builder *b)
{
    return options_of(b)->reload != NULL;
}

static uint64_t stamp_of_job(const struct builder *b, unsigned at)
{
    struct job job = job_at(b, at);
    return is_watching(b) ? dctl_stamp_patterns(job.directory, job.build->watch) : 0;
}

/* Of everything that can cause a round. */
static uint64_t stamp_of_all(const struct builder *b)
{
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    uint64_t stamp = dctl_stamp_file(options_of(b)->file) + stamp_of_job(b, 0);
    for (unsigned i = 0; i < b->project->n_services; i++) {
        const struct dctl_service *s = &b->project->services[i];
        const char *program = dctl_service_program(&arena, s, options_of(b)->path);
        stamp += program != NULL ? dctl_stamp_file(program) : 0;
        stamp += dctl_stamp_file(dctl_service_config_file(&arena, s)) + stamp_of_job(b, 1 + i);
    }
    chassis_arena_fini(&arena);
    return stamp;
}

static void append_words(struct chassis_buf *out, const char *const *words)
{
    for (; *words != NULL; words++) {
        chassis_buf_append(out, *words, strlen(*words) + 1);
    }
    chassis_buf_append_byte(out, '\n');
}

/* Of all that a running process of the service depends on. */
static uint64_t fingerprint_of(struct builder *b, unsigned i)
{
    const struct dctl_service *s = &b->project->services[i];
    struct chassis_buf facts = {0};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    const char *program = dctl_service_program(&arena, s, options_of(b)->path);
    const uint64_t numbers[] = {
        program != NULL ? dctl_checksum_file(&b->checksums, program) : 0,
        dctl_checksum_file(&b->checksums, dctl_service_config_file(&arena, s)),
        stamp_of_job(b, 1 + i), s->once, s->auto_ports};
    chassis_buf_append(&facts, numbers, sizeof numbers);
    append_words(&facts, dctl_service_words(&arena, s, s->argv[0], ""));
    append_words(&facts, s->environment);
    append_words(&facts, (const char *const[]){s->directory, s->health_url, NULL});
    uint64_t fingerprint = chassis_fnv1a(facts.data, facts.len);
    chassis_buf_fini(&facts);
    chassis_arena_fini(&arena);
    return fingerprint;
}

static void on_look_time(struct chassis_timer *timer);

static void arm(struct builder *b, chassis_timer_fn run, uint64_t ns)
{
    b->timer.run = run;
    chassis_post_after(b->voice.s->executor, &b->timer, ns);
}

/* Builds write programs, so the stamp is taken anew. A source that changed meanwhile gets a round. */
static void resume_looking(struct builder *b)
{
    b->stamp = stamp_of_all(b);
    bool disturbed = dctl_stamp_file(options_of(b)->file) != b->file_stamp;
    for (unsigned at = 0; at < n_jobs(b) && at <= b->at; at++) {
        disturbed = disturbed || (job_at(b, at).build->command != NULL &&
                                  stamp_of_job(b, at) != b->builds[at].stamp);
    }
    b->changed_ns = disturbed ? chassis_now_ns(b->voice.s->executor) : 0;
    b->disturbed = disturbed ? b->disturbed + 1 : 0;
    if (b->disturbed >= DISTURBED_MAX) {
        voice_say(&b->voice,
                  "watched files changed during each of the last %u builds: if a build writes "
                  "them, take them out of `watch`",
                  b->disturbed);
    }
    arm(b, on_look_time, LOOK_MS * CHASSIS_NS_PER_MS);
}

static void end_round(struct builder *b, enum builder_state result)
{
    struct supervisor *s = b->voice.s;
    uint64_t fingerprints[DCTL_SERVICES_MAX] = {0};
    b->state = result;
    if (is_watching(b)) {
        resume_looking(b);
    }
    if (result == BUILDER_DONE) {
        for (unsigned i = 0; is_watching(b) && i < b->project->n_services; i++) {
            fingerprints[i] = fingerprint_of(b, i);
        }
        supervisor_apply(s, b->project, fingerprints);
    } else if (is_watching(b)) {
        voice_say(&b->voice, "%swaiting for a change",
                  s->project != NULL ? "the services run on as they are; " : "");
    } else {
        supervisor_drain(s);
    }
    supervisor_step(s);
}

static void build_from(struct builder *b, unsigned at);

static void on_exited(struct chassis_child *child, int exit_code, int signal, void *data)
{
    struct builder *b = data;
    struct supervisor *s = b->voice.s;
    const char *name = job_at(b, b->at).name;
    orphans_forget(&s->orphans, child);
    b->child = NULL;
    if (s->draining) {
        chassis_cancel(s->executor, &b->timer);
        supervisor_step(s);
    } else if (exit_code != 0 || signal != 0) {
        voice_say(&b->voice, "the build of %s has failed with %s %d", name,
                  signal != 0 ? "signal" : "exit code", signal != 0 ? signal : exit_code);
        end_round(b, BUILDER_BROKEN);
    } else {
        voice_say(&b->voice, "built %s in %.1f s", name,
                  (double)supervisor_ms_since(s, b->started_ns) / 1000);
        b->builds[b->at].succeeded = true;
        build_from(b, b->at + 1);
    }
}

static void on_line(struct chassis_child *child, enum chassis_child_stream stream,
                    struct chassis_view line, void *data)
{
    voice_print(&((struct builder *)data)->voice, false, line);
}

static void run_job(struct builder *b, struct job job)
{
    struct supervisor *s = b->voice.s;
    struct chassis_error err = {0};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    struct chassis_child_options options = {
        .argv = (const char *const[]){"/bin/sh", "-ec", job.build->command, NULL},
        .environment = supervisor_environment(s, &arena, job.environment),
        .directory = job.directory,
        .line = on_line,
        .exited = on_exited,
        .data = b,
    };
    voice_say(&b->voice, "building %s", job.name);
    b->state = BUILDER_BUSY;
    b->started_ns = chassis_now_ns(s->executor);
    int rc = orphans_spawn(s, options, &b->child, &err);
    chassis_arena_fini(&arena);
    if (rc != 0) {
        b->child = NULL;
        voice_say(&b->voice, "the build cannot be started: %s", chassis_error_text(&err));
        end_round(b, BUILDER_BROKEN);
    }
}

/* Starts the next build that is due, or ends the round. */
static void build_from(struct builder *b, unsigned at)
{
    for (b->at = at; b->at < n_jobs(b); b->at++) {
        struct job job = job_at(b, b->at);
        if (job.build->command == NULL) {
            continue;
        }
        uint64_t stamp = stamp_of_job(b, b->at);
        if (!b->builds[b->at].succeeded || stamp != b->builds[b->at].stamp) {
            b->builds[b->at].stamp = stamp;
            b->builds[b->at].succeeded = false;
            run_job(b, job);
            return;
        }
    }
    end_round(b, BUILDER_DONE);
}

/* Says what would silently never cause a round. */
static void check_watches(const struct builder *b)
{
    for (unsigned at = 0; is_watching(b) && at < n_jobs(b); at++) {
        struct job job = job_at(b, at);
        if (job.build->command != NULL && job.build->watch[0] == NULL) {
            voice_say(&b->voice, "%s has a `build` without `watch`: no source causes it", job.name);
        }
        for (const char *const *one = job.build->watch; *one != NULL; one++) {
            if (strpbrk(*one, "*?[") == NULL &&
                dctl_stamp_patterns(job.directory, (const char *const[]){*one, NULL}) == 0) {
                voice_say(&b->voice, "%s watches '%s', where there is no file now", job.name, *one);
            }
        }
    }
}

/* The project is read each time, since it also depends on the services' configuration files. */
static void begin_round(struct builder *b)
{
    struct dctl_project *project;
    struct chassis_error err = {0};
    uint64_t file_stamp = dctl_stamp_file(options_of(b)->file);
    bool edited = file_stamp != b->file_stamp;
    b->changed_ns = 0;
    if (options_of(b)->reload(b->voice.s->d, options_of(b)->file, &project, &err) != 0) {
        b->state = BUILDER_BROKEN;
        voice_say(&b->voice, "%s", chassis_error_text(&err));
        voice_say(&b->voice, "the services run on as they are; waiting for a change");
        arm(b, on_look_time, LOOK_MS * CHASSIS_NS_PER_MS);
        return;
    }
    b->project = project;
    b->file_stamp = file_stamp;
    if (edited) {
        memset(b->builds, 0, sizeof b->builds);
        check_watches(b);
    }
    build_from(b, 0);
}

static void on_look_time(struct chassis_timer *timer)
{
    struct builder *b = chassis_container_of(timer, struct builder, timer);
    struct supervisor *s = b->voice.s;
    uint64_t began_ns = chassis_os_monotonic_ns(), stamp = stamp_of_all(b);
    uint64_t pause_ns = (chassis_os_monotonic_ns() - began_ns) * LOOK_SHARE;
    if (stamp != b->stamp) {
        b->stamp = stamp;
        b->changed_ns = chassis_now_ns(s->executor);
    } else if (b->changed_ns != 0 && supervisor_ms_since(s, b->changed_ns) >= QUIET_MS) {
        begin_round(b);
        return;
    }
    bool soon = b->changed_ns != 0 || pause_ns < LOOK_MS * CHASSIS_NS_PER_MS;
    arm(b, on_look_time, soon ? LOOK_MS * CHASSIS_NS_PER_MS : pause_ns);
}

void builder_start(struct supervisor *s)
{
    struct builder *b = &s->builder;
    *b = (struct builder){.voice = {.s = s}, .project = s->options->project};
    bool speaks = is_watching(b);
    for (unsigned at = 0; at < n_jobs(b); at++) {
        speaks = speaks || job_at(b, at).build->command != NULL;
    }
    if (speaks) {
        voice_init(&b->voice, s, "build", DCTL_SERVICES_MAX - 1);
    }
    b->file_stamp = dctl_stamp_file(s->options->file);
    check_watches(b);
    build_from(b, 0);
}

static void on_grace_over(struct chassis_timer *timer)
{
    chassis_child_kill(chassis_container_of(timer, struct builder, timer)->child, SIGKILL);
}

void builder_stop(struct builder *b)
{
    chassis_cancel(b->voice.s->executor, &b->timer);
    if (b->child != NULL) {
        chassis_child_kill(b->child, SIGTERM);
        arm(b, on_grace_over, DCTL_GRACE_MS * CHASSIS_NS_PER_MS);
    }
}
