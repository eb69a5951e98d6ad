set(orders ${PROJECT_SOURCE_DIR}/examples/shop/orders)
chassis_service(NAME sick_orders SOURCES ${orders}/orders.c bugs.c SHORT_NAMES
    LIBS orders_api catalog_api billing_api MIGRATIONS ${orders}/migrations)
set_source_files_properties(${orders}/orders.c bugs.c PROPERTIES COMPILE_OPTIONS -Wno-missing-prototypes)
set_source_files_properties(${orders}/orders.c PROPERTIES COMPILE_DEFINITIONS
    "chassis_sql_transaction=bugs_transaction;chassis_with_consumer=bugs_with_consumer")
target_link_options(sick_orders PRIVATE LINKER:--wrap=fopen,--wrap=fopen64)
