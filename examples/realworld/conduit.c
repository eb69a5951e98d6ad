/* Conduit, the backend of RealWorld. The claim "sub" is the caller's id, or NULL. */
#include <ctype.h>
#include <jwt.h>
#include <sodium.h>
#include <stdlib.h>
#include <strings.h>
#include <time.h>

#include <chassis/chassis.h>
#include <conduit/v1/conduit.chassis.h>

static struct chassis_sql *db;

/* ---- passwords by libsodium (Argon2id), and tokens by libjwt (HS256) ---- */

enum { PASSES = 2, MEMORY_BYTES = 19 << 20, TOKEN_LIFE_S = 7 * 86400 };

static unsigned char key[32];

/* The first instance's key becomes that of all. */
static int load_token_key(struct chassis *c, void *data, struct chassis_error *err)
{
    struct chassis_sql_result kept;
    CHASSIS_TRY(sodium_init() < 0 ? CHASSIS_INTERNAL : 0);
    randombytes_buf(key, sizeof key);
    const char *keep = "INSERT INTO token_key VALUES (1, $1)"
                       " ON CONFLICT (id) DO UPDATE SET id = 1 RETURNING secret";
    CHASSIS_TRY(
        chassis_sql(db, CHASSIS_SQL(keep, chassis_sql_bytes(key, sizeof key)), NULL, &kept, err));
    return crypto_hash_sha256(key, kept.cells[0].view.data, kept.cells[0].view.len);
}

static int make_token(struct chassis_call *call, const char *user, char **ret_token)
{
    jwt_t *token = NULL;
    char *text = NULL;
    bool made = jwt_new(&token) == 0 && jwt_add_grant(token, "sub", user) == 0 &&
                jwt_add_grant_int(token, "exp", time(NULL) + TOKEN_LIFE_S) == 0 &&
                jwt_set_alg(token, JWT_ALG_HS256, key, sizeof key) == 0 &&
                (text = jwt_encode_str(token)) != NULL;
    if (made) {
        *ret_token = chassis_arena_strdup(chassis_call_answer_arena(call), text);
    }
    free(text);
    jwt_free(token);
    return made ? 0 : CHASSIS_INTERNAL;
}

/* The chassis checks "exp". */
static int authenticate(struct chassis_call *call, struct chassis_json *claims, void *data,
                        struct chassis_error *err)
{
    chassis_call_set_header(call, "WWW-Authenticate", chassis_view_str("Token"));
    const char *header = chassis_call_metadata(call, "authorization");
    if (header == NULL || strncasecmp(header, "Token ", 6) != 0) {
        return 0;
    }
    jwt_t *token = NULL;
    bool valid =
        jwt_decode(&token, header + 6, key, sizeof key) == 0 && jwt_get_alg(token) == JWT_ALG_HS256;
    if (valid) {
        chassis_json_add_text(claims, "sub", jwt_get_grant(token, "sub"));
        chassis_json_add_int(claims, "exp", jwt_get_grant_int(token, "exp"));
    }
    jwt_free(token);
    return valid ? 0 : chassis_error_set(err, CHASSIS_UNAUTHENTICATED, "the token is not valid");
}

static int hash_password(const char *password, char hash[crypto_pwhash_STRBYTES])
{
    int rc = crypto_pwhash_str(hash, password, strlen(password), PASSES, MEMORY_BYTES);
    return rc == 0 ? 0 : CHASSIS_RESOURCE_EXHAUSTED;
}

static bool password_matches(const char *hash, const char *password)
{
    return crypto_pwhash_str_verify(hash, password, strlen(password)) == 0;
}

/* ---- accounts, profiles, and who follows whom ---- */

/* The profile of the user `u`, as the caller $1 sees it. */
static const char author_columns[] =
    "username AS \"author.username\", bio AS \"author.bio\", image AS \"author.image\","
    " u.id IN (SELECT followed FROM follows WHERE follower = $1) AS \"author.following\"";

static int load_user(struct chassis_call *call, const char *id, blog_UserResponse *res,
                     struct chassis_error *err)
{
    const char *select = "SELECT email, username, bio, image FROM users WHERE id = $1";
    res->user = blog_User_new();
    CHASSIS_TRY(chassis_sql_get(db, CHASSIS_SQL(select, id), NULL, res->user, err));
    return make_token(call, id, &res->user->token);
}

