/* Reads a service's lines from the journals of its machines: one journalctl on each, by SSH.
 *
 *   PAST ─▶ IDLE ⇄ FOLLOWING
 *
 * The past is read backwards until there are enough lines. Following begins behind the newest entry
 * that was read, so a broken connection loses and repeats nothing. */
#include <poll.h>
#include <unistd.h>

#include "apps/unit.h"
#include "base/view.h"
#include "deploy/rollout.h"
#include "host/ssh.h"
#include "logs.h"
#include "member/member.h"
#include "os/os.h"

enum { ENTRY_BYTES_MAX = 1 << 20, SILENCE_MS = 60000, RECONNECT_MS = 6000, CURSOR_SIZE = 256 };
#define NAME_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_.-"
/* The id of journald's notice "Suppressed N messages from UNIT". */
#define DROPPED_ID "a596d6fe7bfa4994828e72309e95d61e"
/* With --grep, journalctl exits with 1 and says nothing if no entry matches. This makes that a success.
 * It runs on the machine, where journalctl's words are not yet mixed with those of sshd and sudo. */
#define ALLOW_NO_MATCH                                                                             \
    "sh -c 'exec 3>&1; said=$(\"$@\" 2>&1 >&3); code=$?; test \"$code$said\" = 1 && exit 0; "      \
    "echo \"$said\" >&2; exit $code' sh "

struct journal {
    struct logs_merge *merge;
    const char *machine, *destination;
    enum { JOURNAL_PAST, JOURNAL_IDLE, JOURNAL_FOLLOWING } state;
    struct host_pipe ssh;
    struct chassis_buf rest; /* a line without its end */
    char cursor[CURSOR_SIZE];
    int64_t entries;
    size_t admitted;
    uint64_t heard_ns, due_ns;
    bool past_read, failing;
};

/* ---- entries ---- */

/* journalctl prints a message with control characters, or one that is not UTF-8, as a list of bytes. */
static struct chassis_view message_of(struct chassis_arena *a, const struct dctl_node *entry)
{
    const struct dctl_node *message = dctl_find(entry, "MESSAGE");
    struct chassis_buf bytes = {0}, plain = {0};
    if (message == NULL || message->kind != DCTL_LIST) {
        return chassis_view_str(logs_text_at(entry, "MESSAGE"));
    }
    for (const struct dctl_node *n = message->first; n != NULL; n = n->next) {
        uint64_t byte;
        if (chassis_view_decimal(n->text, UINT8_MAX, &byte)) {
            chassis_buf_append_byte(&bytes, (uint8_t)byte);
        }
    }
    dctl_write_plain(chassis_buf_view(&bytes), true, &plain);
    chassis_buf_fini(&bytes);
    return chassis_arena_take(a, &plain);
}

/* "orders@8" for the unit draft-app-orders@8.service. NULL if it is no unit of the service. */
static const char *instance_of(struct chassis_arena *a, const char *service, const char *unit)
{
    static const char *const prefixes[] = {APP_UNIT_PREFIX, "draft-", "", NULL};
    for (const char *const *prefix = prefixes; *prefix != NULL; prefix++) {
        const char *name = chassis_arena_printf(a, "%s%s", *prefix, service);
        size_t len = strlen(name);
        if (strncmp(unit, name, len) == 0 &&
            (unit[len] == '@' || strcmp(unit + len, ".service") == 0)) {
            return chassis_arena_printf(a, "%s%.*s", service, (int)strcspn(unit + len, "."),
                                        unit + len);
        }
    }
    return NULL;
}

