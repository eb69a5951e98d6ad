/* dctl machine certificate. */
#include "auth/identity.h"
#include "cli/value.h"
#include "machine.h"
#include "member/authority.h"
#include "trust/trust.h"

int machine_cmd_certificate(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    const char *names[AUTHORITY_NAMES_MAX] = {argv[0]}, *folder = dctl_field_or(d, "to", ".");
    size_t n = 1;
    for (const char *host; (host = dctl_repeated(d, "host", (unsigned)n - 1)) != NULL; n++) {
        if (n == AUTHORITY_NAMES_MAX) {
            return dctl_usage(d, "a certificate has at most %d names", AUTHORITY_NAMES_MAX);
        }
        names[n] = host;
    }
    uint64_t lifetime_ms = dctl_duration_ms(d, "lifetime", 1000 * (uint64_t)AUTHORITY_YEAR_S);
    if (!authority_name_valid(argv[0]) || argv[0][0] == '*' || strcmp(argv[0], "ca") == 0) {
        return dctl_usage(
            d, "'%s' cannot name a holder: letters, digits, '-', '_' and '.', not 'ca'", argv[0]);
    }
    if (lifetime_ms < 1000 || folder[0] == '\0') {
        return dctl_usage(d, "--lifetime is at least 1s, and --to is not empty");
    }
    struct machine_tls tls = {0}, paths = machine_holder_paths(d, folder, argv[0]);
    struct authority_facts facts;
    int ahead = trust_calls_as_self(d) && machine_call_as_self(d, err) != 0
                    ? dctl_code_of(err)
                    : trust_sign_ahead(d, names, n, lifetime_ms / 1000, &tls, err);
    if (ahead < 0 || (!ahead && machine_sign(d, names, n, lifetime_ms / 1000, &tls, err) != 0) ||
        authority_describe(chassis_view_str(tls.certificate), &facts, err) != 0) {
        return dctl_code_of(err);
    }
    const char *ca = trust_authorities_for(d, host_read(d, paths.ca, NULL), tls.ca);
    if (ca != NULL && authority_verify(chassis_view_str(ca), chassis_view_str(tls.certificate),
                                       NULL, NULL) != 0) {
        return chassis_error_set(
            err, CHASSIS_ALREADY_EXISTS,
            "'%s' is of another authority: delete it, or name another folder with --to", paths.ca);
    }
    tls.ca = ca != NULL ? machine_ca_updated(d, ca, tls.ca) : tls.ca;
    if (host_make_folder(d, folder, 0700, err) != 0 ||
        machine_tls_write(&paths, &tls, false, err) != 0 ||
        (dctl_flag(d, "with-context") && machine_write_context(d, folder, argv[0], err) != 0)) {
        return dctl_code_of(err);
    }
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_text(&d->arena, map, "certificate", paths.certificate);
    dctl_add_text(&d->arena, map, "key", paths.key);
    dctl_add_text(&d->arena, map, "ca", paths.ca);
    dctl_add_time_ns(&d->arena, map, "expires", (uint64_t)facts.ends_s * 1000000000);
    struct certificate_id id;
    if (certificate_id_of_pem(chassis_view_str(tls.certificate), &id)) {
        dctl_add_text(&d->arena, map, "serial", id.serial);
    }
    return dctl_print(d, map, NULL);
}
