#include "os/current.h"

_Thread_local struct chassis_call *chassis_os_current;
