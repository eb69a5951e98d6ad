draco_part(rest catalog.c download.c execution.c manage.c objects.c path.c rest.c upload.c
    LIBS draco_rpc)
