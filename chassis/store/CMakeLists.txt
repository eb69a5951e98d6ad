chassis_module(NAME store LAYER 2
    SOURCES checked.c checked_cursor.c lmdb.c lmdb_env.c lmdb_file.c lmdb_format.c lmdb_pages.c
            lmdb_paths.c lmdb_writer.c mem.c tree.c
    DEPS base os
    LIBS draft::lmdb)
