/* Makes the compiler warn of a status that is ignored. <chassis/chassis.h> includes this header if
 * CHASSIS_STRICT is defined, as by chassis_service(… STRICT). The generated …_sync, …_cached and …_validate
 * then warn too. Cast a call to void to ignore its status.
 */
#ifndef CHASSIS_STRICT_H
#define CHASSIS_STRICT_H

#include <chassis/chassis.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The rest declares these functions again. */
CHASSIS_HEED_(chassis_error_set)
CHASSIS_HEED_(chassis_error_code)
CHASSIS_HEED_(chassis_stream_reader_end)
CHASSIS_HEED_(chassis_sql)
CHASSIS_HEED_(chassis_sql_exec)
CHASSIS_HEED_(chassis_sql_change)
CHASSIS_HEED_(chassis_sql_get_i64)
CHASSIS_HEED_(chassis_sql_get)
CHASSIS_HEED_(chassis_sql_list)
CHASSIS_HEED_(chassis_sql_page)
CHASSIS_HEED_(chassis_sql_send)
CHASSIS_HEED_(chassis_sql_emit)
CHASSIS_HEED_(chassis_sql_publish)
CHASSIS_HEED_(chassis_sql_transaction)
CHASSIS_HEED_(chassis_sql_transaction_once)
CHASSIS_HEED_(chassis_emit)
CHASSIS_HEED_(chassis_publish_wait)
CHASSIS_HEED_(chassis_cache_get)
CHASSIS_HEED_(chassis_cache_set)
CHASSIS_HEED_(chassis_cache_delete)
CHASSIS_HEED_(chassis_record_get)
CHASSIS_HEED_(chassis_record_set)
CHASSIS_HEED_(chassis_record_delete)
CHASSIS_HEED_(chassis_apply_update)
CHASSIS_HEED_(chassis_secret)
CHASSIS_HEED_(chassis_event_get)
CHASSIS_HEED_(chassis_event_set)

#ifdef __cplusplus
}
#endif

#endif
