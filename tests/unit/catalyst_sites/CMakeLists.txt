chassis_test(NAME catalyst-sites KIND unit SOURCES sites_test.c LIBS draft_catalyst_site_model)
