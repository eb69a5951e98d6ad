-- Made by Fuse. Answers 502 when a target has closed the connection without an answer.
-- See no_answer.h for the variables.

--- True if HAProxy has more to do for the request: to wait, or to report another cause.
---@return boolean
local function is_left_to_haproxy(txn)
    local client_has_gone = not txn.req:may_recv() and not txn.req:is_full()
    local timeout_at_ms = txn:get_var("txn.due")
    return txn.res:may_recv() or client_has_gone
        or (timeout_at_ms ~= nil and txn.f:date(0, "ms") >= timeout_at_ms)
end

core.register_action("no_answer", {"tcp-res"}, function(txn)
    if not is_left_to_haproxy(txn) then
        txn:done({
            status = 502,
            headers = {["content-type"] = {"text/plain"}, ["cache-control"] = {"no-cache"}},
            body = "no answer from the target\n",
        })
    end
end)
