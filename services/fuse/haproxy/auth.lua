-- Made by Fuse. Asks a route's authorization server whether a request may pass.
-- The request passes only if this sets txn.y. After any failure it gets 503.

local ANSWER_BYTES_MAX = 14000 -- of a refusal, which must fit into one of HAProxy's buffers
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
---@return string
local function request_of(txn, backend, prefix, sent, body)
    local headers = headers_of(txn)
    local clients = headers["x-forwarded-for"] or {}
    clients[#clients + 1] = txn.sf:src()
    local lines = {
        txn.sf:method() .. " " .. prefix .. txn.sf:pathq():sub(2) .. " HTTP/1.1",
        "x-fuse-backend: " .. backend,
        "x-forwarded-for: " .. table.concat(clients, ", "),
        "content-length: " .. #body,
        "connection: close",
    }
    for name, values in pairs(headers) do
        if name ~= "x-forwarded-for" and name ~= "x-fuse-backend"
            and (has(ALWAYS_SENT, name) or has(sent, name)) then
            for _, value in ipairs(values) do
                lines[#lines + 1] = name .. ": " .. value
            end
        end
    end
    assert(not table.concat(lines):find("[\r\n]"), "a line break in the request")
    return table.concat(lines, "\r\n") .. "\r\n\r\n" .. body
end

--- The answer has passed HAProxy, so it is well formed, and its names are in lower case.
---@return integer? status nil if there was no answer
---@return Headers? headers
---@return integer? bytes
local function read_head(socket)
    local status, headers, bytes
    repeat
        status = tonumber((socket:receive("*l") or ""):match("^HTTP/1%.%d (%d%d%d)"))
        headers, bytes = {}, 0
        while status do
            local line = socket:receive("*l")
            if not line then
                return nil
            elseif line == "" then
                break
            end
            local name, value = line:match("^([^:]+): ?(.*)$")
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

---@param headers Headers
---@param room integer
---@return string? body nil if it is incomplete or too large
local function read_body(socket, headers, room)
    if headers["transfer-encoding"] then
        return read_chunks(socket, room)
    elseif headers["content-length"] then
        local size = tonumber(headers["content-length"][1])
        return size > 0 and size <= room and socket:receive(size) or nil
    end
    local bytes = {} -- until the connection ends; a longer read would lose its last part
    repeat
        local byte = socket:receive(1)
        bytes[#bytes + 1] = byte
    until not byte or #bytes > room
    return #bytes <= room and table.concat(bytes) or nil
end

--- CGI and its heirs read "x_user" as "x-user".
---@param text string
---@return string
local function dashed(text)
    return (text:gsub("_", "-"))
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
            or has(",host,x-forwarded-for,x-draft-proxy,", name)
        if has(copied, name) or (copied == ",*," and not foreign) then
            added[name], replaced[dashed(name)] = #values, true
        end
    end
    for name in pairs(headers_of(txn)) do
        if replaced[dashed(name)] then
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

---@param status integer
---@param headers Headers
---@param body string?
local function refuse(txn, status, headers, body)
    local reply = txn:reply({ status = status, body = body })
    for name, values in pairs(headers) do
        if not is_of_connection(name) and (body or name ~= "content-encoding") then
            for _, value in ipairs(values) do
                reply:add_header(name, value)
            end
        end
    end
    txn:done(reply)
end

---@return number
local function now_ms()
    local now = core.now()
    return now.sec * 1000.0 + now.usec / 1000
end

--- A socket's own timeout begins again with each byte that it gets.
---@param ms number
---@return table
local function reader_for(socket, ms)
    local deadline = now_ms() + ms
    local reader = {}
    function reader.receive(_, what)
        if what == "*l" then
            return now_ms() < deadline and socket:receive(what) or nil
        end
        local bytes = {}
        for i = 1, what do
            bytes[i] = now_ms() < deadline and socket:receive(1)
            if not bytes[i] then
                return nil
            end
        end
        return table.concat(bytes)
    end
    return reader
end

local function authorize(txn, address, backend, prefix, sent, copied, with_body, timeout_ms)
    local request = request_of(txn, backend, prefix, sent, with_body == "body" and txn.sf:req_body() or "")
    local socket = core.tcp()
    socket:settimeout(tonumber(timeout_ms) / 1000)
    local reader = reader_for(socket, tonumber(timeout_ms))
    local status, headers, bytes, body
    if socket:connect(address) and socket:send(request) then
        status, headers, bytes = read_head(reader)
    end
    local refused = status and status ~= 200 and status < 500
    if refused and txn.sf:method() ~= "HEAD" and status ~= 204 and status ~= 304 then
        body = read_body(reader, headers, ANSWER_BYTES_MAX - bytes)
    end
    socket:close()
    if refused then
        refuse(txn, status, headers, body)
    elseif status == 200 and copy_headers(txn, headers, copied) then
        txn:set_var("txn.y", 1)
    end
end

core.register_action("authorize", { "http-req" }, authorize, 7)
