/* The files of a release that is a folder: see folder.h. Installed dependencies change seldom, so they
 * have a layer of their own. */
#include "folder.h"

#include <elf.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/utf8.h"
#include "base/view.h"
#include "host/files.h"

struct walk {
    struct dctl *d;
    char top[PATH_MAX], layout[PATH_MAX];
    struct host_words ignored;
    struct release_entry *entries;
    size_t n, cap;
    bool amd64, arm64; /* it has machine code for them */
};

static bool is_like(const char *name, const char *pattern)
{
    return fnmatch(pattern, name, FNM_EXTMATCH) == 0;
}

/* ---- Python's virtual environment, which names paths of the machine that has made it ---- */

#define VENV "?(.)venv"

/* Its packages fit only that version of Python. */
static int link_python(struct walk *w, struct release_entry *e, struct chassis_error *err)
{
    int len = (int)(strrchr(e->source, '/') - e->source);
    const char *file = RELEASE_TEXT(w->d, "%.*s/../pyvenv.cfg", len, e->source);
    const char *text = host_read(w->d, file, NULL);
    const char *line = text != NULL ? strstr(text, "\nversion") : NULL;
    char minor[4];
    if (line == NULL || sscanf(line, "%*[^=]= 3.%3[0-9]", minor) != 1) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "'%s' names no Python 3", file);
    }
    e->source = RELEASE_TEXT(w->d, "/usr/bin/python3.%s", minor);
    return 0;
}

/* NULL if the file stays as it is. For a long path, pip writes a second line that sh runs. */
static const char *new_first_line(const char *name, const char *head)
{
    if (is_like(name, VENV "/pyvenv.cfg") && is_like(head, "home *")) {
        return "home = /usr/bin";
    }
    if (is_like(name, VENV "/bin/*") &&
        (is_like(head, "#!*([!\n])/bin/python*") || is_like(head, "#!/bin/sh\n???exec'*"))) {
        return "#!/usr/bin/env python3";
    }
    return NULL;
}

/* ---- entries ---- */

static int read_file(struct walk *w, const char *name, struct release_entry *e,
                     struct chassis_error *err)
{
    union {
        Elf64_Ehdr elf;
        char text[256];
    } head = {.text = ""};
    int fd = open(e->source, O_RDONLY | O_CLOEXEC);
    if (fd >= 0) { /* hashing reports errors */
        (void)!read(fd, &head, sizeof head - 1);
        close(fd);
    }
    if (memcmp(head.text, ELFMAG, SELFMAG) == 0) {
        w->amd64 |= head.elf.e_machine == EM_X86_64;
        w->arm64 |= head.elf.e_machine == EM_AARCH64;
    }
    const char *line = new_first_line(name, head.text);
    if (line == NULL) {
        return release_hash_file(w->d, e->source, &e->blob, err);
    }
    CHASSIS_TRY(release_read_file(w->d, e->source, &e->data, err));
    e->data = chassis_view_str(
        RELEASE_TEXT(w->d, "%s%s", line, strchrnul((const char *)e->data.data, '\n')));
    e->blob = (struct release_blob){release_hash(w->d, e->data), e->data.len};
    e->source = NULL;
    return 0;
}

/* The link is written anew, so that it depends neither on the folder's place nor on its name. */
static int read_link(struct walk *w, const char *name, struct release_entry *e,
                     struct chassis_error *err)
{
    char full[PATH_MAX];
    size_t len = strlen(w->top);
    if (is_like(name, VENV "/bin/*thon*([0-9.])")) {
        return link_python(w, e, err);
    }
    bool exists = realpath(e->source, full) != NULL;
    if (!exists || strncmp(full, w->top, len) != 0 || (full[len] != '/' && full[len] != '\0')) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "the link '%s' leads %s: put a copy there, or name it in "
                                 ".draftignore",
                                 e->source, exists ? "out of the folder" : "nowhere");
    }
    e->source = RELEASE_TEXT(w->d, "%s", full[len] == '/' ? full + len + 1 : ".");
    for (const char *slash = strchr(name, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        e->source = RELEASE_TEXT(w->d, "../%s", e->source);
    }
    return 0;
}

