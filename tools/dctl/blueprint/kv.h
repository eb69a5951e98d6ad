/* What the kv commands share. Threads: as dctl.h. */
#ifndef DCTL_KV_H
#define DCTL_KV_H

#include "core/registry/key_value/v1/key_value.chassis.h"
#include "cli/value.h"

typedef Core__Registry__KeyValue__V1__Meta kv_meta;

/* Revision, versions, time and actor, as far as `meta` is there. */
void dctl_kv_add_meta(struct dctl *d, struct dctl_node *record, const kv_meta *meta);

/* clang-format off */
#define DCTL_TYPE_OPTIONS \
    {"type", 't', DCTL_STRING, "TYPE", \
     "Message type of the value (core.registry.key_value.v1.Value).", NULL, false}, \
    {"bytes", 0, DCTL_FLAG, NULL, \
     "Values are bytes instead of text: google.protobuf.BytesValue.", NULL, false}
#define DCTL_STALE_OPTION \
    {"stale", 0, DCTL_FLAG, NULL, "Answer from the node asked, which may lag behind.", NULL, \
     false}
/* clang-format on */
/* Runs kv del --prefix. */
int dctl_kv_delete_prefix(struct dctl *d, char *prefix, struct chassis_error *err);
/* Warns if the record is meant for sites, and none would get it. It may replace d->client. */
void dctl_kv_check_site_record(struct dctl *d, const char *key, const char *kind);

#endif
