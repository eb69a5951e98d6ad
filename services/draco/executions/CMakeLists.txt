draco_part(executions edit.c files.c grant.c model.c queue.c read.c stores.c tables.c upkeep.c
    LIBS draco_catalog chassis_zones)
target_sources(draco_executions PRIVATE attempts.c limits.c local_time.c owed.c report.c schedules.c
    stopping.c times.c usage.c window.c)
