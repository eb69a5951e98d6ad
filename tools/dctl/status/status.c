/* dctl status: whether all is well, what is wrong, and what to do. */
#include "status.h"

#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "os/files.h"

enum { TIMEOUT_MS = 5000, FINDINGS_SHOWN = 20, FRAMES_SHOWN = 6 };

/* The list ends with NULL. */
static const char **values_of(struct dctl *d, const char *option)
{
    size_t n;
    char **values = dctl_fields(d, option, &n);
    const char **list = chassis_arena_zalloc(&d->arena, (n + 1) * sizeof *list);
    for (size_t i = 0; i < n; i++) {
        list[i] = values[i];
    }
    return list;
}

int dctl_survey_new(struct dctl *d, uint32_t timeout_ms, struct survey **ret_survey,
                    struct chassis_error *err)
{
    struct survey_options options;
    int rc = dctl_survey_options(d, &options, err);
    if (rc != 0) {
        return rc;
    }
    uint64_t given_ms = dctl_duration_ms(d, "timeout", 0);
    options.expected = values_of(d, "expect");
    options.timeout_ms = given_ms != 0 ? (uint32_t)MIN(given_ms, UINT32_MAX) : timeout_ms;
    chassis_os_files_raise(); /* a connection for each process */
    return survey_new(&options, ret_survey, err);
}

static bool is_ignored(const char *const *ignored, const char *id)
{
    while (*ignored != NULL && !survey_id_matches(id, *ignored)) {
        ignored++;
    }
    return *ignored != NULL;
}

struct survey_report dctl_survey_without(struct dctl *d, const struct survey_report *report,
                                         const char *const *ignored)
{
    struct survey_report r = *report;
    struct survey_finding *kept = chassis_arena_alloc(&d->arena, (r.n_findings + 1) * sizeof *kept);
    r.findings = kept;
    r.n_findings = r.n_errors = 0;
    for (size_t i = 0; i < report->n_findings; i++) {
        if (!is_ignored(ignored, report->findings[i].id)) {
            kept[r.n_findings++] = report->findings[i];
            r.n_errors += report->findings[i].error;
        }
    }
    return r;
}

struct survey_report dctl_survey_filter(struct dctl *d, const struct survey_report *report)
{
    struct survey_report r = dctl_survey_without(d, report, values_of(d, "ignore"));
    return d->format == DCTL_TABLE ? survey_fold(&r, &d->arena) : r;
}

/* Adds "2 groups" to a list, unless there are none. */
static const char *add_count(struct dctl *d, const char *list, size_t n, const char *noun)
{
    return n == 0 ? list
                  : chassis_arena_printf(&d->arena, "%s%s%zu %s%s", list,
                                         list[0] != '\0' ? ", " : "", n, noun, n != 1 ? "s" : "");
}

const char *dctl_survey_verdict(struct dctl *d, const struct survey_report *r)
{
    return r->n_findings == 0 ? "All is well"
                              : add_count(d, add_count(d, "", r->n_errors, "error"),
                                          r->n_findings - r->n_errors, "warning");
}

/* A line break in a text of another process must not begin a line of ours. */
static void print_plain(struct dctl *d, const char *text)
{
    struct chassis_buf plain = {0};
    dctl_write_plain(chassis_view_str(text), false, &plain);
    dctl_printf(d->out, "%s", plain.len != 0 ? (const char *)plain.data : "");
    chassis_buf_fini(&plain);
}

static void print_detail(struct dctl *d, const char *before, const char *text)
{
    if (text[0] != '\0') {
        fprintf(d->out, "         %s", before);
        print_plain(d, text);
        fputc('\n', d->out);
    }
}

static void print_since(struct dctl *d, uint64_t since_ns, uint64_t now_ns)
{
    time_t since_s = (time_t)(since_ns / SURVEY_SECOND_NS);
    struct tm local;
    char text[32];
    if (since_ns == 0 || localtime_r(&since_s, &local) == NULL) {
        return;
    }
    bool lately = since_ns + 12 * 3600 * SURVEY_SECOND_NS > now_ns;
    if (strftime(text, sizeof text, lately ? "%H:%M" : "%Y-%m-%d %H:%M", &local) != 0) {
        fprintf(d->out, " (since %s)", text);
    }
}

