/* SiteService.Connect: joins a call to a tunnel. */
#include <sys/param.h>

#include "catalyst/rpc/sites.h"
#include "catalyst/sites/link/tunnels.h"
#include "rpc/actions.h"

#define SUFFIX ".site"

static void copy_down(struct chassis_call *call, struct cat_site_connect *c)
{
    size_t n = MIN(c->unsent.len, cat_tunnel_status(c->tunnel).room);
    if (n != 0) {
        cat_tunnel_write(c->tunnel, chassis_view(c->unsent.data, n));
        c->unsent = chassis_view(c->unsent.data + n, c->unsent.len - n);
        c->bytes_down += n;
    }
    if (c->unsent.len == 0 && c->eof) {
        cat_tunnel_write_eof(c->tunnel);
    }
    if (c->held != (c->unsent.len != 0)) {
        c->held = !c->held;
        (c->held ? chassis_call_hold : chassis_call_resume)(call);
    }
}

/* False if the input has to wait for the client. */
static bool copy_up(struct chassis_call *call, struct cat_site_connect *c,
                    struct chassis_view input)
{
    SITE(ConnectResponse) res = SITE_INIT(CONNECT_RESPONSE);
    res.data = (ProtobufCBinaryData){input.len, (uint8_t *)(uintptr_t)input.data};
    if (chassis_call_send(call, &res) != 0) {
        return false;
    }
    c->bytes_up += input.len;
    cat_tunnel_consume(c->tunnel, input.len);
    return true;
}

static void on_changed(void *call)
{
    struct cat_site_connect *c = chassis_call_state(call);
    struct cat_tunnel_status status = cat_tunnel_status(c->tunnel);
    bool drained = status.input.len == 0 || copy_up(call, c, status.input);
    if (drained && status.eof) {
        chassis_call_finish(call);
    } else if (drained && status.end != NULL) {
        chassis_call_fail(call, CHASSIS_UNAVAILABLE, "site '%s': %s", c->site, status.end);
    } else {
        copy_down(call, c);
    }
}

static void on_writable(struct chassis_call *call, void *data)
{
    on_changed(call);
}

/* The chassis does not end a call that is held, so these two do. */
static void on_cancel(struct chassis_call *call, void *data)
{
    chassis_call_fail(call, CHASSIS_CANCELLED, "the caller has gone");
}

static void on_drain(struct chassis_call *call, void *data)
{
    chassis_call_fail(call, CHASSIS_UNAVAILABLE, "the centre stops, or its leader changes");
}

static void on_end(struct chassis_call *call, void *data)
{
    struct cat_site_connect *c = data;
    chassis_log_info(chassis_call_logger(call), "tunnel closed", chassis_f_str("site", c->site),
                     chassis_f_u64("bytes_up", c->bytes_up),
                     chassis_f_u64("bytes_down", c->bytes_down));
    cat_tunnel_close(c->tunnel, "the centre has closed it");
}

static const struct cat_site *find_site(struct cat_centre *centre, const char *name,
                                        struct chassis_error *err)
{
    char bare[CAT_SITE_NAME_MAX + 1] = "";
    const char *dot = strrchr(name, '.');
    if (dot == NULL || strcmp(dot, SUFFIX) != 0 || dot - name > CAT_SITE_NAME_MAX ||
        cat_centre_site(centre, name, NULL) != NULL) {
        return cat_centre_site(centre, name, err);
    }
    memcpy(bare, name, (size_t)(dot - name));
    return cat_centre_site(centre, bare, err);
}

static int open_tunnel(struct chassis_call *call, struct cat_site_connect *c,
                       const SITE(ConnectRequest) * req, struct chassis_error *err)
{
    struct cat_centre *centre = cat_service_of(call)->sites->centre;
    const struct cat_site *site = find_site(centre, req->name, err);
    if (site == NULL || cat_site_name_check("target", req->target, err) != 0) {
        return err->code;
    }
    memcpy(c->site, site->identity.name, sizeof c->site);
    if (!site->facts.connected) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "site '%s' has no link to the centre",
                                 c->site);
    }
    if (cat_tunnel_open(cat_centre_links(centre), c->site, req->target, &c->tunnel, err) != 0) {
        return chassis_error_wrap(err, "site '%s'", c->site);
    }
    const char *actor = chassis_call_peer(call)->actor;
    chassis_log_info(chassis_call_logger(call), "tunnel opened", chassis_f_str("site", c->site),
                     chassis_f_str("target", req->target), chassis_f_str("actor", actor));
    rpc_actions_note(call);
    cat_tunnel_watch(c->tunnel, on_changed, call);
    chassis_call_on_end(call, on_end, c);
    chassis_call_on_writable(call, on_writable, NULL);
    chassis_call_on_cancel(call, on_cancel, NULL);
    chassis_call_on_drain(call, on_drain, NULL);
    return 0;
}

void cat_site_connect_message(struct chassis_call *call, const SITE(ConnectRequest) * req)
{
    struct cat_site_connect *c = chassis_call_state(call);
    struct chassis_error err = {0};
    if (c->eof) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT, "no message may follow 'eof'");
        return;
    }
    if (c->tunnel == NULL && open_tunnel(call, c, req, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    c->unsent = chassis_view(req->data.data, req->data.len);
    c->eof = req->eof;
    copy_down(call, c);
}

void cat_site_connect_end(struct chassis_call *call)
{
    struct cat_site_connect *c = chassis_call_state(call);
    if (c->tunnel == NULL) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT, "no message came that names the site");
        return;
    }
    c->eof = true;
    copy_down(call, c);
}
