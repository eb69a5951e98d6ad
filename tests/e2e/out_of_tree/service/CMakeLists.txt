cmake_minimum_required(VERSION 3.25...4.4)
project(hello LANGUAGES C)
set(CMAKE_C_STANDARD 23)
find_package(chassis REQUIRED)
chassis_proto(TARGET key_value_api SERVICES PREFIX records
    PROTOS core/registry/key_value/v1/key_value.proto)
# The library has Blueprint's contract under another prefix, and another contract under this one.
chassis_proto(TARGET clinic_api SERVICES PREFIX health PROTOS demo/clinic/v1/clinic.proto)
chassis_service(NAME hello SOURCES main.c PROTOS demo/hello/v1/hello.proto PREFIX hello
    LIBS key_value_api clinic_api)
