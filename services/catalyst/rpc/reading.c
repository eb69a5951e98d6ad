#include "catalyst/rpc/reading.h"

#include "catalyst/rpc/convert.h"
#include "catalyst/rpc/access.h"

void cat_reading_init(struct cat_reading *r, struct chassis_call *call)
{
    r->call = call;
    chassis_call_on_end(call, cat_reading_fini, r);
}

void cat_reading_fini(struct chassis_call *call, void *data)
{
    struct cat_reading *r = data;
    chassis_cancel(cat_service_of(call)->loop, &r->timer);
    cat_reader_close(r->reader);
    cat_filter_free(r->filter);
    chassis_buf_fini(&r->out);
}

bool cat_reading_open(struct cat_reading *r, struct cat_reader_options options)
{
    struct cat_broker *broker = cat_service_of(r->call)->broker;
    struct chassis_error err = {0};
    struct cat_stream_info info;
    options.start = r->start;
    options.filter = r->filter;
    options.data = r;
    /* A reader of all streams is checked for each event. */
    int rc = options.stream.len != 0 ? cat_check_consume(r->call, options.stream, &err)
                                     : access_begin_filter(r->call, ACCESS_NO_RIGHT, &err);
    if (rc != 0 || cat_reader_open(broker, &options, &r->reader, &err) != 0) {
        chassis_call_fail_error(r->call, &err);
    }
    if (chassis_call_ended(r->call)) { /* also by a reader that could not find its start */
        return false;
    }
    if (options.stream.len != 0 && cat_stream_get(broker, options.stream, &info, NULL) == 0) {
        r->end = info.log.readable + 1;
    }
    cat_reader_wake(r->reader);
    return true;
}

void cat_reading_put_event(struct cat_reading *r, const struct cat_log_event *stored)
{
    cat_put_delivery(&r->out, stored, 0, cat_reader_epoch(r->reader, stored->sequence));
}

void cat_reading_put_position(struct cat_reading *r, uint64_t next)
{
    wire_append_nonzero(&r->out, 2, next);
    cat_put_fixed64(&r->out, 4, next != 0 ? cat_reader_epoch(r->reader, next - 1) : 0);
}

void cat_reading_ended(void *data, int status, const struct chassis_error *err)
{
    struct cat_reading *r = data;
    chassis_call_fail_error(r->call, err);
}