static void take_entry(struct journal *j, struct chassis_arena *a, const struct dctl_node *entry)
{
    const char *service = j->merge->query.service, *cursor = logs_text_at(entry, "__CURSOR");
    uint64_t time_us;
    if (!chassis_view_decimal(chassis_view_str(logs_text_at(entry, "__REALTIME_TIMESTAMP")),
                              UINT64_MAX / 1000, &time_us)) {
        return;
    }
    if (cursor[strspn(cursor, NAME_CHARACTERS "=;")] == '\0' &&
        (j->state == JOURNAL_FOLLOWING || j->cursor[0] == '\0')) {
        snprintf(j->cursor, sizeof j->cursor, "%s", cursor);
    }
    bool by_systemd = strcmp(logs_text_at(entry, "_PID"), "1") == 0;
    bool gap = strcmp(logs_text_at(entry, "_TRANSPORT"), "driver") == 0;
    const char *unit = logs_text_at(entry, by_systemd ? "UNIT" : "_SYSTEMD_UNIT");
    if (gap) {
        const char *last_blank = strrchr(logs_text_at(entry, "MESSAGE"), ' ');
        unit = last_blank != NULL ? last_blank + 1 : "";
    }
    const char *instance = instance_of(a, service, unit);
    if ((by_systemd || gap) && instance == NULL) {
        return;
    }
    j->entries++;
    j->admitted +=
        logs_add(j->merge,
                 &(struct logs_line){.machine = j->machine,
                                     .instance = instance != NULL ? instance : service,
                                     .text = message_of(a, entry),
                                     .time_ns = time_us * 1000,
                                     .gap = gap,
                                     .order = j->state == JOURNAL_PAST ? -j->entries : j->entries});
}

/* What a login script prints is no entry, and is skipped. */
static void take_lines(struct journal *j)
{
    struct chassis_arena a;
    size_t at = 0;
    chassis_arena_init(&a, NULL, 0, 0);
    for (const uint8_t *end; (end = memchr(j->rest.data + at, '\n', j->rest.len - at)) != NULL;) {
        struct chassis_view line =
            chassis_view(j->rest.data + at, (size_t)(end - j->rest.data) - at);
        struct dctl_node *entry;
        if (dctl_json_parse(&a, line, &entry, &(struct chassis_error){0}) == 0 &&
            entry->kind == DCTL_MAP) {
            take_entry(j, &a, entry);
            j->failing = false;
        }
        at += line.len + 1;
    }
    chassis_arena_fini(&a);
    if (j->rest.len - at > ENTRY_BYTES_MAX) {
        dctl_printf(j->merge->d->err, "dctl: %s: an entry of more than 1 MiB is left out\n",
                    j->machine);
        at = j->rest.len;
    }
    memmove(j->rest.data, j->rest.data + at, j->rest.len - at);
    j->rest.len -= at;
}

/* ---- journalctl ---- */

/* `--unit` with a pattern would miss the units of later deployments. Of systemd's own entries only the
 * notices and worse are wanted, which tell how a process has ended. */
static void write_command(const struct journal *j, struct chassis_buf *out)
{
    const struct logs_query *q = &j->merge->query;
    if (q->trace[0] != '\0') {
        chassis_buf_append_str(out, ALLOW_NO_MATCH);
    }
    chassis_buf_printf(out,
                       "journalctl --quiet --no-pager --all --output=json "
                       "--output-fields=MESSAGE,_PID,UNIT,_SYSTEMD_UNIT,_TRANSPORT %s",
                       j->state == JOURNAL_PAST ? "--reverse" : "--follow --no-tail");
    if (j->state == JOURNAL_FOLLOWING && j->cursor[0] != '\0') {
        chassis_buf_printf(out, " '--after-cursor=%s'", j->cursor);
    } else if (q->since_ns != 0) {
        chassis_buf_printf(out, " --since=@%llu",
                           (unsigned long long)(q->since_ns / CHASSIS_NS_PER_S));
    }
    if (q->until_ns != UINT64_MAX) {
        chassis_buf_printf(out, " --until=@%llu",
                           (unsigned long long)(q->until_ns / CHASSIS_NS_PER_S) + 1);
    }
    if (q->trace[0] != '\0') {
        chassis_buf_printf(out, " '--grep=%s|^suppressed '", q->trace);
    }
    chassis_buf_printf(out,
                       " SYSLOG_IDENTIFIER=%s + _SYSTEMD_UNIT=draft-%s.service + _PID=1 PRIORITY=3 "
                       "PRIORITY=4 PRIORITY=5 + _TRANSPORT=driver MESSAGE_ID=" DROPPED_ID,
                       q->service, q->service);
}

