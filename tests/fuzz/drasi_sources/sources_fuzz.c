/* The input as an event of Debezium, as one of a binary log, as a row, a value and a statement. */
#include "base/assert.h"
#include "drasi/connectors/sources/envelope.h"
#include "drasi/mysql/statement.h"
#include "drasi/mysql/values.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void read_envelope(struct chassis_view input, struct chassis_arena *arena)
{
    struct drs_envelope envelope = {"topic", chassis_view_str("{\"id\":1}"), .value = input};
    struct drs_feed_change change;
    struct drs_envelope_facts facts;
    if (drs_envelope_read(&envelope, drs_null(), arena, &change, &facts) &&
        change.problem == NULL) {
        CHASSIS_ASSERT(change.truncate ? change.label[0] != '\0' : change.id.len != 0);
        drs_json_text(drs_map_value(change.properties), arena);
    }
}

static void read_values(struct chassis_view bytes, uint16_t size, struct chassis_arena *arena)
{
    static const char *const types[] = {
        "int",  "bit(9)", "float",     "decimal(9,2)", "date", "datetime", "timestamp", "time",
        "text", "json",   "enum('a')", "set('a')",     "uuid", "inet4",    "binary(3)", "year"};
    static const char *const collations[] = {"gb18030_bin", "utf16_bin", "utf16le_bin", "utf32_bin",
                                             "utf8mb4_bin"};
    static struct my_character characters[] = {{0, 0}, {'a', 'a'}, {0x8140, 0x4e02}};
    static const struct my_charset charset = {.longest = 4, .characters = characters, .n = 3};
    for (size_t i = 0; i < 2 * (sizeof types / sizeof types[0]); i++) {
        struct my_column column = {.collation = collations[bytes.len % 5], .charset = &charset};
        struct drs_value value;
        bool known = my_column_init(&column, types[i / 2], arena);
        CHASSIS_ASSERT(known);
        struct my_cell cell = {MY_PRESENT, {i % 2 != 0 ? column.log_type : 0, size}, bytes};
        if (my_value_read(&column, &cell, arena, &value)) {
            drs_json_text(value, arena);
        }
    }
}

/* The rows of a table event are the input itself. */
static void read_event(struct chassis_view input, struct chassis_arena *arena)
{
    struct my_event e;
    if (my_event_parse(input, false, &e, NULL) != 0 || e.kind != MY_EVENT_TABLE) {
        return;
    }
    struct my_layout *layouts = DRS_NEW(arena, struct my_layout, e.n_columns);
    struct my_cell *cells = DRS_NEW(arena, struct my_cell, e.n_columns);
    struct chassis_reader in = chassis_reader(input);
    if (my_layouts_parse(&e, layouts)) {
        my_row_parse(&in, layouts, e.n_columns, input, cells);
        for (size_t i = 0; !in.bad && i < e.n_columns && i < 8; i++) {
            read_values(cells[i].bytes, layouts[i].size, arena);
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct chassis_view input = chassis_view(data, size), rest;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    read_envelope(input, &arena);
    read_event(input, &arena);
    read_values(input, 9 + 2 * 256, &arena);
    my_statement_kind(input, &rest);
    my_statement_names(input, chassis_view_str("shop"), (struct my_name){"shop", "t"});
    my_statement_writes_system(input, chassis_view_str("shop"));
    my_definition_parse(input, "shop", &arena);
    my_texts_parse(input, &arena);
    chassis_arena_fini(&arena);
    return 0;
}
