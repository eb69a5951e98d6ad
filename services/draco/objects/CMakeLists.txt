draco_part(objects accessor.c check.c fill.c objects.c remove.c s3.c space.c sweep.c url.c
    LIBS draco_catalog draco_io draco_identity draco_rest chassis_extension)
