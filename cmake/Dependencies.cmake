# The outside libraries, each as one target draft::<name>; only the module named beside it in
# chassis/README.md links it.
find_package(PkgConfig REQUIRED)

# Optional parts (engines, webhooks, benchmarks) are built when their packages are there. Ninja
# configures again once packages came or went, so they are found whatever was installed first.
if(EXISTS /var/lib/dpkg/status)
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS /var/lib/dpkg/status)
endif()

# Notes that a part is not built, because a library is missing. ./dev prints the list after a build.
function(draft_leave_out part package)
    message(STATUS "Left out: ${part} (needs ${package})")
    set_property(GLOBAL APPEND_STRING PROPERTY DRAFT_LEFT_OUT "${part} (needs ${package})\n")
endfunction()

function(draft_write_left_out)
    get_property(lines GLOBAL PROPERTY DRAFT_LEFT_OUT)
    file(WRITE ${PROJECT_BINARY_DIR}/left-out.txt "${lines}")
endfunction()

function(draft_outside_library name pkg)
    pkg_check_modules(DRAFT_OUTSIDE_${name} REQUIRED IMPORTED_TARGET GLOBAL ${pkg})
    add_library(draft::${name} ALIAS PkgConfig::DRAFT_OUTSIDE_${name})
    set(DRAFT_PKG_${name} ${pkg} PARENT_SCOPE) # for the installed package
endfunction()

draft_outside_library(protobuf_c libprotobuf-c)
draft_outside_library(pcre2 libpcre2-8) # regular expressions of routes and rules
if(DRAFT_GENERATOR_ONLY)
    return()
endif()

# pkgconf takes seconds to walk through all of Abseil, which a shared gRPC brings along by itself.
set(ENV{PKG_CONFIG_MAXIMUM_TRAVERSE_DEPTH} 3)
unset(DRAFT_OUTSIDE_grpc_FOUND CACHE) # another version may have come since
draft_outside_library(grpc grpc)
unset(ENV{PKG_CONFIG_MAXIMUM_TRAVERSE_DEPTH})
if(DRAFT_OUTSIDE_grpc_VERSION VERSION_LESS 29) # the version of its core
    message(FATAL_ERROR "Draft needs gRPC 1.51 (core 29) or newer, and this one has core "
        "${DRAFT_OUTSIDE_grpc_VERSION}.")
endif()
include(${CMAKE_CURRENT_LIST_DIR}/StaticGrpc.cmake)
draft_outside_library(lmdb lmdb)
draft_outside_library(uv libuv)
draft_outside_library(nghttp2 libnghttp2)
draft_outside_library(zlib zlib)
draft_outside_library(yaml yaml-0.1)
draft_outside_library(crypto libcrypto)
draft_outside_library(ssl libssl)
if(DRAFT_TESTS)
    draft_outside_library(cmocka cmocka)
    draft_outside_library(jansson jansson) # reads JSON that our own code wrote
endif()

# llhttp: the sources of the package node-llhttp, which serve every processor and become a part of the
# chassis. Systems without them have it as a library. A cross build takes none from this machine unasked.
if(CMAKE_CROSSCOMPILING)
    set(llhttp_places ${CMAKE_SYSROOT} ${CMAKE_FIND_ROOT_PATH})
    list(TRANSFORM llhttp_places APPEND /usr/share)
else()
    set(llhttp_places /usr/share "${PROJECT_SOURCE_DIR}/build/deps/llhttp/usr/share")
endif()
find_path(DRAFT_LLHTTP_ROOT llhttp/llhttp.c PATHS ENV DRAFT_LLHTTP ${llhttp_places}
    NO_DEFAULT_PATH NO_CMAKE_FIND_ROOT_PATH DOC "Has llhttp/llhttp.c and include/llhttp/llhttp.h")
