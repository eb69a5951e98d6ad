chassis_test(NAME catalyst-groups KIND sim SOURCES handlers.c main.c truth.c DEPS base LIBS draft_catalyst_groups sim_runner
    ARGS ${fewer_long_seeds} --keep ${PROJECT_SOURCE_DIR}/tests/sim/seeds.txt)
