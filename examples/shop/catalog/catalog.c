/* The catalog: products and their prices. */
#include <chassis/cache.h>
#include <chassis/chassis.h>
#include <chassis/sql.h>
#include <shop/catalog/v1/catalog.chassis.h>

#define PRODUCTS                                                                                   \
    "SELECT sku, name, currency AS \"price.currency\", cents AS \"price.cents\" FROM products"

static struct chassis_sql *db;
static struct chassis_cache *cache;

/* False: the call has ended. */
static bool store(struct chassis_call *call, const Shop__Catalog__V1__Product *p)
{
    struct chassis_error err = {0};
    if (chassis_sql_exec(
            db,
            CHASSIS_SQL("INSERT INTO products VALUES ($1, $2, $3, $4) ON CONFLICT (sku)"
                        " DO UPDATE SET name = $2, currency = $3, cents = $4",
                        p->sku, p->name, p->price->currency, p->price->cents),
            &err) != 0 ||
        chassis_cache_delete(cache, chassis_view_str(p->sku), &err) != 0) {
        chassis_call_fail_from(call, &err);
        return false;
    }
    return true;
}

static void put(struct chassis_call *call, const Shop__Catalog__V1__Product *req)
{
    if (store(call, req)) {
        chassis_log_info(chassis_call_logger(call), "product stored",
                         chassis_f_str("sku", req->sku),
                         chassis_f_str("by", chassis_call_peer(call)->actor));
        catalog_put_reply(call, req);
    }
}

static int load(void *sku, struct chassis_buf *ret_value, struct chassis_error *err)
{
    Shop__Catalog__V1__Product product = SHOP__CATALOG__V1__PRODUCT__INIT;
    int rc = chassis_sql_get(db, CHASSIS_SQL(PRODUCTS " WHERE sku = $1", (char *)sku), NULL,
                             &product, err);
    if (rc == CHASSIS_NOT_FOUND) {
        return chassis_error_set(err, rc, "there is no product '%s'", (char *)sku);
    }
    chassis_encode(&product, ret_value);
    return rc;
}

static void get(struct chassis_call *call, const Shop__Catalog__V1__GetRequest *req)
{
    struct chassis_error err = {0};
    struct chassis_buf product = {0};
    if (chassis_cache_get(cache, chassis_view_str(req->sku), 5000, load, req->sku, &product,
                          &err) != 0) {
        chassis_call_fail_from(call, &err);
    } else {
        chassis_call_set_header(call, "cache-control", chassis_view_str("max-age=5"));
        chassis_call_reply_bytes(call, chassis_buf_view(&product));
    }
    chassis_buf_fini(&product);
}

static void list(struct chassis_call *call, const Google__Protobuf__Empty *req)
{
    chassis_sql_reply(call, db, CHASSIS_SQL(PRODUCTS " ORDER BY sku"));
}

static void import_one(struct chassis_call *call, const Shop__Catalog__V1__Product *req)
{
    uint32_t *imported = chassis_call_state(call);
    if (store(call, req)) {
        ++*imported;
    }
}

static void import_end(struct chassis_call *call)
{
    Shop__Catalog__V1__ImportResponse res = SHOP__CATALOG__V1__IMPORT_RESPONSE__INIT;
    res.imported = *(uint32_t *)chassis_call_state(call);
    catalog_import_reply(call, &res);
}

void setup(struct chassis *c)
{
    static const struct catalog_handlers handlers = {
        .put = put, .get = get, .list = list, .import = {.message = import_one, .end = import_end}};
    static const struct chassis_method_options options[] = {
        {.method = "Put", .access = CHASSIS_ACCESS_OPERATOR},
        {.method = "Import", .access = CHASSIS_ACCESS_OPERATOR, .state_bytes = sizeof(uint32_t)},
        {0},
    };
    static const char page[] = "<!doctype html><title>Shop</title><a href=/products/tea>Tea</a>\n";
    static const struct chassis_web_file index = {"/index.html", "text/html", page,
                                                  sizeof page - 1};
    struct chassis_service service = catalog_service(&handlers, c);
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