set(LLHTTP_INCLUDE ${DRAFT_LLHTTP_ROOT}/include/llhttp)
file(GLOB LLHTTP_SOURCES ${DRAFT_LLHTTP_ROOT}/llhttp/*.c)
if(NOT LLHTTP_SOURCES)
    pkg_check_modules(DRAFT_HAS_LLHTTP QUIET libllhttp)
    if(NOT DRAFT_HAS_LLHTTP_FOUND)
        message(FATAL_ERROR "llhttp was not found. Install libllhttp, or set DRAFT_LLHTTP_ROOT to a folder "
            "with llhttp/llhttp.c and include/llhttp/llhttp.h (/usr/share, with Debian's node-llhttp).")
    endif()
    draft_outside_library(llhttp libllhttp)
    set(LLHTTP_LIBRARY draft::llhttp)
else() # for the list of parts of a release
    set(describe ${CMAKE_CURRENT_LIST_DIR}/package-of.sh node-llhttp ${DRAFT_LLHTTP_ROOT})
    execute_process(COMMAND ${describe} [[${Version}]] OUTPUT_VARIABLE llhttp_version)
    execute_process(COMMAND ${describe} [[${source:Package}@${source:Version}]] OUTPUT_VARIABLE llhttp_source)
    if(NOT llhttp_version)
        file(STRINGS ${LLHTTP_INCLUDE}/llhttp.h llhttp_version REGEX "^#define LLHTTP_VERSION_")
        list(TRANSFORM llhttp_version REPLACE ".* " "")
        list(JOIN llhttp_version . llhttp_version)
        set(llhttp_source "")
    endif()
    set_property(GLOBAL PROPERTY CHASSIS_LLHTTP_VERSION "${llhttp_version}")
    set_property(GLOBAL PROPERTY CHASSIS_LLHTTP_SOURCE "${llhttp_source}")
endif()

# wslay has no file for pkg-config. Only a program that opens WebSockets depends on it.
find_path(DRAFT_WSLAY_INCLUDE wslay/wslay.h)
find_library(DRAFT_WSLAY_LIBRARY wslay)
if(DRAFT_WSLAY_INCLUDE AND DRAFT_WSLAY_LIBRARY)
    add_library(draft::wslay INTERFACE IMPORTED GLOBAL)
    target_link_libraries(draft::wslay INTERFACE -Wl,--push-state,--as-needed,${DRAFT_WSLAY_LIBRARY},--pop-state)
else()
    draft_leave_out(WebSockets libwslay-dev)
endif()

# libraft: exactly 0.22.1, installed or put into build/deps by ./dev (its
# ownership rules change between versions; Debian 12's own 0.15.0 loses data).
if(CMAKE_CROSSCOMPILING)
    set(DRAFT_RAFT_ROOT "${CMAKE_SYSROOT}/usr" CACHE PATH "Where libraft is")
endif()
set(DRAFT_RAFT_ROOT "${PROJECT_SOURCE_DIR}/build/deps/raft/usr" CACHE PATH "Where libraft is")
unset(DRAFT_RAFT_INCLUDE CACHE) # the right one may have come since
unset(DRAFT_RAFT_LIBRARY CACHE)
find_path(DRAFT_RAFT_INCLUDE raft.h HINTS "${DRAFT_RAFT_ROOT}/include")
find_library(DRAFT_RAFT_LIBRARY libraft.a HINTS "${DRAFT_RAFT_ROOT}/lib"
    PATH_SUFFIXES ${CMAKE_LIBRARY_ARCHITECTURE})
if(DRAFT_RAFT_INCLUDE)
    file(STRINGS "${DRAFT_RAFT_INCLUDE}/raft.h" raft_version REGEX "^#define RAFT_VERSION_[A-Z]+ +[0-9]")
    string(REGEX MATCHALL "[0-9]+" raft_version "${raft_version}")
endif()
if(NOT DRAFT_RAFT_LIBRARY OR NOT raft_version STREQUAL "0;22;1")
    message(FATAL_ERROR "libraft 0.22.1 is neither installed nor in DRAFT_RAFT_ROOT "
        "(${DRAFT_RAFT_ROOT}). Run one of:\n"
        "  ${PROJECT_SOURCE_DIR}/dev deps\n  apt-get install libraft-dev    (Debian 13)\n"
        "  apt-get install -t bookworm-backports libraft-dev    (Debian 12)")
endif()
add_library(draft_outside_raft STATIC IMPORTED GLOBAL)
set_target_properties(draft_outside_raft PROPERTIES IMPORTED_LOCATION ${DRAFT_RAFT_LIBRARY}
    INTERFACE_SYSTEM_INCLUDE_DIRECTORIES ${DRAFT_RAFT_INCLUDE} INTERFACE_INCLUDE_DIRECTORIES ${DRAFT_RAFT_INCLUDE})
add_library(draft::raft ALIAS draft_outside_raft)

# nanopb and mbedTLS as sources, for the device library. Without them it is left out. The glob makes a
# configured tree notice that ./dev has fetched them.
set(DRAFT_NANOPB_ROOT "${PROJECT_SOURCE_DIR}/build/deps/nanopb" CACHE PATH "Sources of nanopb 0.4")
set(DRAFT_MBEDTLS_ROOT "${PROJECT_SOURCE_DIR}/build/deps/mbedtls" CACHE PATH "Sources of mbedTLS 2.28 or 3.6")
file(GLOB nanopb_sources CONFIGURE_DEPENDS "${DRAFT_NANOPB_ROOT}/pb_*.c")
file(GLOB mbedtls_sources CONFIGURE_DEPENDS "${DRAFT_MBEDTLS_ROOT}/library/*.c")
if(nanopb_sources AND mbedtls_sources)
    add_library(draft_outside_nanopb STATIC EXCLUDE_FROM_ALL ${nanopb_sources})
    target_include_directories(draft_outside_nanopb SYSTEM PUBLIC ${DRAFT_NANOPB_ROOT})
    list(FILTER mbedtls_sources INCLUDE REGEX
        "/(aes|ccm|cipher|constant_time|ctr_drbg|md|memory|platform|sha256|ssl)(_[a-z0-9_]+)?\\.c$")
    add_library(draft_outside_mbedtls STATIC EXCLUDE_FROM_ALL ${mbedtls_sources})
    target_include_directories(draft_outside_mbedtls SYSTEM PUBLIC ${DRAFT_MBEDTLS_ROOT}/include)
else()
    message(STATUS "No sources of nanopb and mbedTLS (./dev deps): the device library is left out")
endif()
