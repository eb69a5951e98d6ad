/* Comments on articles. They cannot be edited. */
#include "conduit.h"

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
    res->comment = conduit__v1__comment__new(call);
    return chassis_sql_get(db, CHASSIS_SQL(comments_where(call, "c.id = $2"), caller, id), NULL,
                           res->comment, err);
}

static int delete_comment(struct chassis_call *call, const blog_CommentId *req,
                          Google__Protobuf__Empty *res, struct chassis_error *err)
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

void serve_comments(struct conduit_functions *f)
{
    f->list_comments = list_comments;
    f->add_comment = add_comment;
    f->delete_comment = delete_comment;
}
