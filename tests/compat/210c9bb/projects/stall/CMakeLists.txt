cmake_minimum_required(VERSION 3.25...4.4)
project(stall VERSION 0.1.0 LANGUAGES C)
set(CMAKE_C_STANDARD 23)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
if(NOT CMAKE_BUILD_TYPE)
    set(CMAKE_BUILD_TYPE Debug)
endif()
add_compile_options(-Wall -Wextra -Wno-unused-parameter)
find_package(chassis REQUIRED)
enable_testing()

chassis_proto(TARGET stall_api SERVICES PREFIX stall IMPORTS ${PROJECT_SOURCE_DIR}/proto
    PROTOS stall/stall/v1/stall.proto google/api/httpbody.proto OPENAPI stall)
chassis_service(NAME stall SOURCES stall/stall.c SHORT_NAMES STRICT LIBS stall_api
    TESTS stall/stall_test.c MIGRATIONS stall/migrations)
