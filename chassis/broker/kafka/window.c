#include "broker/kafka/window.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/array.h"
#include "base/hash.h"

#define ITEM_OF(it, member) chassis_list_entry(it, struct kafka_item, member)

enum { DELIVERIES = 10, ALIGNMENT = 16 };

struct kafka_item *kafka_item_new(const struct kafka_record *record, struct chassis_error *why)
{
    size_t room = record->key.len + record->value.len + 4 * (size_t)ALIGNMENT; /* an estimate */
    for (size_t i = 0; i < record->n_headers; i++) {
        room += record->headers[i].name.len + record->headers[i].value.len + ALIGNMENT;
    }
    room += record->n_headers == 0 ? 3 * strlen(record->topic) + record->key.len + 128 : 0;
    struct kafka_item *item = chassis_base_alloc(sizeof *item + room);
    *item = (struct kafka_item){.partition = record->partition, .offset = record->offset};
    chassis_list_init(&item->link);
    chassis_list_init(&item->queued);
    chassis_arena_init(&item->arena, item + 1, room, 0);
    (void)kafka_record_read(record, &item->arena, &item->event, why);
    item->key = record->key.len != 0 ? chassis_arena_copy(&item->arena, record->key)
                                     : kafka_event_key(&item->event);
    return item;
}

void kafka_item_free(struct kafka_item *item)
{
    chassis_arena_fini(&item->arena);
    free(item);
}

struct kafka_item *kafka_items_free(struct kafka_item *first, size_t n)
{
    for (; first != NULL && n != 0; n--) {
        struct kafka_item *next = first->successor;
        kafka_item_free(first);
        first = next;
    }
    return first;
}

void kafka_queue_init(struct kafka_queue *q, const struct chassis_subscribe_options *o)
{
    static const uint32_t backoff_ms[] = {100, 500, 2000, 10000, 30000, 60000};
    *q = (struct kafka_queue){.reject_invalid = o->reject_invalid};
    chassis_list_init(&q->ready);
    q->deliveries = o->group == NULL ? 0 : o->deliveries != 0 ? o->deliveries : DELIVERIES;
    q->n_backoff_ms = o->n_backoff_ms != 0 ? o->n_backoff_ms : ARRAY_LEN(backoff_ms);
    CHASSIS_ASSERT(q->n_backoff_ms <= KAFKA_BACKOFFS_MAX);
    memcpy(q->backoff_ms, o->n_backoff_ms != 0 ? o->backoff_ms : backoff_ms,
           q->n_backoff_ms * sizeof *backoff_ms);
}

void kafka_window_init(struct kafka_window *w, bool ordered)
{
    *w = (struct kafka_window){.ordered = ordered};
    chassis_list_init(&w->delayed);
}

void kafka_window_fini(struct kafka_window *w)
{
    for (size_t i = 0; i < w->n_partitions; i++) {
        CHASSIS_ASSERT(chassis_list_empty(&w->partitions[i]->items));
        free(w->partitions[i]);
    }
    free((void *)w->partitions);
    kafka_items_free(w->spent, SIZE_MAX);
}

/* --- the states of an item --- */

/* Takes the item out of its state: out of its list, and out of the counts. */
static void leave_state(struct kafka_window *w, struct kafka_item *item)
{
    chassis_list_remove(&item->queued);
    if (item->abandoned) {
        return;
    }
    if (item->state == KAFKA_READY) {
        item->queue->n_ready--;
    }
    w->n_running -= item->state == KAFKA_RUNNING;
    w->n_burying -= item->state == KAFKA_BURYING;
    w->partitions[item->partition]->n_foreign -= item->state == KAFKA_FOREIGN;
}

/* A retry goes to the front of its queue, and a delayed item to its place in time. */
static void set_state(struct kafka_window *w, struct kafka_item *item, enum kafka_item_state state)
{
    CHASSIS_ASSERT(!item->abandoned);
    leave_state(w, item);
    item->state = state;
    w->n_running += state == KAFKA_RUNNING;
    w->n_burying += state == KAFKA_BURYING;
    w->partitions[item->partition]->n_foreign += state == KAFKA_FOREIGN;
    if (state == KAFKA_READY) {
        struct chassis_list *ready = &item->queue->ready;
        item->queue->n_ready++;
        chassis_list_append(item->event.attempt != 0 ? ready->next : ready, &item->queued);
    } else if (state == KAFKA_DELAYED) {
        struct chassis_list *before = w->delayed.prev;
        while (before != &w->delayed && ITEM_OF(before, queued)->due_ns > item->due_ns) {
            before = before->prev;
        }
        chassis_list_prepend(before, &item->queued);
    }
}

