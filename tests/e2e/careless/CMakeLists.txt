# A service that makes the mistake that a request names: see ../chassis/crashes.py.
chassis_service(NAME careless SOURCES careless.c PROTOS careless/v1/careless.proto PREFIX careless)
add_executable(careless_mistakes mistakes.c $<TARGET_OBJECTS:careless>)
target_link_libraries(careless_mistakes PRIVATE draft_options careless_proto chassis::test)
if(NOT DRAFT_SANITIZE AND NOT CMAKE_CROSSCOMPILING) # the library itself has no sanitizer
    chassis_service(NAME careless_asan SOURCES careless.c LIBS careless_proto)
    target_compile_options(careless_asan PRIVATE -fsanitize=address)
    target_link_options(careless_asan PRIVATE -fsanitize=address)
endif()
# An optimiser would find the mistakes, or remove them.
set_source_files_properties(careless.c PROPERTIES COMPILE_OPTIONS "-O0;-g;-w")
