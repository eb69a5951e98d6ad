chassis_module(NAME probe LAYER 4 SOURCES check.c probe.c DEPS base os loop fetch rpc
    LIBS draft_proto_health)
