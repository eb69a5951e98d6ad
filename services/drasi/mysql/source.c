/* From the connection to the start of the stream: the server's settings. */
#include "drasi/mysql/source.h"

#include "drasi/connectors/plugin.h"

enum { PAUSE_MS = 20 };

#define VARIABLES                                                                                  \
    "'log_bin', 'binlog_format', 'binlog_row_image', 'binlog_row_value_options',"                  \
    "'binlog_transaction_compression', 'log_bin_compress', 'server_id', 'server_uuid',"            \
    "'lower_case_table_names', 'innodb_native_foreign_keys', 'log_slave_updates',"                 \
    "'log_replica_updates'"

/* A server that lacks one of them behaves as needed. */
static const char *const needed[][2] = {
    {"log_bin", "ON"},
    {"binlog_format", "ROW"},
    {"binlog_row_image", "FULL"},
    {"binlog_row_value_options", ""},
    {"binlog_transaction_compression", "OFF"},
    {"log_bin_compress", "OFF"},
};

static int read_settings(struct my_source *s, struct drs_value *ret_settings,
                         struct chassis_error *err)
{
    struct drs_map settings = {0};
    int rc = my_run(&s->db, err, "SHOW GLOBAL VARIABLES WHERE Variable_name IN (" VARIABLES ")");
    while (rc == 0 && settings.count < 32 && my_next(&s->db, err) > 0) {
        struct drs_entry entry = {chassis_arena_copy(&s->arena, my_field(&s->db, 0)),
                                  drs_text(chassis_arena_copy(&s->arena, my_field(&s->db, 1)))};
        settings = drs_map_with(settings, entry, &s->arena);
    }
    *ret_settings = drs_map_value(settings);
    return rc;
}

static const char *setting(struct drs_value settings, const char *name, const char *otherwise)
{
    struct drs_value value = drs_value_get(settings, name);
    return value.type == DRS_TEXT ? (const char *)value.text.data : otherwise;
}

static int check_settings(struct my_source *s, struct drs_value settings, struct chassis_error *err)
{
    for (size_t i = 0; i < sizeof needed / sizeof needed[0]; i++) {
        const char *value = setting(settings, needed[i][0], needed[i][1]);
        if (strcmp(value, needed[i][1]) != 0) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "%s is '%s', it must be '%s': set it and restart the server",
                                     needed[i][0], value, needed[i][1]);
        }
    }
    s->ignores_case = strcmp(setting(settings, "lower_case_table_names", "0"), "0") != 0;
    s->logs_cascades = strcmp(setting(settings, "innodb_native_foreign_keys", "ON"), "OFF") == 0;
    const char *logs = setting(settings, "log_slave_updates", "ON");
    s->logs_replication = strcmp(setting(settings, "log_replica_updates", logs), "OFF") != 0;
    s->polled_ms = drs_connector_now_ms();
    return s->logs_replication ? 0 : my_replication_read(&s->db, &s->replication, err);
}

void my_advise(struct my_source *s)
{
    struct chassis_buf lines = {0};
    if (s->lag_advice != NULL) {
        chassis_buf_printf(&lines, "%s%s", s->lag_advice, s->doubts->statements ? "\n" : "");
    }
    if (s->doubts->statements) {
        chassis_buf_append_str(&lines,
                               "a session wrote with another binlog_format than ROW, so all "
                               "tables are copied again after such writes, and may lack "
                               "them until then");
    }
    for (const struct my_table *t = s->catalog.tables; t < s->catalog.tables + s->catalog.n; t++) {
        for (size_t i = 0; i < t->n_parents; i++) {
            const struct my_parent *p = &t->parents[i];
            const char *obstacle = my_cascade_obstacle(t, p, &s->arena);
            if (obstacle != NULL && p->cascade.on_delete != MY_NO_ACTION) {
                chassis_buf_printf(&lines,
                                   "%stable '%s' is copied again after each deletion in '%s', "
                                   "because %s",
                                   lines.len != 0 ? "\n" : "", t->label, p->cascade.parent.table,
                                   obstacle);
                break;
            }
        }
    }
    drs_connector_advise(s->connector, lines.len != 0 ? (const char *)lines.data : "");
    chassis_buf_fini(&lines);
}

