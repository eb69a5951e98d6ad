#include "draco/rpc/convert.h"

#include "base/json_lex.h"
#include "base/view.h"
#include "draco/catalog/catalog.h"
#include "draco/json/fields.h"
#include "draco/node/node.h"
#include "draco/rpc/convert_catalog.h"

static void *pointers(struct chassis_arena *arena, size_t n)
{
    return chassis_arena_alloc(arena, (n + 1) * sizeof(void *));
}

char *draco_string(struct chassis_arena *arena, struct chassis_view text)
{
    return text.len != 0 ? chassis_arena_text(arena, text) : "";
}

Google__Protobuf__Timestamp *draco_time_message(struct chassis_arena *arena, uint64_t ms)
{
    if (ms == 0) {
        return NULL;
    }
    Google__Protobuf__Timestamp *m =
        chassis_message_new(arena, &google__protobuf__timestamp__descriptor);
    m->seconds = (int64_t)(ms / 1000);
    m->nanos = (int32_t)(ms % 1000 * CHASSIS_NS_PER_MS);
    return m;
}

struct draco_objects_home draco_home(struct draco_op *op)
{
    const char *node = op->everywhere ? DRACO_OBJECTS_EVERYWHERE
                       : draco_objects_are_inherited(op->request.node)
                           ? draco_objects_node()
                           : draco_string(op->arena, op->request.node);
    bool here = strcmp(node, draco_objects_node()) == 0;
    return (struct draco_objects_home){
        .node = node,
        .address = here ? chassis_http_address(op->draco->replica.chassis) : op->address,
        .public_url = op->draco->public_url,
        .store = draco_string(op->arena, op->definition.store),
        .others = op->others,
        .without_signatures = op->without_signatures,
        .offers_inline = op->offers_inline,
    };
}

EXT(Object) **draco_objects_message(struct draco_op *op, struct record_list objects, uint64_t set,
                                    size_t *ret_n)
{
    const struct draco_object *items = objects.items;
    EXT(Object) **all = pointers(op->arena, objects.n);
    size_t n = 0;
    for (size_t i = 0; i < objects.n; i++) {
        if ((set >> i & 1) != 0) {
            all[n] = draco_object_message(op->arena, &items[i], op->id.extension, op->id.version);
            all[n++]->object_provider = draco_string(op->arena, op->definition.provider);
        }
    }
    *ret_n = n;
    return all;
}

void draco_op_check_objects(struct draco_op *op, uint32_t attempt, uint64_t set,
                            draco_objects_done_fn done)
{
    struct draco_objects_home home = draco_home(op);
    struct draco_objects_provided provided = {
        .execution_id = draco_string(op->arena, op->id.text),
        .provider = draco_string(op->arena, op->definition.provider),
        .attempt = attempt,
    };
    provided.objects =
        draco_objects_message(op, attempt != 0 ? op->definition.outputs : op->definition.inputs,
                              set, &provided.n_objects);
    draco_objects_check(&provided, &home, done, op);
}

/* The entries of a map from names to Object or to File. */
static void *object_map(struct draco_op *op, const ProtobufCMessageDescriptor *entry,
                        struct record_list objects, uint64_t set, size_t *ret_n)
{
    EXT(Object) **all = draco_objects_message(op, objects, set, ret_n);
    void **entries = pointers(op->arena, *ret_n);
    for (size_t i = 0; i < *ret_n; i++) {
        void *value = all[i];
        if (entry->fields[1].descriptor == &draft__extensions__v1__file__descriptor) {
            EXT(File) *file = value = EXT_NEW(op->arena, file);
            file->metadata = all[i];
        }
        struct draco_map_entry *m = entries[i] = chassis_message_new(op->arena, entry);
        m->key = all[i]->name;
        m->value = value;
    }
    return entries;
}

static char *status_url(struct draco_op *op, const char *base)
{
    char *url = chassis_arena_alloc(op->arena,
                                    strlen(base) + op->id.text.len + sizeof "/execution//status");
    char *at = stpcpy(stpcpy(url, base), "/execution/");
    stpcpy(mempcpy(at, op->id.text.data, op->id.text.len), "/status");
    return url;
}

static EXT(User) *executor(struct draco_op *op)
{
    EXT(User) *m = EXT_NEW(op->arena, user);
    m->user_id = draco_string(op->arena, op->execution.now.user);
    m->tenant_id = draco_string(op->arena, op->id.tenant);
    return m;
}

#define ENTRY(name) (&draft__extensions__v1__##name##_entry__descriptor)

