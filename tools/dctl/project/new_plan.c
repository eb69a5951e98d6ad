/* The files of dctl new: see new.h. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/view.h"
#include "host/files.h"
#include "new.h"
#include "os/disk.h"

enum { FILE_BYTES_MAX = 1 << 20 };

void dctl_plan_set(struct dctl_plan *plan, const char *name, const char *value)
{
    CHASSIS_ASSERT(plan->n_variables < DCTL_PLAN_MAX);
    plan->variables[plan->n_variables].name = name;
    plan->variables[plan->n_variables++].value = value;
}

const char *dctl_plan_fill(struct dctl_plan *plan, const char *template)
{
    struct chassis_buf out = {0};
    for (const char *at; (at = strchr(template, '@')) != NULL;) {
        struct chassis_view name = chassis_view(at + 1, strcspn(at + 1, "@"));
        unsigned i = 0;
        while (i < plan->n_variables && !chassis_view_is(name, plan->variables[i].name)) {
            i++;
        }
        CHASSIS_ASSERT(i < plan->n_variables && at[1 + name.len] == '@');
        chassis_buf_printf(&out, "%.*s%s", (int)(at - template), template,
                           plan->variables[i].value);
        template = at + name.len + 2;
    }
    chassis_buf_append_str(&out, template);
    return (const char *)chassis_arena_take(plan->arena, &out).data;
}

void dctl_plan_change(struct dctl_plan *plan, const char *path, const char *before,
                      const char *text)
{
    CHASSIS_ASSERT(plan->n_files < DCTL_PLAN_MAX);
    plan->files[plan->n_files++] = (struct dctl_plan_file){path, text, before};
}

void dctl_plan_create(struct dctl_plan *plan, const char *path, const char *text)
{
    dctl_plan_change(plan, dctl_plan_fill(plan, path), NULL, dctl_plan_fill(plan, text));
}

static char *full_path(struct dctl_plan *plan, const char *path)
{
    return chassis_arena_printf(plan->arena, "%s/%s", plan->folder, path);
}

bool dctl_plan_exists(struct dctl_plan *plan, const char *path)
{
    struct stat st;
    return lstat(full_path(plan, path), &st) == 0;
}

int dctl_plan_read(struct dctl_plan *plan, const char *path, const char **ret_text,
                   struct chassis_error *err)
{
    struct chassis_buf bytes = {0};
    int rc = chassis_disk_read_file(chassis_disk_posix(), full_path(plan, path), FILE_BYTES_MAX,
                                    &bytes, err);
    if (rc == 0 && bytes.len != 0 && memchr(bytes.data, '\0', bytes.len) != NULL) {
        rc = chassis_error_set(err, CHASSIS_CONFIG, "'%s' is not UTF-8: save it as that", path);
    }
    if (rc == 0) {
        *ret_text = chassis_arena_text(plan->arena, chassis_buf_view(&bytes));
    }
    chassis_buf_fini(&bytes);
    return rc;
}

/* Removes the file again if it cannot be written whole. */
static int create(const char *path, const char *text, struct chassis_error *err)
{
    FILE *f = fopen(path, "wxe");
    if (f == NULL) {
        return chassis_error_code(err, -errno, "write '%s'", path);
    }
    bool written = fputs(text, f) >= 0 && fflush(f) == 0 && fsync(fileno(f)) == 0;
    int rc = written ? 0 : chassis_error_code(err, -errno, "write '%s'", path);
    fclose(f);
    if (rc != 0) {
        unlink(path);
    }
    return rc;
}

static int write_file(struct dctl_plan *plan, const struct dctl_plan_file *file,
                      struct chassis_error *err)
{
    char *path = full_path(plan, file->path);
    if (file->before != NULL) {
        return host_replace(path, chassis_view_str(file->text), err);
    }
    int rc = host_make_parents(path, 0777, err);
    return rc != 0 ? rc : create(path, file->text, err);
}

static void undo(struct dctl_plan *plan, unsigned n)
{
    while (n-- > 0) {
        const char *path = full_path(plan, plan->files[n].path);
        if (plan->files[n].before != NULL) {
            host_replace(path, chassis_view_str(plan->files[n].before), NULL);
        } else {
            unlink(path);
        }
    }
}

int dctl_plan_write(struct dctl_plan *plan, struct chassis_error *err)
{
    for (unsigned i = 0; i < plan->n_files; i++) {
        if (plan->files[i].before == NULL && dctl_plan_exists(plan, plan->files[i].path)) {
            return chassis_error_set(err, CHASSIS_ALREADY_EXISTS,
                                     "'%s' exists; nothing was written",
                                     full_path(plan, plan->files[i].path));
        }
    }
    for (unsigned i = 0; i < plan->n_files; i++) {
        int rc = write_file(plan, &plan->files[i], err);
        if (rc != 0) {
            undo(plan, i);
            return rc;
        }
    }
    return 0;
}
