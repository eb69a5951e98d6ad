draft_draco_part(objects accessor.c azure.c check.c directory.c file.c fill.c health.c holder.c keeper.c link.c
    objects.c recover.c remote.c remove.c retention.c rule.c s3.c scrub.c space.c spread.c stores.c sweep.c
    takeover.c url.c
    LIBS draft_draco_executions draft_draco_io draft_draco_identity chassis_extension)
