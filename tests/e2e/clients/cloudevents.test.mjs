// The CloudEvents SDK of the specification's authors produces and consumes over HTTP.
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { after, before, test } from "node:test";

import { CloudEvent, HTTP, Mode, emitterFor, httpTransport } from "cloudevents";

import { service, until } from "./servers.mjs";

let catalyst, url;

before(async () => {
  catalyst = await service("catalyst");
  url = `http://127.0.0.1:${catalyst.http}`;
});
after(async () => {
  await catalyst?.stop();
});

async function stream(name) {
  const response = await fetch(`${url}/draft.events.v1.StreamService/Create`, {
    method: "POST", headers: { "content-type": "application/json" },
    body: JSON.stringify({ config: { name } }),
  });
  assert.equal(response.status, 200, await response.text());
}

async function send(name, message) {
  const response = await fetch(`${url}/events/${name}`, { method: "POST", ...message });
  return { status: response.status, ...(await response.json()) };
}

// The first n events of a stream as the SDK reads them, by server-sent events.
async function follow(name, query, n, headers = {}) {
  const abort = new AbortController();
  const response = await fetch(`${url}/events/${name}?${query}`, {
    headers: { accept: "text/event-stream", ...headers }, signal: abort.signal,
  });
  assert.equal(response.status, 200);
  assert.match(response.headers.get("content-type"), /^text\/event-stream/);
  const events = [];
  let text = "";
  for await (const chunk of response.body.pipeThrough(new TextDecoderStream())) {
    text += chunk;
    for (let end; (end = text.indexOf("\n\n")) >= 0; text = text.slice(end + 2)) {
      const lines = text.slice(0, end).split("\n");
      const data = lines.find((line) => line.startsWith("data: "));
      if (!data) continue;
      const body = data.slice("data: ".length);
      const event = HTTP.toEvent({ headers: { "content-type": "application/cloudevents+json" }, body });
      assert.ok(event.validate());
      events.push({ id: lines.find((line) => line.startsWith("id: "))?.slice(4), event });
    }
    if (events.length >= n) break;
  }
  abort.abort();
  return events.slice(0, n);
}

const made = (id, more = {}) => new CloudEvent({
  id, source: "https://shop.example/orders", type: "example.order.created",
  subject: "order/1", time: "2026-01-02T03:04:05.678Z", datacontenttype: "application/json",
  data: { amount: 12.5, items: ["a", "b"] }, tenant: "acme", ...more,
});

test("events sent in binary, structured and batched mode come back as they were", async () => {
  await stream("modes");
  assert.equal((await send("modes", HTTP.binary(made("1")))).lastSequence, 1);
  const german = made("2", { subject: "order/köln" });
  assert.equal((await send("modes", HTTP.structured(german))).lastSequence, 2);
  const batch = await send("modes", {
    headers: { "content-type": "application/cloudevents-batch+json" },
    body: JSON.stringify([made("3"), made("4")]),
  });
  assert.deepEqual([batch.status, batch.accepted, batch.lastSequence], [200, 2, 4]);
  const events = await follow("modes", "start=earliest", 4);
  assert.deepEqual(events.map((e) => e.id.split("@")[0]), ["1", "2", "3", "4"]);
  for (const [i, { event }] of events.entries()) {
    assert.equal(event.id, `${i + 1}`);
    assert.equal(event.source, "https://shop.example/orders");
    assert.equal(event.subject, i === 1 ? "order/köln" : "order/1");
    assert.equal(event.tenant, "acme");
    assert.equal(new Date(event.time).getTime(), Date.parse("2026-01-02T03:04:05.678Z"));
    assert.deepEqual(event.data, { amount: 12.5, items: ["a", "b"] });
  }
});

test("binary data survives", async () => {
  await stream("bytes");
  const data = Buffer.from([0, 1, 2, 253, 254, 255]);
  const sent = made("1", { datacontenttype: "application/octet-stream", data });
  assert.equal((await send("bytes", HTTP.binary(sent))).status, 200);
  const [{ event }] = await follow("bytes", "start=earliest", 1);
  assert.equal(event.data_base64, data.toString("base64"));
});

test("the SDK's emitter is told that an event is stored", async () => {
  await stream("emitter");
  for (const mode of [Mode.BINARY, Mode.STRUCTURED]) {
    const emit = emitterFor(httpTransport(`${url}/events/emitter`), { mode });
    const answer = await emit(made(`by-${mode}`));
    assert.match(String(answer.body), /"accepted":1/);
  }
  const events = await follow("emitter", "start=earliest", 2);
  assert.deepEqual(events.map((e) => e.event.id), ["by-binary", "by-structured"]);
});

