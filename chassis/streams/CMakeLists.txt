chassis_module(NAME streams LAYER 5
    SOURCES follow.c lead.c notes.c open.c recover.c streams.c tables.c term.c
        backup.c backup_file.c fetch.c
    DEPS base log metrics os store journal consensus)
