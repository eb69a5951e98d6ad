chassis_test(NAME consensus_codec KIND unit SOURCES codec_test.c DEPS consensus)
chassis_test(NAME consensus_files KIND unit SOURCES files_test.c DEPS consensus)
chassis_test(NAME consensus_compare KIND unit SOURCES compare_test.c DEPS consensus)
chassis_test(NAME consensus_space_plan KIND unit SOURCES space_plan_test.c DEPS consensus)