/* The status of the log also has its filters. */
static int read_log(struct my_source *s, uint64_t *ret_end, struct chassis_error *err)
{
    int rc = my_read_end(&s->db, ret_end, err);
    if (rc != 0) {
        return rc;
    }
    const char *file = my_text(&s->db, 0), *only = my_text(&s->db, 2);
    s->log_name = chassis_arena_strndup(&s->arena, file, (size_t)(strrchr(file, '.') - file));
    for (const struct my_table *t = s->catalog.tables; t < s->catalog.tables + s->catalog.n; t++) {
        struct chassis_view schema = chassis_view_str(t->name.schema);
        if (only[0] != '\0' ? drs_word_index(schema, only, ",", strncmp) < 0
                            : drs_word_index(schema, my_text(&s->db, 3), ",", strncmp) >= 0) {
            return chassis_error_set(
                err, CHASSIS_FAILED_PRECONDITION, "%s keeps table '%s' out of the binary log",
                only[0] != '\0' ? "binlog_do_db" : "binlog_ignore_db", t->label);
        }
    }
    return 0;
}

/* With a position of this attempt's own, the cause is another, and a load would not help. */
static int forget_position(struct my_source *s, uint64_t load, struct chassis_error *err)
{
    struct chassis_error cause = *err;
    if (s->feed.position.load != load) {
        return err->code;
    }
    drs_connector_warn(
        s->connector, "%s",
        s->crashed
            ? "the server has crashed and may have lost commits, so the source is loaded again"
            : "the binary log does not go on where it was left, so the source is loaded "
              "again; if this repeats, raise binlog_expire_logs_seconds");
    chassis_log_info(s->connector->log, "the position is lost", chassis_f_err(&cause));
    return drs_feed_begin_load(&s->feed, err);
}

/* Returns 0 if it has to begin again. */
static int follow(struct my_source *s, struct chassis_error *err)
{
    struct drs_value settings = drs_null();
    uint64_t end = 0;
    int rc = my_open(&s->db, s->connector, err);
    rc = rc == 0 ? read_settings(s, &settings, err) : rc;
    rc = rc == 0 ? check_settings(s, settings, err) : rc;
    rc = rc == 0 ? my_catalog_read(s, &s->catalog, err) : rc;
    rc = rc == 0 ? read_log(s, &end, err) : rc;
    if (rc != 0) {
        return rc;
    }
    my_advise(s);
    const char *origin = chassis_arena_printf(
        &s->arena, "%s %s %s %s%s", setting(settings, "server_id", ""),
        setting(settings, "server_uuid", ""), s->log_name, s->database, my_replication_origin(s));
    rc = drs_feed_open(&s->feed, s->connector, origin, err);
    uint64_t load = s->feed.position.load;
    rc = rc == 0 && s->feed.first ? my_require_logged(s, err) : rc;
    /* A first load waits for all tables, because queries would take a missing one for empty. */
    if (rc == 0 && (s->feed.first || s->catalog.n_followed == 0)) {
        rc = my_catalog_require_all(&s->catalog, err);
    }
    rc = rc == 0 ? my_describe(s, err) : rc;
    rc = rc == 0 ? my_load(s, end, err) : rc;
    rc = rc == 0 && !s->altered ? my_stream(s, err) : rc;
    return rc == CHASSIS_OUT_OF_RANGE ? forget_position(s, load, err) : rc;
}

static int run(struct drs_connector *c, struct my_doubts *doubts, struct my_charsets *charsets,
               struct chassis_error *err)
{
    struct my_source s = {
        .connector = c, .feed.mirrors = true, .doubts = doubts, .charsets = charsets};
    struct chassis_buf database = {0};
    chassis_arena_init(&s.arena, NULL, 0, 0);
    int rc = drs_property_secret(c, "database", &database, err);
    s.database = chassis_arena_text(&s.arena, chassis_buf_view(&database));
    chassis_secret_wipe(&database);
    rc = rc == 0 ? follow(&s, err) : rc;
    my_close(&s.monitor);
    my_close(&s.db);
    my_catalog_fini(&s.catalog);
    drs_feed_close(&s.feed);
    chassis_arena_fini(&s.arena);
    return rc;
}

/* An altered table is no failure. */
static int mysql_source(struct drs_connector *c, struct chassis_error *err)
{
    struct my_doubts doubts = {0};
    struct my_charsets charsets = {0};
    chassis_arena_init(&charsets.arena, NULL, 0, 0);
    int rc = run(c, &doubts, &charsets, err);
    while (rc == 0) {
        rc = drs_connector_wait(c, -1, 0, PAUSE_MS);
        rc = rc == 0 ? drs_connector_catch_up(c, err) : rc;
        rc = rc == 0 ? run(c, &doubts, &charsets, err) : rc;
    }
    chassis_arena_fini(&charsets.arena);
    return rc;
}

const struct drs_plugin drs_plugin = {DRS_PLUGIN_VERSION, mysql_source, NULL};
