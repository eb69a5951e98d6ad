# The device library, built for this machine. Firmware compiles the sources itself.
if(NOT TARGET draft_outside_nanopb)
    return()
endif()
set(CMAKE_C_STANDARD 99)
add_library(draft_device STATIC draft_device.c draft_http.c draft_memory.c generated/device.pb.c)
target_include_directories(draft_device PUBLIC .)
target_compile_options(draft_device PRIVATE -Wpedantic -Wconversion)
target_link_libraries(draft_device PRIVATE draft_options PUBLIC draft_outside_nanopb)

target_include_directories(draft_outside_mbedtls PUBLIC ports)
target_compile_definitions(draft_outside_mbedtls PUBLIC MBEDTLS_CONFIG_FILE="draft_mbedtls_config.h")
add_library(draft_device_ports STATIC ports/draft_mbedtls.c ports/draft_posix.c)
target_link_libraries(draft_device_ports PRIVATE draft_options PUBLIC draft_device draft_outside_mbedtls)
