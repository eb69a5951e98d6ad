# The service of ../chassis/short_forms.py, and of the guides' code. It serves both contracts.
chassis_proto(TARGET hotels_bookings SERVICES PREFIX bookings PROTOS bookings.proto)
chassis_service(NAME hotels SOURCES hotels.c PROTOS front.proto PREFIX front SHORT_NAMES
    LIBS hotels_bookings MIGRATIONS migrations TESTS hotels_test.c)
set_source_files_properties(hotels.c PROPERTIES COMPILE_OPTIONS -Wno-missing-prototypes)