test("an event sent twice is stored once", async () => {
  await stream("twice");
  assert.equal((await send("twice", HTTP.binary(made("1")))).duplicates, 0);
  assert.equal((await send("twice", HTTP.structured(made("1")))).duplicates, 1);
  await send("twice", HTTP.binary(made("2")));
  const events = await follow("twice", "start=earliest", 2);
  assert.deepEqual(events.map((e) => e.event.id), ["1", "2"]);
});

test("an event that breaks the rules is refused by the rule's name", async () => {
  const message = HTTP.binary(made("1"));
  delete message.headers["ce-type"];
  const answer = await send("default", message);
  assert.equal(answer.status, 400);
  assert.match(answer.message, /rule 'type-required'/);
});

test("a reader that comes back goes on behind the last event it saw, through a filter", async () => {
  await stream("resume");
  for (let i = 1; i <= 9; i++) {
    await send("resume", HTTP.binary(made(`${i}`, { type: i % 2 ? "odd" : "even" })));
  }
  const first = await follow("resume", "start=earliest&type=odd", 2);
  assert.deepEqual(first.map((e) => e.event.id), ["1", "3"]);
  const rest = await follow("resume", "start=earliest&type=odd", 3, { "last-event-id": first[1].id });
  assert.deepEqual(rest.map((e) => e.event.id), ["5", "7", "9"]);
});

// An endpoint of push groups: what was posted there. `answer` gives status and headers.
async function endpoint(answer = () => [204]) {
  const got = [];
  const server = createServer((request, response) => {
    const chunks = [];
    request.on("data", (chunk) => chunks.push(chunk));
    request.on("end", () => {
      if (request.method === "OPTIONS") {
        response.writeHead(405, { "webhook-allowed-origin": "*", "webhook-allowed-rate": "*" });
      } else {
        got.push({ path: request.url, headers: request.headers, body: Buffer.concat(chunks).toString() });
        response.writeHead(...answer(got.length));
      }
      response.end();
    });
  });
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  return { got, url: `http://127.0.0.1:${server.address().port}`, close() {
    server.close();
    server.closeAllConnections();
  } };
}

async function call(method, request) {
  const response = await fetch(`${url}/draft.events.v1.${method}`, {
    method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(request),
  });
  assert.equal(response.status, 200, await response.clone().text());
  return response.json();
}

const pushed = (stream, name, push, more = {}) =>
  call("GroupService/Create", { config: { name, stream, start: { earliest: true }, push, ...more } });

test("events of 64 KB are forwarded whatever they consist of", async () => {
  const long = "x".repeat(60000);
  const many = Object.fromEntries(Array.from({ length: 1500 }, (_, i) => [`a${i}`, `value ${i}`]));
  const shapes = [{ id: long }, { type: long }, { subject: long }, { tenant: long }, many];
  const hook = await endpoint();
  const check = (event, shape) => {
    for (const [name, value] of Object.entries(shape)) assert.equal(event[name], value);
  };
  try {
    for (const [i, shape] of shapes.entries()) {
      const name = `large-${i}`;
      await stream(name);
      const one = (mode) => made("1", { source: `/${mode}`, ...shape });
      const batch = { headers: { "content-type": "application/cloudevents-batch+json" },
        body: JSON.stringify([one("batch")]) };
      for (const message of [HTTP.binary(one("binary")), HTTP.structured(one("structured")), batch]) {
        const answer = await send(name, message);
        assert.deepEqual([answer.status, answer.accepted], [200, 1], answer.message);
      }
      const sql = encodeURIComponent("LENGTH(id) > 0 AND type LIKE '%' AND subject LIKE '%'");
      const events = await follow(name, `start=earliest&sql=${sql}`, 3);
      for (const { event } of events) check(event, shape);
      for (const structured of [false, true]) {
        await pushed(name, `g-${structured}`, { url: `${hook.url}/${i}`, structured });
      }
      await until("all posts", () => hook.got.filter((g) => g.path === `/${i}`).length === 6);
      for (const g of hook.got.filter((h) => h.path === `/${i}`)) check(HTTP.toEvent(g), shape);
    }
  } finally {
    hook.close();
  }
});

test("a large event that nobody takes becomes a dead letter as it was", async () => {
  await stream("refused");
  const id = "x".repeat(60000);
  const hook = await endpoint(() => [415]);
  try {
    await send("refused", HTTP.binary(made(id)));
    await pushed("refused", "g", { url: hook.url });
    let letters;
    await until("the dead letter", async () => {
      letters = (await call("DeadLetterService/Peek", { stream: "refused", group: "g" })).deliveries ?? [];
      return letters.length === 1;
    });
    assert.equal(letters[0].event.id, id);
    assert.equal(JSON.parse(letters[0].event.textData).amount, 12.5);
  } finally {
    hook.close();
  }
});

