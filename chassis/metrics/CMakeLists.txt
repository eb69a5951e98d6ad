chassis_module(NAME metrics LAYER 1 SOURCES handlers.c registry.c value.c render.c process.c trace.c
    DEPS base LIBS m)
