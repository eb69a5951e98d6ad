chassis_module(NAME log LAYER 1 SOURCES file.c log.c mistake.c output.c render.c sink.c DEPS base)
