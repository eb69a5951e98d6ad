/* The catalog: products and their prices. */
#include <chassis/chassis.h>
#include <shop/catalog/v1/catalog.chassis.h>

#define PRODUCTS                                                                                   \
    "SELECT sku, name, currency AS \"price.currency\", cents AS \"price.cents\" FROM products"

static struct chassis_sql *db;
static struct chassis_cache *cache;

static int write_row(struct chassis_sql *to, const catalog_Product *p, struct chassis_error *err)
{
    return chassis_sql_exec(
        to,
        CHASSIS_SQL("INSERT INTO products VALUES ($1, $2, $3, $4) ON CONFLICT (sku)"
                    " DO UPDATE SET name = $2, currency = $3, cents = $4",
                    p->sku, p->name, p->price->currency, p->price->cents),
        err);
}

static int store(const catalog_Product *p, struct chassis_error *err)
{
    CHASSIS_TRY(write_row(db, p, err));
    return chassis_cache_delete(cache, chassis_view_str(p->sku), err);
}

static int put(struct chassis_call *call, const catalog_Product *req, catalog_Product *res,
               struct chassis_error *err)
{
    CHASSIS_TRY(store(req, err));
    chassis_log_info(chassis_call_logger(call), "product stored", chassis_f_str("sku", req->sku),
                     chassis_f_str("by", chassis_call_peer(call)->actor));
    *res = *req;
    return 0;
}

static int update_row(struct chassis_sql *txn, void *data, struct chassis_error *err)
{
    const catalog_UpdateRequest *req = chassis_call_request(chassis_current());
    const char *sku = req->product->sku;
    catalog_Product *p = data;
    *p = *catalog_Product(); /* after a conflict this runs again */
    CHASSIS_TRY(chassis_sql_get(txn, CHASSIS_SQL(PRODUCTS " WHERE sku = $1", sku), NULL, p, err));
    CHASSIS_TRY(chassis_apply_update(chassis_current(), p, err));
    return write_row(txn, p, err);
}

static int update(struct chassis_call *call, const catalog_UpdateRequest *req, catalog_Product *res,
                  struct chassis_error *err)
{
    CHASSIS_TRY(chassis_sql_transaction(db, update_row, res, err));
    return chassis_cache_delete(cache, chassis_view_str(res->sku), err);
}

static int load(const char *sku, catalog_Product *p, struct chassis_error *err)
{
    int rc = chassis_sql_get(db, CHASSIS_SQL(PRODUCTS " WHERE sku = $1", sku), NULL, p, err);
    return rc == CHASSIS_NOT_FOUND ? chassis_error_set(err, rc, "there is no product '%s'", sku)
                                   : rc;
}

static int get(struct chassis_call *call, const catalog_GetRequest *req, catalog_Product *res,
               struct chassis_error *err)
{
    CHASSIS_TRY(catalog_Product_cached(cache, req->sku, 5000, load, res, err));
    chassis_call_set_header(call, "cache-control", chassis_view_str("max-age=5"));
    return 0;
}

static int list(struct chassis_call *call, const google_Empty *req, struct chassis_error *err)
{
    return chassis_sql_send(call, db, CHASSIS_SQL(PRODUCTS " ORDER BY sku"), err);
}

static int browse(struct chassis_call *call, const catalog_BrowseRequest *req,
                  catalog_BrowseResponse *res, struct chassis_error *err)
{
    const struct chassis_paging by_sku = {.order_by = "sku"};
    return chassis_sql_page(call, db, CHASSIS_SQL(PRODUCTS), by_sku, res, err);
}

static void import_one(struct chassis_call *call, const catalog_Product *req)
{
    uint32_t *imported = chassis_call_state(call);
    struct chassis_error err = {0};
    if (store(req, &err) != 0) {
        chassis_call_fail_from(call, &err);
        return;
    }
    ++*imported;
}

static void import_end(struct chassis_call *call)
{
    const uint32_t *imported = chassis_call_state(call);
    catalog_import_reply(call, catalog_ImportResponse(.imported = *imported));
}

void setup(struct chassis *c)
{
    static const struct catalog_functions functions = {
        .put = put,
        .update = update,
        .get = get,
        .list = list,
        .browse = browse,
        .handlers.import = {.message = import_one, .end = import_end},
    };
    static const struct chassis_method_options options[] = {
        {.method = "Put", .access = CHASSIS_ACCESS_OPERATOR},
        {.method = "Update", .access = CHASSIS_ACCESS_OPERATOR},
        {.method = "Import", .access = CHASSIS_ACCESS_OPERATOR, .state_bytes = sizeof(uint32_t)},
        {0},
    };
    static const char page[] = "<!doctype html><title>Shop</title><a href=/products/tea>Tea</a>\n";
    static const struct chassis_web_file index = {"/index.html", "text/html", page,
                                                  sizeof page - 1};
    struct chassis_service service = catalog_service_from(&functions, c);
    service.options = options;
    db = chassis_database(c, "main");
    cache = chassis_cache(c, "products");
    chassis_with_rpc_handler(c, service);
    chassis_with_routes_of(c, service);
    chassis_with_client_application(c, &index, 1);
    chassis_register(c, "shop", NULL, 0);
}

int main(int argc, char **argv)
{
    struct chassis *c = chassis_new("catalog", argc, argv);
    setup(c);
    return chassis_run(c);
}
