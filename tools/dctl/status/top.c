/* dctl top: the terminal, the keys, and a thread that asks, so that keys work while a call hangs. */
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/signalfd.h>
#include <termios.h>
#include <time.h>
#include <unistd.h>

#include "base/utf8.h"
#include "status.h"

enum { TIMEOUT_MS = 2000, PAUSE_MS = 250, NAME_SIZE = 256 };
enum { HEAD_LINES = 2, FOOT_LINES = 1 }; /* the verdict and the titles; the keys */

struct top {
    struct dctl *d;
    struct survey *survey;
    int signals, news, stop; /* descriptors */
    bool has_keys;
    struct termios saved;

    pthread_mutex_t lock; /* guards the next three */
    const struct survey_report *fresh;
    bool asking, stopping;

    const struct survey_report *report; /* NULL before the first */
    enum top_view view;
    enum top_order order;
    size_t row, first_row;
    int moves;               /* by keys since the last picture */
    char service[NAME_SIZE]; /* the selected one */
};

/* ---- asking ---- */

static void *ask(void *data)
{
    struct top *t = data;
    uint64_t last_ns = 0;
    do {
        pthread_mutex_lock(&t->lock);
        bool asks = t->asking = !t->stopping;
        pthread_mutex_unlock(&t->lock);
        const struct survey_report *r = asks ? survey_get(t->survey) : NULL;
        bool is_new = r != NULL && r->time_ns != last_ns;
        last_ns = is_new ? r->time_ns : last_ns;
        pthread_mutex_lock(&t->lock);
        survey_release(is_new ? t->fresh : r);
        t->fresh = is_new ? r : t->fresh;
        t->asking = false;
        pthread_mutex_unlock(&t->lock);
        if (is_new) {
            eventfd_write(t->news, 1);
        }
    } while (poll(&(struct pollfd){.fd = t->stop, .events = POLLIN}, 1, PAUSE_MS) <= 0);
    return NULL;
}

static void take_report(struct top *t)
{
    eventfd_t n;
    eventfd_read(t->news, &n);
    pthread_mutex_lock(&t->lock);
    if (t->fresh != NULL) {
        survey_release(t->report);
        t->report = t->fresh;
        t->fresh = NULL;
    }
    pthread_mutex_unlock(&t->lock);
}

/* ---- the terminal ---- */

/* The other screen, without cursor and wrapping. */
static void enter_screen(struct top *t)
{
    t->has_keys = tcgetattr(STDIN_FILENO, &t->saved) == 0;
    if (t->has_keys) {
        struct termios raw = t->saved;
        raw.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
        raw.c_cc[VMIN] = 1;
        raw.c_cc[VTIME] = 0;
        tcsetattr(STDIN_FILENO, TCSANOW, &raw);
    }
    fputs("\033[?1049h\033[?25l\033[?7l", t->d->out);
}

static void leave_screen(struct top *t)
{
    fputs("\033[?7h\033[?25h\033[?1049l", t->d->out);
    fflush(t->d->out);
    if (t->has_keys) {
        tcsetattr(STDIN_FILENO, TCSANOW, &t->saved);
    }
}

/* Every line of the picture passes here, and loses its control characters. */
static void put_line(FILE *out, unsigned line, struct chassis_view text, unsigned width,
                     const char *style)
{
    struct chassis_buf plain = {0};
    size_t len = 0;
    dctl_write_plain(text, false, &plain);
    for (unsigned n = 0; n < width && len < plain.len; n++) {
        len += MAX(chassis_utf8_len(plain.data + len, plain.len - len), 1);
    }
    fprintf(out, "\033[%u;1H\033[2K%s%.*s\033[0m", line + 1, style, (int)len,
            len != 0 ? (const char *)plain.data : "");
    chassis_buf_fini(&plain);
}

/* ---- the picture ---- */

static const char *headline(struct dctl *d, const struct survey_report *r)
{
    time_t now_s = (time_t)(r->time_ns / SURVEY_SECOND_NS);
    struct tm local = {0};
    localtime_r(&now_s, &local);
    return chassis_arena_printf(&d->arena, "%02d:%02d:%02d  %s%s%s", local.tm_hour, local.tm_min,
                                local.tm_sec, dctl_survey_verdict(d, r),
                                r->n_findings != 0 ? ": " : "",
                                r->n_findings != 0 ? r->findings[0].text : "");
}

static const char *keys_line(const struct top *t, struct dctl *d)
{
    return chassis_arena_printf(
        &d->arena, "1 services  2 streams  3 cluster  4 routes  5 findings  q quit%s%s%s",
        t->view == TOP_SERVICES    ? "  s sort: "
        : t->view == TOP_INSTANCES ? "  Esc leave "
                                   : "",
        t->view == TOP_SERVICES    ? top_order_names[t->order]
        : t->view == TOP_INSTANCES ? t->service
                                   : "",
        t->view == TOP_SERVICES ? "  Enter instances" : "");
}

