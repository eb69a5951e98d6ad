chassis_module(NAME trace LAYER 2 SOURCES encode.c logs.c ring.c span.c store.c
    DEPS base log metrics os)
