/* Rows as messages. */
#include "base/default_arena.h"
#include "base/view.h"
#include "log/mistake.h"
#include "proto/new.h"
#include "proto/schema.h"
#include "sql/fields.h"
#include "sql/internal.h"

static int arena_full(struct chassis_error *why)
{
    return chassis_error_set(why, CHASSIS_RESOURCE_EXHAUSTED, "the result fills its arena");
}

static void warn_of_equal_names(const struct chassis_sql_result *result)
{
    for (size_t i = 1; i < result->n_columns; i++) {
        const char *name = result->columns[i];
        for (size_t k = 0; k < i; k++) {
            if (name[0] == result->columns[k][0] && strcmp(name, result->columns[k]) == 0) {
                log_mistake("two columns of a result have one name, and the last fills the field: "
                            "select only one",
                            "column", name);
            }
        }
    }
}

/* Reads the rows of a result into messages of one type. */
struct reader {
    const struct chassis_sql_result *result;
    struct chassis_arena *arena; /* for the paths */
    struct sql_path *paths;      /* of the columns; found at the first row */
};

static int find_paths(struct reader *r, const ProtobufCMessageDescriptor *type,
                      struct chassis_error *why)
{
    warn_of_equal_names(r->result);
    r->paths = chassis_arena_alloc(r->arena, r->result->n_columns * sizeof *r->paths + 1);
    int rc = r->paths != NULL ? 0 : arena_full(why);
    for (size_t i = 0; rc == 0 && i < r->result->n_columns; i++) {
        rc = sql_find_path(type, r->result->columns[i], r->arena, &r->paths[i], why);
    }
    return rc;
}

static int fill(struct reader *r, size_t row, struct chassis_arena *arena,
                ProtobufCMessage *message, struct chassis_error *why)
{
    size_t n = r->result->n_columns;
    int rc = r->paths != NULL ? 0 : find_paths(r, message->descriptor, why);
    return rc != 0 ? rc : sql_set_row(message, r->paths, &r->result->cells[row * n], n, arena, why);
}

static int new_message(struct reader *r, size_t row, const ProtobufCMessageDescriptor *type,
                       struct chassis_arena *arena, void **ret_message, struct chassis_error *why)
{
    ProtobufCMessage *message = chassis_message_new(arena, type);
    int rc = message != NULL ? fill(r, row, arena, message, why) : arena_full(why);
    if (rc == 0) {
        *ret_message = message;
    }
    return rc;
}

int chassis_sql_message(const struct chassis_sql_result *result, size_t row, const void *descriptor,
                        struct chassis_arena *arena, void **ret_message, struct chassis_error *err)
{
    int rc = row < result->n_rows ? arena_use_default(&arena, err)
                                  : chassis_error_set(err, CHASSIS_NOT_FOUND, "not found");
    if (rc != 0) {
        return rc;
    }
    /* The message may outlive the result. */
    struct chassis_sql_result copy = *result;
    struct chassis_sql_value *cells = chassis_arena_alloc(arena, copy.n_columns * sizeof *cells);
    for (size_t i = 0; cells != NULL && i < copy.n_columns; i++) {
        cells[i] = result->cells[row * copy.n_columns + i];
        if ((cells[i].type == CHASSIS_SQL_TEXT || cells[i].type == CHASSIS_SQL_BYTES) &&
            (cells[i].view.data = (uint8_t *)chassis_arena_text(arena, cells[i].view)) == NULL) {
            return arena_full(err);
        }
    }
    copy.cells = cells;
    struct reader reader = {.result = &copy, .arena = arena};
    return cells != NULL ? new_message(&reader, 0, descriptor, arena, ret_message, err)
                         : arena_full(err);
}

static int not_found(const ProtobufCMessageDescriptor *type, struct chassis_error *err)
{
    return chassis_error_set(err, CHASSIS_NOT_FOUND, "%s not found", type->short_name);
}

int sql_check_message(struct chassis_sql *db, const void *message, struct chassis_error *err)
{
    CHASSIS_TRY(sql_check_use(db, err));
    const ProtobufCMessageDescriptor *type =
        message != NULL ? ((const ProtobufCMessage *)message)->descriptor : NULL;
    if (type != NULL && type->magic == PROTOBUF_C__MESSAGE_DESCRIPTOR_MAGIC) {
        return 0;
    }
    struct chassis_error why = {0};
    chassis_error_set(
        &why, CHASSIS_INTERNAL,
        "the message for a result is NULL, is not initialised, or has one & too many");
    return sql_report_mistake(db->db, &why, err);
}

