pkg_check_modules(CONDUIT QUIET IMPORTED_TARGET libsodium libjwt<3)
if(NOT CONDUIT_FOUND)
    message(STATUS "no example conduit: libsodium or libjwt is not installed")
    return()
endif()
chassis_service(NAME conduit SOURCES conduit.c
    PROTOS conduit/v1/conduit.proto PREFIX blog SHORT_NAMES MIGRATIONS migrations LIBS PkgConfig::CONDUIT)