/* Without the context, a pasted command would go to the project's or the default platform. */
static const char *for_this_platform(struct dctl *d, const char *command)
{
    static const char program[] = "dctl ";
    const char *option = dctl_flag(d, "env") ? "env" : "context", *value = dctl_string(d, option);
    bool named = dctl_flag(d, "env") && strstr(command, " --env ") != NULL;
    if (value == NULL || named || strncmp(command, program, strlen(program)) != 0) {
        return command;
    }
    return chassis_arena_printf(&d->arena, "dctl --%s %s %s", option, value,
                                command + strlen(program));
}

void dctl_print_findings(struct dctl *d, const struct survey_report *r, size_t max)
{
    for (size_t i = 0; i < MIN(r->n_findings, max); i++) {
        const struct survey_finding *f = &r->findings[i];
        const char *colour = !d->colour ? "" : f->error ? "\033[31m" : "\033[33m";
        fprintf(d->out, "\n%s%-7s%s  ", colour, f->error ? "error" : "warning",
                d->colour ? "\033[0m" : "");
        print_plain(d, f->text);
        print_since(d, f->since_ns, r->time_ns);
        fputc('\n', d->out);
        print_detail(d, "", f->reason);
        for (size_t k = 0; k < MIN(f->n_frames, FRAMES_SHOWN); k++) {
            print_detail(d, "  at ", f->stack[k]);
        }
        print_detail(d, "", f->advice);
        print_detail(d, "See: ", for_this_platform(d, f->command));
        for (size_t k = 0; k < MIN(f->n_effects, SURVEY_EFFECTS_MAX); k++) {
            print_detail(d, "Effect: ", f->effects[k]);
        }
        if (f->n_effects > SURVEY_EFFECTS_MAX) {
            fprintf(d->out, "         and %zu more\n", f->n_effects - SURVEY_EFFECTS_MAX);
        }
    }
    if (r->n_findings > max) {
        fprintf(d->out, "\n%zu more; --all shows them\n", r->n_findings - max);
    }
}

static void print_summary(struct dctl *d, const struct survey_report *r, size_t n_ignored)
{
    size_t n_instances = 0, n_unknown = 0;
    for (size_t i = 0; i < r->n_services; i++) {
        const struct survey_service *s = &r->services[i];
        n_instances += s->n_instances;
        for (size_t k = 0; k < s->n_instances; k++) {
            n_unknown += !s->instances[k].load.known;
        }
    }
    const char *seen =
        add_count(d, add_count(d, "", r->n_services, "service"), n_instances, "instance");
    seen = add_count(d, add_count(d, seen, r->n_groups, "group"), r->n_routes, "route");
    dctl_printf(d->out, "%s. Checked %s", dctl_survey_verdict(d, r), seen);
    if (n_ignored != 0) {
        dctl_printf(d->out, "; ignored %s", add_count(d, "", n_ignored, "finding"));
    }
    fputs(".\n", d->out);
    if (n_unknown != 0 && r->n_findings == 0) {
        dctl_printf(
            d->out,
            "Only the health is known for %s: built with an older chassis, or without it.\n",
            add_count(d, "", n_unknown, "instance"));
    }
}

static bool is_of_release(const struct survey_instance *instance, const char *release)
{
    return strcmp(instance->release, release) == 0 && strcmp(instance->state, "expired") != 0;
}

/* A line for each release of each service: where it runs. */
static void print_releases(struct dctl *d, const struct survey_service *s)
{
    enum { ADDRESSES_SHOWN = 5 };
    for (size_t i = 0; i < s->n_instances; i++) {
        const struct survey_instance *first = &s->instances[i];
        const char *addresses = "";
        size_t n = 0, k = 0;
        while (k < i && !is_of_release(&s->instances[k], first->release)) {
            k++;
        }
        if (first->release[0] == '\0' || k < i || !is_of_release(first, first->release)) {
            continue;
        }
        for (; k < s->n_instances; k++) {
            if (is_of_release(&s->instances[k], first->release) && n++ < ADDRESSES_SHOWN) {
                addresses = chassis_arena_printf(&d->arena, "%s%s%s", addresses, n > 1 ? ", " : "",
                                                 s->instances[k].address);
            }
        }
        const char *name = strstr(first->version, first->release) ? first->version : first->release;
        print_plain(d, chassis_arena_printf(&d->arena, "%s  %s  at %s", s->name, name, addresses));
        if (n > ADDRESSES_SHOWN) {
            fprintf(d->out, " and %zu more", n - ADDRESSES_SHOWN);
        }
        fputc('\n', d->out);
    }
}

