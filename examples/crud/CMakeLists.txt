if(TARGET chassis_runtime)
    chassis_service(NAME crud SOURCES main.c names.c PROTOS examples/crud/v1/crud.proto PREFIX crud SHORT_NAMES)
endif()
