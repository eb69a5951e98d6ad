// grpc-retry-pushback-ms (gRPC's proposal A6) between the chassis and @grpc/grpc-js, in both directions.
import assert from "node:assert/strict";
import { test } from "node:test";

import grpc from "@grpc/grpc-js";
import loader from "@grpc/proto-loader";

import { service, source } from "./servers.mjs";

const contract = grpc.loadPackageDefinition(
  loader.loadSync("examples/echo/v1/echo.proto", { includeDirs: [`${source}/proto`] })).examples.echo.v1;
const Echo = Object.values(contract).find((entry) => entry.service);

const speak = (client, input) => new Promise((resolve, reject) => client.Speak(
  { input }, (error, value) => (error ? reject(error) : resolve(value))));

test("the chassis waits as long as a grpc-js server says, and numbers its attempts", async (t) => {
  const attempts = [];
  const server = new grpc.Server();
  server.addService(Echo.service, {
    Speak(call, answer) {
      attempts.push({ at: performance.now(), before: call.metadata.get("grpc-previous-rpc-attempts") });
      const metadata = new grpc.Metadata();
      metadata.set("grpc-retry-pushback-ms", "400");
      metadata.set("draft-not-run", "1"); // Speak is not idempotent
      if (attempts.length === 1) answer({ code: grpc.status.UNAVAILABLE, metadata });
      else answer(null, { output: "at last" });
    },
  });
  const port = await new Promise((resolve, reject) => server.bindAsync(
    "127.0.0.1:0", grpc.ServerCredentials.createInsecure(), (e, p) => (e ? reject(e) : resolve(p))));
  t.after(() => server.forceShutdown());
  const probe = await service("probe_service", [`--probe.target=127.0.0.1:${port}`]);
  const client = new Echo(`127.0.0.1:${probe.rpc}`, grpc.credentials.createInsecure());
  t.after(() => { client.close(); return probe.stop(); });
  assert.equal((await speak(client, "call:x")).output, "at last");
  assert.deepEqual(attempts.map((a) => a.before), [[], ["1"]]);
  assert.ok(attempts[1].at - attempts[0].at >= 390);
});

// Its own pauses would be a millisecond, so that all its attempts would be refused.
test("grpc-js waits as long as the chassis says", async (t) => {
  const probe = await service("probe_service", [
    "--service.limits.caller_rate=1", "--service.network.operator_loopback=never"]);
  const retryPolicy = {
    maxAttempts: 3, initialBackoff: "0.001s", maxBackoff: "0.001s", backoffMultiplier: 1,
    retryableStatusCodes: ["RESOURCE_EXHAUSTED"],
  };
  const client = new Echo(`127.0.0.1:${probe.rpc}`, grpc.credentials.createInsecure(), {
    "grpc.service_config": JSON.stringify({ methodConfig: [{ name: [{}], retryPolicy }] }),
  });
  t.after(() => { client.close(); return probe.stop(); });
  const start = performance.now();
  for (let i = 0; i < 4; i++) assert.equal((await speak(client, "x")).output, "x");
  assert.ok(performance.now() - start >= 900);
});
