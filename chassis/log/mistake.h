/* Warnings of mistakes in a service's own code. Every call would repeat them, so each is logged once.
 * The test kit prints them also for a test that passes.
 *
 * Threads: any.
 */
#ifndef CHASSIS_LOG_MISTAKE_H
#define CHASSIS_LOG_MISTAKE_H

#define LOG_MISTAKE_MODULE "usage"

/* Warns once for each `message` and `subject`, for up to 256 of them. The subject is logged under
 * `key`. It must be a name from the program, not a caller's text. */
void log_mistake(const char *message, const char *key, const char *subject);

#endif
