#include "drasi/mysql/connection.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <sys/param.h>
#include <sys/socket.h>

#include <mysql.h>

#include <mariadb_rpl.h>

#include "drasi/connectors/plugin.h"

enum { CLIENT_ERROR_FIRST = 2000, CLIENT_ERROR_LAST = 2999, HEARTBEATS = 4 };
enum { HEARTBEAT_MAX_MS = 2500 }; /* the stream has periodic work, which it does between events */

/* None of them reads the terminal, or sends the password unencrypted. */
#define AUTHENTICATIONS                                                                            \
    "mysql_native_password,caching_sha2_password,sha256_password,client_ed25519,parsec"
/* With others the library takes a host for a list, the URL of a plugin, or options of its own. */
#define HOST_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-:%"

static _Thread_local struct my_connection *calling; /* the library's callback gets no data */

static void begin_call(struct my_connection *db)
{
    calling = db;
    db->error = 0;
    db->interruption.code = 0;
}

static int before_waiting(struct my_connection *db)
{
    int rc = db->before_waiting != NULL ? db->before_waiting(db->data, &db->interruption) : 0;
    calling = db; /* it may have used another connection */
    return rc;
}

static int wait_for_socket(my_socket fd, my_bool reads, int ignored_ms)
{
    struct my_connection *db = calling;
    struct chassis_error *err = &db->interruption;
    uint64_t timeout_ms = db->connector->options->sources_timeout_ms;
    int rc = err->code == 0 ? before_waiting(db) : err->code;
    uint64_t now_ms = drs_connector_now_ms(), until_ms = now_ms + timeout_ms;
    while (rc == 0 && now_ms < until_ms) {
        rc = drs_connector_wait(db->connector, fd, reads ? POLLIN : POLLOUT,
                                (int)(until_ms - now_ms));
        now_ms = drs_connector_now_ms();
        if (rc == 0 && now_ms < until_ms) { /* a wake-up */
            rc = before_waiting(db);
        }
    }
    if (rc > 0 && !reads &&
        getsockopt(fd, SOL_SOCKET, SO_ERROR, &db->socket_error, &(socklen_t){sizeof(int)}) == 0 &&
        db->socket_error != 0) {
        errno = db->socket_error;
        return -1;
    }
    if (rc > 0) {
        return 1;
    }
    err->code =
        rc != 0 ? rc
                : chassis_error_set(err, CHASSIS_DEADLINE_EXCEEDED,
                                    "MySQL does not answer within %g s", (double)timeout_ms / 1000);
    errno = ETIMEDOUT;
    return -1;
}

static int failure(struct my_connection *db, struct chassis_error *err)
{
    unsigned number = mysql_errno(db->mysql);
    if (db->interruption.code != 0) {
        *err = db->interruption;
        return err->code;
    }
    db->error = number >= CLIENT_ERROR_FIRST && number <= CLIENT_ERROR_LAST ? 0 : number;
    return chassis_error_set(
        err, db->error != 0 ? CHASSIS_FAILED_PRECONDITION : CHASSIS_UNAVAILABLE, "MySQL: %s",
        number != 0 ? mysql_error(db->mysql) : "it has ended the connection");
}

/* --- connecting --- */

static void set_options(struct my_connection *db, const char *ssl)
{
    const struct drs_connectors_options *options = db->connector->options;
    unsigned timeout_s = (unsigned)(options->sources_timeout_ms + 999) / 1000;
    unsigned tcp = MYSQL_PROTOCOL_TCP, off = 0;
    size_t packet_bytes = 1 << 30;
    my_bool tls = strcmp(ssl, "disable") != 0, verify = strcmp(ssl, "verify-full") == 0;
    mysql_optionsv(db->mysql, MYSQL_OPT_PROTOCOL, &tcp); /* a local socket knows Drasi's account */
    mysql_optionsv(db->mysql, MYSQL_OPT_LOCAL_INFILE, &off);
    mysql_optionsv(db->mysql, MARIADB_OPT_RESTRICTED_AUTH, AUTHENTICATIONS);
    mysql_optionsv(db->mysql, MARIADB_OPT_IO_WAIT, wait_for_socket);
    mysql_optionsv(db->mysql, MYSQL_OPT_CONNECT_TIMEOUT, &timeout_s);
    mysql_optionsv(db->mysql, MYSQL_OPT_READ_TIMEOUT, &timeout_s);
    mysql_optionsv(db->mysql, MYSQL_OPT_WRITE_TIMEOUT, &timeout_s);
    mysql_optionsv(db->mysql, MYSQL_OPT_MAX_ALLOWED_PACKET, &packet_bytes);
    mysql_optionsv(db->mysql, MYSQL_SET_CHARSET_NAME, "utf8mb4");
    mysql_optionsv(db->mysql, MYSQL_OPT_SSL_ENFORCE, &tls);
    mysql_optionsv(db->mysql, MYSQL_OPT_SSL_VERIFY_SERVER_CERT, &verify);
    if (verify && options->sources_ca != NULL && options->sources_ca[0] != '\0') {
        mysql_optionsv(db->mysql, MYSQL_OPT_SSL_CA, options->sources_ca);
    }
}

