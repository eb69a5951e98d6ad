# The service of dctl/inside.py.
chassis_service(NAME packed SOURCES packed.c MIGRATIONS migrations)
