# The corpus holds a row of every kind and version: golden files, see codec_test.c.
chassis_fuzz(NAME catalyst-groups-codec SOURCES catalyst_groups_codec_fuzz.c
    DEPS base LIBS draft_catalyst_groups_rows CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
