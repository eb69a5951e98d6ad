if(TARGET chassis_runtime)
    chassis_service(NAME echo SOURCES main.c PROTOS examples/echo/v1/echo.proto PREFIX echo SHORT_NAMES)
endif()
