-- Made by Fuse. Asks a route's authorization server whether a request may pass.
-- The request passes only if this sets txn.y. After any failure it gets 503. txn.q is the outcome.

local ANSWER_BYTES_MAX = 14000 -- of a refusal, which must fit into one of HAProxy's buffers
local COOKIE_BYTES_MAX = 12288 -- HAProxy keeps that much room in a response
local CLOCK_SLACK_MS = 3 -- timers count whole milliseconds
local ALWAYS_SENT = ",host,authorization,x-forwarded-proto,x-forwarded-host,x-draft-proxy,"

---@alias Headers table<string, string[]>

---@param list string names, each between commas
---@param name string
---@return boolean
local function has(list, name)
    return list:find("," .. name .. ",", 1, true) ~= nil
end

---@param name string
---@return boolean
local function is_of_connection(name)
    return has(",connection,keep-alive,transfer-encoding,trailer,upgrade,content-length,", name)
end

--- HAProxy numbers the values of a header from 0.
---@return Headers
local function headers_of(txn)
    local headers = {}
    for name, values in pairs(txn.http:req_get_headers()) do
        headers[name] = table.move(values, 0, #values, 1, {})
    end
    return headers
end

---@param backend string
---@param prefix string ends with "/"
---@param sent string
---@param body string
---@param timeout_ms string
---@return string
local function request_of(txn, backend, prefix, sent, body, timeout_ms)
    local headers = headers_of(txn)
    local clients = headers["x-forwarded-for"] or {}
    clients[#clients + 1] = txn.sf:src()
    local lines = {
        txn.sf:method() .. " " .. prefix .. txn.sf:pathq():sub(2) .. " HTTP/1.1",
        "x-fuse-backend: " .. backend,
        "x-forwarded-for: " .. table.concat(clients, ", "),
        "x-envoy-expected-rq-timeout-ms: " .. timeout_ms,
        "content-length: " .. #body,
        "connection: close",
    }
    for name, values in pairs(headers) do
        if not has(",x-forwarded-for,x-fuse-backend,x-envoy-expected-rq-timeout-ms,", name)
            and (has(ALWAYS_SENT, name) or has(sent, name)) then
            for _, value in ipairs(values) do
                lines[#lines + 1] = name .. ": " .. value
            end
        end
    end
    assert(not table.concat(lines):find("[\r\n]"), "a line break in the request")
    return table.concat(lines, "\r\n") .. "\r\n\r\n" .. body
end

---@return number
local function now_ms()
    local now = core.now()
    return now.sec * 1000.0 + now.usec / 1000
end

--- HAProxy sends a head in one piece, with its names in lower case. It passes on a status of more
--- than three digits, and a NUL, at which a value would be cut.
---@param deadline number
---@return integer? status nil if there was no valid answer in time
---@return Headers? headers
---@return integer? bytes
local function read_head(socket, deadline)
    local status, headers, bytes
    repeat
        local left_ms = deadline - now_ms()
        if left_ms < 1 then
            return nil
        end
        socket:settimeout(left_ms / 1000)
        local first = socket:receive("*l") or ""
        status, headers, bytes = tonumber(first:match("^HTTP/1%.%d (%d%d%d)%f[%D]")), {}, #first
        while status do
            local line = socket:receive("*l")
            if line == "" then
                break
            end
            local name, value = (line or ""):match("^([^:]+): ?([^\0]*)$")
            if not name then
                return nil
            end
            headers[name] = headers[name] or {}
            table.insert(headers[name], value)
            bytes = bytes + #line + 8
        end
    until not status or status >= 200
    return status, headers, bytes
end

---@param room integer
---@return string?
local function read_chunks(socket, room)
    local body = ""
    while true do
        local size = tonumber((socket:receive("*l") or ""):match("^%x+") or "", 16)
        if size == 0 then
            return body
        end
        local chunk = size and #body + size <= room and socket:receive(size + 2)
        if not chunk then
            return nil
        end
        body = body .. chunk:sub(1, size)
    end
end

--- HAProxy has waited for the body, and says how much of it there is.
---@param headers Headers
---@param room integer
---@return string? body nil if it is incomplete or too large
local function read_body(socket, headers, room)
    local size = tonumber(headers["x-fuse-length"][1]) or 0
    if size == 0 or size > room then
        return nil
    elseif headers["transfer-encoding"] then
        return read_chunks(socket, size)
    elseif headers["content-length"] and tonumber(headers["content-length"][1]) ~= size then
        return nil
    end
    return socket:receive(size)
end

--- CGI and its heirs read "x_user" and "x.user" as "x-user".
---@param text string
---@return string
local function dashed(text)
    return (text:gsub("%p", "-"))
end

--- A named header never comes from the client. False if a header does not fit into the request.
---@param headers Headers
---@param copied string
---@return boolean
local function copy_headers(txn, headers, copied)
    local added, replaced = {}, {}
    for name in copied:gmatch("[^,]+") do
        replaced[dashed(name)] = true
    end
    for name, values in pairs(headers) do
        local foreign = is_of_connection(name) or name:find("^content%-")
            or has(",host,x-forwarded-for,x-draft-proxy,x-fuse-length,", name)
        if has(copied, name) or (copied == ",*," and not foreign) then
            added[name], replaced[dashed(name)] = #values, true
        end
    end
    for name in pairs(headers_of(txn)) do
        -- Without x-draft-proxy, the request would have the rights of the proxy's certificate.
        if replaced[dashed(name)] and name ~= "x-draft-proxy" then
            txn.http:req_del_header(name)
        end
    end
    for name in pairs(added) do
        for _, value in ipairs(headers[name]) do
            txn.http:req_add_header(name, value)
        end
    end
    local now = headers_of(txn)
    for name, n in pairs(added) do
        if #(now[name] or {}) ~= n then
            return false
        end
    end
    return true
end

--- Leaves the cookies of the answer for the response. False if they do not fit.
---@param headers Headers
---@param count_max integer 0 if the client gets none
---@return boolean
local function keep_cookies(txn, headers, count_max)
    local cookies = count_max > 0 and headers["set-cookie"] or {}
    if #cookies > count_max or #table.concat(cookies) > COOKIE_BYTES_MAX then
        return false
    end
    for i, cookie in ipairs(cookies) do
        txn:set_var("txn.cookie" .. i, cookie)
    end
    return true
end

---@param status integer
---@param headers Headers
---@param body string?
local function refuse(txn, status, headers, body)
    local reply = txn:reply({ status = status, body = body })
    for name, values in pairs(headers) do
        if not is_of_connection(name) and name ~= "x-fuse-length"
            and (body or name ~= "content-encoding") then
            for _, value in ipairs(values) do
                reply:add_header(name, value)
            end
        end
    end
    if txn:get_var("txn.unread") then -- see early_answer.h
        txn:set_priv(reply)
        txn:set_var("txn.early", 0)
    else
        txn:done(reply)
    end
end

--- The backend turns the server's own errors into 500, so the others are HAProxy's.
local FAILURES = { [500] = "error", [503] = "unreachable", [504] = "timeout" }

local function authorize(txn, address, backend, prefix, sent, copied, with_body, timeout_ms, status_max,
                         cookies)
    local request =
        request_of(txn, backend, prefix, sent, with_body == "body" and txn.sf:req_body() or "", timeout_ms)
    local deadline = now_ms() + tonumber(timeout_ms)
    local socket = core.tcp()
    socket:settimeout(tonumber(timeout_ms) / 1000)
    local asked = socket:connect(address) and socket:send(request)
    local status, headers, bytes, body
    if asked then
        status, headers, bytes = read_head(socket, deadline)
    end
    local allowed = status and status <= tonumber(status_max)
    local refused = status and not allowed and status < 500
    if refused and headers["x-fuse-length"] then
        body = read_body(socket, headers, ANSWER_BYTES_MAX - bytes)
    end
    socket:close()
    if refused then
        txn:set_var("txn.q", "denied")
        refuse(txn, status, headers, body)
    elseif allowed and copy_headers(txn, headers, copied)
        and keep_cookies(txn, headers, tonumber(cookies)) then
        txn:set_var("txn.q", "allowed")
        txn:set_var("txn.y", 1)
    elseif not status and now_ms() + CLOCK_SLACK_MS >= deadline then
        txn:set_var("txn.q", "timeout")
    else
        txn:set_var("txn.q", not asked and "unreachable" or FAILURES[status] or "invalid")
    end
end

core.register_action("authorize", { "http-req" }, authorize, 9)
