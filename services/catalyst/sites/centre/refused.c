/* Boards that dial with a void key. The centre has made that key, so the board may be a site that a
 * restore or a mistake has locked out. It may also be stolen, so only an operator admits it. */
#include "catalyst/sites/centre/internal.h"

#define FORGET_NS (900 * CHASSIS_NS_PER_S)

enum { REFUSED_MAX = 1000 };

bool cat_centre_is_valid(const struct cat_centre *c, const struct cat_site_identity *identity)
{
    const struct cat_site *site = cat_centre_site(c, identity->name, NULL);
    return site != NULL && site->identity.id == identity->id;
}

static void forget_stale(struct cat_centre *c)
{
    uint64_t now_ns = chassis_now_ns(c->options.loop);
    size_t n = 0;
    for (size_t i = 0; i < c->n_refused; i++) {
        if (now_ns - c->refused[i].last_ns < FORGET_NS &&
            !cat_centre_is_valid(c, &c->refused[i].identity)) {
            c->refused[n++] = c->refused[i];
        }
    }
    c->n_refused = n;
}

const struct cat_refused_key *cat_centre_refused(struct cat_centre *c, size_t *ret_n)
{
    forget_stale(c);
    *ret_n = c->n_refused;
    return c->refused;
}

void cat_centre_note_refused(struct cat_centre *c, const struct cat_site_identity *identity)
{
    uint64_t now_ns = chassis_now_ns(c->options.loop);
    char text[CAT_LINK_IDENTITY_MAX + 1];
    for (size_t i = 0; i < c->n_refused; i++) {
        struct cat_refused_key *key = &c->refused[i];
        if (key->identity.id == identity->id && strcmp(key->identity.name, identity->name) == 0) {
            key->last_ns = now_ns;
            return;
        }
    }
    forget_stale(c);
    if (c->n_refused == REFUSED_MAX) {
        return;
    }
    c->refused = array_grow(c->refused, &c->refused_cap, c->n_refused + 1, sizeof *c->refused);
    c->refused[c->n_refused++] = (struct cat_refused_key){*identity, cat_centre_now_ms(c), now_ns};
    cat_site_identity_text(identity, text);
    chassis_log_warn(c->options.log, "a board dials with a void key: see dctl sites admit",
                     chassis_f_str("identity", text));
}
