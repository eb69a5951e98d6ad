chassis_test(NAME survey_peers KIND integration SOURCES peers_test.c LIBS draft_console_survey)