TAKES_DEAD_STACK int chassis_sql_get(struct chassis_sql *db, struct chassis_sql_query query,
                                     struct chassis_arena *arena, void *message,
                                     struct chassis_error *err)
{
    CHASSIS_TRY(sql_check_live(db, &query, DEAD_STACK(), err));
    struct chassis_sql_result result = {0};
    struct chassis_error why = {0};
    CHASSIS_TRY(arena_use_default(&arena, err));
    CHASSIS_TRY(sql_check_message(db, message, err));
    CHASSIS_TRY(chassis_sql(db, query, arena, &result, err));
    if (result.n_rows == 0) {
        return not_found(((const ProtobufCMessage *)message)->descriptor, err);
    }
    struct reader reader = {.result = &result, .arena = arena};
    return fill(&reader, 0, arena, message, &why) == 0 ? 0 : sql_report_mistake(db->db, &why, err);
}

/* Makes a message of each row, all in one piece of the arena. */
static int fill_messages(const struct chassis_sql_result *result,
                         const ProtobufCMessageDescriptor *type, struct chassis_arena *arena,
                         void **ret_messages, struct chassis_error *why)
{
    struct reader reader = {.result = result, .arena = arena};
    if (result->n_rows == 0) {
        return 0;
    }
    CHASSIS_TRY(find_paths(&reader, type, why));
    char *room = result->n_rows <= SIZE_MAX / type->sizeof_message
                     ? chassis_arena_alloc(arena, result->n_rows * type->sizeof_message)
                     : NULL;
    if (room == NULL) {
        return arena_full(why);
    }
    for (size_t row = 0, n = result->n_columns; row < result->n_rows; row++) {
        ProtobufCMessage *message = ret_messages[row] = room + row * type->sizeof_message;
        type->message_init(message);
        CHASSIS_TRY(sql_set_row(message, reader.paths, &result->cells[row * n], n, arena, why));
    }
    return 0;
}

/* Makes one value of `field` of each row. False if a row does not fit. */
static bool fill_values(const struct chassis_sql_result *result,
                        const ProtobufCFieldDescriptor *field, struct chassis_arena *arena,
                        char *ret_values)
{
    size_t size = sql_value_size(field);
    for (size_t row = 0; row < result->n_rows; row++) {
        if (result->n_columns != 1 ||
            !sql_set_value(field, &result->cells[row], arena, ret_values + row * size)) {
            return false;
        }
    }
    return true;
}

int sql_fill_list(const struct chassis_sql_result *result, struct chassis_arena *arena, void *to,
                  const char *name, struct chassis_error *why)
{
    ProtobufCMessage *message = to;
    const ProtobufCFieldDescriptor *field =
        schema_find_field(message->descriptor, chassis_view_str(name));
    if (field == NULL || field->label != PROTOBUF_C_LABEL_REPEATED) {
        return chassis_error_set(why, CHASSIS_INTERNAL, "%s has no repeated field '%s'",
                                 message->descriptor->name, name);
    }
    void *items = chassis_arena_zalloc(arena, result->n_rows * sql_value_size(field) + 1);
    if (items == NULL) {
        return arena_full(why);
    }
    if (field->type == PROTOBUF_C_TYPE_MESSAGE && schema_form(field->descriptor) == FORM_PLAIN) {
        CHASSIS_TRY(fill_messages(result, field->descriptor, arena, (void **)items, why));
    } else if (!fill_values(result, field, arena, items)) {
        return chassis_error_set(why, CHASSIS_INTERNAL,
                                 "%s.%s takes one column of its type, without NULL",
                                 message->descriptor->name, name);
    }
    memcpy((char *)message + field->offset, (const void *)&items, sizeof items);
    memcpy((char *)message + field->quantifier_offset, &result->n_rows, sizeof(size_t));
    return 0;
}

TAKES_DEAD_STACK int chassis_sql_list(struct chassis_sql *db, struct chassis_sql_query query,
                                      struct chassis_arena *arena, void *message, const char *field,
                                      struct chassis_error *err)
{
    CHASSIS_TRY(sql_check_live(db, &query, DEAD_STACK(), err));
    struct chassis_sql_result result = {0};
    struct chassis_error why = {0};
    CHASSIS_TRY(arena_use_default(&arena, err));
    CHASSIS_TRY(sql_check_message(db, message, err));
    CHASSIS_TRY(chassis_sql(db, query, arena, &result, err));
    if (sql_fill_list(&result, arena, message, field, &why) != 0) {
        return sql_report_mistake(db->db, &why, err);
    }
    return 0;
}