/* For a null the library would take the account's name, or a password from the environment. */
static const char *text_of(const struct chassis_buf *buf)
{
    return buf->data != NULL ? (const char *)buf->data : "";
}

static int log_in(struct my_connection *db, struct chassis_error *err)
{
    struct drs_connector *c = db->connector;
    struct chassis_buf host = {0}, user = {0}, password = {0};
    unsigned port = (unsigned)drs_value_get(c->properties, "port").integer;
    int rc = drs_property_secret(c, "host", &host, err);
    rc = rc == 0 ? drs_plugin_check_secrets(c, text_of(&host), port, err) : rc;
    rc = rc == 0 ? drs_property_secret(c, "user", &user, err) : rc;
    rc = rc == 0 ? drs_property_secret(c, "password", &password, err) : rc;
    if (rc == 0 && (host.len == 0 || strspn(text_of(&host), HOST_CHARACTERS) != host.len)) {
        rc = chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                               "property 'host' must be one name or IP address");
    }
    begin_call(db);
    if (rc == 0 && mysql_real_connect(db->mysql, text_of(&host), text_of(&user), text_of(&password),
                                      NULL, port, NULL, 0) == NULL) {
        rc = db->socket_error != 0 && db->interruption.code == 0
                 ? chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                     "MySQL: cannot connect to port %u: %s", port,
                                     strerror(db->socket_error))
                 : failure(db, err);
    }
    chassis_secret_wipe(&host);
    chassis_secret_wipe(&user);
    chassis_secret_wipe(&password);
    return rc;
}

int my_open(struct my_connection *db, struct drs_connector *c, struct chassis_error *err)
{
    const char *ssl = drs_property(c, "ssl");
    *db = (struct my_connection){.connector = c, .mysql = mysql_init(NULL)};
    if (db->mysql == NULL) {
        return chassis_error_code(err, -ENOMEM, "make a client of MySQL");
    }
    set_options(db, ssl);
    int rc = log_in(db, err);
    if (rc != 0) {
        return rc;
    }
    if (strcmp(ssl, "disable") != 0 && strcmp(ssl, "prefer") != 0 &&
        mysql_get_ssl_cipher(db->mysql) == NULL) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "'ssl' is '%s', but the server offers no TLS", ssl);
    }
    int fd = mysql_get_socket(db->mysql);
    fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) | O_NONBLOCK); /* else TLS would wait by itself */
    db->is_mariadb = strstr(mysql_get_server_info(db->mysql), "MariaDB") != NULL;
    db->version = mysql_get_server_version(db->mysql);
    /* Without autocommit a read would keep its table locked against ALTER TABLE for ever. */
    return my_run(db, err,
                  "SET NAMES utf8mb4, autocommit = 1, completion_type = 'NO_CHAIN',"
                  "sql_mode = '', sql_quote_show_create = 1, time_zone = '+00:00',"
                  "character_set_results = NULL, sql_select_limit = 18446744073709551615,"
                  "sql_big_selects = 1, %s = 0, net_write_timeout = 3600, wait_timeout = 3600,"
                  "lock_wait_timeout = %d",
                  db->is_mariadb ? "max_statement_time" : "max_execution_time",
                  c->options->sources_timeout_ms > 3000 ? 2 : 1);
}

static void drop_result(struct my_connection *db)
{
    mysql_free_result(db->result);
    db->result = NULL;
    db->row = NULL;
}

