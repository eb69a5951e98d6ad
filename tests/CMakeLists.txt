# C++ is for tests only: gRPC's own server in benchmarks, RE2 beside our expressions, a service on fibers.
include(CheckLanguage)
if(NOT CMAKE_CXX_COMPILER)
    unset(CMAKE_CXX_COMPILER CACHE) # it may have been installed since the last time
endif()
if(NOT CMAKE_CROSSCOMPILING)
    check_language(CXX)
endif()

file(GLOB lists RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR}/*/CMakeLists.txt)
if(DRAFT_SANITIZE)
    list(REMOVE_ITEM lists bench/CMakeLists.txt)
endif()
get_directory_property(usual LINK_OPTIONS)
foreach(list IN LISTS lists)
    get_filename_component(folder ${list} DIRECTORY)
    if(folder STREQUAL bench) # measured programs are linked as users link theirs
        set_directory_properties(PROPERTIES LINK_OPTIONS "${usual}")
    else()
        set_directory_properties(PROPERTIES LINK_OPTIONS "${usual};${DRAFT_TEST_LINK_OPTIONS}")
    endif()
    add_subdirectory(${folder})
endforeach()
