/* Findings about sites. Catalyst judges each site; here many of one kind become one finding.
 * All are warnings: the centre works without its sites, and a site decides what it reports. */
#include <inttypes.h>
#include <string.h>

#include "base/array.h"
#include "judge.h"

enum { SINGLE_MAX = 3 };

static const struct wording {
    const char *kind, *of_one, *of_many, *advice;
} wordings[] = {
    {"unseen", "has never connected", "have never connected",
     "Run dctl sites join on the board, and check that it reaches catalyst.sites.public."},
    {"silent", "is silent", "are silent",
     "Check its power and its network. On the board, dctl status says why it has no link."},
    {"unhealthy", "is unhealthy", "are unhealthy", "On the board, dctl status shows more."},
    {"behind", "is behind", "are behind",
     "Remove the cause of a refusal, or give it less to copy."},
    {"lost", "has lost events", "have lost events",
     "Give the sender's stream more room. The events draft.site.lost tell which stream it is."},
    {"twice", "is connected twice", "are connected twice",
     "Two boards have one key. Add a site for the second; after a theft, add this one again."},
    {"refused", "dials with a void key", "dial with void keys",
     "Unless the board was stolen or retired, dctl sites admit lets it in with the key that it "
     "has."},
    {"changed", "changes copied records", "change copied records",
     "Change them at the centre, as site/NAME/KEY. A change at the site is undone."},
};

static const struct wording *wording_of(const char *kind)
{
    static const struct wording unknown = {"", "needs attention", "need attention", ""};
    for (size_t i = 0; i < ARRAY_LEN(wordings); i++) {
        if (strcmp(wordings[i].kind, kind) == 0) {
            return &wordings[i];
        }
    }
    return &unknown;
}

/* A board with a void key is no site, so it has no page of its own. */
static void add_finding(struct judge *j, const char *kind, struct survey_finding finding)
{
    if (strcmp(kind, "refused") == 0) {
        finding.address = "#/sites";
        finding.command = "dctl sites list";
    }
    judge_add(j, finding);
}

static void judge_one(struct judge *j, const char *kind, const struct survey_site *site)
{
    const struct wording *w = wording_of(kind);
    add_finding(j, kind,
                (struct survey_finding){
                    .id = JUDGE_TEXT(j, "site-%s/%s", kind, site->name),
                    .text = JUDGE_TEXT(j, "Site %s %s", site->name, w->of_one),
                    .reason = site->reason,
                    .since_ns = site->since_ns,
                    .address = JUDGE_TEXT(j, "#/sites/%s", judge_part(j, site->name)),
                    .command = JUDGE_TEXT(j, "dctl sites show %s", judge_operand(j, site->name)),
                    .advice = w->advice});
}

static void judge_many(struct judge *j, const struct survey_site_trouble *t)
{
    const struct wording *w = wording_of(t->kind);
    const char *names = NULL;
    for (size_t i = 0; i < t->n_examples; i++) {
        names = judge_list(j, names, t->examples[i].name);
    }
    if (names != NULL && t->n_sites > t->n_examples) {
        names = judge_list(j, names, "…");
    }
    add_finding(
        j, t->kind,
        (struct survey_finding){
            .id = JUDGE_TEXT(j, "site-%s", t->kind),
            .text = JUDGE_TEXT(j, "%" PRIu64 " sites %s", t->n_sites, w->of_many),
            .reason = names,
            .address = JUDGE_TEXT(j, "#/sites?finding=%s", judge_part(j, t->kind)),
            .command = JUDGE_TEXT(j, "dctl sites list --finding %s", judge_word(j, t->kind)),
            .advice = w->advice});
}

const char *judge_link_advice(const char *problem)
{
    static const struct {
        const char *words, *advice;
    } remedies[] = {
        {"this key is void", "At the centre, dctl sites list shows how to admit this board."},
        {"site file is unusable", "Add the site again at the centre, and join with the new file."},
        {"another link with this key", "Two boards have one file. Add a site for each."},
        {"the key is refused",
         "The key is damaged, or the centre has another secret. Restore that secret, "
         "or add the site again."},
        {"no link until", "Finish the upgrade."},
        {"no link", "Check the line centre of /etc/draft/site, the firewall, and "
                    "catalyst.sites.address at the centre."},
    };
    for (size_t i = 0; i < ARRAY_LEN(remedies); i++) {
        if (strstr(problem, remedies[i].words) != NULL) {
            return remedies[i].advice;
        }
    }
    return "At the centre, dctl sites show has the state of the link and of each stream.";
}

void judge_sites(struct judge *j)
{
    for (size_t i = 0; i < j->facts->n_site_troubles; i++) {
        const struct survey_site_trouble *t = &j->facts->site_troubles[i];
        if (t->n_sites > SINGLE_MAX || t->n_sites != t->n_examples) {
            judge_many(j, t);
            continue;
        }
        for (size_t k = 0; k < t->n_examples; k++) {
            judge_one(j, t->kind, &t->examples[k]);
        }
    }
}
