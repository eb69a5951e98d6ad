chassis_module(NAME config LAYER 2 SOURCES config.c join_file.c keys.c sources.c summary.c value.c names.c print.c man.c profile.c redact.c yaml.c yaml_emit.c
    DEPS base LIBS draft::yaml)
