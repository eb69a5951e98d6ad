/* The steps of an order (RFC 8555, section 7):
 *
 *   directory ─▶ account ─▶ order ─▶ authorization ─▶ challenge ─▶ (valid) ─▶ finalize ─▶ certificate */
#include "client.h"

#include <chassis/plugin/secret_store.h>

#include "auth/jose.h"
#include "base/backoff.h"
#include "base/json_text.h"
#include "base/view.h"
#include "exchange.h"
#include "os/os.h"
#include "records.h"

enum { JOB_S = 180, POLL_MIN_MS = 250, POLL_MAX_MS = 5000, REVALIDATION_S = 15 };

int acme_client_open(struct acme_client *c, struct chassis_error *err)
{
    chassis_arena_init(&c->arena, NULL, 0, 0);
    c->deadline_ns = chassis_os_monotonic_ns() + JOB_S * CHASSIS_NS_PER_S;
    return chassis_fetch_handle_new(&c->handle, err);
}

void acme_client_close(struct acme_client *c)
{
    chassis_fetch_handle_free(c->handle);
    chassis_fetch_request_fini(&c->request);
    chassis_acme_key_free(c->signer);
    chassis_acme_chain_fini(&c->chain);
    chassis_secret_wipe(&c->account_key);
    chassis_secret_wipe(&c->key);
    chassis_buf_fini(&c->failure);
    chassis_arena_fini(&c->arena);
}

void acme_client_cancel(struct acme_client *c)
{
    chassis_fetch_handle_cancel(c->handle, &c->request);
}

static bool has_status(const struct acme_client *c, const char *status)
{
    return jose_is(jose_text(&c->answer, "status"), status);
}

/* Reads `url` again for as long as the answer has this status. */
static bool poll_while(struct acme_client *c, const char *url, const char *status)
{
    for (unsigned i = 0; has_status(c, status); i++) {
        if (!acme_pause(c, backoff_ceiling(POLL_MIN_MS, POLL_MAX_MS, i)) || !acme_read(c, url)) {
            return false;
        }
    }
    return true;
}

static bool read_directory(struct acme_client *c)
{
    if (!acme_get(c, c->directory)) {
        return false;
    }
    c->nonce_url = acme_text(c, &c->answer, "newNonce");
    c->has_renewal_info = jose_text(&c->answer, "renewalInfo").len != 0;
    return c->nonce_url[0] != '\0' || acme_fail(c, "%s is no directory of ACME", c->directory);
}

/* For a key that it knows, the authority returns the account that exists. So no URL is stored. */
static bool find_account(struct acme_client *c, const char *url)
{
    struct chassis_buf payload = {0};
    chassis_buf_append_str(&payload, "{\"termsOfServiceAgreed\":true,\"contact\":[");
    text_print_string(chassis_view_str(chassis_arena_printf(&c->arena, "mailto:%s", c->email)),
                      &payload);
    chassis_buf_append_str(&payload, "]}");
    if (!acme_post(c, url, (const char *)chassis_arena_take(&c->arena, &payload).data)) {
        return false;
    }
    c->account_url = acme_header(c, "location");
    return true;
}

/* An order that names the certificate which it replaces is free of some limits. The authority refuses
 * that name if another account has the certificate, or another order has replaced it. */
static bool place_order(struct acme_client *c, const char *url)
{
    const char *names = chassis_arena_printf(
        &c->arena, "{\"identifiers\":[{\"type\":\"dns\",\"value\":\"%s\"}]", c->host);
    if (c->has_renewal_info && c->renewal_id[0] != '\0') {
        struct chassis_buf payload = {0};
        chassis_buf_printf(&payload, "%s,\"replaces\":", names);
        text_print_string(chassis_view_str(c->renewal_id), &payload);
        chassis_buf_append_byte(&payload, '}');
        bool placed = acme_post(c, url, (const char *)chassis_arena_take(&c->arena, &payload).data);
        if (placed || c->request.status / 100 != 4 || c->request.status == 429) {
            return placed;
        }
    }
    return acme_post(c, url, chassis_arena_printf(&c->arena, "%s}", names));
}

/* In the authorization that was read last. */
static bool find_challenge(struct acme_client *c, struct chassis_jwt_object *ret_challenge)
{
    struct chassis_view rest = jose_member(&c->answer, "challenges");
    while (acme_next_object(c, &rest, ret_challenge)) {
        if (jose_is(jose_text(ret_challenge, "type"), "http-01")) {
            return true;
        }
    }
    return acme_fail(c, "the authority offers no challenge by HTTP (http-01)");
}

/* An authority may note a failure in the challenge, and leave the authorization pending. While the
 * challenge is "processing" it tries again (RFC 8555, 8.2). Other hosts wait meanwhile, so that gets
 * little time. */
static bool poll_authorization(struct acme_client *c, const char *url)
{
    uint64_t end_ns = chassis_os_monotonic_ns() + REVALIDATION_S * CHASSIS_NS_PER_S;
    for (unsigned i = 0; has_status(c, "pending"); i++) {
        struct chassis_jwt_object challenge, problem;
        if (!find_challenge(c, &challenge)) {
            return false;
        }
        struct chassis_view status = jose_text(&challenge, "status");
        bool may_pass = jose_is(status, "valid") ||
                        (jose_is(status, "processing") && chassis_os_monotonic_ns() < end_ns);
        if (!may_pass && jose_object_parse(jose_member(&challenge, "error"), &c->arena, &problem)) {
            return acme_fail_with_problem(c, jose_member(&challenge, "error"),
                                          "the challenge has failed");
        }
        if (!acme_pause(c, backoff_ceiling(POLL_MIN_MS, POLL_MAX_MS, i)) || !acme_read(c, url)) {
            return false;
        }
    }
    return true;
}

