/* The model of Catalyst: events without duplicates, readers with credit, and one consumer group.
 * Of the filters it applies only `exact` and `prefix`, on type and source. */
#include "base/assert.h"
#include "lib/fake_model.h"

#define EV(name) Draft__Events__V1__##name
typedef Core__MessageBroker__Actors__V1__CloudEvent cloud_event;

struct reader {
    EV(Filter) * *filters;
    size_t n_filters;
    uint64_t next, credit; /* next: an index of the events */
};

struct fake_events *fake_catalyst_events(struct fake *f)
{
    return fake_model(f);
}

/* ---- streams ---- */

void fake_catalyst_create(struct fake *f, const char *stream)
{
    struct fake_events *s = fake_model(f);
    FAKE_LOCKED(s->streams = fake_printf(f, "%s'%s'", s->streams, stream));
}

static bool has_stream(struct fake_call *c, const char *name)
{
    const struct fake_events *s = c->model;
    return name[0] == '\0' || strstr(s->streams, fake_printf(c->fake, "'%s'", name)) != NULL;
}

static bool refuse_unknown(struct fake_call *c, const char *name)
{
    return fake_refuse_if(c, !has_stream(c, name), CHASSIS_NOT_FOUND, "no stream '%s'", name);
}

static void on_create(struct fake_call *c)
{
    const char *name = fake_arg(c, "config.name");
    if (!fake_refuse_if(c, has_stream(c, name), CHASSIS_ALREADY_EXISTS, "'%s' exists", name)) {
        fake_catalyst_create(c->fake, name);
        fake_answer(c, "{'stream':%s}", fake_arg(c, ""));
    }
}

static void on_get(struct fake_call *c)
{
    const struct fake_events *s = c->model;
    if (!refuse_unknown(c, fake_arg(c, "name"))) {
        fake_answer(c, "{'stream':{'config':%s,'firstSequence':%u,'lastSequence':%u}}",
                    fake_arg(c, ""), s->purged + 1, s->n);
    }
}

/* ---- reading ---- */

static bool matches(const struct reader *r, const struct fake_event *e)
{
    for (size_t i = 0; i < r->n_filters; i++) {
        bool exact = r->filters[i]->dialect_case == DRAFT__EVENTS__V1__FILTER__DIALECT_EXACT;
        if (exact || r->filters[i]->dialect_case == DRAFT__EVENTS__V1__FILTER__DIALECT_PREFIX) {
            const EV(Filter__Attributes__ValuesEntry) *v = r->filters[i]->exact->values[0];
            const char *has = strcmp(v->key, "type") == 0     ? e->type
                              : strcmp(v->key, "source") == 0 ? e->source
                                                              : v->value;
            if (strncmp(has, v->value, strlen(v->value) + exact) != 0) {
                return false;
            }
        }
    }
    return true;
}

/* The reader's next event before the index `end`, or NULL. */
static EV(Delivery) * take(struct fake_call *c, uint64_t end)
{
    struct reader *r = c->state;
    bool member = c->method == &events_group_service_join_method;
    while (r != NULL && r->credit != 0 && r->next < end) {
        struct fake_event *e = &fake_catalyst_events(c->fake)->at[r->next++];
        if (!(member && (e->delivered || e->acked)) && matches(r, e)) {
            EV(Delivery) *d =
                fake_parse(c->fake, &draft__events__v1__delivery__descriptor, "{'timeNs':1}");
            d->sequence = r->next;
            d->event = e->message;
            d->attempt = member ? ++e->attempts : 0;
            e->delivered |= member;
            r->credit--;
            return d;
        }
    }
    return NULL;
}

