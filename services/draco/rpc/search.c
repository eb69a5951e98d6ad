#include "draco/rpc/search.h"

#include <ctype.h>
#include <locale.h>
#include <pthread.h>
#include <wctype.h>

#include "base/utf8.h"
#include "draco/catalog/model.h"
#include "draco/rpc/convert_catalog.h"

/* Results come in this order, and by name within each. */
enum rank { SAME_NAME, IN_NAME, ELSEWHERE, RANKS };

struct search {
    const EXT(SearchRequest) *request;
    const struct chassis_view *owner;
    const char *words[DRACO_SEARCH_WORDS_MAX];
    size_t n_words;
    struct chassis_buf query, text, ids[RANKS];
};

static locale_t unicode; /* without it only ASCII is folded */

static void load_unicode(void)
{
    unicode = newlocale(LC_CTYPE_MASK, "C.UTF-8", NULL);
}

/* Appends the text in lower case, and a line end. */
static void fold(struct chassis_view text, struct chassis_buf *out)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    for (size_t i = 0; i < text.len;) {
        size_t len = text.data[i] < 0x80 ? 1 : chassis_utf8_len(text.data + i, text.len - i);
        if (len <= 1) {
            chassis_buf_append_byte(out, (uint8_t)tolower(text.data[i++]));
            continue;
        }
        unsigned code = text.data[i++] & (0x7fU >> len);
        while (--len != 0) {
            code = code << 6 | (text.data[i++] & 0x3fU);
        }
        pthread_once(&once, load_unicode);
        chassis_utf8_append(unicode != NULL ? towlower_l(code, unicode) : code, out);
    }
    chassis_buf_append_byte(out, '\n');
}

static bool split_query(struct search *s)
{
    char *rest, *word;
    fold(chassis_view_str(s->request->q), &s->query);
    for (char *from = (char *)s->query.data; (word = strtok_r(from, " \t\r\n", &rest)) != NULL;
         from = NULL) {
        if (s->n_words == DRACO_SEARCH_WORDS_MAX) {
            return false;
        }
        s->words[s->n_words++] = word;
    }
    return true;
}

static bool has_words(const struct search *s)
{
    bool all = true;
    for (size_t i = 0; all && i < s->n_words; i++) {
        all = strstr((const char *)s->text.data, s->words[i]) != NULL;
    }
    return all;
}

static bool owns(const struct search *s, const struct draco_extension *e)
{
    return s->owner != NULL && draco_catalog_check_owner(e, *s->owner, NULL) == 0;
}

static bool fits(const char *wanted, struct chassis_view value)
{
    return wanted[0] == '\0' || chassis_view_eq(chassis_view_str(wanted), value);
}

static enum rank rank_of(struct search *s, const struct draco_extension *e)
{
    if (!(e->is_active || (s->request->all && owns(s, e))) ||
        !fits(s->request->category, e->category) ||
        !fits(s->request->subcategory, e->subcategory)) {
        return RANKS;
    }
    chassis_buf_clear(&s->text);
    fold(e->name, &s->text);
    if (has_words(s)) {
        return s->text.len == s->query.len ? SAME_NAME : IN_NAME;
    }
    fold(e->description, &s->text);
    fold(e->publisher_name, &s->text);
    fold(e->category, &s->text);
    fold(e->subcategory, &s->text);
    for (size_t i = 0; i < e->tags.n; i++) {
        fold(((const struct draco_text *)e->tags.items)[i].text, &s->text);
    }
    return has_words(s) ? ELSEWHERE : RANKS;
}

/* Leaves the ids of all results in the first list. */
static int collect(struct search *s, struct chassis_txn *txn, struct chassis_error *err)
{
    struct replica_scan scan = replica_scan_begin(txn, &draco_names, chassis_view(NULL, 0));
    int r = 0;
    for (; r == 0 && scan.more; replica_scan_next(&scan)) {
        struct chassis_arena scratch;
        struct draco_extension e;
        chassis_arena_init(&scratch, NULL, 0, 0);
        r = draco_catalog_named(txn, scan.key, &scratch, &e, err);
        enum rank rank = r == 0 && draco_claim_is_current(scan.key, &e) ? rank_of(s, &e) : RANKS;
        if (rank != RANKS) {
            chassis_buf_append_view(&s->ids[rank], e.id);
        }
        chassis_arena_fini(&scratch);
    }
    for (unsigned rank = 1; rank < RANKS; rank++) {
        chassis_buf_append_view(&s->ids[0], chassis_buf_view(&s->ids[rank]));
        chassis_buf_fini(&s->ids[rank]);
    }
    return replica_scan_end(&scan, r, err);
}

int draco_catalog_search(struct chassis_txn *txn, const EXT(SearchRequest) *request,
                         const struct chassis_view *owner, struct chassis_arena *arena,
                         EXT(SearchResponse) *ret_response, struct chassis_error *err)
{
    struct search s = {.request = request, .owner = owner};
    EXT(SearchResponse) page = EXT_INIT(SEARCH_RESPONSE);
    uint32_t size = request->page_size != 0 ? request->page_size : DRACO_PAGE_SIZE;
    if (size > DRACO_PAGE_SIZE_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "'pageSize' passes the limit of %d",
                                 DRACO_PAGE_SIZE_MAX);
    }
    int r = strlen(request->q) <= DRACO_TEXT_MAX && split_query(&s)
                ? collect(&s, txn, err)
                : chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                    "'q' passes the limit of %d words or %d bytes",
                                    DRACO_SEARCH_WORDS_MAX, DRACO_TEXT_MAX);
    page.total_results = (uint32_t)(s.ids[0].len / DRACO_UUID_LEN);
    page.results = chassis_arena_alloc(arena, size * sizeof(void *));
    for (uint64_t i = (uint64_t)request->page_index * size;
         r == 0 && i < page.total_results && page.n_results < size; i++) {
        struct draco_extension e;
        r = draco_catalog_extension(
            txn, chassis_view(s.ids[0].data + i * DRACO_UUID_LEN, DRACO_UUID_LEN), arena, &e, err);
        if (r == 0) {
            page.results[page.n_results++] =
                draco_extension_message(arena, &e, (struct record_list){0}, owns(&s, &e));
        }
    }
    chassis_buf_fini(&s.ids[0]);
    chassis_buf_fini(&s.query);
    chassis_buf_fini(&s.text);
    if (r == 0) {
        *ret_response = page;
    }
    return r;
}