static void become_idle(struct journal *j, const char *failure)
{
    if (failure != NULL && !j->failing) {
        const char *end = strrchr(failure, '\n'), *last = end != NULL ? end + 1 : failure;
        dctl_printf(j->merge->d->err, "dctl: no lines from %s: %.*s\n", j->machine,
                    (int)strcspn(last, "\r"), last);
    }
    j->failing = failure != NULL;
    j->past_read = j->past_read || failure == NULL || j->cursor[0] != '\0';
    j->state = JOURNAL_IDLE;
    j->due_ns = chassis_os_monotonic_ns() + (j->failing ? RECONNECT_MS * CHASSIS_NS_PER_MS : 0);
    chassis_buf_fini(&j->rest);
}

static void start(struct journal *j)
{
    struct chassis_buf command = {0};
    struct chassis_error err = {0};
    j->state = j->past_read ? JOURNAL_FOLLOWING : JOURNAL_PAST;
    j->heard_ns = chassis_os_monotonic_ns();
    write_command(j, &command);
    if (host_ssh_open(j->merge->d, j->destination, (const char *)command.data, &j->ssh, &err) !=
        0) {
        become_idle(j, err.text);
    }
    chassis_buf_fini(&command);
}

static void stop(struct journal *j, const char *failure)
{
    host_pipe_kill(&j->ssh);
    become_idle(j, failure);
}

static void on_end(struct journal *j)
{
    const char *complaint;
    int code = host_pipe_close(j->merge->d, &j->ssh, &complaint);
    if (j->state == JOURNAL_PAST && code == 0) {
        become_idle(j, NULL);
    } else {
        become_idle(j, complaint[0] != '\0' ? complaint : "journalctl has ended");
    }
}

static void on_readable(struct journal *j)
{
    uint8_t bytes[65536];
    ssize_t n = read(j->ssh.output, bytes, sizeof bytes);
    if (n <= 0) {
        on_end(j);
        return;
    }
    j->heard_ns = chassis_os_monotonic_ns();
    chassis_buf_append(&j->rest, bytes, (size_t)n);
    take_lines(j);
    if (j->state == JOURNAL_PAST && j->admitted > j->merge->query.lines) {
        stop(j, NULL);
    }
}

/* ---- all machines ---- */

struct journals {
    struct journal *items;
    struct pollfd *fds;
    size_t n;
};

/* Returns whether the past of a machine is still being read. */
static bool step(struct dctl *d, struct journals *all)
{
    uint64_t silence_ns = dctl_duration_ms(d, "timeout", SILENCE_MS) * CHASSIS_NS_PER_MS;
    bool past = false;
    for (size_t i = 0; i < all->n; i++) {
        const struct journal *j = &all->items[i];
        all->fds[i] =
            (struct pollfd){.fd = j->state != JOURNAL_IDLE ? j->ssh.output : -1, .events = POLLIN};
    }
    (void)poll(all->fds, all->n, LOGS_STEP_MS);
    for (size_t i = 0; i < all->n; i++) {
        struct journal *j = &all->items[i];
        if (all->fds[i].revents != 0) {
            on_readable(j);
        } else if (j->state == JOURNAL_PAST &&
                   chassis_os_monotonic_ns() - j->heard_ns > silence_ns) {
            stop(j,
                 "it does not answer in time: narrow the search with --since, or raise --timeout");
        }
        past = past || j->state == JOURNAL_PAST;
    }
    return past;
}

static struct journals read_past(struct logs_merge *m, const struct deploy_machine *machines,
                                 size_t n)
{
    struct dctl *d = m->d;
    struct journals all = {.n = n};
    all.items = chassis_arena_zalloc(&d->arena, all.n * sizeof *all.items);
    all.fds = chassis_arena_zalloc(&d->arena, all.n * sizeof *all.fds);
    for (size_t i = 0; i < all.n; i++) {
        all.items[i] = (struct journal){
            .merge = m, .machine = machines[i].name, .destination = machines[i].destination};
        start(&all.items[i]);
    }
    while (step(d, &all)) {
    }
    return all;
}