static bool has_failure(const struct dctl *d, const struct survey_report *r)
{
    for (size_t i = 0; i < r->n_findings; i++) {
        const struct survey_finding *f = &r->findings[i];
        if (f->error || dctl_flag(d, "strict") ||
            (dctl_flag(d, "actionable") && survey_is_actionable(f))) {
            return true;
        }
    }
    return false;
}

static int cmd_status(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct survey *survey;
    int rc = dctl_survey_new(d, TIMEOUT_MS, &survey, err);
    if (rc != 0) {
        return rc;
    }
    const struct survey_report *whole = survey_get(survey);
    struct survey_report r = dctl_survey_without(d, whole, values_of(d, "ignore"));
    bool fails = has_failure(d, &r);
    bool prints = fails || !dctl_flag(d, "quiet");
    if (prints && d->format != DCTL_TABLE) {
        dctl_print(d, dctl_survey_tree(d, &r, false), NULL);
    } else if (prints) {
        size_t n_ignored = whole->n_findings - r.n_findings;
        r = dctl_flag(d, "all") ? r : survey_fold(&r, &d->arena);
        print_summary(d, &r, n_ignored);
        for (size_t i = 0; i < r.n_services; i++) {
            print_releases(d, &r.services[i]);
        }
        dctl_print_findings(d, &r, dctl_flag(d, "all") ? SIZE_MAX : FINDINGS_SHOWN);
    }
    if (fails && d->left_out != NULL) {
        dctl_printf(d->err, "dctl: part of the context was ignored: %s\n", d->left_out);
    }
    survey_release(whole);
    survey_free(survey);
    return fails ? DCTL_FAILED : DCTL_OK;
}

/* clang-format off */
#define COMMON_OPTIONS \
    {"expect", 0, DCTL_STRING, "SERVICE", "It is an error if this service has no instance.", NULL, true}, \
    {"ignore", 0, DCTL_STRING, "ID", "Leave out a finding or a kind: service-gone/shop, certificate-ends.", NULL, true}

static const struct dctl_option status_options[] = {
    COMMON_OPTIONS,
    {"strict", 0, DCTL_FLAG, NULL, "Exit with 1 for warnings too.", NULL, false},
    {"actionable", 0, DCTL_FLAG, NULL, "Exit with 1 for the warnings that need a person, such as a failed backup.", NULL, false},
    {"quiet", 'q', DCTL_FLAG, NULL, "Print nothing if the exit code is 0, as for cron.", NULL, false},
    {"all", 0, DCTL_FLAG, NULL, "Print all findings, also effects, not only the first 20 causes.", NULL, false},
    {0},
};
static const struct dctl_option top_options[] = {
    COMMON_OPTIONS,
    {"once", 0, DCTL_FLAG, NULL, "Print once, also on a terminal.", NULL, false},
    {0},
};

const struct dctl_command dctl_status_commands[] = {
    {"status", "", "Whether all is well, what is wrong, and what to do.",
     "Asks the platform and every registered process. The exit code is 1 if a finding is an error,\n"
     "also if Blueprint does not answer. --timeout (5s) is for each call.",
     0, 0, status_options, cmd_status},
    {"top", "", "The findings and the load of all services, live.",
     "Keys: 1 services, 2 streams, 3 cluster, 4 routes, 5 findings, s sort, arrows or j and k move,\n"
     "Enter instances, Esc back, q quit. It prints once if the output is no terminal or no table.\n"
     "--timeout (2s) is for each call.",
     0, 0, top_options, dctl_cmd_top},
    {0},
};
/* clang-format on */