/* Sends all that credit allows. */
static void deliver(struct fake *f)
{
    const struct fake_events *s = fake_model(f);
    EV(Delivery) * d;
    EV(SubscribeResponse) to_subscriber = DRAFT__EVENTS__V1__SUBSCRIBE_RESPONSE__INIT;
    EV(JoinResponse) to_member = DRAFT__EVENTS__V1__JOIN_RESPONSE__INIT;
    to_subscriber.deliveries = to_member.deliveries = &d;
    to_subscriber.n_deliveries = to_member.n_deliveries = 1;
    for (struct fake_call *c = NULL; (c = fake_next(f, "Subscribe", c)) != NULL;) {
        while ((d = take(c, s->n)) != NULL) {
            to_subscriber.next_sequence = d->sequence + 1;
            fake_answer_message(c, &to_subscriber);
        }
    }
    for (struct fake_call *c = NULL; (c = fake_next(f, "Join", c)) != NULL;) {
        if (c->state != NULL) {
            ((struct reader *)c->state)->next = s->purged;
        }
        while ((d = take(c, s->n)) != NULL) {
            fake_answer_message(c, &to_member);
        }
    }
}

/* The first message opens the reader; each adds credit. NULL if the call was refused or scripted. */
static struct reader *reader_of(struct fake_call *c, EV(Filter) * *filters, size_t n_filters,
                                uint64_t credit)
{
    const struct fake_events *s = c->model;
    struct reader *r = c->state;
    if (c->messages == 1 && !refuse_unknown(c, fake_arg(c, "stream"))) {
        unsigned sequence = (unsigned)atoi(fake_arg(c, "start.sequence"));
        unsigned next = sequence != 0                              ? sequence - 1
                        : fake_arg(c, "start.earliest")[0] != '\0' ? 0
                                                                   : s->n;
        c->state = r = fake_alloc(c->fake, sizeof *r);
        *r = (struct reader){filters, n_filters, next > s->purged ? next : s->purged, 0};
    }
    if (r != NULL) {
        r->credit += credit;
    }
    return r;
}

static void on_read(struct fake_call *c)
{
    const struct fake_events *s = c->model;
    const EV(ReadRequest) *req = c->request;
    EV(ReadResponse) res = DRAFT__EVENTS__V1__READ_RESPONSE__INIT;
    unsigned most = s->read_max != 0 ? s->read_max : 1000;
    struct reader *r =
        reader_of(c, req->filters, req->n_filters, req->limit != 0 ? req->limit : most);
    if (r != NULL) {
        uint64_t end = r->next + most < s->n ? r->next + most : s->n;
        res.deliveries = fake_alloc(c->fake, (most + 1) * sizeof(void *));
        while ((res.deliveries[res.n_deliveries] = take(c, end)) != NULL) {
            res.n_deliveries++;
        }
        res.next_sequence = r->next + 1;
        fake_answer_message(c, &res);
    }
}

static void on_subscribe(struct fake_call *c)
{
    const EV(SubscribeRequest) *req = c->request;
    reader_of(c, req->filters, req->n_filters, req->credit);
    deliver(c->fake);
}

static void on_join(struct fake_call *c)
{
    static const EV(GroupConfig) plain = DRAFT__EVENTS__V1__GROUP_CONFIG__INIT;
    struct fake_events *s = c->model;
    const EV(JoinRequest) *req = c->request;
    const EV(GroupConfig) *config = req->create != NULL ? req->create : &plain;
    reader_of(c, config->filters, config->n_filters, req->credit);
    for (size_t i = 0; i < req->n_answers && req->answers[i]->sequence - 1 < s->n; i++) {
        struct fake_event *e = &s->at[req->answers[i]->sequence - 1];
        if (req->answers[i]->kind == DRAFT__EVENTS__V1__ANSWER__KIND__ACK) {
            s->acks++;
            e->acked = true;
        } else if (req->answers[i]->kind == DRAFT__EVENTS__V1__ANSWER__KIND__NACK) {
            s->nacks++;
            e->delivered = false;
        }
    }
    deliver(c->fake);
}

/* All that is not acknowledged goes back to the group. */
static void on_member_left(struct fake_call *c)
{
    struct fake_events *s = c->model;
    for (unsigned i = 0; i < s->n; i++) {
        s->at[i].delivered = false;
    }
    deliver(c->fake);
}

/* ---- publishing ---- */

