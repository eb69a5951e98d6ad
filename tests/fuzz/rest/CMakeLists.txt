chassis_proto(TARGET fuzz_rest_proto SERVICES IMPORTS ${PROJECT_SOURCE_DIR}/tests/e2e/library
    PROTOS library/v1/rules.proto)
chassis_fuzz(NAME rest SOURCES rest.c DEPS proto LIBS fuzz_rest_proto
    CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
