chassis_test(NAME catalyst-sql KIND unit SOURCES sql_test.c DEPS base LIBS test_catalyst_forms)
chassis_test(NAME catalyst-sql-bounds KIND unit SOURCES sql_bounds_test.c DEPS base
    LIBS test_catalyst_forms)
chassis_test(NAME catalyst-filter KIND unit SOURCES filter_test.c DEPS base LIBS draft_catalyst_filter)
