/* What the settings of a class make of a stream. The centre validates with it. Threads: any. */
#ifndef CAT_SITES_SITE_STREAMS_H
#define CAT_SITES_SITE_STREAMS_H

#include "catalyst/broker/broker.h"
#include "draft/site/v1/sites.pb-c.h"

/* Changes what is set, and validates the result, which borrows from `settings` and `rules`. */
int cat_stream_settings_apply(const Draft__Site__V1__StreamSettings *settings,
                              struct cat_selection rules[CAT_SELECTIONS_MAX],
                              struct cat_stream_config *config, struct chassis_error *err);
bool cat_stream_settings_discard_confirmed(const Draft__Site__V1__StreamSettings *settings);

#endif