test("what an event does not say is not made up on its way to a webhook", async () => {
  await stream("bare");
  const hook = await endpoint();
  try {
    const headers = { "ce-specversion": "1.0", "ce-id": "1", "ce-source": "/s", "ce-type": "t", "ce-empty": "" };
    assert.equal((await send("bare", { headers, body: Buffer.from("bytes") })).accepted, 1);
    await pushed("bare", "g", { url: hook.url });
    await until("the post", () => hook.got.length === 1);
    assert.equal(hook.got[0].headers["content-type"], undefined);
    assert.equal(hook.got[0].headers["ce-empty"], "");
    assert.equal(hook.got[0].body, "bytes");
  } finally {
    hook.close();
  }
});

test("text without a content type is the JSON value that it reads as", async () => {
  await stream("untyped");
  const texts = ['{"a": [1, "b"]}', "5", "just text"];
  await call("EventService/Publish", { stream: "untyped", batch: { events: texts.map((textData, i) => ({
    id: `${i}`, source: "/s", specVersion: "1.0", type: "t", textData })) } });
  const events = await follow("untyped", "start=earliest", 3);
  assert.deepEqual(events.map((e) => e.event.data), [{ a: [1, "b"] }, 5, "just text"]);
});

test("a batch may be empty, data any JSON value", async () => {
  await stream("any");
  const batch = { headers: { "content-type": "application/cloudevents-batch+json" }, body: "[]" };
  assert.deepEqual([(await send("any", batch)).status, (await send("any", batch)).accepted], [200, 0]);
  let deep = "bottom";
  for (let i = 0; i < 500; i++) deep = [deep];
  const values = [deep, "a\u0000b", null, { "\u0000": "\u0000" }];
  for (const [i, data] of values.entries()) {
    const body = JSON.stringify({ specversion: "1.0", id: `${i}`, source: "/s", type: "t", data });
    const answer = await send("any", { headers: { "content-type": "application/cloudevents+json" }, body });
    assert.equal(answer.status, 200, answer.message);
  }
  const events = await follow("any", "start=earliest", values.length);
  assert.deepEqual(events[0].event.data, deep);
  assert.equal(events[1].event.data, "a\u0000b");
  assert.deepEqual(events[3].event.data, { "\u0000": "\u0000" });
});

test("the SDK understands what is pushed to a webhook", async () => {
  await stream("pushed");
  const got = [], asked = [];
  const hook = createServer((request, response) => {
    let body = "";
    if (request.method === "OPTIONS") {
      asked.push(request.headers["webhook-request-origin"]);
      response.writeHead(200, { "webhook-allowed-origin": asked.at(-1), "webhook-allowed-rate": "600" });
      response.end();
      return;
    }
    request.on("data", (chunk) => { body += chunk; });
    request.on("end", () => {
      const event = HTTP.toEvent({ headers: request.headers, body });
      got.push({ event, path: request.url, attempt: request.headers["draft-attempt"] });
      response.writeHead(got.length === 1 ? 503 : 204, got.length === 1 ? { "retry-after": "1" } : {});
      response.end();
    });
  });
  await new Promise((resolve) => hook.listen(0, "127.0.0.1", resolve));
  try {
    for (const structured of [false, true]) {
      const response = await fetch(`${url}/draft.events.v1.GroupService/Create`, {
        method: "POST", headers: { "content-type": "application/json" },
        body: JSON.stringify({ config: { name: `g-${structured}`, stream: "pushed",
          push: { url: `http://127.0.0.1:${hook.address().port}/${structured}`, structured } } }),
      });
      assert.equal(response.status, 200, await response.text());
    }
    await send("pushed", HTTP.binary(made("1")));
    await until("both groups and one repetition", () => got.length === 3);
    for (const path of ["/false", "/true"]) {
      const { event } = got.filter((g) => g.path === path).at(-1);
      assert.ok(event.validate());
      assert.equal(event.id, "1");
      assert.equal(event.tenant, "acme");
      assert.deepEqual(event.data, { amount: 12.5, items: ["a", "b"] });
    }
    assert.deepEqual(got.map((g) => g.attempt).sort(), ["1", "1", "2"]);
    assert.equal(asked.length, 2);
  } finally {
    hook.close();
    hook.closeAllConnections();
  }
});
