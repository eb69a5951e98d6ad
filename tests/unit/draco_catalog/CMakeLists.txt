chassis_test(NAME draco_catalog KIND unit SOURCES limits_test.c ../replica/array_store.c
    LIBS draft_draco_rpc)
chassis_test(NAME draco_names KIND unit SOURCES names_test.c ../replica/array_store.c
    LIBS draft_draco_rpc)
