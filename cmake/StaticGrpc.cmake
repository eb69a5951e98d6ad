# With DRAFT_STATIC_DCTL, draft::grpc stands for archives in a program that has the property STATIC_GRPC.
#
# Loading gRPC and its C++ libraries takes most of the time of a short command.
# The program grows by 8 MB and gets an update of gRPC only with its next build, so packages leave the option off.
# Services start once and share gRPC's pages, so they always link the shared libraries.
include(CheckCSourceCompiles)

# A package gives its files the date of its build, so Ninja would miss an update. `record` changes with one.
function(draft_record_dates record)
    set(dates "")
    foreach(archive IN LISTS ARGN)
        file(TIMESTAMP "${archive}" date UTC)
        string(APPEND dates "${date},")
    endforeach()
    file(CONFIGURE OUTPUT "${record}" CONTENT "${dates}")
    if(NOT dates STREQUAL DRAFT_STATIC_GRPC_DATES)
        unset(DRAFT_HAS_STATIC_GRPC CACHE)
        set(DRAFT_STATIC_GRPC_DATES "${dates}" CACHE INTERNAL "")
    endif()
endfunction()

function(draft_offer_static_grpc)
    get_property(shared TARGET PkgConfig::DRAFT_OUTSIDE_grpc PROPERTY INTERFACE_LINK_LIBRARIES)
    list(GET shared 0 libgrpc)
    cmake_path(GET libgrpc PARENT_PATH folder)
    file(GLOB abseil "${folder}/libabsl_*.a")
    set(archives grpc gpr upb address_sorting re2)
    list(TRANSFORM archives REPLACE ".+" "${folder}/lib\\0.a")
    set(record "${PROJECT_BINARY_DIR}/static-grpc.dates")
    draft_record_dates("${record}" ${archives} ${abseil})
    set(CMAKE_REQUIRED_LIBRARIES -Wl,--start-group ${archives} ${abseil} -Wl,--end-group
        -l:libstdc++.so.6 -lcares -lz -lssl -lcrypto -lm)
    check_c_source_compiles("void grpc_init(void); int main(void) { grpc_init(); }" DRAFT_HAS_STATIC_GRPC)
    if(NOT DRAFT_HAS_STATIC_GRPC)
        message(STATUS "gRPC cannot be linked statically here: dctl uses the shared libraries")
        return()
    endif()
    set(wanted "$<BOOL:$<TARGET_PROPERTY:STATIC_GRPC>>")
    set_property(TARGET PkgConfig::DRAFT_OUTSIDE_grpc PROPERTY INTERFACE_LINK_LIBRARIES
        "$<${wanted}:${CMAKE_REQUIRED_LIBRARIES}>" "$<$<NOT:${wanted}>:${shared}>")
    set_property(TARGET PkgConfig::DRAFT_OUTSIDE_grpc PROPERTY INTERFACE_LINK_DEPENDS "$<${wanted}:${record}>")
endfunction()

if(DRAFT_STATIC_DCTL AND NOT CMAKE_CROSSCOMPILING)
    draft_offer_static_grpc()
endif()