void my_close(struct my_connection *db)
{
    if (db->mysql != NULL) {
        begin_call(db);
        db->interruption.code = CHASSIS_CANCELLED; /* nothing waits */
        if (db->streaming) {
            mariadb_cancel(db->mysql); /* else the library would read all rows */
        }
        drop_result(db);
        mysql_close(db->mysql);
    }
    *db = (struct my_connection){0};
    calling = NULL;
}

/* --- statements --- */

static int query(struct my_connection *db, const char *sql, bool streams, struct chassis_error *err)
{
    begin_call(db);
    drop_result(db);
    if (db->connector->stopping) {
        return CHASSIS_CANCELLED;
    }
    if (mysql_query(db->mysql, sql) != 0) {
        return failure(db, err);
    }
    db->result = streams ? mysql_use_result(db->mysql) : mysql_store_result(db->mysql);
    db->streaming = streams && db->result != NULL;
    return db->result == NULL && mysql_field_count(db->mysql) != 0 ? failure(db, err) : 0;
}

int my_run(struct my_connection *db, struct chassis_error *err, const char *format, ...)
{
    struct chassis_buf sql = {0};
    va_list args;
    va_start(args, format);
    chassis_buf_vprintf(&sql, format, args);
    va_end(args);
    int rc = query(db, (const char *)sql.data, false, err);
    chassis_buf_fini(&sql);
    return rc;
}

int my_scan(struct my_connection *db, const char *sql, struct chassis_error *err)
{
    return query(db, sql, true, err);
}

int my_next(struct my_connection *db, struct chassis_error *err)
{
    begin_call(db);
    db->row = db->result != NULL ? mysql_fetch_row(db->result) : NULL;
    if (db->row != NULL) {
        db->lengths = mysql_fetch_lengths(db->result);
        return 1;
    }
    if (db->streaming && (mysql_errno(db->mysql) != 0 || db->interruption.code != 0)) {
        return failure(db, err);
    }
    db->streaming = false;
    return 0;
}

struct chassis_view my_field(const struct my_connection *db, size_t column)
{
    return db->row != NULL && column < mysql_num_fields(db->result)
               ? chassis_view(db->row[column], db->lengths[column])
               : chassis_view(NULL, 0);
}

const char *my_text(const struct my_connection *db, size_t column)
{
    struct chassis_view field = my_field(db, column);
    return field.data != NULL ? (const char *)field.data : "";
}

/* --- the binary log --- */

int my_dump(struct my_connection *db, const char *file, uint32_t offset, uint32_t server_id,
            struct chassis_error *err)
{
    uint64_t period_ns =
        MIN(db->connector->options->sources_timeout_ms / HEARTBEATS, HEARTBEAT_MAX_MS) * 1000000;
    /* With NONE the client knows checksums, and the event before the first file has none. */
    int rc = my_run(db, err,
                    "SET @master_binlog_checksum = 'NONE', @source_binlog_checksum = 'NONE',"
                    "@master_heartbeat_period = %" PRIu64 ", @source_heartbeat_period = %" PRIu64
                    ", @mariadb_slave_capability = 4",
                    period_ns, period_ns);
    if (rc != 0) {
        return rc;
    }
    MARIADB_RPL *rpl = mariadb_rpl_init(db->mysql);
    if (rpl == NULL) {
        return failure(db, err);
    }
    mariadb_rpl_optionsv(rpl, MARIADB_RPL_FILENAME, file, strlen(file));
    mariadb_rpl_optionsv(rpl, MARIADB_RPL_START, (unsigned long)offset);
    mariadb_rpl_optionsv(rpl, MARIADB_RPL_SERVER_ID, server_id);
    rc = mariadb_rpl_open(rpl) == 0 ? 0 : failure(db, err);
    mariadb_rpl_close(rpl);
    db->streaming = true;
    return rc;
}

/* mariadb_rpl_fetch misreads MySQL's updates and fails at its newer events, so binlog.c parses. */
int my_dump_next(struct my_connection *db, struct chassis_view *ret_event,
                 struct chassis_error *err)
{
    begin_call(db);
    if (db->connector->stopping) {
        return CHASSIS_CANCELLED;
    }
    unsigned long len = mysql_net_read_packet(db->mysql);
    if ((uint32_t)len == UINT32_MAX || len == 0 || db->mysql->net.read_pos[0] != 0) {
        return failure(db, err);
    }
    *ret_event = chassis_view(db->mysql->net.read_pos + 1, len - 1);
    return 0;
}
