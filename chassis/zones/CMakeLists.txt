chassis_module(NAME zones LAYER 2 SOURCES tzdata.c tzif.c zone.c DEPS base os)
