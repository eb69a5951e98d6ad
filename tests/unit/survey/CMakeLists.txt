chassis_test(NAME survey KIND unit SOURCES model_test.c LIBS console_survey_model)