/* The selection stays with its service when the order changes. */
static void select_row(struct top *t, struct dctl *d, const struct survey_report *r, size_t n_rows,
                       size_t n_shown)
{
    const struct survey_service *all = t->view == TOP_SERVICES ? top_sorted(d, r, t->order) : NULL;
    for (size_t i = 0; all != NULL && i < r->n_services; i++) {
        t->row = strcmp(all[i].name, t->service) == 0 ? i : t->row;
    }
    t->row = t->moves < 0 ? t->row - MIN(t->row, (size_t)-t->moves) : t->row + (size_t)t->moves;
    t->row = MIN(t->row, n_rows != 0 ? n_rows - 1 : 0);
    t->moves = 0;
    if (all != NULL && t->row < r->n_services) {
        snprintf(t->service, sizeof t->service, "%s", all[t->row].name);
    }
    t->first_row = MIN(t->first_row, t->row);
    t->first_row = MAX(t->first_row, t->row + 1 - MIN(t->row + 1, n_shown));
}

static void put_body(struct top *t, struct dctl *d, const struct survey_report *r, char *text,
                     struct winsize size)
{
    size_t n_lines = 0, n_shown = size.ws_row - HEAD_LINES - FOOT_LINES;
    for (const char *p = text; (p = strchr(p, '\n')) != NULL; p++) {
        n_lines++;
    }
    select_row(t, d, r, n_lines - (n_lines != 0), n_shown);
    put_line(t->d->out, 1, chassis_view_str(strsep(&text, "\n")), size.ws_col, "\033[1m");
    for (size_t row = 0; row < t->first_row + n_shown; row++) {
        const char *line = text != NULL ? strsep(&text, "\n") : "";
        if (row >= t->first_row) {
            put_line(t->d->out, (unsigned)(HEAD_LINES + row - t->first_row), chassis_view_str(line),
                     size.ws_col, row == t->row ? "\033[7m" : "");
        }
    }
}

static void draw(struct top *t)
{
    struct winsize size = {0};
    FILE *out = t->d->out;
    if (ioctl(fileno(out), TIOCGWINSZ, &size) != 0 || size.ws_row == 0 || size.ws_col == 0) {
        size = (struct winsize){.ws_row = 24, .ws_col = 80};
    }
    size.ws_row = MAX(size.ws_row, HEAD_LINES + FOOT_LINES + 1);
    struct dctl d = *t->d; /* with memory and output for this picture only */
    char *text = NULL;
    size_t len = 0;
    d.colour = false;
    d.out = t->report != NULL ? open_memstream(&text, &len) : NULL;
    if (d.out == NULL) {
        put_line(out, 0, chassis_view_str("Asking the platform"), size.ws_col, "");
        fflush(out);
        return;
    }
    chassis_arena_init(&d.arena, NULL, 0, 0);
    struct survey_report r = dctl_survey_filter(&d, t->report);
    top_print_view(&d, &r, t->view, t->order, t->service);
    fclose(d.out);
    const char *colour = r.n_errors != 0 ? "\033[31m" : r.n_findings != 0 ? "\033[33m" : "\033[32m";
    put_line(out, 0, chassis_view_str(headline(&d, &r)), size.ws_col, t->d->colour ? colour : "");
    put_body(t, &d, &r, text, size);
    put_line(out, size.ws_row - 1U, chassis_view_str(keys_line(t, &d)), size.ws_col, "\033[2m");
    fflush(out);
    free(text);
    chassis_arena_fini(&d.arena);
}

/* ---- keys and signals ---- */

static void show(struct top *t, enum top_view view)
{
    t->view = view;
    t->row = t->first_row = 0;
    t->moves = 0;
}

/* Returns the length of the key. An arrow is "ESC [ A" or "ESC O A". */
static size_t take_key(struct top *t, const char *keys, size_t n)
{
    if (keys[0] == '\033' && n >= 3 && (keys[1] == '[' || keys[1] == 'O')) {
        size_t last = 2;
        while (last + 1 < n && keys[last] < '@') {
            last++;
        }
        t->moves += (keys[last] == 'B') - (keys[last] == 'A');
        return last + 1;
    }
    if (keys[0] >= '1' && keys[0] <= '1' + TOP_FINDINGS) {
        show(t, (enum top_view)(keys[0] - '1'));
    } else if (keys[0] == 's') {
        t->order = (t->order + 1) % TOP_ORDERS;
    } else if ((keys[0] == '\n' || keys[0] == '\r') && t->view == TOP_SERVICES) {
        show(t, TOP_INSTANCES);
    } else if (keys[0] == '\033') {
        show(t, TOP_SERVICES);
    }
    t->moves += (keys[0] == 'j') - (keys[0] == 'k');
    return 1;
}

