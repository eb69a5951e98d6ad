draft_draco_part(executions
    attempts.c edit.c files.c grant.c inline.c limits.c local_time.c model.c owed.c queue.c read.c report.c
    same_json.c schedules.c stopping.c stores.c tables.c times.c upkeep.c usage.c window.c
    LIBS draft_draco_catalog chassis_zones)