/* An authorization may be valid from an earlier order, or its challenge be under way from one. */
static bool authorize(struct acme_client *c, const char *url)
{
    struct chassis_jwt_object challenge;
    if (!acme_read(c, url)) {
        return false;
    }
    if (has_status(c, "pending") && !find_challenge(c, &challenge)) {
        return false;
    }
    if (has_status(c, "pending") && jose_is(jose_text(&challenge, "status"), "pending") &&
        !(acme_post(c, acme_text(c, &challenge, "url"), "{}") && acme_pause(c, POLL_MIN_MS) &&
          acme_read(c, url))) {
        return false;
    }
    if (!poll_authorization(c, url)) {
        return false;
    }
    if (has_status(c, "valid")) {
        return true;
    }
    const char *otherwise = chassis_arena_printf(&c->arena, "the authorization is '%.40s'",
                                                 acme_text(c, &c->answer, "status"));
    return find_challenge(c, &challenge) &&
           acme_fail_with_problem(c, jose_member(&challenge, "error"), otherwise);
}

static bool authorize_all(struct acme_client *c, struct chassis_view urls)
{
    struct lexer l = jose_lexer(urls, &c->arena);
    struct chassis_view url;
    while ((lex_take(&l, '[') || lex_take(&l, ',')) && lex_string(&l, &url) == 0) {
        if (!authorize(c, chassis_arena_text(&c->arena, url))) {
            return false;
        }
    }
    return true;
}

static bool expect_order(struct acme_client *c, const char *status)
{
    return has_status(c, status) ||
           acme_fail_with_problem(c, jose_member(&c->answer, "error"),
                                  chassis_arena_printf(&c->arena, "the order is '%.40s', not '%s'",
                                                       acme_text(c, &c->answer, "status"), status));
}

static bool finalize(struct acme_client *c, const char *order_url,
                     const struct chassis_acme_key *key)
{
    struct chassis_error err = {0};
    struct chassis_buf payload = {0};
    chassis_buf_append_str(&payload, "{\"csr\":\"");
    chassis_acme_print_request(key, c->host, &payload);
    chassis_buf_append_str(&payload, "\"}");
    const char *text = (const char *)chassis_arena_take(&c->arena, &payload).data;
    if (!acme_post(c, acme_text(c, &c->answer, "finalize"), text) ||
        !poll_while(c, order_url, "processing") || !expect_order(c, "valid") ||
        !acme_read(c, acme_text(c, &c->answer, "certificate"))) {
        return false;
    }
    if (chassis_acme_chain_read(chassis_buf_view(&c->request.answer), key, c->host, &c->chain,
                                &err) != 0) {
        return acme_fail(c, "%s", err.text);
    }
    return c->chain.pem.len <= ACME_CHAIN_MAX ||
           acme_fail(c, "the certificate's chain is larger than 32 KiB");
}

void acme_client_order(struct acme_client *c)
{
    c->signer = chassis_acme_key_new(chassis_buf_view(&c->account_key));
    if (c->signer == NULL) {
        acme_fail(c, "the account has no key on P-256");
        return;
    }
    if (!read_directory(c)) {
        return;
    }
    const char *new_order = acme_text(c, &c->answer, "newOrder");
    if (!find_account(c, acme_text(c, &c->answer, "newAccount")) || !place_order(c, new_order)) {
        return;
    }
    const char *order_url = acme_header(c, "location");
    if (!authorize_all(c, jose_member(&c->answer, "authorizations")) || !acme_read(c, order_url) ||
        !poll_while(c, order_url, "pending") || !expect_order(c, "ready")) {
        return;
    }
    struct chassis_acme_key *key = chassis_acme_key_make(&c->key);
    finalize(c, order_url, key);
    chassis_acme_key_free(key);
}

void acme_client_ask_window(struct acme_client *c)
{
    struct chassis_jwt_object window;
    int64_t start_s, end_s;
    int32_t nanos;
    if (!read_directory(c) || !c->has_renewal_info) {
        return;
    }
    const char *url = chassis_arena_printf(&c->arena, "%s/%s",
                                           acme_text(c, &c->answer, "renewalInfo"), c->renewal_id);
    if (acme_get(c, url) &&
        jose_object_parse(jose_member(&c->answer, "suggestedWindow"), &c->arena, &window) &&
        text_parse_timestamp(jose_text(&window, "start"), &start_s, &nanos) &&
        text_parse_timestamp(jose_text(&window, "end"), &end_s, &nanos) && 0 < start_s &&
        start_s < end_s) {
        c->window_start_s = start_s;
        c->window_end_s = end_s;
    }
}

bool acme_client_was_cut_off(const struct acme_client *c)
{
    bool has_directory = c->nonce_url != NULL && c->nonce_url[0] != '\0';
    return c->failure.len != 0 && (c->request.status == 0 || !has_directory);
}
