draco_part(objects accessor.c check.c file.c fill.c holder.c keeper.c link.c objects.c recover.c remote.c
    remove.c s3.c scrub.c space.c spread.c sweep.c takeover.c url.c
    LIBS draco_executions draco_io draco_identity chassis_extension)
