-- Made by Fuse. Answers and reports a request that HAProxy is about to end without an answer,
-- and resets the stream of an answer that is cut off. See no_answer.h for the variables.

--- The filter of each request, by the coroutine in which HAProxy runs the request's scripts.
local filters = setmetatable({}, { __mode = "kv" })

local function answer(txn)
    txn:set_var("txn.unanswered", 1)
    pcall(txn.done, txn, { -- it ends by raising an error
        status = 502,
        headers = { ["content-type"] = { "text/plain" }, ["cache-control"] = { "no-cache" } },
        body = "no answer from the target\n",
    })
    local report = txn:get_var("txn.report")
    if report then
        core.log(core.info, report)
        txn:set_var("txn.unanswered", 2)
    end
end

--- Queues a second answer, whose status HTTP/2 cannot carry. HAProxy resets the stream when it comes to that,
--- and discards it if the first answer has ended the stream.
---@param status integer
local function reset_unless_ended(txn, status)
    local before = txn.res:output()
    txn:set_var("txn.added", 0)
    pcall(txn.done, txn, { status = 1000 + status, reason = "" })
    local added = txn.res:output() - before
    if added > 0 then
        txn:set_var("txn.added", added)
    else -- the buffer is full; a second pass must report that too
        txn:set_loglevel(core.info)
    end
end

--- HAProxy sets the flags of an error, then stops reading from both sides, and then closes. The answer
--- must come before the last step. A full buffer cannot receive either.
---@return boolean
local function is_still_reading(txn)
    return txn.req:may_recv() or txn.req:output() > 0 or txn.res:may_recv()
end

--- Called for the request and for the response, each until it returns CONTINUE. Once both sides are closed,
--- either call answers: HAProxy 3.0 may never make the other one, and would keep the stream for ever.
---@return integer
local function end_analyze(self, txn, channel)
    local unanswered, watched = not txn:get_var("txn.answered"), txn:get_var("txn.watched")
    if unanswered or watched and not txn.http_res:eom() then
        local reading = is_still_reading(txn)
        if reading and channel:is_resp() then -- its end would bring the request's next call too early
            return filter.WAIT
        elseif reading and not self.has_waited then
            self.has_waited = true
            filter.wake_time(1)
            return filter.WAIT
        end
        if unanswered then
            answer(txn)
        else
            reset_unless_ended(txn, watched)
        end
        if channel:is_resp() then
            self.end_analyze = false
            return filter.ERROR -- only that ends the request too
        end
    end
    self.end_analyze = false -- saves the other call
    return filter.CONTINUE
end

core.register_filter("no_answer", {
    id = "no_answer",
    flags = filter.FLT_CFG_FL_HTX,
    end_analyze = end_analyze,
    new = function()
        local self = { end_analyze = end_analyze, __filter = false } -- HAProxy sets that field
        filters[coroutine.running()] = self
        return self
    end,
}, function(class)
    return class
end)

--- Turns the request's filter off. A converter costs less than a call of the filter, for which HAProxy
--- makes some twenty objects.
core.register_converters("stop_filter", function(sample)
    local thread = coroutine.running()
    if filters[thread] then -- after a script's error, the coroutine is another one
        filters[thread].end_analyze = false
        filters[thread] = nil
    end
    return sample
end)

--- HAProxy 2.6 makes objects for all backends and servers, which no script uses. Each round of the
--- collector would go through them, and as much garbage of the filter would pile up between two rounds.
core.register_init(function()
    core.proxies, core.frontends, core.backends = nil, nil, nil
end)
