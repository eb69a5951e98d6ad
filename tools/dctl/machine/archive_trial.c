/* The trial restore of an unpacked archive: see archive.h. */
#include "archive.h"
#include "member/authority.h"
#include "os/files.h"

/* --restore makes a store and a checkpoint of these services' states. */
unsigned archive_trial_factor(const char *service)
{
    return machine_listed("blueprint,draco,drasi", service) ? 3 : 1;
}

/* Draco prints "lacks the output 'NAME': EXECUTION/FILE" for each file that is not as its state says. */
static void note_draco_files(struct dctl *d, struct archive *a, const char *printed)
{
    for (char *rest = MACHINE_TEXT(d, "%s", printed); rest != NULL;) {
        const char *line = strsep(&rest, "\n");
        if (strncmp(line, "lacks the ", strlen("lacks the ")) != 0) {
            continue;
        }
        const char *file = strrchr(line, ' ') + 1;
        const char *folder =
            MACHINE_TEXT(d, ARCHIVE_DRACO_OBJECTS "/%.*s", (int)strcspn(file, "/"), file);
        bool deleted = archive_find(a, folder) == NULL;
        archive_note(d, a, deleted ? ARCHIVE_LACKS : ARCHIVE_GAP, "draco",
                     MACHINE_TEXT(d, "Draco's file %s, %s", file,
                                  deleted
                                      ? "whose folder was gone, as when its execution is deleted"
                                      : "which is damaged on the machine that made the backup"));
    }
}

/* Without the platform's configuration, which names directories that are in use. */
static int verify_service(struct dctl *d, struct archive *a, enum machine_service s,
                          struct chassis_error *err)
{
    const char *name = machine_services[s], *program = machine_program(d, s);
    const char *state = archive_file(d, a, MACHINE_TEXT(d, "%s/" ARCHIVE_STATE, name));
    const char *secret = archive_file(d, a, MACHINE_TEXT(d, "%s/" ARCHIVE_SECRET, name));
    const char *data = MACHINE_TEXT(d, "%s/data", a->work);
    const char *yaml = MACHINE_TEXT(d, "%s/verify.yaml", a->work);
    if (state == NULL || secret == NULL) {
        return chassis_error_set(err, CHASSIS_CORRUPT, "the state or the secret of %s is missing",
                                 name);
    }
    if (program == NULL) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "the package draft-%s is not installed here", name);
    }
    const char *argv[] = {program,
                          "--config",
                          yaml,
                          MACHINE_TEXT(d, "--service.data_directory=%s", data),
                          MACHINE_TEXT(d, "--raft.secret_file=%s", secret),
                          "--restore",
                          state,
                          NULL,
                          NULL};
    if (s == MACHINE_DRACO) {
        argv[7] = MACHINE_TEXT(d, "--draco.objects.directory=%s/" ARCHIVE_DRACO_OBJECTS, a->tree);
    }
    struct host_run run = {.argv = argv};
    uint64_t bytes = archive_find(a, MACHINE_TEXT(d, "%s/" ARCHIVE_STATE, name))->bytes;
    CHASSIS_TRY(archive_need_room(d, a, archive_trial_factor(name) * bytes, err));
    if (host_write(yaml, chassis_view_str("raft: {store_size: 1TiB}\n"), 0600, false, err) != 0 ||
        archive_run(d, &run, err) != 0) {
        return chassis_error_wrap(err, "restore %s", name);
    }
    note_draco_files(d, a, s == MACHINE_DRACO ? run.printed : "");
    argv[5] = "--verify";
    argv[6] = NULL;
    if (archive_run(d, &run, err) != 0) {
        dctl_printf(d->err, "%s\n", run.printed); /* it lists the damage */
        return chassis_error_wrap(err, "verify %s", name);
    }
    (void)chassis_os_remove_tree(data);
    return 0;
}

int archive_try(struct dctl *d, struct archive *a, struct chassis_error *err)
{
    if (!a->has[MACHINE_BLUEPRINT] || archive_find(a, ARCHIVE_CA) == NULL) {
        return chassis_error_set(err, CHASSIS_CORRUPT,
                                 "it lacks Blueprint or the trusted authority");
    }
    for (enum machine_service s = 0; s < MACHINE_FUSE; s++) {
        if (a->has[s] && verify_service(d, a, s, err) != 0) {
            return dctl_code_of(err);
        }
    }
    struct machine_authority authority;
    const char *file = archive_file(d, a, ARCHIVE_AUTHORITY);
    const char *secret = archive_file(d, a, "blueprint/" ARCHIVE_SECRET);
    return file == NULL ? 0 : machine_authority_load(d, file, secret, &authority, err);
}
