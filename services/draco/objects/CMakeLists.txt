draco_part(objects accessor.c check.c fill.c objects.c remove.c s3.c space.c sweep.c url.c
    LIBS draco_executions draco_io draco_identity chassis_extension)
