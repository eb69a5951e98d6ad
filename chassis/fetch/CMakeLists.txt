# Only libcurl's headers are needed here. The library is loaded at run time.
pkg_check_modules(DRAFT_FETCH_CURL REQUIRED libcurl)
chassis_module(NAME fetch LAYER 2 SOURCES address.c client.c handle.c hosts.c library.c transfer.c DEPS base os LIBS ${CMAKE_DL_LIBS})
target_include_directories(chassis_fetch SYSTEM PRIVATE ${DRAFT_FETCH_CURL_INCLUDE_DIRS})
