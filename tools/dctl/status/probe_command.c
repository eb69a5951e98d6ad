/* dctl probe: the health check of dctl run, for units and scripts. */
#include <errno.h>
#include <limits.h>
#include <signal.h>

#include "loop/loop.h"
#include "os/future.h"
#include "cli/project.h"

/* Owner: the loop, until `result` is completed. */
struct waiting {
    struct chassis_executor *executor;
    struct health_prober *prober;
    struct health_probe probe;
    struct chassis_timer timer;
    struct chassis_future *result;
    uint64_t began_ns, wait_ms;
    pid_t pid; /* 0 = none */
};

static void on_probed(struct health_probe *probe)
{
    struct waiting *w = chassis_container_of(probe, struct waiting, probe);
    if (probe->problem[0] == '\0') {
        chassis_future_done(w->result);
    } else if (w->pid != 0 && kill(w->pid, 0) != 0 && errno == ESRCH) {
        chassis_future_complete(CHASSIS_UNAVAILABLE, "its process has ended", w->result);
    } else if ((chassis_now_ns(w->executor) - w->began_ns) / CHASSIS_NS_PER_MS >= w->wait_ms) {
        chassis_future_complete(CHASSIS_UNAVAILABLE, probe->problem, w->result);
    } else {
        chassis_post_after(w->executor, &w->timer, DCTL_PROBE_EVERY_MS * CHASSIS_NS_PER_MS);
    }
}

static void on_probe_time(struct chassis_timer *timer)
{
    struct waiting *w = chassis_container_of(timer, struct waiting, timer);
    health_probe_start(w->prober, &w->probe);
}

static void begin(void *data)
{
    struct waiting *w = data;
    w->began_ns = chassis_now_ns(w->executor);
    on_probe_time(&w->timer);
}

static int cmd_probe(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct dctl_service service = {0};
    struct chassis_loop *loop;
    uint64_t pid = dctl_number(d, "pid", 0);
    if (!dctl_health_parse(&d->arena, argv[0], &service)) {
        return dctl_usage(
            d, "'%s' is not grpc://host:port, http://host:port/path or tcp://host:port", argv[0]);
    }
    if (pid > INT_MAX) {
        return dctl_usage(d, "--pid: %s is no process id", dctl_string(d, "pid"));
    }
    if (chassis_loop_start("wait", &loop, err) != 0) {
        return err->code;
    }
    struct waiting w = {.executor = chassis_loop_executor(loop),
                        .probe = dctl_health_probe(&service),
                        .timer.run = on_probe_time,
                        .wait_ms = dctl_duration_ms(d, "wait", 0),
                        .pid = (pid_t)pid};
    w.probe.executor = w.executor;
    w.probe.done = on_probed;
    int rc = health_prober_open(&w.prober, err);
    if (rc == 0) {
        w.result = chassis_future_new();
        chassis_os_post_call(w.executor, begin, &w);
        rc = chassis_future_wait_for(w.result, UINT64_MAX, "", err);
    }
    health_prober_close(w.prober);
    chassis_loop_stop(loop);
    if (rc != 0) {
        dctl_printf(d->err, "dctl: %s is not healthy: %s\n", argv[0], chassis_error_text(err));
    }
    return rc != 0 ? DCTL_FAILED : DCTL_OK;
}

/* clang-format off */
static const struct dctl_option probe_options[] = {
    {"wait", 0, DCTL_DURATION, "TIME", "Ask again for this long (ask once).", NULL, false},
    {"pid", 0, DCTL_NUMBER, "PID", "Stop waiting when this process has ended.", NULL, false},
    {0},
};

const struct dctl_command dctl_probe_commands[] = {
    {"probe", "URL", "Exit with 0 if a service is healthy, else with 1.",
     "URL is grpc://host:port, http://host:port/path or tcp://host:port, like `health` in a\n"
     "draft.yaml. It is asked without TLS.", 1, 1, probe_options, cmd_probe},
    {0},
};
/* clang-format on */
