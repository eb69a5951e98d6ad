draft_draco_part(rest catalog.c download.c execution.c manage.c objects.c path.c rest.c upload.c
    LIBS draft_draco_rpc)
