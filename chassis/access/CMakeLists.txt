chassis_module(NAME access LAYER 2 SOURCES change.c decide.c rules.c DEPS base)
