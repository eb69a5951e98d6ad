chassis_fuzz(NAME draco_url SOURCES url_fuzz.c LIBS draft_draco_objects CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
target_link_options(fuzz_draco_url PRIVATE LINKER:--wrap=draco_keys_mac,--wrap=draco_keys_mac_valid)
