/* The shows of a theatre: the example of docs/guide/resources.md and docs/reference/contracts.md. */
#include <chassis/chassis.h>
#include <shows/v1/shows.chassis.h>

typedef shows_Show Show;

#define COLUMNS "id, title, hall, starts, seats_left, tags"
#define SHOWS   "SELECT " COLUMNS " FROM shows"

static struct chassis_sql *db;

static const struct chassis_sql_constraint constraints[] = {
    {.name = "seats_are_left", .text = "sold out"},
    {.name = "shows_pkey", .text = "another show has this id"},
    {0},
};

static int create_show(struct chassis_call *call, const Show *req, Show *res,
                       struct chassis_error *err)
{
    return chassis_sql_get(
        db,
        CHASSIS_SQL("INSERT INTO shows VALUES ($1, $2, $3, $4, $5, $6) RETURNING " COLUMNS, req->id,
                    req->title, req->hall, req->starts, req->seats_left,
                    CHASSIS_SQL_LIST(req->tags, req->n_tags)),
        NULL, res, err);
}

static int update_row(struct chassis_sql *txn, void *data, struct chassis_error *err)
{
    const shows_UpdateShowRequest *req = chassis_call_request(chassis_current());
    Show *show = data;
    *show = *shows_Show(); /* after a conflict this runs again */
    CHASSIS_TRY(
        chassis_sql_get(txn, CHASSIS_SQL(SHOWS " WHERE id = $1", req->show->id), NULL, show, err));
    CHASSIS_TRY(chassis_apply_update(chassis_current(), show, err));
    return chassis_sql_get(
        txn,
        CHASSIS_SQL("UPDATE shows SET title = $2, hall = $3, starts = $4, tags = $5"
                    " WHERE id = $1 RETURNING " COLUMNS,
                    show->id, show->title, show->hall, show->starts,
                    CHASSIS_SQL_LIST(show->tags, show->n_tags)),
        NULL, show, err);
}

static int update_show(struct chassis_call *call, const shows_UpdateShowRequest *req, Show *res,
                       struct chassis_error *err)
{
    return chassis_sql_transaction(db, update_row, res, err);
}

static int list_shows(struct chassis_call *call, const shows_ListShowsRequest *req,
                      shows_ListShowsResponse *res, struct chassis_error *err)
{
    const struct chassis_paging paging = {.order_by = "starts DESC, id DESC", .size_max = 100};
    return chassis_sql_page(call, db,
                            CHASSIS_SQL(SHOWS " WHERE $1 OR hall IN ($2)",
                                        (bool)(req->n_halls == 0),
                                        CHASSIS_SQL_LIST(req->halls, req->n_halls)),
                            paging, res, err);
}

static int book(struct chassis_call *call, const shows_BookRequest *req, Show *res,
                struct chassis_error *err)
{
    int rc = chassis_sql_get(db,
                             CHASSIS_SQL("UPDATE shows SET seats_left = seats_left - $2"
                                         " WHERE id = $1 RETURNING " COLUMNS,
                                         req->id, req->seats),
                             NULL, res, err);
    if (chassis_sql_violation().kind == CHASSIS_SQL_CHECK) {
        chassis_log_info(chassis_call_logger(call), "a customer is turned away",
                         chassis_f_str("show", req->id));
    }
    return rc;
}

void setup(struct chassis *c)
{
    static const struct shows_functions functions = {.create_show = create_show,
                                                     .update_show = update_show,
                                                     .list_shows = list_shows,
                                                     .book = book};
    db = chassis_database(c, "main");
    chassis_sql_constraints(db, constraints);
    chassis_with_rpc_handler(c, shows_service_from(&functions, NULL));
}

int main(int argc, char **argv)
{
    struct chassis *c = chassis_new("shows", argc, argv);
    setup(c);
    return chassis_run(c);
}