static int register_user(struct chassis_call *call, const blog_RegisterRequest *req,
                         blog_UserResponse *res, struct chassis_error *err)
{
    const blog_Account *user = req->user;
    char hash[crypto_pwhash_STRBYTES];
    char id[CHASSIS_UUID_SIZE];
    chassis_uuid(id);
    CHASSIS_TRY(hash_password(user->password, hash));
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

static int get_user(struct chassis_call *call, const google_Empty *req, blog_UserResponse *res,
                    struct chassis_error *err)
{
    return load_user(call, chassis_call_claim(call, "sub"), res, err);
}

/* The mask has the members that were sent, so null clears the bio or the image. */
static int update_user(struct chassis_call *call, const blog_UpdateUserRequest *req,
                       blog_UserResponse *res, struct chassis_error *err)
{
    const google_FieldMask *mask = req->update_mask;
    const char *id = chassis_call_claim(call, "sub");
    char hash[crypto_pwhash_STRBYTES] = "";
    if (chassis_mask_has(mask, "password")) {
        CHASSIS_TRY(hash_password(req->user->password, hash));
    }
    struct chassis_sql_query update =
        CHASSIS_SQL("UPDATE users SET password_hash = coalesce(nullif($2, ''), password_hash),"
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
    res->profile = blog_Profile_new();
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

/* ---- articles, with their tags and favorites ---- */

/* Of the article `a`, as the caller $1 sees it. */
static const char summary_columns[] =
    "slug, title, description, tag_list, created_at, updated_at,"
    " EXISTS (SELECT 1 FROM favorites WHERE article = a.id AND reader = $1) AS favorited,"
    " (SELECT count(*) FROM favorites WHERE article = a.id) AS favorites_count";

/* The words of the title. Random digits keep equal titles apart. */
static const char *new_slug(struct chassis_call *call, const char *title)
{
    char uuid[CHASSIS_UUID_SIZE];
    chassis_uuid(uuid);
    char *slug = chassis_arena_printf(chassis_call_answer_arena(call), "%s %.8s", title, uuid);
    size_t len = 0;
    for (const char *p = slug; *p != '\0'; p++) {
        if (isalnum((unsigned char)*p)) {
            slug[len++] = (char)tolower((unsigned char)*p);
        } else if (len != 0 && slug[len - 1] != '-') {
            slug[len++] = '-';
        }
    }
    slug[len] = '\0';
    return slug;
}

static int find_article(const char *slug, int64_t *ret_id, struct chassis_error *err)
{
    const char *select = "SELECT id FROM articles WHERE slug = $1";
    int rc = chassis_sql_get_i64(db, CHASSIS_SQL(select, slug), ret_id, err);
    return rc == CHASSIS_NOT_FOUND ? chassis_error_set(err, rc, "Article not found") : rc;
}

static int find_own_article(struct chassis_call *call, const char *slug, int64_t *ret_id,
                            struct chassis_error *err)
{
    int64_t own;
    CHASSIS_TRY(find_article(slug, ret_id, err));
    struct chassis_sql_query select = CHASSIS_SQL("SELECT author = $1 FROM articles WHERE id = $2",
                                                  chassis_call_claim(call, "sub"), *ret_id);
    CHASSIS_TRY(chassis_sql_get_i64(db, select, &own, err));
    return own ? 0 : chassis_error_set(err, CHASSIS_PERMISSION_DENIED, "the article is not yours");
}

static int load_article(struct chassis_call *call, int64_t id, blog_ArticleResponse *res,
                        struct chassis_error *err)
{
    const char *select = chassis_arena_printf(
        chassis_call_answer_arena(call),
        "SELECT body, %s, %s FROM articles a JOIN users u ON u.id = author WHERE a.id = $2",
        summary_columns, author_columns);
    res->article = blog_Article_new();
    return chassis_sql_get(db, CHASSIS_SQL(select, chassis_call_claim(call, "sub"), id), NULL,
                           res->article, err);
}

static int list(struct chassis_call *call, const blog_Filter *req, bool only_followed,
                blog_Articles *res, struct chassis_error *err)
{
    static const char matching[] =
        "FROM articles a JOIN users u ON u.id = author"
        " WHERE (NOT $2 OR author IN (SELECT followed FROM follows WHERE follower = $1))"
        " AND ($3 = '' OR a.id IN (SELECT article FROM tags WHERE tag = $3))"
        " AND ($4 = '' OR username = $4)"
        " AND ($5 = '' OR a.id IN (SELECT article FROM favorites JOIN users r ON r.id = reader"
        "                          WHERE r.username = $5))";
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    const char *caller = chassis_call_claim(call, "sub");
    const char *count = chassis_arena_printf(arena, "SELECT count(*) %s", matching);
    const char *page = chassis_arena_printf(
        arena, "SELECT %s, %s %s ORDER BY a.id DESC LIMIT coalesce($6, 20) OFFSET $7",
        summary_columns, author_columns, matching);
    CHASSIS_TRY(chassis_sql_get_i64(
        db, CHASSIS_SQL(count, caller, only_followed, req->tag, req->author, req->favorited),
        &res->articles_count, err));
    return chassis_sql_list(db,
                            CHASSIS_SQL(page, caller, only_followed, req->tag, req->author,
                                        req->favorited, CHASSIS_SQL_OPTIONAL(req, limit),
                                        req->offset),
                            NULL, res, "articles", err);
}

static int list_articles(struct chassis_call *call, const blog_Filter *req, blog_Articles *res,
                         struct chassis_error *err)
{
    return list(call, req, false, res, err);
}

static int list_feed(struct chassis_call *call, const blog_Filter *req, blog_Articles *res,
                     struct chassis_error *err)
{
    return list(call, req, true, res, err);
}

static int get_article(struct chassis_call *call, const blog_Slug *req, blog_ArticleResponse *res,
                       struct chassis_error *err)
{
    int64_t id;
    CHASSIS_TRY(find_article(req->slug, &id, err));
    return load_article(call, id, res, err);
}

static int by_text(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

static int create_article(struct chassis_call *call, const blog_CreateArticleRequest *req,
                          blog_ArticleResponse *res, struct chassis_error *err)
{
    const blog_CreateArticleRequest_Fields *a = req->article;
    if (a->n_tag_list > 1) {
        qsort(a->tag_list, a->n_tag_list, sizeof *a->tag_list, by_text);
    }
    struct chassis_sql_query insert = CHASSIS_SQL(
        "INSERT INTO articles (author, slug, title, description, body, tag_list, created_at,"
        " updated_at) VALUES ($1, $2, $3, $4, $5, $6, $7, $7) RETURNING id",
        chassis_call_claim(call, "sub"), new_slug(call, a->title), a->title, a->description,
        a->body, CHASSIS_SQL_LIST(a->tag_list, a->n_tag_list), chassis_sql_now());
    int64_t id;
    CHASSIS_TRY(chassis_sql_get_i64(db, insert, &id, err));
    return load_article(call, id, res, err);
}

static int update_article(struct chassis_call *call, const blog_UpdateArticleRequest *req,
                          blog_ArticleResponse *res, struct chassis_error *err)
{
    const blog_UpdateArticleRequest_Fields *a = req->article;
    int64_t id;
    CHASSIS_TRY(find_own_article(call, req->slug, &id, err));
    struct chassis_sql_query update = CHASSIS_SQL(
        "UPDATE articles SET slug = CASE WHEN title <> $3 THEN $2 ELSE slug END,"
        " title = coalesce($3, title), description = coalesce($4, description),"
        " body = coalesce($5, body), updated_at = $6 WHERE id = $1",
        id, a->_title_case != 0 ? new_slug(call, a->title) : NULL, CHASSIS_SQL_OPTIONAL(a, title),
        CHASSIS_SQL_OPTIONAL(a, description), CHASSIS_SQL_OPTIONAL(a, body), chassis_sql_now());
    CHASSIS_TRY(chassis_sql_change(db, update, err));
    return load_article(call, id, res, err);
}

static int delete_article(struct chassis_call *call, const blog_Slug *req, google_Empty *res,
                          struct chassis_error *err)
{
    int64_t id;
    CHASSIS_TRY(find_own_article(call, req->slug, &id, err));
    return chassis_sql_change(db, CHASSIS_SQL("DELETE FROM articles WHERE id = $1", id), err);
}

static int favorite(struct chassis_call *call, const blog_Slug *req, blog_ArticleResponse *res,
                    struct chassis_error *err)
{
    const char *insert = "INSERT INTO favorites VALUES ($1, $2) ON CONFLICT DO NOTHING";
    int64_t id;
    CHASSIS_TRY(find_article(req->slug, &id, err));
    CHASSIS_TRY(
        chassis_sql_exec(db, CHASSIS_SQL(insert, id, chassis_call_claim(call, "sub")), err));
    return load_article(call, id, res, err);
}

static int unfavorite(struct chassis_call *call, const blog_Slug *req, blog_ArticleResponse *res,
                      struct chassis_error *err)
{
    const char *removal = "DELETE FROM favorites WHERE article = $1 AND reader = $2";
    int64_t id;
    CHASSIS_TRY(find_article(req->slug, &id, err));
    CHASSIS_TRY(
        chassis_sql_exec(db, CHASSIS_SQL(removal, id, chassis_call_claim(call, "sub")), err));
    return load_article(call, id, res, err);
}

static int list_tags(struct chassis_call *call, const google_Empty *req, blog_Tags *res,
                     struct chassis_error *err)
{
    const char *select = "SELECT tag FROM tags GROUP BY tag ORDER BY count(*) DESC, tag LIMIT 100";
    return chassis_sql_list(db, CHASSIS_SQL(select), NULL, res, "tags", err);
}

/* ---- comments, which cannot be edited ---- */

/* The comments `c` that meet the condition, as the caller $1 sees them. */
static const char *comments_where(struct chassis_call *call, const char *condition)
{
    return chassis_arena_printf(
        chassis_call_answer_arena(call),
        "SELECT c.id, body, created_at, created_at AS updated_at, %s"
        " FROM comments c JOIN users u ON u.id = author WHERE %s ORDER BY c.id",
        author_columns, condition);
}

static int list_comments(struct chassis_call *call, const blog_Slug *req, blog_Comments *res,
                         struct chassis_error *err)
{
    const char *select = comments_where(call, "article = $2");
    int64_t article;
    CHASSIS_TRY(find_article(req->slug, &article, err));
    return chassis_sql_list(db, CHASSIS_SQL(select, chassis_call_claim(call, "sub"), article), NULL,
                            res, "comments", err);
}

static int add_comment(struct chassis_call *call, const blog_AddCommentRequest *req,
                       blog_CommentResponse *res, struct chassis_error *err)
{
    const char *caller = chassis_call_claim(call, "sub");
    int64_t article, id;
    CHASSIS_TRY(find_article(req->slug, &article, err));
    struct chassis_sql_query insert =
        CHASSIS_SQL("INSERT INTO comments (author, article, body, created_at)"
                    " VALUES ($1, $2, $3, $4) RETURNING id",
                    caller, article, req->comment->body, chassis_sql_now());
    CHASSIS_TRY(chassis_sql_get_i64(db, insert, &id, err));
    res->comment = blog_Comment_new();
    return chassis_sql_get(db, CHASSIS_SQL(comments_where(call, "c.id = $2"), caller, id), NULL,
                           res->comment, err);
}

static int delete_comment(struct chassis_call *call, const blog_CommentId *req, google_Empty *res,
                          struct chassis_error *err)
{
    int64_t article, own;
    CHASSIS_TRY(find_article(req->slug, &article, err));
    struct chassis_sql_query select =
        CHASSIS_SQL("SELECT author = $1 FROM comments WHERE article = $2 AND id = $3",
                    chassis_call_claim(call, "sub"), article, req->id);
    CHASSIS_TRY(chassis_sql_get_i64(db, select, &own, err));
    if (!own) {
        return chassis_error_set(err, CHASSIS_PERMISSION_DENIED, "the comment is not yours");
    }
    return chassis_sql_change(db, CHASSIS_SQL("DELETE FROM comments WHERE id = $1", req->id), err);
}

/* ---- the service ---- */

static const struct chassis_method_options who_may_call[] = {
    {.method = "Register", .is_public = true},
    {.method = "LogIn", .is_public = true},
    {.method = "GetProfile", .is_public = true},
    {.method = "ListArticles", .is_public = true},
    {.method = "GetArticle", .is_public = true},
    {.method = "ListComments", .is_public = true},
    {.method = "ListTags", .is_public = true},
    {.method = "*", .scope = ""},
    {0},
};

static const struct chassis_sql_constraint constraints[] = {
    {.name = "username_is_free", .text = "user.username: has already been taken"},
    {.name = "email_is_free", .text = "user.email: has already been taken"},
    {0},
};

static unsigned write_error(const struct chassis_failure *failure, struct chassis_json *body,
                            void *data)
{
    struct chassis_json *errors = chassis_json_add_object(body, "errors");
    chassis_json_add_text(chassis_json_add_array(errors, "body"), NULL, failure->error->text);
    return failure->status == 400 || failure->status == 409 ? 422 : failure->status;
}

static const struct blog_functions functions = {
    .register_ = register_user,
    .log_in = log_in,
    .get_user = get_user,
    .update_user = update_user,
    .get_profile = get_profile,
    .follow = follow,
    .unfollow = unfollow,
    .list_articles = list_articles,
    .list_feed = list_feed,
    .get_article = get_article,
    .create_article = create_article,
    .update_article = update_article,
    .delete_article = delete_article,
    .favorite = favorite,
    .unfavorite = unfavorite,
    .list_tags = list_tags,
    .list_comments = list_comments,
    .add_comment = add_comment,
    .delete_comment = delete_comment,
};

int main(int argc, char **argv)
{
    struct chassis_service service = blog_service_from(&functions, NULL);
    service.options = who_may_call;

    struct chassis *c = chassis_new("conduit", argc, argv);
    db = chassis_database(c, "main");
    chassis_sql_constraints(db, constraints);
    chassis_with_runner(c, &(struct chassis_runner){.prepare = load_token_key});
    chassis_with_authenticator(c, authenticate, NULL);
    chassis_with_rest_errors(c, write_error, NULL);
    chassis_with_rpc_handler(c, service);
    return chassis_run(c);
}
