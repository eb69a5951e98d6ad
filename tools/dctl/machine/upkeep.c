/* The table of dctl machine expiry, backup and restore. */
#include "backup.h"
#include "dump.h"
#include "options.h"

/* clang-format off */
#define SKIP {"skip", 0, DCTL_STRING, "MACHINE", "With --env: leave out this machine, as when it is down.", NULL, true}
static const struct dctl_option backup_options[] = {
    {"to", 0, DCTL_FILE, "DIRECTORY", "Where the archive goes (" MACHINE_BACKUPS ").", NULL, false},
    {"keep", 0, DCTL_NUMBER, "N", "Keep only the newest N archives there, or fewer if room is short.", NULL, false},
    {"period", 0, DCTL_DURATION, "TIME", "How often backups are made; after two periods one is overdue (1d).", NULL, false},
    {"settings", 0, DCTL_FILE, "FILE", "Only check and store this environment of restic, which then copies each archive.", NULL, false},
    {"stop-copying", 0, DCTL_FLAG, NULL, "Only delete those settings.", NULL, false},
    SKIP,
    {"verify", 0, DCTL_FILE, "FILE", "Check this archive, and make none.", NULL, false},
    {"check", 0, DCTL_FLAG, NULL, "Only turn a killed backup or deleted archives into a finding; a timer does this.", NULL, false},
    {0},
};
static const struct dctl_option restore_options[] = {
    {"service", 0, DCTL_STRING, "NAME", "Only this service, on a running platform; its present data are moved aside.", NULL, false},
    DUMPS_OPTION,
    {"machine", 0, DCTL_STRING, "MACHINE", "With --env: where the service is restored (its only machine in draft.yaml).", NULL, false},
    SKIP,
    {"settings", 0, DCTL_FILE, "FILE", "The environment of restic (/etc/draft/backup.env).", NULL, false},
    {"no-start", 0, DCTL_FLAG, NULL, "For a drill: start only Blueprint, and none of your services.", NULL, false},
    {"snapshot", 0, DCTL_STRING, "ID", "Take these snapshots of restic, oldest first, not the newest complete set.", NULL, true},
    {"force", 0, DCTL_FLAG, NULL, "Also if a former member answers or still has the service, a program is missing, or a newer archive of the same machine adds a service; move data that are in use aside.", NULL, false},
    {"supersede", 0, DCTL_FLAG, NULL, "End the former members that find this machine at a member's address.", NULL, false},
    {"centre", 0, DCTL_FLAG, NULL,
     "Also if the archive is of a centre, whose sites go back to its records and keys.", NULL, false},
    MACHINE_BIND_OPTION,
    MACHINE_FILE_OPTIONS,
    {0},
};

const struct dctl_command dctl_machine_upkeep_commands[] = {
    {"machine expiry", "", "When certificates and tokens end, and who renews them.",
     "Asks the platform and every registered process. The exit code is 1 if one does not answer.",
     0, 0, NULL, machine_cmd_expiry},
    {"machine backup", "", "Save the platform and this machine's services, or check an archive.",
     "As root on a machine, or with --env on all. The archive holds the authority and all secrets. If\n"
     "/etc/draft/backup.env names a repository, restic copies it there. The timer draft-backup\n"
     "does it daily, and keeps seven.", 0, 0, backup_options, machine_cmd_backup},
    {"machine restore", "[SOURCE...] [NAME@HOST]", "Bring the platform and its services back on this machine.",
     "As root, on a machine with Draft's packages. SOURCE is restic:REPOSITORY, or the archives of\n"
     "the machines, oldest first. No data are deleted. After an interruption, run the same command\n"
     "again. restic: alone is the repository of the settings, and the default for --service.\n"
     "With --env, --service works from the workstation; for the platform see dctl setup --restore.", 0, 64, restore_options, machine_cmd_restore},
    {0},
};
/* clang-format on */
