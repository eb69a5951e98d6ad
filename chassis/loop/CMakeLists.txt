chassis_module(NAME loop LAYER 2 SOURCES loop.c timers.c child.c port.c probe.c socket.c
    DEPS base os LIBS outside::uv)
