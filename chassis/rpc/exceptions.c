#include "rpc/exceptions.h"

#include <unwind.h>

#include <chassis/call.h>

#include "rpc/call_impl.h"
#include "rpc/stack_log.h"

/* ARM's 32-bit ABI has unwind tables of another form. */
#if defined(__GCC_HAVE_DWARF2_CFI_ASM) && !defined(__arm__)
#define HAS_PERSONALITY
#endif

enum { WHAT_BYTES_MAX = 2048 }; /* a record that is too long would lose its frames */

/* These three match <chassis/cxx/exceptions.hpp>. */
typedef int try_fn(rpc_step_fn step, void *data, struct chassis_error *err,
                   int (*caught)(const char *what, struct chassis_error *err));
__attribute__((weak)) try_fn chassis_try_;
int chassis_run_in_try_(try_fn *try_step, rpc_step_fn step, void *data, struct chassis_error *err);

struct invocation {
    rpc_step_fn step;
    void *data;
};

static _Thread_local struct os_frames thrown_at;

#ifdef HAS_PERSONALITY
/* Records the stack of a throw, which is gone when the `catch` runs. The unwinder first searches for
 * a handler, and for that calls the personality routine of each frame while the stack is still whole
 * (Itanium C++ ABI, "Exception Handling"). This is the routine of `invoke`. */
__attribute__((used, visibility("hidden"))) _Unwind_Reason_Code
rpc_record_throw(int version, _Unwind_Action actions, _Unwind_Exception_Class class,
                 struct _Unwind_Exception *exception, struct _Unwind_Context *context);

_Unwind_Reason_Code rpc_record_throw(int version, _Unwind_Action actions,
                                     _Unwind_Exception_Class class,
                                     struct _Unwind_Exception *exception,
                                     struct _Unwind_Context *context)
{
    if ((actions & _UA_SEARCH_PHASE) != 0) {
        os_frames_take(&thrown_at);
    }
    return _URC_CONTINUE_UNWIND;
}
#endif

/* A sanitizer could give this function a personality routine of its own, or split it. */
__attribute__((noinline, no_sanitize("address", "thread", "undefined"))) static int
invoke(void *data, struct chassis_error *err)
{
    const struct invocation *invocation = data;
    int rc = invocation->step(invocation->data, err);
#ifdef HAS_PERSONALITY
    /* 0x1b is DW_EH_PE_pcrel | DW_EH_PE_sdata4. In this place it also prevents a tail call. */
    __asm__ volatile(".cfi_personality 0x1b, rpc_record_throw" ::: "memory");
#endif
    return rc;
}

/* The exception's text may hold what the caller must not see, so only the log gets it. */
static int report_exception(const char *what, struct chassis_error *err)
{
    struct chassis_call *call = chassis_current();
    size_t len = what != NULL ? strnlen(what, WHAT_BYTES_MAX) : 0;
    const struct chassis_log_field field = chassis_f_view("what", chassis_view(what, len));
    rpc_log_with_stack(call != NULL ? chassis_call_logger(call) : chassis_log_module("rpc"),
                       CHASSIS_LOG_ERROR, "uncaught exception", &field, 1, &thrown_at);
    thrown_at.n = 0;
    return chassis_error_set(err, CHASSIS_INTERNAL, "uncaught exception: see the service's log");
}

int chassis_run_in_try_(try_fn *try_step, rpc_step_fn step, void *data, struct chassis_error *err)
{
    return try_step(invoke, &(struct invocation){step, data}, err, report_exception);
}

int rpc_run_catching(rpc_step_fn step, void *data, struct chassis_error *err)
{
    return chassis_try_ != NULL ? chassis_run_in_try_(chassis_try_, step, data, err)
                                : step(data, err);
}

int rpc_heed_readers(int status, struct chassis_error *err)
{
    const struct chassis_call *call = chassis_current();
    int code = status == 0 && call != NULL ? atomic_load(&call->children.unheeded) : 0;
    return code != 0 ? chassis_error_set(err, code, "a stream that it has read was broken off")
                     : status;
}
