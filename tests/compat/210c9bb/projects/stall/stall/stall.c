/* The chassis checks each request against the rules of the contract before it calls a function here.
 * A function that returns 0 has its result sent. Any other status fails the call with `err`. */
#include <chassis/chassis.h>
#include <openssl/crypto.h>
#include <stall/stall/v1/stall.chassis.h>

typedef stall_Item Item;

/* Each column fills the field of its name. */
#define COLUMNS "id, name, description, create_time"
#define ITEMS   "SELECT " COLUMNS " FROM stall_items"

/* SQLite in the data directory, unless databases.main.url names another. */
static struct chassis_sql *db;

static const struct chassis_sql_constraint constraints[] = {
    {.name = "stall_items_name_key", .text = "another item has this name"},
    {0},
};

static int create_item(struct chassis_call *call, const stall_CreateItemRequest *req,
                       Item *item, struct chassis_error *err)
{
    char id[CHASSIS_UUID_SIZE];
    chassis_uuid(id);
    struct chassis_sql_query insert =
        CHASSIS_SQL("INSERT INTO stall_items (id, name, description, create_time)"
                    " VALUES ($1, $2, $3, $4) RETURNING " COLUMNS,
                    id, req->item->name, CHASSIS_SQL_OPTIONAL(req->item, description), chassis_sql_now());
    CHASSIS_TRY(chassis_sql_get(db, insert, NULL, item, err));
    const char *path = chassis_arena_printf(chassis_call_answer_arena(call), "/v1/stall/%s", id);
    chassis_call_set_header(call, "Location", chassis_view_str(path));
    return 0;
}

static int load(struct chassis_sql *from, const char *id, Item *item, struct chassis_error *err)
{
    return chassis_sql_get(from, CHASSIS_SQL(ITEMS " WHERE id = $1", id), NULL, item, err);
}

static int get_item(struct chassis_call *call, const stall_GetItemRequest *req,
                    Item *item, struct chassis_error *err)
{
    return load(db, req->id, item, err);
}

static int get_description(struct chassis_call *call, const stall_GetItemRequest *req,
                           stall_HttpBody *body, struct chassis_error *err)
{
    Item *item = stall_Item();
    CHASSIS_TRY(load(db, req->id, item, err));
    if (item->_description_case == 0) {
        chassis_call_set_http_status(call, 204);
        return 0;
    }
    body->content_type = "text/plain; charset=utf-8";
    body->data.data = (uint8_t *)item->description;
    body->data.len = strlen(item->description);
    return 0;
}

static int list_items(struct chassis_call *call, const stall_ListItemsRequest *req,
                      stall_ListItemsResponse *res, struct chassis_error *err)
{
    const struct chassis_paging paging = {.order_by = "name"};
    return chassis_sql_page(call, db, CHASSIS_SQL(ITEMS), paging, res, err);
}

struct update {
    struct chassis_call *call;
    const char *id;
    Item *item;
};

/* After a conflict this runs again, so it begins with an empty item. A caller can change only the
 * columns that the UPDATE sets. */
static int update_row(struct chassis_sql *txn, void *data, struct chassis_error *err)
{
    const struct update *u = data;
    *u->item = *stall_Item();
    CHASSIS_TRY(load(txn, u->id, u->item, err));
    CHASSIS_TRY(chassis_apply_update(u->call, u->item, err));
    return chassis_sql_get(txn,
                           CHASSIS_SQL("UPDATE stall_items SET name = $2, description = $3"
                                       " WHERE id = $1 RETURNING " COLUMNS,
                                       u->id, u->item->name, CHASSIS_SQL_OPTIONAL(u->item, description)),
                           NULL, u->item, err);
}

/* In a transaction, so that two updates at once keep each other's changes. */
static int update_item(struct chassis_call *call, const stall_UpdateItemRequest *req,
                       Item *item, struct chassis_error *err)
{
    struct update update = {.call = call, .id = req->item->id, .item = item};
    return chassis_sql_transaction(db, update_row, &update, err);
}

static int delete_item(struct chassis_call *call, const stall_DeleteItemRequest *req,
                       google_Empty *res, struct chassis_error *err)
{
    int rc = chassis_sql_change(db, CHASSIS_SQL("DELETE FROM stall_items WHERE id = $1", req->id), err);
    return rc == CHASSIS_NOT_FOUND ? chassis_error_set(err, rc, "Item not found") : rc;
}

/* The time that this takes does not tell how much of a guess was right. */
static bool key_matches(struct chassis_view key, const char *given)
{
    return key.len > 0 && strlen(given) == key.len && CRYPTO_memcmp(key.data, given, key.len) == 0;
}

/* A caller who sends the secret "api-key" has the scope "admin". Without that secret nobody has. */
static int authenticate(struct chassis_call *call, struct chassis_json *claims, void *chassis,
                        struct chassis_error *err)
{
    chassis_call_set_header(call, "WWW-Authenticate", chassis_view_str("ApiKey")); /* a 401 needs it */
    const char *given = chassis_call_metadata(call, "x-api-key");
    if (given == NULL) {
        return 0; /* anonymous */
    }
    struct chassis_buf key = {0};
    int rc = chassis_secret(chassis, "api-key", &key, err);
    bool valid = rc == 0 && key_matches(chassis_buf_view(&key), given);
    chassis_secret_wipe(&key);
    if (rc != 0) {
        chassis_log_warn(chassis_logger(chassis), "cannot read the API key", chassis_f_str("error", err->text));
    }
    if (!valid) {
        return chassis_error_set(err, CHASSIS_UNAUTHENTICATED, "the API key is not valid");
    }
    chassis_json_add_text(claims, "scope", "admin");
    return 0;
}

/* The body and status of each failed REST request. The contract describes the body as Error. */
static unsigned write_error(const struct chassis_failure *failure, struct chassis_json *body, void *data)
{
    chassis_json_add_text(body, "message", failure->error->text);
    struct chassis_json *fields = chassis_json_add_array(body, "fields");
    for (size_t i = 0; i < failure->n_violations; i++) {
        chassis_json_add_text(fields, NULL, failure->violations[i].field);
    }
    return failure->n_violations > 0 ? 422 : failure->status;
}

/* What the service is made of. The tests call it too. */
void setup(struct chassis *c)
{
    static const struct stall_functions functions = {
        .create_item = create_item,
        .get_item = get_item,
        .get_description = get_description,
        .list_items = list_items,
        .update_item = update_item,
        .delete_item = delete_item,
    };
    /* Everybody may read. All other methods need the API key, also those that you add. */
    static const struct chassis_method_options options[] = {
        {.method = "GetItem", .is_public = true},
        {.method = "GetDescription", .is_public = true},
        {.method = "ListItems", .is_public = true},
        {.method = "*", .scope = "admin"},
        {0},
    };
    struct chassis_service service = stall_service_from(&functions, c);
    service.options = options;
    db = chassis_database(c, "main");
    chassis_sql_constraints(db, constraints);
    chassis_with_authenticator(c, authenticate, c);
    chassis_with_rest_errors(c, write_error, NULL);
    chassis_with_rpc_handler(c, service);
    chassis_with_routes_of(c, service);
    chassis_register(c, "stall", NULL, 0);
}

int main(int argc, char **argv)
{
    struct chassis *c = chassis_new("stall", argc, argv);
    setup(c);
    return chassis_run(c);
}