EXT(Execution) *draco_execution_message(struct draco_op *op)
{
    const struct draco_execution *e = &op->execution;
    struct chassis_arena *a = op->arena;
    EXT(Execution) *m = EXT_NEW(a, execution);
    m->execution_id = draco_string(a, op->id.text);
    m->status = chassis_arena_strdup(a, draco_status_name(e->now.status));
    m->status_message = draco_string(a, e->now.message);
    m->get_execution_status_url = m->put_execution_status_url = status_url(op, op->base_url);
    if (e->now.progress != 0) {
        m->_percent_complete_case =
            DRAFT__EXTENSIONS__V1__EXECUTION___PERCENT_COMPLETE_PERCENT_COMPLETE;
        m->percent_complete = (double)(e->now.progress - 1) / DRACO_PROGRESS_SCALE;
    }
    m->last_updated_utc = draco_time_message(a, e->now.updated_ms);
    m->expiration_date_time_utc = draco_time_message(a, e->now.deadline_ms);
    m->properties = draco_pairs_message(a, ENTRY(execution__properties), op->request.properties,
                                        &m->n_properties);
    m->result_data = draco_string(a, e->result_data);
    m->input_objects =
        object_map(op, ENTRY(execution__input_objects), op->definition.inputs,
                   e->now.status == DRACO_PENDING ? ~e->inputs : 0, &m->n_input_objects);
    m->output_objects = object_map(op, ENTRY(execution__output_objects), op->definition.outputs,
                                   e->outputs, &m->n_output_objects);
    m->validation_errors =
        draco_list_message(a, &draft__extensions__v1__error__descriptor,
                           &draco_validation_error_layout, e->errors, &m->n_validation_errors);
    m->extension_id = draco_string(a, op->id.extension);
    m->extension_version_id = draco_string(a, op->id.version);
    m->profile_name = draco_string(a, e->now.profile);
    m->priority = chassis_arena_strdup(a, draco_priority_name(e->now.priority));
    m->executor = executor(op);
    m->attempt = e->now.attempt;
    m->dead = e->now.dead;
    m->idempotency_key = draco_string(a, op->request.idempotency_key);
    m->input_digest = draco_string(a, op->request.input_digest);
    m->reason = e->now.reason != 0 ? chassis_arena_strdup(a, draco_reason_name(e->now.reason)) : "";
    m->not_before = draco_time_message(a, e->resume_ms);
    m->created_utc = draco_time_message(a, e->created_ms);
    if (e->policy.model != 0) { /* a watcher hears of executions that are gone */
        m->execution_model = draco_string(a, draco_model_text(e->policy.model, e->policy.adapter));
    }
    m->schedule = draco_string(a, e->now.schedule);
    return m;
}

EXT(Job) *draco_job_message(struct draco_op *op)
{
    const struct draco_execution *e = &op->execution;
    struct chassis_arena *a = op->arena;
    struct chassis_buf settings = {0};
    EXT(Job) *m = EXT_NEW(a, job);
    m->execution_id = draco_string(a, op->id.text);
    m->profile_name = m->execution_profile = draco_string(a, e->now.profile);
    m->extension_id = draco_string(a, op->id.extension);
    m->extension_version_id = draco_string(a, op->id.version);
    /* An extension sends its credential there, so the client's Host header must not count. */
    m->get_execution_status_url = status_url(op, op->draco->base_url);
    /* The signature of a direct job does not cover the second URL. */
    m->put_execution_status_url = e->policy.direct ? "" : m->get_execution_status_url;
    m->created_date_time_utc = draco_time_message(a, e->created_ms);
    m->last_updated_date_time_utc = draco_time_message(a, e->now.updated_ms);
    m->expiration_date_time_utc = draco_time_message(a, e->now.deadline_ms);
    m->priority = e->now.priority;
    m->executor = executor(op);
    m->properties =
        draco_pairs_message(a, ENTRY(job__properties), op->request.properties, &m->n_properties);
    m->input_objects = object_map(op, ENTRY(job__input_objects), op->definition.inputs, e->inputs,
                                  &m->n_input_objects);
    m->output_objects = object_map(op, ENTRY(job__output_objects), op->definition.outputs,
                                   UINT64_MAX, &m->n_output_objects);
    m->request_parameters = draco_string(a, op->request.request_data);
    m->validate_only = e->policy.validate_only;
    m->attempt = op->attempt;
    m->execution_model = draco_string(a, draco_model_text(e->policy.model, e->policy.adapter));
    m->object_provider = draco_string(a, op->definition.provider);
    draco_pairs_print(op->definition.settings, &settings);
    m->execution_parameters = draco_string(a, chassis_buf_view(&settings));
    chassis_buf_fini(&settings);
    return m;
}

EXT(Service) **draco_services_message(struct draco_op *op)
{
    size_t n;
    return draco_list_message(op->arena, &draft__extensions__v1__service__descriptor,
                              &draco_service_layout, op->definition.services, &n);
}

int draco_object_set(struct record_list objects, char *const *names, size_t n, uint64_t *ret_set,
                     struct chassis_error *err)
{
    const struct draco_object *items = objects.items;
    struct chassis_buf unknown = {0};
    *ret_set = 0;
    for (size_t i = 0; i < n; i++) {
        size_t k = 0;
        while (k < objects.n && !chassis_view_is_nocase(items[k].name, names[i])) {
            k++;
        }
        if (k < objects.n) {
            *ret_set |= UINT64_C(1) << k;
        } else {
            chassis_buf_printf(&unknown, "%s'%s'", unknown.len != 0 ? ", " : "", names[i]);
        }
    }
    int r = unknown.len == 0 ? 0
                             : chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                                 "[E113]: the version has no such objects: %s",
                                                 (const char *)unknown.data);
    chassis_buf_fini(&unknown);
    return r;
}

bool draco_op_json(struct draco_op *op, const char *field, const char *text)
{
    struct chassis_view json = chassis_view_str(text);
    struct chassis_error err;
    err.code = 0;
    if (!draco_op_within(op, field, json.len, DRACO_DATA_MAX)) {
        return false;
    }
    if (json.len == 0 || lex_validate(json, 0, &err)) {
        return true;
    }
    draco_op_fail(op, CHASSIS_INVALID_ARGUMENT, "'%s' is no JSON: %s", field,
                  err.code != 0 ? err.text : "text follows the value");
    return false;
}
