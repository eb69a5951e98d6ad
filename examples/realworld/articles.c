/* Articles, with their tags and favorites. */
#include <ctype.h>
#include <stdlib.h>

#include "conduit.h"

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

int find_article(const char *slug, int64_t *ret_id, struct chassis_error *err)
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
    res->article = conduit__v1__article__new(call);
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

static int delete_article(struct chassis_call *call, const blog_Slug *req,
                          Google__Protobuf__Empty *res, struct chassis_error *err)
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

static int list_tags(struct chassis_call *call, const Google__Protobuf__Empty *req, blog_Tags *res,
                     struct chassis_error *err)
{
    const char *select = "SELECT tag FROM tags GROUP BY tag ORDER BY count(*) DESC, tag LIMIT 100";
    return chassis_sql_list(db, CHASSIS_SQL(select), NULL, res, "tags", err);
}

void serve_articles(struct conduit_functions *f)
{
    f->list_articles = list_articles;
    f->list_feed = list_feed;
    f->get_article = get_article;
    f->create_article = create_article;
    f->update_article = update_article;
    f->delete_article = delete_article;
    f->favorite = favorite;
    f->unfavorite = unfavorite;
    f->list_tags = list_tags;
}