static int add_children(struct walk *w, const char *prefix, struct chassis_error *err);

static int add_entry(struct walk *w, const char *name, struct chassis_error *err)
{
    struct stat st;
    bool installed = is_like(name, "@(node_modules|" VENV ")?(/*)");
    struct release_entry e = {.layer = installed ? RELEASE_LIBRARIES : RELEASE_PROGRAM,
                              .path = RELEASE_TEXT(w->d, RELEASE_APP "/%s", name),
                              .source = RELEASE_TEXT(w->d, "%s/%s", w->top, name),
                              .mode = 0755};
    if (lstat(e.source, &st) != 0) {
        return chassis_error_code(err, -errno, "read '%s'", e.source);
    }
    if (release_is_ignored(&w->ignored, name, S_ISDIR(st.st_mode)) ||
        strcmp(e.source, w->layout) == 0) {
        return 0;
    }
    if (!chassis_utf8_valid(chassis_view_str(name))) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "the name '%s' is not UTF-8",
                                 e.source);
    }
    if (S_ISDIR(st.st_mode)) {
        e.kind = ENTRY_FOLDER;
        e.source = NULL;
    } else if (S_ISLNK(st.st_mode)) {
        e.kind = ENTRY_LINK;
        CHASSIS_TRY(read_link(w, name, &e, err));
    } else if (S_ISREG(st.st_mode)) {
        e.mode = (st.st_mode & S_IXUSR) != 0 ? 0755 : 0644;
        CHASSIS_TRY(read_file(w, name, &e, err));
    } else {
        return 0; /* a socket or a pipe has no content */
    }
    w->entries = host_grow(w->d, w->entries, &w->cap, w->n, sizeof e);
    w->entries[w->n++] = e;
    return e.kind == ENTRY_FOLDER ? add_children(w, RELEASE_TEXT(w->d, "%s/", name), err) : 0;
}

static int compare_versions(const void *a, const void *b)
{
    return strverscmp(*(const char *const *)a, *(const char *const *)b);
}

static int add_children(struct walk *w, const char *prefix, struct chassis_error *err)
{
    struct host_words names = {0};
    CHASSIS_TRY(host_list_folder(w->d, RELEASE_TEXT(w->d, "%s/%s", w->top, prefix), &names, err));
    if (names.n != 0) { /* another order would give an unchanged folder a new release */
        qsort(names.items, names.n, sizeof *names.items, compare_versions);
    }
    for (size_t i = 0; i < names.n; i++) {
        CHASSIS_TRY(add_entry(w, RELEASE_TEXT(w->d, "%s%s", prefix, names.items[i]), err));
    }
    return 0;
}

int release_folder_pack(struct release_packer *p, const struct release_folder *folder,
                        struct release_result *result, struct chassis_error *err)
{
    struct walk w = {.d = p->d};
    if (realpath(folder->directory, w.top) == NULL || realpath(p->folder, w.layout) == NULL) {
        return chassis_error_code(err, -errno, "read '%s'", folder->directory);
    }
    CHASSIS_TRY(release_ignore_read(p->d, w.top, &w.ignored, err));
    CHASSIS_TRY(add_children(&w, "", err));
    if (w.n == 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "'%s' has no files", w.top);
    }
    struct release_target targets[2] = {{.name = folder->service,
                                         .version = "0",
                                         .chassis_version = "",
                                         .notice = "",
                                         .sysroot = "",
                                         .files = w.entries,
                                         .n_files = w.n}};
    targets[1] = targets[0];
    targets[0].elf.architecture = w.arm64 && !w.amd64 ? "arm64" : "amd64";
    targets[1].elf.architecture = "arm64";
    /* The folder has machine code for both processors, or for neither. */
    bool runs_on_both = w.amd64 == w.arm64;
    return release_pack(p, targets, runs_on_both ? 2 : 1, &result->release, result->new_bytes, err);
}
