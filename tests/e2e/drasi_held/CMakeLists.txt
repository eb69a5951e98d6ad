chassis_service(NAME drasi_held SOURCES version.c ${PROJECT_SOURCE_DIR}/services/drasi/main.c
    LIBS draft_drasi_rpc draft_drs_web)
target_link_options(drasi_held PRIVATE LINKER:--wrap=chassis_consensus_version)
