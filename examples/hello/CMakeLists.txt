chassis_service(NAME hello SOURCES main.c PROTOS examples/echo/v1/echo.proto PREFIX echo SHORT_NAMES)
