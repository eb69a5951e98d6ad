#include "agent_session.h"

#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* A walk through /proc. opendir(3) would allocate. */
struct walk {
    int fd;
    ssize_t at, len;
    _Alignas(struct dirent64) char entries[4096];
    const char *name;
    pid_t pid;
};

static bool walk_begin(struct walk *w)
{
    *w = (struct walk){.fd = open("/proc", O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
    return w->fd >= 0;
}

/* False ends the walk. */
static bool walk_next(struct walk *w)
{
    do {
        if (w->at == w->len) {
            w->at = 0;
            w->len = getdents64(w->fd, w->entries, sizeof w->entries);
        }
        if (w->len <= 0) {
            close(w->fd);
            return false;
        }
        const struct dirent64 *entry = (const void *)(w->entries + w->at);
        w->at += entry->d_reclen;
        w->name = entry->d_name;
        w->pid = (pid_t)strtol(w->name, NULL, 10);
    } while (w->pid <= 1);
    return true;
}

/* 0 if the process has ended. The file reads "PID (NAME) STATE PARENT …". */
static pid_t parent_of(const struct walk *w)
{
    char path[NAME_MAX + sizeof "/stat"], text[128] = "";
    memcpy(stpcpy(path, w->name), "/stat", sizeof "/stat");
    int fd = openat(w->fd, path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return 0;
    }
    const char *end = read(fd, text, sizeof text - 1) > 0 ? strrchr(text, ')') : NULL;
    close(fd);
    return end != NULL && strlen(end) > 4 && end[2] != 'Z' ? (pid_t)strtol(end + 4, NULL, 10) : 0;
}

static bool has(const struct dctl_sessions *sessions, pid_t id)
{
    for (unsigned i = 0; i < sessions->n; i++) {
        if (sessions->ids[i] == id) {
            return true;
        }
    }
    return false;
}

void dctl_sessions_add_descendants(struct dctl_sessions *sessions)
{
    struct walk w;
    for (unsigned before = 0; before != sessions->n && walk_begin(&w);) {
        before = sessions->n;
        while (walk_next(&w)) {
            pid_t parent = getsid(w.pid) == w.pid && !has(sessions, w.pid) ? parent_of(&w) : 0;
            if (parent != 0 && has(sessions, getsid(parent)) && sessions->n < DCTL_SESSIONS_MAX) {
                sessions->ids[sessions->n++] = w.pid;
            }
        }
    }
}

unsigned dctl_sessions_kill(const struct dctl_sessions *sessions, int signal)
{
    struct walk w;
    pid_t group = sessions->ids[0];
    unsigned n = 0;
    /* The command's group goes first, or a script would go on to its next step. */
    bool has_group = kill(-group, signal) == 0;
    if (!walk_begin(&w)) {
        return has_group;
    }
    while (walk_next(&w)) {
        if (has(sessions, getsid(w.pid))) {
            n += parent_of(&w) != 0;
            kill(w.pid, getpgid(w.pid) != group ? signal : 0);
        }
    }
    return n;
}
