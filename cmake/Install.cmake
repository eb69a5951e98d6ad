# What `cmake --install` puts where: enough to build and run a service outside this tree.
#
#   bin/            protoc-gen-chassis, dctl and the platform's services
#   include/        chassis/…, and chassis/wkt/google/protobuf/….pb-c.h, and in chassis/platform/ the
#                   headers of the platform's contracts; in chassis/replicated/ the kit for such services
#   lib/draft/      plugins of the services
#   lib/            libchassis.a, chassis/libraft.a, libplatform.a and libchassis_test.a, pkgconfig/, cmake/chassis/
#   share/chassis/  proto/: the contracts; device/: the sources of the device library
#   share/          man pages, and the completions of dctl
#   share/doc/draft LICENSE, NOTICE
#
# The component "library" is also installed into the build folder, which is then a prefix like any
# other: find_package(chassis) finds it when its bin/ is on the PATH.
include(GNUInstallDirs)
set(CMAKE_INSTALL_DEFAULT_COMPONENT_NAME library)
set(DRAFT_SERVICE_PREFIX "" CACHE STRING "In front of the installed names of the services")

get_property(CHASSIS_OUTSIDE GLOBAL PROPERTY CHASSIS_LIBS)
list(FILTER CHASSIS_OUTSIDE INCLUDE REGEX "^draft::")
list(TRANSFORM CHASSIS_OUTSIDE REPLACE "^draft::" "")
list(APPEND CHASSIS_OUTSIDE protobuf_c)
list(REMOVE_DUPLICATES CHASSIS_OUTSIDE)
list(REMOVE_ITEM CHASSIS_OUTSIDE raft grpc wslay)
set(CHASSIS_PKGS "")
foreach(name IN LISTS CHASSIS_OUTSIDE)
    list(APPEND CHASSIS_PKGS ${DRAFT_PKG_${name}})
endforeach()
list(JOIN CHASSIS_PKGS " " CHASSIS_PKGS)
if(NOT CHASSIS_GRPC_STATIC_LIBS) # with all of Abseil, which is slow to find
    pkg_check_modules(DRAFT_RE2 QUIET re2) # grpc.pc names its library, but not what that needs
    if(DRAFT_RE2_FOUND)
        set(re2 re2)
    endif()
    execute_process(COMMAND ${CMAKE_COMMAND} -E env # gRPC may have been found by CMAKE_PREFIX_PATH
        --modify "PKG_CONFIG_PATH=path_list_append:${DRAFT_OUTSIDE_grpc_LIBDIR}/pkgconfig"
        ${PKG_CONFIG_EXECUTABLE} ${PKG_CONFIG_ARGN} --static --libs-only-l grpc ${re2}
        OUTPUT_VARIABLE found OUTPUT_STRIP_TRAILING_WHITESPACE)
    set(CHASSIS_GRPC_STATIC_LIBS "${found}" CACHE INTERNAL "")
endif()
list(JOIN DRAFT_OUTSIDE_grpc_LDFLAGS " " CHASSIS_GRPC_LIBS)
if(CMAKE_CROSSCOMPILING)
    string(REPLACE "-L$ENV{PKG_CONFIG_SYSROOT_DIR}" -L CHASSIS_GRPC_LIBS "${CHASSIS_GRPC_LIBS}")
endif()

if(CMAKE_C_FLAGS MATCHES "--coverage") # tests link programs of their own to such a library
    set(CHASSIS_GCOV -lgcov)
endif()

# For -static. Debian 12 calls the archive of libuv uv_a, so a linker script leads -luv there.
find_library(DRAFT_UV_A libuv_a.a HINTS ${DRAFT_OUTSIDE_uv_LIBDIR})
if(DRAFT_UV_A)
    file(CONFIGURE OUTPUT static/libuv.a CONTENT "INPUT(-luv_a)\n")
    install(FILES ${PROJECT_BINARY_DIR}/static/libuv.a DESTINATION ${CMAKE_INSTALL_LIBDIR}/chassis/static)
    set(CHASSIS_STATIC_FOLDER [[-L${libdir}/chassis/static]])
endif()

set(package ${CMAKE_INSTALL_LIBDIR}/cmake/chassis)
file(RELATIVE_PATH CHASSIS_PC_UP "/${CMAKE_INSTALL_LIBDIR}/pkgconfig" "/")
configure_file(cmake/chassis.pc.in chassis.pc @ONLY)
configure_file(cmake/chassis-test.pc.in chassis-test.pc @ONLY)
file(REMOVE ${PROJECT_BINARY_DIR}/chassisConfig.cmake) # find_package would prefer it
configure_file(cmake/chassisConfig.cmake.in package/chassisConfig.cmake @ONLY)
include(CMakePackageConfigHelpers)
write_basic_package_version_file(chassisConfigVersion.cmake COMPATIBILITY AnyNewerVersion)

set_target_properties(chassis_archives chassis_platform_archive PROPERTIES EXCLUDE_FROM_ALL FALSE)
install(FILES ${PROJECT_BINARY_DIR}/libchassis.a DESTINATION ${CMAKE_INSTALL_LIBDIR})
install(FILES ${PROJECT_BINARY_DIR}/libraft.a ${PROJECT_BINARY_DIR}/libchassis_test.a
    ${PROJECT_BINARY_DIR}/libplatform.a DESTINATION ${CMAKE_INSTALL_LIBDIR}/chassis)
install(DIRECTORY chassis/include/ DESTINATION ${CMAKE_INSTALL_INCLUDEDIR})
install(DIRECTORY ${PROJECT_BINARY_DIR}/proto/wkt.gen/google
    DESTINATION ${CMAKE_INSTALL_INCLUDEDIR}/chassis/wkt FILES_MATCHING PATTERN "*.pb-c.h")
