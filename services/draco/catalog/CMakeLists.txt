draft_draco_part(catalog lookup.c model.c names.c values.c)
