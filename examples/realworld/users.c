/* Accounts, profiles, and who follows whom. The claim "sub" is the caller's id, or NULL. */
#include "conduit.h"

const char author_columns[] =
    "username AS \"author.username\", bio AS \"author.bio\", image AS \"author.image\","
    " u.id IN (SELECT followed FROM follows WHERE follower = $1) AS \"author.following\"";

static int load_user(struct chassis_call *call, const char *id, blog_UserResponse *res,
                     struct chassis_error *err)
{
    const char *select = "SELECT email, username, bio, image FROM users WHERE id = $1";
    res->user = conduit__v1__user__new(call);
    CHASSIS_TRY(chassis_sql_get(db, CHASSIS_SQL(select, id), NULL, res->user, err));
    return make_token(call, id, &res->user->token);
}

static int register_user(struct chassis_call *call, const blog_RegisterRequest *req,
                         blog_UserResponse *res, struct chassis_error *err)
{
    const blog_Account *user = req->user;
    const char *hash = NULL;
    char id[CHASSIS_UUID_SIZE];
    chassis_uuid(id);
    CHASSIS_TRY(hash_password(call, user->password, &hash));
    struct chassis_sql_query insert = CHASSIS_SQL(
        "INSERT INTO users VALUES ($1, $2, $3, $4, $5, $6)", id, user->username, user->email, hash,
        CHASSIS_SQL_OPTIONAL(user, bio), CHASSIS_SQL_OPTIONAL(user, image));
    CHASSIS_TRY(chassis_sql_exec(db, insert, err));
    return load_user(call, id, res, err);
}

static int log_in(struct chassis_call *call, const blog_LogInRequest *req, blog_UserResponse *res,
                  struct chassis_error *err)
{
    const char *select = "SELECT id, password_hash FROM users WHERE lower(email) = lower($1)";
    struct chassis_sql_result found;
    CHASSIS_TRY(chassis_sql(db, CHASSIS_SQL(select, req->user->email), NULL, &found, err));
    if (found.n_rows == 0 ||
        !password_matches((const char *)found.cells[1].view.data, req->user->password)) {
        return chassis_error_set(err, CHASSIS_UNAUTHENTICATED,
                                 "the email or the password is wrong");
    }
    return load_user(call, (const char *)found.cells[0].view.data, res, err);
}

static int get_user(struct chassis_call *call, const Google__Protobuf__Empty *req,
                    blog_UserResponse *res, struct chassis_error *err)
{
    return load_user(call, chassis_call_claim(call, "sub"), res, err);
}

/* The mask has the members that were sent, so null clears the bio or the image. */
static int update_user(struct chassis_call *call, const blog_UpdateUserRequest *req,
                       blog_UserResponse *res, struct chassis_error *err)
{
    const Google__Protobuf__FieldMask *mask = req->update_mask;
    const char *id = chassis_call_claim(call, "sub"), *hash = NULL;
    if (chassis_mask_has(mask, "password")) {
        CHASSIS_TRY(hash_password(call, req->user->password, &hash));
    }
    struct chassis_sql_query update =
        CHASSIS_SQL("UPDATE users SET password_hash = coalesce($2, password_hash),"
                    " username = CASE WHEN $3 THEN $4 ELSE username END,"
                    " email = CASE WHEN $5 THEN $6 ELSE email END,"
                    " bio = CASE WHEN $7 THEN $8 ELSE bio END,"
                    " image = CASE WHEN $9 THEN $10 ELSE image END WHERE id = $1",
                    id, hash, chassis_mask_has(mask, "username"), req->user->username,
                    chassis_mask_has(mask, "email"), req->user->email,
                    chassis_mask_has(mask, "bio"), CHASSIS_SQL_OPTIONAL(req->user, bio),
                    chassis_mask_has(mask, "image"), CHASSIS_SQL_OPTIONAL(req->user, image));
    CHASSIS_TRY(chassis_sql_change(db, update, err));
    return load_user(call, id, res, err);
}

static int get_profile(struct chassis_call *call, const blog_Username *req,
                       blog_ProfileResponse *res, struct chassis_error *err)
{
    struct chassis_sql_query select =
        CHASSIS_SQL("SELECT username, bio, image,"
                    " id IN (SELECT followed FROM follows WHERE follower = $1) AS following"
                    " FROM users WHERE username = $2",
                    chassis_call_claim(call, "sub"), req->username);
    res->profile = conduit__v1__profile__new(call);
    return chassis_sql_get(db, select, NULL, res->profile, err);
}

static int follow(struct chassis_call *call, const blog_Username *req, blog_ProfileResponse *res,
                  struct chassis_error *err)
{
    struct chassis_sql_query insert =
        CHASSIS_SQL("INSERT INTO follows SELECT $1, id FROM users WHERE username = $2"
                    " ON CONFLICT DO NOTHING",
                    chassis_call_claim(call, "sub"), req->username);
    CHASSIS_TRY(chassis_sql_exec(db, insert, err));
    return get_profile(call, req, res, err);
}

static int unfollow(struct chassis_call *call, const blog_Username *req, blog_ProfileResponse *res,
                    struct chassis_error *err)
{
    struct chassis_sql_query removal =
        CHASSIS_SQL("DELETE FROM follows WHERE follower = $1"
                    " AND followed = (SELECT id FROM users WHERE username = $2)",
                    chassis_call_claim(call, "sub"), req->username);
    CHASSIS_TRY(chassis_sql_exec(db, removal, err));
    return get_profile(call, req, res, err);
}

void serve_users(struct conduit_functions *f)
{
    f->register_ = register_user;
    f->log_in = log_in;
    f->get_user = get_user;
    f->update_user = update_user;
    f->get_profile = get_profile;
    f->follow = follow;
    f->unfollow = unfollow;
}
