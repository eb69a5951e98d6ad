chassis_module(NAME store LAYER 2
    SOURCES lmdb.c lmdb_pages.c lmdb_writer.c mem.c tree.c
    DEPS base os
    LIBS outside::lmdb)
