/* Compares the commit of a deployment with those that run. */
#include "host/run.h"
#include "rollout.h"

enum { COMMIT_DIGITS = 40 };

static bool is_commit(const char *text)
{
    return strspn(text, "0123456789abcdef") == COMMIT_DIGITS;
}

static void compare(const struct deploy_rollout *r, const char *running, const char *next)
{
    struct dctl *d = r->run->d;
    deploy_say(r->run, "commit      %.8s%s -> %.8s%s", running, running + COMMIT_DIGITS, next,
               next + COMMIT_DIGITS);
    struct host_run git = {
        .argv = (const char *[]){"git", "-C", r->run->environment.root, "merge-base",
                                 "--is-ancestor", DEPLOY_TEXT(d, "%.*s", COMMIT_DIGITS, running),
                                 DEPLOY_TEXT(d, "%.*s", COMMIT_DIGITS, next), NULL}};
    if (strncmp(running, next, COMMIT_DIGITS) == 0 || host_run(d, &git, NULL) == 0) {
        return;
    }
    deploy_say(r->run, "warning     the running commit %.8s %s", running,
               git.exit_code == 1
                   ? "is no ancestor of this one, so its changes may be undone"
                   : "cannot be compared with this one: the checkout may be behind or shallow");
}

void deploy_say_commits(const struct deploy_rollout *r)
{
    const char *next = r->deployment->commit, *shown = next;
    for (size_t i = 0; is_commit(next) && i < r->targets.n; i++) {
        const struct deploy_target *t = &r->targets.items[i];
        if (t->action == DEPLOY_NOTHING || r->plan.n_wanted == 0 ||
            t->report->state->good == NULL) {
            continue;
        }
        const char *running = t->report->state->good->deployment->commit;
        if (is_commit(running) && strstr(shown, running) == NULL) {
            compare(r, running, next);
            shown = DEPLOY_TEXT(r->run->d, "%s %s", shown, running);
        }
    }
}
