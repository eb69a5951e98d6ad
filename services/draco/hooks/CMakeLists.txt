draft_draco_part(hooks hooks.c LIBS draft_draco_io)
