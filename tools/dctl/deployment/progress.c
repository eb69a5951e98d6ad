#include "progress.h"

#include <signal.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "cli/output.h"
#include "os/os.h"

#define EVERY_NS (5 * CHASSIS_NS_PER_S)

static uint64_t last_ns; /* of the last line, or the beginning of the step; 0 = no step */
static bool drawn;
static char advice[512];                 /* the last one, with its line end */
static volatile sig_atomic_t advice_len; /* 0 once it has expired */

static void show_advice(struct dctl *d, struct chassis_view text)
{
    char line[sizeof advice];
    int len = (int)(text.len < sizeof line - 2 ? text.len : sizeof line - 2);
    snprintf(line, sizeof line, "%.*s\n", len, (const char *)text.data);
    if (strcmp(line, advice) != 0) {
        advice_len = 0;
        memcpy(advice, line, sizeof advice);
        fprintf(d->err, "%s%s", isatty(fileno(d->err)) ? "\r\033[K" : DEPLOY_PROGRESS_INDENT, line);
    }
    advice_len = len + 1;
}

void deploy_progress_repeat_advice(void)
{
    (void)!write(STDERR_FILENO, advice, (size_t)advice_len);
}

void deploy_progress_expire_advice(void)
{
    advice_len = 0;
}

void deploy_progress_relay(struct dctl *d, const char *text)
{
    struct chassis_buf plain = {0};
    struct winsize size = {0};
    dctl_write_plain(chassis_view_str(text), false, &plain);
    const char *shown = plain.len != 0 ? (const char *)plain.data : "";
    if (strstr(text, DEPLOY_PROGRESS_ADVICE) != NULL) {
        show_advice(d, chassis_buf_view(&plain));
    } else if (isatty(fileno(d->err))) {
        /* A line that wraps could not be erased. */
        ioctl(fileno(d->err), TIOCGWINSZ, &size);
        size_t width = size.ws_col > 1 ? size.ws_col - 1U : 79;
        plain.len = plain.len < width ? plain.len : width;
        fprintf(d->err, "\r\033[K%.*s", (int)plain.len, shown);
        drawn = true;
    } else {
        fprintf(d->err, DEPLOY_PROGRESS_INDENT "%.*s\n", (int)plain.len, shown);
    }
    fflush(d->err);
    chassis_buf_fini(&plain);
    last_ns = chassis_os_monotonic_ns();
}

void deploy_progress(struct dctl *d, const char *format, ...)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    last_ns = last_ns != 0 ? last_ns : now_ns;
    if (now_ns - last_ns < EVERY_NS && !isatty(fileno(d->err))) {
        return;
    }
    char text[256];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    deploy_progress_relay(d, text);
}

void deploy_progress_end(struct dctl *d)
{
    if (drawn) {
        fputs("\r\033[K", d->err);
        fflush(d->err);
    }
    drawn = false;
    last_ns = 0;
}