/* These two: false ends the program. */
static bool read_keys(struct top *t)
{
    char keys[64];
    ssize_t n = read(STDIN_FILENO, keys, sizeof keys);
    for (size_t i = 0; n > 0 && i < (size_t)n;) {
        if (keys[i] == 'q') {
            return false;
        }
        i += take_key(t, keys + i, (size_t)n - i);
        draw(t);
    }
    return n > 0 || (n < 0 && (errno == EINTR || errno == EAGAIN));
}

static bool read_signal(struct top *t)
{
    struct signalfd_siginfo info;
    if (read(t->signals, &info, sizeof info) != sizeof info) {
        return true;
    }
    if (info.ssi_signo == SIGTSTP) {
        leave_screen(t);
        raise(SIGSTOP);
        enter_screen(t);
    }
    return info.ssi_signo == SIGTSTP || info.ssi_signo == SIGWINCH;
}

static void run(struct top *t)
{
    bool goes_on = true;
    enter_screen(t);
    while (goes_on && !ferror(t->d->out)) {
        struct pollfd fds[] = {{.fd = t->signals, .events = POLLIN},
                               {.fd = t->news, .events = POLLIN},
                               {.fd = t->has_keys ? STDIN_FILENO : -1, .events = POLLIN}};
        draw(t);
        poll(fds, 3, -1);
        if (fds[1].revents != 0) {
            take_report(t);
        }
        goes_on = (fds[0].revents == 0 || read_signal(t)) && (fds[2].revents == 0 || read_keys(t));
    }
    leave_screen(t);
}

static int run_live(struct top *t, const sigset_t *signals, struct chassis_error *err)
{
    pthread_t thread;
    t->signals = signalfd(-1, signals, SFD_CLOEXEC | SFD_NONBLOCK);
    t->news = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    t->stop = eventfd(0, EFD_CLOEXEC);
    int rc = t->signals < 0 || t->news < 0 || t->stop < 0 ? errno
                                                          : pthread_create(&thread, NULL, ask, t);
    if (rc == 0) {
        run(t);
        pthread_mutex_lock(&t->lock);
        t->stopping = true;
        if (t->asking) { /* calls that hang must not keep the user waiting */
            _exit(DCTL_OK);
        }
        pthread_mutex_unlock(&t->lock);
        eventfd_write(t->stop, 1);
        pthread_join(thread, NULL);
    }
    survey_release(t->fresh);
    survey_release(t->report);
    close(t->signals);
    close(t->news);
    close(t->stop);
    return rc == 0 ? DCTL_OK
                   : chassis_error_set(err, CHASSIS_INTERNAL, "cannot start: %s", strerror(rc));
}

static void print_once(struct dctl *d, struct survey *survey)
{
    const struct survey_report *whole = survey_get(survey);
    struct survey_report r = dctl_survey_filter(d, whole);
    if (d->format != DCTL_TABLE) {
        dctl_print(d, dctl_survey_tree(d, &r, true), NULL);
    } else {
        const size_t n_rows[] = {r.n_services, r.n_groups, r.n_clusters, r.n_routes};
        dctl_printf(d->out, "%s\n", dctl_survey_verdict(d, &r));
        dctl_print_findings(d, &r, SIZE_MAX);
        for (enum top_view view = TOP_SERVICES; view <= TOP_ROUTES; view++) {
            if (n_rows[view] != 0) {
                fputc('\n', d->out);
                top_print_view(d, &r, view, TOP_BY_NAME, "");
            }
        }
    }
    survey_release(whole);
}

int dctl_cmd_top(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    static const int caught[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGTSTP, SIGWINCH};
    const char *term = getenv("TERM");
    bool live = d->terminal && d->format == DCTL_TABLE && !dctl_flag(d, "once") &&
                (term == NULL || strcmp(term, "dumb") != 0);
    struct top t = {.d = d, .lock = PTHREAD_MUTEX_INITIALIZER};
    sigset_t signals, before;
    sigemptyset(&signals);
    for (size_t i = 0; live && i < sizeof caught / sizeof caught[0]; i++) {
        sigaddset(&signals, caught[i]);
    }
    pthread_sigmask(SIG_BLOCK, &signals, &before); /* before any thread starts */
    int rc = dctl_survey_new(d, TIMEOUT_MS, &t.survey, err);
    if (rc == 0 && live) {
        rc = run_live(&t, &signals, err);
    } else if (rc == 0) {
        print_once(d, t.survey);
    }
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    survey_free(t.survey);
    return rc;
}
