-- Made by Fuse. Answers when a target has closed the connection without an answer.
-- See no_answer.h for the variables.

--- Nil if HAProxy has more to do for the request: to wait, or to report another cause.
---@return integer|nil
local function status_of(txn)
    local client_has_gone = not txn.req:may_recv() and not txn.req:is_full()
    if txn.res:may_recv() or client_has_gone then
        return nil
    end
    local timeout_at_ms = txn:get_var("txn.due")
    if timeout_at_ms == nil or txn.f:date(0, "ms") < timeout_at_ms then
        return 502
    end
    return txn:get_var("txn.upload") and 504
end

core.register_action("no_answer", {"tcp-res"}, function(txn)
    local status = status_of(txn)
    if status then
        txn:done({
            status = status,
            headers = {["content-type"] = {"text/plain"}, ["cache-control"] = {"no-cache"}},
            body = "no answer from the target\n",
        })
    end
end)