set(kit ${CMAKE_INSTALL_INCLUDEDIR}/chassis/replicated)
foreach(header IN LISTS CHASSIS_REPLICA_HEADERS)
    string(REGEX MATCH "^([^=]*)/[^=]*=(.*)" header "${header}")
    install(FILES ${CMAKE_MATCH_2} DESTINATION ${kit}/${CMAKE_MATCH_1})
endforeach()
install(DIRECTORY ${PROJECT_BINARY_DIR}/platform DESTINATION ${CMAKE_INSTALL_INCLUDEDIR}/chassis)
file(REAL_PATH proto contracts) # in a package build it is a link
install(DIRECTORY ${contracts}/ DESTINATION ${CMAKE_INSTALL_DATADIR}/chassis/proto
    FILES_MATCHING PATTERN "*.proto")
install(FILES ${PROJECT_BINARY_DIR}/chassis.pc ${PROJECT_BINARY_DIR}/chassis-test.pc
    DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig)
install(FILES ${PROJECT_BINARY_DIR}/package/chassisConfig.cmake
    ${PROJECT_BINARY_DIR}/chassisConfigVersion.cmake cmake/Migrations.cmake cmake/Proto.cmake
    cmake/ProtoImports.cmake cmake/Service.cmake cmake/Release.cmake cmake/Cross.cmake cmake/Folders.cmake
    cmake/gcc-blocks.specs cmake/gcc-inlining.specs
    DESTINATION ${package})
install(PROGRAMS cmake/embed-migrations.sh DESTINATION ${package})
install(FILES NOTICE DESTINATION ${CMAKE_INSTALL_DATADIR}/chassis) # travels in releases
if(NOT IS_ABSOLUTE "${CMAKE_INSTALL_LIBDIR}")
    add_custom_target(package_in_build ALL VERBATIM
        COMMAND ${CMAKE_COMMAND} -E env --unset=DESTDIR sh -c [["$0" "$@" >/dev/null]] ${CMAKE_COMMAND}
            --install ${PROJECT_BINARY_DIR} --component library --prefix ${PROJECT_BINARY_DIR})
else()
    add_custom_target(package_in_build)
endif()
add_dependencies(package_in_build chassis_archives chassis_platform_archive protoc-gen-chassis)

set(CMAKE_INSTALL_DEFAULT_COMPONENT_NAME programs)
install(FILES LICENSE NOTICE DESTINATION ${CMAKE_INSTALL_DOCDIR})
install(DIRECTORY chassis/device DESTINATION ${CMAKE_INSTALL_DATADIR}/chassis
    FILES_MATCHING PATTERN "*.[ch]")
file(REAL_PATH monitoring monitoring)
install(DIRECTORY ${monitoring}/ DESTINATION ${CMAKE_INSTALL_DATADIR}/draft/monitoring)
install(FILES chassis/codegen/protoc-gen-chassis.1 DESTINATION ${CMAKE_INSTALL_MANDIR}/man1)
foreach(program protoc-gen-chassis dctl)
    if(TARGET ${program})
        install(TARGETS ${program} RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
    endif()
endforeach()

# Installs what a program prints when it is called by NAME. A program for another processor cannot be asked.
function(install_printed file target name arguments)
    if(CMAKE_CROSSCOMPILING)
        return()
    endif()
    get_filename_component(folder ${file} DIRECTORY)
    get_filename_component(made ${file} NAME)
    set(made ${PROJECT_BINARY_DIR}/printed/${made})
    file(MAKE_DIRECTORY ${PROJECT_BINARY_DIR}/printed)
    install(CODE "execute_process(COMMAND bash -c [[exec -a ${name} \"$0\" ${arguments}]]
        \"$<TARGET_FILE:${target}>\" OUTPUT_FILE \"${made}\" COMMAND_ERROR_IS_FATAL ANY)")
    install(FILES ${made} DESTINATION ${folder})
endfunction()

install_printed(${CMAKE_INSTALL_MANDIR}/man1/dctl.1 dctl dctl "docs --man")
install_printed(${CMAKE_INSTALL_DATADIR}/bash-completion/completions/dctl dctl dctl "completion bash")
install_printed(${CMAKE_INSTALL_DATADIR}/zsh/site-functions/_dctl dctl dctl "completion zsh")
install_printed(${CMAKE_INSTALL_DATADIR}/fish/vendor_completions.d/dctl.fish dctl dctl "completion fish")
foreach(service blueprint catalyst fuse draco drasi console)
    set(name ${DRAFT_SERVICE_PREFIX}${service})
    install(PROGRAMS $<TARGET_FILE:${service}> DESTINATION ${CMAKE_INSTALL_BINDIR} RENAME ${name})
    install_printed(${CMAKE_INSTALL_MANDIR}/man8/${name}.8 ${service} ${name} --man)
endforeach()
add_custom_target(installed) # all that is installed
add_dependencies(installed package_in_build dctl blueprint catalyst fuse draco drasi console)
# The services look in lib/draft, whatever the system calls its folder of libraries.
set(DRAFT_PLUGINS "")
foreach(plugin catalyst-engine-nats catalyst-engine-kafka drasi-postgres drasi-mysql drasi-kafka
        drasi-mqtt catalyst-mqtt sql-sqlite sql-postgres cache-redis broker-kafka)
    if(TARGET ${plugin})
        install(TARGETS ${plugin} LIBRARY DESTINATION lib/draft)
        add_dependencies(installed ${plugin})
        list(APPEND DRAFT_PLUGINS ${plugin})
    endif()
endforeach()
