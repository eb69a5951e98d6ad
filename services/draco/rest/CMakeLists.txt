draco_part(rest catalog.c download.c execution.c manage.c path.c rest.c upload.c LIBS draco_rpc)
