/* The table of dctl machine expiry, backup and restore. */
#include "backup.h"
#include "options.h"

/* clang-format off */
static const struct dctl_option backup_options[] = {
    {"to", 0, DCTL_FILE, "DIRECTORY", "Where the archive goes (" MACHINE_BACKUPS ").", NULL, false},
    {"keep", 0, DCTL_NUMBER, "N", "Afterwards delete all but the newest N archives there.", NULL, false},
    {"period", 0, DCTL_DURATION, "TIME", "How often backups are made; after two periods one is overdue (1d).", NULL, false},
    {"verify", 0, DCTL_FILE, "FILE", "Check this archive, and make none.", NULL, false},
    {0},
};
static const struct dctl_option restore_options[] = {
    {"force", 0, DCTL_FLAG, NULL, "Also if a former member answers; move data that are in use aside.", NULL, false},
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
    {"machine backup", "", "Save the whole platform in one archive, or check an archive.",
     "As root, on any machine. The archive holds the authority and all secrets. The timer\n"
     "draft-backup does it daily, and keeps seven.", 0, 0, backup_options, machine_cmd_backup},
    {"machine restore", "FILE NAME@HOST", "Make this machine a platform of one, from an archive.",
     "As root, on a machine with Draft's packages. No data are deleted. After an interruption, run\n"
     "the same command again.", 2, 2, restore_options, machine_cmd_restore},
    {0},
};
/* clang-format on */
