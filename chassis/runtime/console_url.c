#include "runtime/console_url.h"

#include "base/host_port.h"
#include "config/keys.h"

/* clang-format off */
#define KEYS(KEY) \
    KEY(url, STRING, "service.console_url", NULL, "Where people open the console, as http://host:port or https://host. Pages link to it; default: port 2300 of the same host.")
CONFIG_KEYS(config, KEYS);
/* clang-format on */

const char *runtime_console_url(void)
{
    return config.url != NULL && config.url[0] != '\0' ? config.url : NULL;
}

void runtime_console_url_check(struct chassis_buf *problems)
{
    const char *url = runtime_console_url();
    if (url == NULL) {
        return;
    }
    size_t scheme = strncmp(url, "http://", 7) == 0 ? 7 : strncmp(url, "https://", 8) == 0 ? 8 : 0;
    size_t len = strcspn(url + scheme, "/?#@ ");
    const char *rest = url + scheme + len;
    struct host_port at;
    if (scheme == 0 || !host_port_split(chassis_view(url + scheme, len), &at) ||
        at.host[0] == '\0' || (rest[0] != '\0' && strcmp(rest, "/") != 0)) {
        chassis_buf_printf(
            problems,
            "service.console_url: '%s' is not http://host:port or https://host:port, "
            "without a path\n",
            url);
    }
}