/* Returns as a command. */
static int read_machines(struct logs_merge *m, const struct deploy_machine *machines, size_t n)
{
    struct dctl *d = m->d;
    struct journals all = read_past(m, machines, n);
    while (logs_print(m) && m->query.follow) {
        for (struct journal *j = all.items; j != all.items + all.n; j++) {
            if (j->state == JOURNAL_IDLE && chassis_os_monotonic_ns() >= j->due_ns) {
                start(j);
            }
        }
        (void)step(d, &all);
    }
    bool incomplete = false;
    for (struct journal *j = all.items; j != all.items + all.n; j++) {
        incomplete = incomplete || j->failing;
        if (j->state != JOURNAL_IDLE) {
            stop(j, NULL);
        }
    }
    return incomplete ? DCTL_UNAVAILABLE : DCTL_OK;
}

/* Whether all machines answer, and none has a line of the service, of any time or level. */
static bool has_never_logged(struct dctl *d, const char *service,
                             const struct deploy_machine *machines, size_t n)
{
    struct logs_merge any;
    logs_merge_init(
        &any, d,
        &(struct logs_query){
            .service = service, .until_ns = UINT64_MAX, .level = CHASSIS_LOG_TRACE, .trace = ""});
    struct journals all = read_past(&any, machines, n);
    logs_merge_fini(&any);
    for (size_t i = 0; i < n; i++) {
        if (all.items[i].entries != 0 || all.items[i].failing) {
            return false;
        }
    }
    return true;
}

/* Reads all its machines, because the service may have run on others than today. A service that
 * draft.yaml no longer names may still have lines. */
static int read_environment(struct logs_merge *m, struct chassis_error *err)
{
    struct dctl *d = m->d;
    const char *service = m->query.service;
    struct deploy_run run = {.d = d};
    struct chassis_error unknown = {0};
    size_t n = 0;
    CHASSIS_TRY(deploy_environment_load(d, dctl_string(d, "file"), dctl_string(d, "env"),
                                        &run.environment, err));
    if (deploy_find_machines(&run, err) != 0) {
        return chassis_error_wrap(err, "find the machines (--ssh needs no Blueprint)");
    }
    for (size_t i = 0; i < run.n_machines; i++) {
        if (!deploy_is_skipped(d, run.machines[i].name)) {
            run.machines[n++] = run.machines[i];
        }
    }
    if (!machine_is_packaged(service) &&
        deploy_service_find(d, &run.environment, service, &unknown) == NULL &&
        has_never_logged(d, service, run.machines, n)) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND, "%s", unknown.text);
    }
    return read_machines(m, run.machines, n);
}

/* Only the journals tell which services exist. --follow may be waiting for a first deployment. */
static int read_destinations(struct logs_merge *m, struct chassis_error *err)
{
    struct dctl *d = m->d;
    size_t n;
    char **destinations = dctl_fields(d, "ssh", &n);
    struct deploy_machine *machines = chassis_arena_zalloc(&d->arena, n * sizeof *machines);
    for (size_t i = 0; i < n; i++) {
        if (!host_is_destination(destinations[i])) {
            return dctl_usage(d, "--ssh: '%s' is not [USER@]HOST", destinations[i]);
        }
        const char *at = strrchr(destinations[i], '@');
        machines[i] = (struct deploy_machine){.name = at != NULL ? at + 1 : destinations[i],
                                              .destination = destinations[i]};
    }
    const char *service = m->query.service;
    int rc = read_machines(m, machines, n);
    if (rc == DCTL_OK && m->printed == 0 && !machine_is_packaged(service) &&
        has_never_logged(d, service, machines, n)) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND, "no journal has a line of a service '%s'",
                                 service);
    }
    return rc;
}

int logs_read_journals(struct logs_merge *m, struct chassis_error *err)
{
    const char *service = m->query.service;
    if (service[0] == '\0' || service[strspn(service, NAME_CHARACTERS)] != '\0') {
        return dctl_usage(m->d, "'%s' is no name of a service", service);
    }
    return dctl_flag(m->d, "env") ? read_environment(m, err) : read_destinations(m, err);
}
