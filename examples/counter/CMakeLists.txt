chassis_service(NAME counter SOURCES main.c PROTOS examples/counter/v1/counter.proto PREFIX counter SHORT_NAMES
    LIBS chassis::replica)
