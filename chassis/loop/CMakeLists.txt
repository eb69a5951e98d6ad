chassis_module(NAME loop LAYER 2 SOURCES life.c loop.c timers.c child.c port.c probe.c signals.c socket.c standby.c
    DEPS base os LIBS draft::uv)
