/* The boot stage that opens the secret stores. */
#include "auth/secret_url.h"
#include "runtime/internal.h"

int stage_secrets(struct chassis *c, struct chassis_error *err)
{
    const struct chassis_config_pairs *urls = &c->settings.secret_urls;
    if (c->secret_store != NULL) {
        c->secret_stores[c->n_secret_stores++] = c->secret_store;
    }
    for (size_t i = 0; i < urls->n; i++) {
        const char *url = urls->items[i].value;
        if (c->n_secret_stores == sizeof c->secret_stores / sizeof c->secret_stores[0]) {
            chassis_error_set(err, CHASSIS_CONFIG, "more than %u secret stores",
                              c->n_secret_stores);
            unstage_secrets(c);
            return CHASSIS_CONFIG;
        }
        if (c->validation.only_checks && strcmp(url, "systemd:") == 0) {
            continue; /* only the service's unit has the credentials */
        }
        struct chassis_secret_store **slot = &c->secret_stores[c->n_secret_stores];
        int rc = chassis_secret_store_open(url, slot, err);
        if (rc != 0) {
            chassis_error_wrap(err, "secrets.%s", urls->items[i].name);
            unstage_secrets(c);
            return rc;
        }
        c->n_secret_stores++;
    }
    return 0;
}

void unstage_secrets(struct chassis *c)
{
    for (unsigned i = 0; i < c->n_secret_stores; i++) {
        if (c->secret_stores[i] != c->secret_store) {
            c->secret_stores[i]->ops->close(c->secret_stores[i]);
        }
    }
    c->n_secret_stores = 0;
}
