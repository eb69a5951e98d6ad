draft_draco_part(adapters adapters.c LIBS draft_draco_io)
