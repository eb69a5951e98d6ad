cmake_minimum_required(VERSION 3.25...4.4)
if(DRAFT_TREE) # Draft's own build has the shop too, with more warnings
    set_source_files_properties(catalog/catalog.c billing/billing.c orders/orders.c
        PROPERTIES COMPILE_OPTIONS -Wno-missing-prototypes)
else()
    project(shop VERSION 1.0.0 LANGUAGES C)
    set(CMAKE_C_STANDARD 23)
    add_compile_options(-Wall -Wextra -Wno-unused-parameter)
    find_package(chassis REQUIRED)
    enable_testing()
endif()

set(contracts ${CMAKE_CURRENT_SOURCE_DIR}/proto)
chassis_proto(TARGET money_api IMPORTS ${contracts} PROTOS shop/common/v1/money.proto)
foreach(name catalog billing orders)
    chassis_proto(TARGET ${name}_api SERVICES PREFIX ${name} IMPORTS ${contracts}
        PROTOS shop/${name}/v1/${name}.proto LIBS money_api)
endforeach()

chassis_service(NAME catalog SOURCES catalog/catalog.c SHORT_NAMES LIBS catalog_api
    TESTS catalog/catalog_test.c MIGRATIONS catalog/migrations)
chassis_service(NAME billing SOURCES billing/billing.c SHORT_NAMES LIBS billing_api orders_api chassis::platform
    TESTS billing/billing_test.c MIGRATIONS billing/migrations)
chassis_service(NAME orders SOURCES orders/orders.c SHORT_NAMES LIBS orders_api catalog_api billing_api
    TESTS orders/orders_test.c MIGRATIONS orders/migrations)
chassis_service(NAME renderer SOURCES renderer/renderer.c SHORT_NAMES LIBS orders_api)
