draft_draco_part(io io.c services.c LIBS chassis_fetch draft_draco_identity)
