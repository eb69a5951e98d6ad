draco_part(io io.c services.c LIBS chassis_fetch draco_identity)
