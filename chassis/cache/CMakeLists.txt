chassis_module(NAME cache LAYER 4 SOURCES cache.c connection.c lru.c messages.c redis.c redis_keys.c url.c
    DEPS base log metrics os proto net rpc)

pkg_check_modules(DRAFT_HIREDIS QUIET IMPORTED_TARGET hiredis)
if(NOT DRAFT_HIREDIS_FOUND)
    draft_leave_out("the plugin cache-redis" hiredis)
    return()
endif()
draft_plugin(cache-redis redis/plugin.c)
target_include_directories(${DRAFT_GUEST}cache-redis PRIVATE
    ${PROJECT_SOURCE_DIR}/chassis ${PROJECT_SOURCE_DIR}/chassis/include)
target_link_libraries(${DRAFT_GUEST}cache-redis PRIVATE PkgConfig::DRAFT_HIREDIS draft::ssl draft::crypto)
