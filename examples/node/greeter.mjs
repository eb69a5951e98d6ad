// GET /greet/NAME greets with the record `greeting`, by way of the service echo, and publishes an event.
// GET /greet/ tells how many of these events this process has handled as a member of the group `greeter`.
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { setTimeout } from "node:timers/promises";

import grpc from "@grpc/grpc-js";
import xds from "@grpc/grpc-js-xds";
import loader from "@grpc/proto-loader";

const TYPE = "greeter.greeted";
const VALUE = "core.registry.key_value.v1.Value";
// A dead machine closes no connection. Pings find that out.
const PINGS = {
  "grpc.keepalive_time_ms": 10000, "grpc.keepalive_timeout_ms": 5000, "grpc.keepalive_permit_without_calls": 1,
};
const { env } = process;

xds.register();
/** @type {Record<string, any>} */
const contracts = loader.loadSync(
  ["core/registry/key_value/v1/key_value.proto", "draft/events/v1/events.proto", "examples/echo/v1/echo.proto"],
  { includeDirs: [env.CONTRACTS ?? "/usr/share/chassis/proto"], defaults: true });

/** Catalyst wants the token of a registered process. dctl renews it, so it is read for each call. */
function bearer() {
  const metadata = new grpc.Metadata();
  if (env.DRAFT_TOKEN_FILE) metadata.set("authorization", `Bearer ${readFileSync(env.DRAFT_TOKEN_FILE)}`.trim());
  return metadata;
}

/** A function that calls the unary methods of a service.
 * @param {string} service @param {string} variable @param {string} otherwise
 * @returns {(method: string, request: object, ms?: number) => Promise<any>} */
function connect(service, variable, otherwise) {
  const [ca, key, certificate] = [env.TLS_CA, env.TLS_KEY, env.TLS_CERT].map((pem) => (pem ? readFileSync(pem) : null));
  const credentials = ca ? grpc.credentials.createSsl(ca, key, certificate) : grpc.credentials.createInsecure();
  const name = env[`${variable}_NAME`]; // in the certificates, if it is not the one that is dialed
  const options = name ? { "grpc.default_authority": name, "grpc.ssl_target_name_override": name } : {};
  const Client = grpc.makeClientConstructor(contracts[service], service);
  const client = new Client(env[variable] ?? otherwise, credentials, { ...PINGS, ...options });
  return (method, request, ms = 5000) => new Promise((resolve, reject) => {
    client[method](request, bearer(), { deadline: Date.now() + ms },
      (/** @type {Error} */ error, /** @type {object} */ response) => (error ? reject(error) : resolve(response)));
  });
}

const records = connect("core.registry.key_value.v1.KeyValueService", "BLUEPRINT", "127.0.0.1:2221");
const echo = connect("examples.echo.v1.EchoService", "ECHO", "xds:///echo");
const events = connect("draft.events.v1.EventService", "CATALYST", "xds:///catalyst");
const groups = connect("draft.events.v1.GroupService", "CATALYST", "xds:///catalyst");
/** @type {Map<string, number>} */
const greeted = new Map();

async function greeting() {
  try {
    const record = await records("Get", { key: "greeting", value: { type_url: `type.googleapis.com/${VALUE}` } });
    return contracts[VALUE].deserialize(record.value.value).data;
  } catch (/** @type {any} */ error) {
    if (error.code !== grpc.status.NOT_FOUND) throw error;
    return "Hello";
  }
}

/** @param {string} name */
async function greet(name) {
  const spoken = await echo("Speak", { input: `${await greeting()}, ${name}` });
  const event = { id: randomUUID(), source: "greeter", specVersion: "1.0", type: TYPE, textData: name };
  const { refusals } = await events("Publish", { stream: "default", batch: { events: [event] } });
  if (refusals.length > 0) throw new Error(refusals[0].text); // the call succeeds although single events are refused
  return { text: spoken.output };
}

async function consume() {
  const group = { stream: "default", group: "greeter" };
  const create = { start: { earliest: true }, filters: [{ exact: { values: { type: TYPE } } }] };
  for (;;) {
    try {
      const { deliveries } = await groups("Pull", { ...group, create, max: 100, waitMs: 20000 }, 25000);
      const answers = [];
      for (const { event, token } of deliveries) {
        greeted.set(event.textData, (greeted.get(event.textData) ?? 0) + 1);
        answers.push({ token, kind: "ACK" });
      }
      if (answers.length > 0) await groups("Answer", { ...group, answers });
    } catch (error) { // what was not acknowledged comes again
      console.error(`group: ${error}`);
      await setTimeout(1000);
    }
  }
}

/** @param {string} url @returns {Promise<[number, object]>} */
async function handle(url) {
  const path = decodeURIComponent(url.split("?")[0]);
  if (path === "/healthz") return [200, {}];
  if (path === "/greet/") return [200, Object.fromEntries(greeted)];
  if (path.startsWith("/greet/")) return [200, await greet(path.slice("/greet/".length))];
  return [404, { error: "no such path" }];
}

const { hostname, port } = new URL(`http://${process.argv[2] ?? "127.0.0.1:3000"}`);
createServer(async (request, response) => {
  const [status, value] = await handle(request.url ?? "").catch(
    (error) => /** @type {[number, object]} */ ([error instanceof URIError ? 400 : 503, { error: error.message }]));
  response.writeHead(status, { "content-type": "application/json" }).end(`${JSON.stringify(value)}\n`);
}).listen(Number(port || 80), hostname);
consume();
