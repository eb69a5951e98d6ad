chassis_module(NAME record LAYER 2 SOURCES record.c DEPS base)
