#pragma once

#include <chassis/chassis.h>
#include <conduit/v1/conduit.chassis.h>

extern struct chassis_sql *db;

/* Each sets the functions of its file. */
void serve_users(struct conduit_functions *f);
void serve_articles(struct conduit_functions *f);
void serve_comments(struct conduit_functions *f);

/* users.c: the profile of the user `u`, as the caller $1 sees it. */
extern const char author_columns[];

/* articles.c */
int find_article(const char *slug, int64_t *ret_id, struct chassis_error *err);

/* credentials.c. Texts live in the call's answer arena. */
int load_token_key(struct chassis *c, void *data, struct chassis_error *err);
int authenticate(struct chassis_call *call, struct chassis_json *claims, void *data,
                 struct chassis_error *err);
int make_token(struct chassis_call *call, const char *user, char **ret_token);
int hash_password(struct chassis_call *call, const char *password, const char **ret_hash);
bool password_matches(const char *hash, const char *password);
