# Benchmarks: ./dev bench NAME runs NAME/run. Peers and the load generator need a few packages that
# only tests install (cmake/packages.txt); without them the benchmarks are left out.
pkg_check_modules(BENCH_NGHTTP2 IMPORTED_TARGET libnghttp2)
set(ENV{PKG_CONFIG_MAXIMUM_TRAVERSE_DEPTH} 4) # as for gRPC's core
pkg_check_modules(BENCH_GRPCPP IMPORTED_TARGET grpc++)
unset(ENV{PKG_CONFIG_MAXIMUM_TRAVERSE_DEPTH})
find_program(GRPC_CPP_PLUGIN grpc_cpp_plugin)
add_custom_target(bench_peers) # those in C++ take long to compile, and no test uses them

file(GLOB lists RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR}/*/CMakeLists.txt)
foreach(list IN LISTS lists)
    get_filename_component(folder ${list} DIRECTORY)
    add_subdirectory(${folder})
endforeach()