static void uncount_item(struct kafka_window *w, struct kafka_item *item)
{
    leave_state(w, item);
    w->n_items -= !item->abandoned;
    w->partitions[item->partition]->n_items -= !item->abandoned;
}

static void remove_item(struct kafka_window *w, struct kafka_item *item)
{
    if (item->successor != NULL && item->successor->state == KAFKA_BLOCKED) {
        set_state(w, item->successor, KAFKA_READY);
    }
    uncount_item(w, item);
    chassis_list_remove(&item->link);
    item->successor = w->spent;
    w->spent = item;
}

/* --- partitions --- */

void kafka_window_assign(struct kafka_window *w, int32_t partition, int64_t offset)
{
    size_t n = (size_t)partition + 1;
    if (n > w->n_partitions) {
        w->partitions = (struct kafka_partition **)chassis_base_realloc(
            (void *)w->partitions, n * sizeof(struct kafka_partition *));
    }
    for (; w->n_partitions < n; w->n_partitions++) {
        w->partitions[w->n_partitions] = chassis_base_zalloc(sizeof(struct kafka_partition));
        chassis_list_init(&w->partitions[w->n_partitions]->items);
    }
    CHASSIS_ASSERT(w->partitions[partition]->n_items == 0);
    w->partitions[partition]->next = offset;
}

/* An abandoned item stays in its list. If the partition comes back, its key waits for it. */
void kafka_window_revoke(struct kafka_window *w)
{
    for (size_t i = 0; i < w->n_partitions; i++) {
        chassis_list_foreach_safe (it, &w->partitions[i]->items) {
            struct kafka_item *item = ITEM_OF(it, link);
            item->successor = NULL;
            if (item->state == KAFKA_RUNNING || item->state == KAFKA_BURYING) {
                uncount_item(w, item);
                item->abandoned = true;
            } else {
                remove_item(w, item);
            }
        }
    }
    CHASSIS_ASSERT(w->n_items == 0 && w->n_running == 0 && w->n_burying == 0);
    w->draining = false;
}

int64_t kafka_window_position(const struct kafka_window *w, int32_t partition)
{
    const struct kafka_partition *p = w->partitions[partition];
    int64_t position = p->next;
    chassis_list_foreach (it, &p->items) { /* all of them: offsets go back in a truncated log */
        const struct kafka_item *item = ITEM_OF(it, link);
        position = item->abandoned ? position : MIN(position, item->offset);
    }
    return position;
}

/* --- new items --- */

/* Makes the item the successor of the last one of its key. False if there is none. */
static bool follow_key(struct kafka_partition *p, struct kafka_item *item)
{
    item->key_hash = chassis_fnv1a(item->key.data, item->key.len);
    for (struct chassis_list *it = p->items.prev; it != &p->items; it = it->prev) {
        struct kafka_item *other = ITEM_OF(it, link);
        if (other->key_hash == item->key_hash && chassis_view_eq(other->key, item->key)) {
            other->successor = item;
            return true;
        }
    }
    return false;
}

void kafka_window_skip(struct kafka_window *w, struct kafka_item *item)
{
    w->partitions[item->partition]->next = item->offset + 1;
    kafka_item_free(item);
}

/* One foreign item holds the position back. Further ones matter only for the order of their keys. */
void kafka_window_add(struct kafka_window *w, struct kafka_item *item, struct kafka_queue *queue)
{
    struct kafka_partition *p = w->partitions[item->partition];
    if (queue == NULL && !w->ordered && p->n_foreign != 0) {
        kafka_window_skip(w, item);
        return;
    }
    bool blocked = w->ordered && item->key.len != 0 && follow_key(p, item);
    chassis_list_append(&p->items, &item->link);
    p->next = item->offset + 1;
    p->n_items++;
    w->n_items++;
    item->queue = queue;
    set_state(w, item, queue == NULL ? KAFKA_FOREIGN : blocked ? KAFKA_BLOCKED : KAFKA_READY);
}

