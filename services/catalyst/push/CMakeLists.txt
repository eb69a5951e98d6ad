# What decides is the service's; the HTTP client is a plugin beside it, which takes nothing from it.
add_library(catalyst_push STATIC permit.c push.c pusher.c)
target_include_directories(catalyst_push PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(catalyst_push PRIVATE draft_options ${CMAKE_DL_LIBS}
    PUBLIC catalyst_groups catalyst_engines catalyst_event chassis_base chassis_log chassis_metrics)

pkg_check_modules(PUSH_CURL QUIET IMPORTED_TARGET libcurl)
if(NOT PUSH_CURL_FOUND)
    message(STATUS "no push subscriptions: libcurl is not installed")
    return()
endif()
add_library(catalyst-push MODULE curl.c)
set_target_properties(catalyst-push PROPERTIES PREFIX ""
    LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/lib/draft)
target_include_directories(catalyst-push PRIVATE ${PROJECT_SOURCE_DIR}/services
    ${PROJECT_SOURCE_DIR}/chassis/include)
target_link_libraries(catalyst-push PRIVATE draft_options PkgConfig::PUSH_CURL)