static void store(struct fake_events *s, cloud_event *m)
{
    CHASSIS_ASSERT(s->n < sizeof s->at / sizeof s->at[0]);
    bool text = m->data_case == CORE__MESSAGE_BROKER__ACTORS__V1__CLOUD_EVENT__DATA_TEXT_DATA;
    struct fake_event *e = &s->at[s->n++];
    *e = (struct fake_event){m->id, m->source, m->type, "", text ? m->text_data : "", .message = m};
    for (size_t i = 0; i < m->n_attributes; i++) {
        if (strcmp(m->attributes[i]->key, "subject") == 0) {
            e->subject = m->attributes[i]->value->ce_string;
        }
    }
}

static bool is_stored(const struct fake_events *s, const cloud_event *m)
{
    for (unsigned i = 0; i < s->n; i++) {
        if (strcmp(s->at[i].id, m->id) == 0 && strcmp(s->at[i].source, m->source) == 0) {
            return true;
        }
    }
    return false;
}

static int refusal_of(struct fake_call *c, const char *stream, const cloud_event *m)
{
    const struct fake_events *s = c->model;
    if (s->refuse_type != NULL && strcmp(m->type, s->refuse_type) == 0) {
        return s->refuse_code != 0 ? s->refuse_code : CHASSIS_INVALID_ARGUMENT;
    }
    if (m->id[0] == '\0' || m->source[0] == '\0' || m->type[0] == '\0') {
        return CHASSIS_INVALID_ARGUMENT;
    }
    return has_stream(c, stream) ? 0 : CHASSIS_NOT_FOUND;
}

static void on_publish(struct fake_call *c)
{
    struct fake_events *s = c->model;
    const EV(PublishRequest) *req = c->request;
    const char *refusals = "";
    unsigned accepted = 0, duplicates = s->duplicates;
    for (size_t i = 0; req->batch != NULL && i < req->batch->n_events; i++) {
        cloud_event *m = req->batch->events[i];
        int code = refusal_of(c, req->stream, m);
        accepted += code == 0;
        if (code != 0) {
            refusals =
                fake_printf(c->fake, "%s,{'index':%zu,'id':'%s','code':%d,'text':'not this one'}",
                            refusals, i, m->id, chassis_status_to_grpc(code));
        } else if (is_stored(s, m)) {
            s->duplicates++;
        } else {
            store(s, m);
        }
    }
    deliver(c->fake);
    fake_answer(c,
                "{'request':%llu,'accepted':%u,'duplicates':%u,'lastSequence':%u,'refusals':[%s]}",
                (unsigned long long)req->request, accepted, s->duplicates - duplicates, s->n,
                refusals + (refusals[0] == ','));
}

void fake_catalyst_add(struct fake *f, const char *source, const char *type, const char *data)
{
    struct fake_events *s = fake_model(f);
    fake_lock();
    const char *json =
        fake_printf(f, "{'specVersion':'1.0','id':'%u','source':'%s','type':'%s','textData':'%s'}",
                    s->n + 1, source, type, data);
    store(s, fake_parse(f, &core__message_broker__actors__v1__cloud_event__descriptor, json));
    deliver(f);
    fake_unlock();
}

unsigned fake_catalyst_stored(struct fake *f)
{
    unsigned n;
    FAKE_LOCKED(n = fake_catalyst_events(f)->n);
    return n;
}

unsigned fake_catalyst_acked(struct fake *f)
{
    unsigned n = 0;
    for (unsigned i = fake_catalyst_stored(f); i-- > 0;) {
        FAKE_LOCKED(n += fake_catalyst_events(f)->at[i].acked);
    }
    return n;
}

struct fake *fake_catalyst_start(void)
{
    static const struct chassis_service_type *const services[] = {
        &events_event_service_service_type, &events_stream_service_service_type,
        &events_group_service_service_type, &events_dead_letter_service_service_type, NULL};
    static const struct fake_handler handlers[] = {{"StreamService/Create", on_create, NULL},
                                                   {"StreamService/Get", on_get, NULL},
                                                   {"PublishStream", on_publish, NULL},
                                                   {"Read", on_read, NULL},
                                                   {"Subscribe", on_subscribe, NULL},
                                                   {"Join", on_join, on_member_left},
                                                   {0}};
    struct fake *f = fake_new(services, handlers, sizeof(struct fake_events));
    FAKE_LOCKED(fake_catalyst_events(f)->streams = "'default'");
    return f;
}