static int send_row(struct chassis_call *call, struct chassis_sql *db, struct reader *reader,
                    size_t row, bool stream, struct chassis_error *err)
{
    struct chassis_error why;
    struct chassis_arena arena;
    uint8_t room[1024];
    void *message = NULL;
    chassis_error_clear(&why);
    chassis_arena_init(&arena, room, sizeof room, 0);
    int rc =
        new_message(reader, row, chassis_message_descriptor(chassis_call_method(call)->response),
                    &arena, &message, &why);
    if (rc != 0) {
        sql_report_mistake(db->db, &why, err);
    } else if (!stream) {
        chassis_call_reply(call, message);
    } else if ((rc = chassis_call_send(call, message)) != 0) {
        chassis_error_code(err, rc, "send a row");
    }
    chassis_arena_fini(&arena);
    return rc;
}

static int send_rows(struct chassis_call *call, struct chassis_sql *db, struct reader *reader,
                     struct chassis_error *err)
{
    for (size_t row = 0; row < reader->result->n_rows; row++) {
        CHASSIS_TRY(send_row(call, db, reader, row, true, err));
    }
    return 0;
}

TAKES_DEAD_STACK int chassis_sql_send(struct chassis_call *call, struct chassis_sql *db,
                                      struct chassis_sql_query query, struct chassis_error *err)
{
    CHASSIS_TRY(sql_check_live(db, &query, DEAD_STACK(), err));
    const struct chassis_method *method = chassis_call_method(call);
    bool streams = method->kind == CHASSIS_SERVER_STREAM || method->kind == CHASSIS_BIDI_STREAM;
    if (!streams || method->response == NULL || (db != NULL && db->txn != NULL)) {
        return chassis_error_set(
            err, CHASSIS_INTERNAL,
            "chassis_sql_send needs a stream from the server, and no transaction");
    }
    struct chassis_sql_result result = {0};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = chassis_sql(db, query, &arena, &result, err);
    if (rc == 0) {
        rc = send_rows(call, db, &(struct reader){.result = &result, .arena = &arena}, err);
    }
    chassis_arena_fini(&arena);
    return rc;
}

static int answer(struct chassis_call *call, struct chassis_sql *db, struct reader *reader,
                  struct chassis_error *err)
{
    const struct chassis_sql_result *result = reader->result;
    const struct chassis_method *method = chassis_call_method(call);
    if (method->kind == CHASSIS_UNARY || method->kind == CHASSIS_CLIENT_STREAM) {
        bool found = result->n_columns != 0 ? result->n_rows != 0 : result->changed != 0;
        if (!found) {
            return result->n_columns != 0
                       ? not_found(chassis_message_descriptor(method->response), err)
                       : chassis_error_set(err, CHASSIS_NOT_FOUND, "not found");
        }
        return send_row(call, db, reader, 0, false, err);
    }
    CHASSIS_TRY(send_rows(call, db, reader, err));
    chassis_call_finish(call);
    return 0;
}

TAKES_DEAD_STACK void chassis_sql_reply(struct chassis_call *call, struct chassis_sql *db,
                                        struct chassis_sql_query query)
{
    struct chassis_sql_result result = {0};
    struct chassis_error err;
    struct chassis_arena arena;
    uint8_t room[2048];
    const struct chassis_method *method = chassis_call_method(call);
    if (method == NULL || method->response == NULL || (db != NULL && db->txn != NULL)) {
        chassis_call_fail(call, CHASSIS_INTERNAL,
                          "chassis_sql_reply answers only RPCs, and not within a transaction");
        return;
    }
    chassis_error_clear(&err);
    if (sql_check_live(db, &query, DEAD_STACK(), &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    chassis_arena_init(&arena, room, sizeof room, 0);
    int rc = chassis_sql(db, query, &arena, &result, &err);
    struct reader reader = {.result = &result, .arena = &arena};
    if (rc != 0 || answer(call, db, &reader, &err) != 0) {
        chassis_call_fail_error(call, &err);
    }
    chassis_arena_fini(&arena);
}
