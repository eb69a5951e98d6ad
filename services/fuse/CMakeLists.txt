# One library a part; the service itself is put together from them.
file(GLOB lists RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR}/*/CMakeLists.txt)
foreach(list IN LISTS lists)
    get_filename_component(folder ${list} DIRECTORY)
    add_subdirectory(${folder})
endforeach()

# A library, so that tests link the very same objects.
add_library(draft_fuse_statics STATIC listeners.c secrets.c statics.c)
target_include_directories(draft_fuse_statics PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(draft_fuse_statics PRIVATE draft_options PUBLIC draft_fuse_resources chassis_auth)

chassis_service(NAME ${DRAFT_GUEST}fuse SOURCES core.c measure.c handshakes.c local_haproxy.c lookups.c main.c
    LIBS draft_fuse_acme draft_fuse_rpc draft_fuse_blueprint draft_fuse_xds_rpc draft_fuse_statics draft_fuse_haproxy)
draft_order_functions(${DRAFT_GUEST}fuse)
