/* A stream's claim is the metadata of its topic's offset in a consumer group. Kafka removes it with the
 * topic.
 *
 * The claims have a client of their own. The library looks for a new address only if another broker
 * becomes the coordinator, so a client that gets no answer is replaced.
 * Threads: any. The functions block, and wait for each other.
 */
#ifndef CAT_ENGINES_KAFKA_CLAIMS_H
#define CAT_ENGINES_KAFKA_CLAIMS_H

#include "catalyst/engines/kafka_client.h"

struct cat_kafka_claims;

/* `options` and `certificate` outlive it. */
int cat_kafka_claims_open(const struct cat_engine_plugin_options *options,
                          struct kafka_certificate certificate,
                          struct cat_kafka_claims **ret_claims, struct chassis_error *err);
void cat_kafka_claims_close(struct cat_kafka_claims *claims);
int cat_kafka_claims_get(struct cat_kafka_claims *claims, const char *topic,
                         char ret_claim[CAT_REMOTE_CLAIM_MAX], struct chassis_error *err);
int cat_kafka_claims_set(struct cat_kafka_claims *claims, const char *topic, const char *claim,
                         struct chassis_error *err);
/* Takes the client's errors off their queue, and renews its login. It does not wait. */
void cat_kafka_claims_tend(struct cat_kafka_claims *claims);

#endif
