/* The tables of commands, and their places in the help. */
#ifndef DCTL_MAIN_COMMANDS_H
#define DCTL_MAIN_COMMANDS_H

#include "dctl.h"

enum dctl_section {
    SECTION_DEVELOP,
    SECTION_SHIP,
    SECTION_OPERATE,
    SECTION_BLUEPRINT,
    SECTION_CATALYST,
    SECTION_FUSE,
    SECTION_DRACO,
    SECTION_DRASI,
    SECTION_ITSELF,
    SECTIONS_END
};

struct dctl_table {
    const struct dctl_command *commands; /* NULL ends the list */
    enum dctl_section section;
    const char
        *summary;     /* of the group that begins in it, unless the group's word is a command too */
    const char *task; /* a heading in the help of its group; NULL = the one above goes on */
};
/* In the order of the reference. */
extern const struct dctl_table dctl_tables[];

extern const struct dctl_command dctl_apps_internal_commands[];

#endif
