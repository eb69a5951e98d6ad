# The service of chassis/files.py and chassis/forms.py.
set_source_files_properties(kiosk.c PROPERTIES COMPILE_OPTIONS -Wno-missing-prototypes)
chassis_service(NAME kiosk SOURCES kiosk.c TESTS kiosk_test.c)
set_source_files_properties(kiosk_test.c PROPERTIES COMPILE_DEFINITIONS SOURCE="${PROJECT_SOURCE_DIR}")
