chassis_module(NAME cache LAYER 4 SOURCES cache.c connection.c lru.c messages.c redis.c url.c
    DEPS base log metrics os proto net rpc)

pkg_check_modules(DRAFT_HIREDIS QUIET IMPORTED_TARGET hiredis)
if(NOT DRAFT_HIREDIS_FOUND)
    message(STATUS "no cache-redis.so: hiredis is not installed")
    return()
endif()
add_library(cache-redis MODULE redis/plugin.c)
set_target_properties(cache-redis PROPERTIES PREFIX ""
    LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/lib/draft)
target_include_directories(cache-redis PRIVATE
    ${PROJECT_SOURCE_DIR}/chassis ${PROJECT_SOURCE_DIR}/chassis/include)
target_link_libraries(cache-redis PRIVATE draft_options PkgConfig::DRAFT_HIREDIS outside::ssl outside::crypto)