void kafka_window_remove_queue(struct kafka_window *w, struct kafka_queue *queue)
{
    for (size_t i = 0; i < w->n_partitions; i++) {
        chassis_list_foreach (it, &w->partitions[i]->items) {
            struct kafka_item *item = ITEM_OF(it, link);
            if (item->queue != queue) {
                continue;
            }
            CHASSIS_ASSERT(item->state != KAFKA_RUNNING);
            if (item->reason == NULL) {
                set_state(w, item, KAFKA_FOREIGN);
            }
            item->queue = NULL;
        }
    }
}

const struct kafka_item *kafka_window_find_foreign(const struct kafka_window *w)
{
    for (size_t i = 0; i < w->n_partitions; i++) {
        if (w->partitions[i]->n_foreign == 0) {
            continue;
        }
        chassis_list_foreach (it, &w->partitions[i]->items) {
            if (ITEM_OF(it, link)->state == KAFKA_FOREIGN) {
                return ITEM_OF(it, link);
            }
        }
    }
    return NULL;
}

/* --- handlers and dead letters --- */

struct kafka_item *kafka_window_take(struct kafka_window *w, struct kafka_queue *queue)
{
    if (w->draining || queue->n_ready == 0) {
        return NULL;
    }
    struct kafka_item *item = ITEM_OF(queue->ready.next, queued);
    set_state(w, item, KAFKA_RUNNING);
    item->event.attempt++;
    return item;
}

void kafka_window_finish(struct kafka_window *w, struct kafka_item *item, int result,
                         const char *text, uint64_t now_ns)
{
    const struct kafka_queue *q = item->queue;
    CHASSIS_ASSERT(item->state == KAFKA_RUNNING);
    if (result == 0 || item->abandoned || q->deliveries == 0) {
        remove_item(w, item);
        return;
    }
    item->due_ns = now_ns;
    if (item->event.attempt >= q->deliveries ||
        (q->reject_invalid && chassis_status_class(result) == CHASSIS_CLASS_CALLER)) {
        item->reason = chassis_arena_strdup(&item->arena, text);
        item->dead_ns = now_ns;
    } else {
        item->due_ns +=
            q->backoff_ms[MIN(item->event.attempt, q->n_backoff_ms) - 1] * CHASSIS_NS_PER_MS;
    }
    set_state(w, item, KAFKA_DELAYED);
}

uint64_t kafka_window_due_ns(const struct kafka_window *w)
{
    return w->draining || chassis_list_empty(&w->delayed)
               ? UINT64_MAX
               : ITEM_OF(w->delayed.next, queued)->due_ns;
}

struct kafka_item *kafka_window_advance(struct kafka_window *w, uint64_t now_ns)
{
    while (kafka_window_due_ns(w) <= now_ns) {
        struct kafka_item *item = ITEM_OF(w->delayed.next, queued);
        set_state(w, item, item->reason != NULL ? KAFKA_BURYING : KAFKA_READY);
        if (item->reason != NULL) {
            return item;
        }
    }
    return NULL;
}

const struct kafka_item *kafka_window_find_unburied(const struct kafka_window *w, int32_t partition,
                                                    uint64_t before_ns)
{
    chassis_list_foreach (it, &w->partitions[partition]->items) {
        const struct kafka_item *item = ITEM_OF(it, link);
        if (item->reason != NULL && !item->abandoned && item->dead_ns <= before_ns) {
            return item;
        }
    }
    return NULL;
}

void kafka_window_buried(struct kafka_window *w, struct kafka_item *item, bool stored,
                         uint64_t now_ns)
{
    CHASSIS_ASSERT(item->state == KAFKA_BURYING);
    if (stored || item->abandoned) {
        remove_item(w, item);
        return;
    }
    item->due_ns = now_ns + KAFKA_BURY_AGAIN_MS * CHASSIS_NS_PER_MS;
    set_state(w, item, KAFKA_DELAYED);
}
