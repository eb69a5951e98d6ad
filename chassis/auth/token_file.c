#include "auth/token_file.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "auth/internal.h"
#include "auth/jwt.h"
#include "base/assert.h"
#include "base/text.h"
#include "os/future.h"
#include "os/os.h"

enum {
    LOOK_MS = 500,
    FILE_BYTES_MAX = 4 * CHASSIS_JWT_BYTES_MAX, /* it may be in UTF-16 */
};

struct chassis_token_file {
    char *path;
    struct chassis_executor *thread; /* NULL: it is no regular file */
    struct chassis_timer timer;
    atomic_uint changes;
    pthread_mutex_t lock; /* guards the token */
    struct chassis_buf token;
};

static bool is_regular(const char *path)
{
    struct stat found;
    return stat(path, &found) == 0 && S_ISREG(found.st_mode);
}

static void look_later(void *data)
{
    struct chassis_token_file *file = data;
    chassis_post_after(file->thread, &file->timer, LOOK_MS * CHASSIS_NS_PER_MS);
}

static void look(struct chassis_timer *timer)
{
    struct chassis_token_file *file = chassis_container_of(timer, struct chassis_token_file, timer);
    struct chassis_buf token = {0};
    if (is_regular(file->path) &&
        chassis_text_load_token(file->path, FILE_BYTES_MAX, &token, NULL) == 0 &&
        !chassis_view_eq(chassis_buf_view(&token), chassis_buf_view(&file->token))) {
        pthread_mutex_lock(&file->lock);
        struct chassis_buf former = file->token;
        file->token = token;
        pthread_mutex_unlock(&file->lock);
        file->changes++;
        token = former;
    }
    chassis_auth_wipe(&token);
    look_later(file);
}

static void look_no_more(void *data)
{
    struct chassis_token_file *file = data;
    chassis_cancel(file->thread, &file->timer);
}

int chassis_token_file_open(const char *path, struct chassis_token_file **ret_file,
                            struct chassis_error *err)
{
    struct chassis_token_file *file = chassis_base_zalloc(sizeof *file);
    file->path = chassis_base_strdup(path);
    file->timer.run = look;
    pthread_mutex_init(&file->lock, NULL);
    int rc = chassis_text_load_token(path, FILE_BYTES_MAX, &file->token, err);
    if (rc == 0 && is_regular(path) &&
        (rc = chassis_os_thread_start("token", &file->thread)) != 0) {
        chassis_error_code(err, rc, "start a thread");
    }
    if (rc != 0) {
        chassis_token_file_close(file);
        return rc;
    }
    if (file->thread != NULL) {
        chassis_os_post_call(file->thread, look_later, file);
    }
    *ret_file = file;
    return 0;
}

void chassis_token_file_close(struct chassis_token_file *file)
{
    if (file == NULL) {
        return;
    }
    if (file->thread != NULL) {
        chassis_os_post_call(file->thread, look_no_more, file);
        chassis_os_thread_stop(file->thread);
    }
    chassis_auth_wipe(&file->token);
    pthread_mutex_destroy(&file->lock);
    free(file->path);
    free(file);
}

void chassis_token_file_now(void *data, struct chassis_buf *out)
{
    struct chassis_token_file *file = data;
    pthread_mutex_lock(&file->lock);
    chassis_buf_append_view(out, chassis_buf_view(&file->token));
    pthread_mutex_unlock(&file->lock);
}

unsigned chassis_token_file_changes(struct chassis_token_file *file)
{
    return file->changes;
}
