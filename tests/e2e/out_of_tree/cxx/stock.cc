// A service in C++17. std::stoi throws for a count that is no number.
#include <string>
#include <vector>

#include <chassis/chassis.h>
#include <stock.chassis.h>

static struct chassis_sql *db;

static int add(chassis_call *, const stock_Item *req, stock_Item *res, chassis_error *err)
{
    const std::string name = req->name;
    const std::vector<std::string> tags(req->tags, req->tags + req->n_tags);
    const auto insert = CHASSIS_SQL("INSERT INTO items VALUES ($1, $2, $3, $4, $5, $6) RETURNING *",
                                    name, std::stoi(req->count), CHASSIS_SQL_OPTIONAL(req, note),
                                    CHASSIS_SQL_LIST(tags.data(), tags.size()), true, req->made);
    return chassis_sql_get(db, insert, nullptr, res, err);
}

static int delete_row(struct chassis_sql *txn, const stock_Item *item, chassis_error *err)
{
    CHASSIS_TRY(
        chassis_sql_change(txn, CHASSIS_SQL("DELETE FROM items WHERE name = $1", item->name), err));
    chassis_log_info(chassis_log_module("stock"), "gone",
                     chassis_f_i64("count", std::stoi(item->count)));
    chassis_event event{};
    event.type = chassis_view_str("item.deleted");
    return chassis_sql_publish(txn, &event, err);
}

static int delete_item(chassis_call *, const stock_Item *req, stock_Item *res, chassis_error *err)
{
    *res = *req;
    auto work = [](struct chassis_sql *txn, void *item, chassis_error *why) noexcept {
        return CHASSIS_CATCH(why, delete_row(txn, static_cast<stock_Item *>(item), why));
    };
    return chassis_sql_transaction(db, work, res, err);
}

static int split(chassis_call *call, const stock_Item *req, chassis_error *)
{
    for (int i = 0; i < std::stoi(req->count); i++) {
        std::string name = req->name + std::to_string(i);
        auto part = stock_Item(.made = google_Timestamp(.seconds = i), .name = name.data(),
                               CHASSIS_ITEMS(tags, req, tags));
        CHASSIS_APPEND(part, tags, ("of " + name).c_str());
        CHASSIS_TRY(stock_split_send(call, part));
    }
    return 0;
}

static int delivered(struct chassis_sql *txn, const chassis_event *, const stock_Item *item,
                     chassis_error *err)
{
    const auto insert = CHASSIS_SQL("INSERT INTO items (name, count) VALUES ($1, $2)", item->name,
                                    std::stoi(item->count));
    return chassis_sql_exec(txn, insert, err);
}

void setup(chassis *c)
{
    static stock_functions functions;
    functions.add = add;
    functions.delete_ = delete_item;
    functions.split = split;
    functions.handlers.export_.message = [](chassis_call *, const stock_Item *req) {
        (void)std::stoi(req->count);
    };
    chassis_with_rpc_handler(c, stock_service_from(&functions, nullptr));

    static chassis_subscribe_options group;
    group.group = "stock";
    db = chassis_database(c, "main");
    chassis_with_broker(c, &chassis_broker_catalyst);
    stock_Item_consume_once(c, db, "item.delivered", &group, delivered);
}

int main(int argc, char **argv)
{
    chassis *c = chassis_new("stock", argc, argv);
    setup(c);
    return chassis_run(c);
}
