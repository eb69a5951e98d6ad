/* Uses what a program finds on its system without linking it: authorities, a locale and converters. */
#include <iconv.h>
#include <locale.h>
#include <stdlib.h>
#include <wctype.h>

#include <chassis/chassis.h>
#include <chassis/fetch.h>
#include <chassis/sql.h>

static void fetch(struct chassis_call *call, const struct chassis_http_request *request)
{
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    const struct chassis_tls_files tls = {.ca = getenv("DRAFT_SERVICE_NETWORK_TLS_CA")};
    const struct chassis_fetch get = {
        .url = chassis_arena_printf(arena, "https://127.0.0.1:%s/", request->rest), .tls = &tls};
    struct chassis_error err = {0};
    unsigned status;
    int rc = chassis_fetch(chassis_call_data(call), &get, arena, &status, NULL, &err);
    chassis_http_answer(call, 200, "text/plain",
                        chassis_view_str(rc == 0 ? "reached" : chassis_error_text(&err)));
}

static void text(struct chassis_call *call, const struct chassis_http_request *request)
{
    const char *answer = "no locale";
    locale_t unicode = newlocale(LC_CTYPE_MASK, "C.UTF-8", NULL);
    if (unicode != NULL) {
        answer = towlower_l(0xc4, unicode) == 0xe4 ? "a locale" : answer;
        freelocale(unicode);
    }
    iconv_t latin = iconv_open("UTF-8", "ISO-8859-1");
    if ((intptr_t)latin != -1) {
        answer = chassis_arena_printf(chassis_call_answer_arena(call), "%s and converters", answer);
        iconv_close(latin);
    }
    chassis_http_answer(call, 200, "text/plain", chassis_view_str(answer));
}

int main(int argc, char **argv)
{
    struct chassis *c = chassis_new("packed", argc, argv);
    chassis_database(c, "main");
    chassis_with_http_route(c, &(struct chassis_http_route){
                                   .method = "GET", .path = "/fetch", .handle = fetch, .data = c});
    chassis_with_http_route(
        c, &(struct chassis_http_route){.method = "GET", .path = "/text", .handle = text});
    return chassis_run(c);
}
