/* Names in an LMDB repository: create, read, update, delete. They are there after a restart. */
#include <chassis/chassis.h>
#include <examples/crud/v1/crud.chassis.h>

#include "names.h"

static struct chassis_store *store_of(struct chassis_call *call)
{
    return chassis_repository(chassis_call_data(call), "lmdb");
}

static int check_name(const crud_Name *name, struct chassis_error *err)
{
    if (name == NULL || name->first_name[0] == '\0') {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "name.first_name must not be empty");
    }
    return 0;
}

static int create(struct chassis_call *call, const crud_CreateRequest *req,
                  crud_CreateResponse *res, struct chassis_error *err)
{
    CHASSIS_TRY(check_name(req->name, err));
    crud_Name name = *req->name;
    name.id = res->id = chassis_arena_alloc(chassis_call_answer_arena(call), CHASSIS_UUID_SIZE);
    chassis_uuid(name.id);
    return names_put(store_of(call), &name, false, err);
}

static int read_one(struct chassis_call *call, const crud_ReadRequest *req, crud_ReadResponse *res,
                    struct chassis_error *err)
{
    return names_get(store_of(call), req->id, chassis_call_answer_arena(call), &res->name, err);
}

static int update(struct chassis_call *call, const crud_UpdateRequest *req,
                  crud_UpdateResponse *res, struct chassis_error *err)
{
    CHASSIS_TRY(check_name(req->name, err));
    res->id = req->name->id;
    return names_put(store_of(call), req->name, true, err);
}

static int delete_one(struct chassis_call *call, const crud_DeleteRequest *req,
                      crud_DeleteResponse *res, struct chassis_error *err)
{
    res->id = req->id;
    return names_delete(store_of(call), req->id, err);
}

int main(int argc, char **argv)
{
    static const struct crud_functions functions = {
        .create = create, .read = read_one, .update = update, .delete = delete_one};
    struct chassis *c = chassis_new("crud", argc, argv);
    chassis_with_repository(c, &chassis_repository_lmdb, names_tables, NAMES_TABLES);
    chassis_with_rpc_handler(c, crud_service_from(&functions, c));
    chassis_register(c, "examples", NULL, 0);
    chassis_with_route(c, &(struct chassis_route){.prefix = "/examples.crud.v1.CrudService/"});
    chassis_with_route(c, &(struct chassis_route){.name = "crud-grpc",
                                                  .grpc_service = "examples.crud.v1.CrudService"});
    return chassis_run(c);
}
