// connect-node, and connect-web and grpc-web in Chromium, against the TestService on one port.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { join, normalize } from "node:path";
import { after, before, test } from "node:test";

import { Code, createClient } from "@connectrpc/connect";
import * as node from "@connectrpc/connect-node";

import { launch, open } from "./browser.mjs";

const generated = mkdtempSync("generated-");
const servers = [];
let plain, secure, site, browser, TestService;

async function interopServer(...tls) {
  const child = spawn(join(process.env.DRAFT_BIN, "interop_server"), tls,
    { stdio: ["ignore", "pipe", "inherit"], env: { ...process.env, DRAFT_TEST_ONE_PORT: "1" } });
  servers.push(child);
  return `http${tls.length ? "s" : ""}://127.0.0.1:${parseInt((await once(child.stdout, "data"))[0])}`;
}

// A page of another origin, which imports the packages as they are installed.
function serve(request, response) {
  const esm = (name, file = "index") => `/node_modules/${name}/dist/esm/${file}.js`;
  const imports = {
    "@bufbuild/protobuf": esm("@bufbuild/protobuf"),
    "@connectrpc/connect": esm("@connectrpc/connect"),
    "@connectrpc/connect-web": esm("@connectrpc/connect-web"),
  };
  for (const part of ["wire", "wkt", "codegenv2"]) imports[`@bufbuild/protobuf/${part}`] = esm("@bufbuild/protobuf", `${part}/index`);
  for (const part of ["protocol", "protocol-connect", "protocol-connect-websocket", "protocol-grpc-web"]) {
    imports[`@connectrpc/connect/${part}`] = esm("@connectrpc/connect", `${part}/index`);
  }
  if (request.url.endsWith(".js")) {
    response.setHeader("content-type", "text/javascript").end(readFileSync(`.${normalize(request.url)}`));
  } else {
    response.setHeader("content-type", "text/html").end(`<script type=importmap>${JSON.stringify({ imports })}</script>
      <script>var module = { exports: {} }, exports = module.exports</script><script src=/node_modules/grpc-web/index.js></script>`);
  }
}

before(async () => {
  execFileSync("protoc", [`-I${process.env.DRAFT_SOURCE}/proto`, `--es_out=${generated}`, "--es_opt=target=js,import_extension=js",
    "--plugin=protoc-gen-es=node_modules/.bin/protoc-gen-es", ...["test", "messages", "empty"].map((name) => `grpc/testing/${name}.proto`)]);
  execFileSync("openssl", ["req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=test",
    "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", `${generated}/key`, "-out", `${generated}/certificate`], { stdio: "ignore" });
  ({ TestService } = await import(`./${generated}/grpc/testing/test_pb.js`));
  site = createServer(serve).listen(0, "127.0.0.1");
  [plain, secure, browser] = await Promise.all([interopServer(), interopServer(`${generated}/certificate`, `${generated}/key`), launch()]);
});
after(async () => {
  await browser?.close();
  site?.close();
  const codes = await Promise.all(servers.map(async (child) => child.exitCode ?? (child.kill(), await once(child, "exit"))[0]));
  rmSync(generated, { recursive: true });
  assert.deepEqual(codes, [0, 0]);
});

// Runs in Node.js and in the page.
async function exercise(client) {
  const seen = { sizes: [] };
  const options = {
    headers: { "x-grpc-test-echo-initial": "first", "x-grpc-test-echo-trailing-bin": "q6s" },
    onHeader: (headers) => { seen.header = headers.get("x-grpc-test-echo-initial"); },
    onTrailer: (trailers) => { seen.trailer = trailers.get("x-grpc-test-echo-trailing-bin"); },
  };
  const answer = await client.unaryCall({ responseSize: 100001, payload: { body: new Uint8Array(100001) } }, options);
  seen.sizes.push(answer.payload.body.length);
  for await (const message of client.streamingOutputCall({ responseParameters: [{ size: 1 }, { size: 70001 }] })) {
    seen.sizes.push(message.payload.body.length);
  }
  seen.error = await client.unaryCall({ responseStatus: { code: 9, message: "100 % grüße" } }).catch((e) => [e.code, e.rawMessage]);
  return seen;
}
const EXERCISED = { sizes: [100001, 1, 70001], header: "first", trailer: "q6s", error: [Code.FailedPrecondition, "100 % grüße"] };

async function streamFromClient(client) {
  async function* pieces() {
    for (const size of [8, 300000]) yield { payload: { body: new Uint8Array(size) } };
  }
  assert.equal((await client.streamingInputCall(pieces())).aggregatedPayloadSize, 300008);
  const sizes = [];
  let answered;
  async function* inTurns() {
    for (const size of [3, 2000]) {
      const answer = new Promise((resolve) => { answered = resolve; });
      yield { responseParameters: [{ size }] };
      await answer;
    }
  }
  for await (const message of client.fullDuplexCall(inTurns())) answered(sizes.push(message.payload.body.length));
  assert.deepEqual(sizes, [3, 2000]);
}

for (const [protocol, httpVersion] of [["Connect", "1.1"], ["Connect", "2"], ["GrpcWeb", "1.1"], ["GrpcWeb", "2"], ["Grpc", "2"]]) {
  test(`connect-node: ${protocol} over HTTP/${httpVersion}`, async () => {
    for (const options of [
      { baseUrl: plain, useBinaryFormat: true },
      { baseUrl: secure, useBinaryFormat: false, sendCompression: node.compressionGzip, nodeOptions: { ca: readFileSync(`${generated}/certificate`) } },
    ]) {
      const client = createClient(TestService, node[`create${protocol}Transport`]({ httpVersion, ...options }));
      assert.deepEqual(await exercise(client), EXERCISED);
      if (httpVersion === "2") await streamFromClient(client);
    }
  });
}

test("Connect's clients get large answers compressed", async () => {
  const encoding = async (responseSize, headers) => (await fetch(`${plain}/grpc.testing.TestService/UnaryCall`, {
    method: "POST", headers: { "content-type": "application/json", ...headers }, body: JSON.stringify({ responseSize }),
  })).headers.get("content-encoding");
  const connect = { "connect-protocol-version": "1" };
  assert.equal(await encoding(5000, connect), "gzip");
  assert.equal(await encoding(5, connect), null);
  assert.equal(await encoding(5000, { ...connect, "accept-encoding": "gzip;q=0" }), null);
  assert.equal(await encoding(5000, {}), null);
});

async function grpcWeb(url, format, types) {
  const { GrpcWebClientBase, MethodDescriptor } = window.module.exports;
  const { create, fromBinary, toBinary } = await import("@bufbuild/protobuf");
  const { method } = (await import(types)).TestService;
  const client = new GrpcWebClientBase({ format });
  const call = (kind, { name, input, output }, request, ...rest) => client[kind](`${url}/grpc.testing.TestService/${name}`, request, {},
    new MethodDescriptor(name, kind === "serverStreaming" ? "server_streaming" : "unary", Object, Object,
      (message) => toBinary(input, create(input, message)), (bytes) => fromBinary(output, bytes)), ...rest);
  const unary = (request) => new Promise((resolve) => call("rpcCall", method.unaryCall, request,
    (error, answer) => resolve(error ? [error.code, error.message] : answer.payload.body.length)));
  const seen = [await unary({ responseSize: 70001 }), await unary({ responseStatus: { code: 9, message: "no" } })];
  await new Promise((resolve, reject) => call("serverStreaming", method.streamingOutputCall, { responseParameters: [{ size: 1 }, { size: 2 }] })
    .on("data", (message) => seen.push(message.payload.body.length)).on("error", reject).on("end", resolve));
  return seen;
}

test("connect-web and grpc-web in Chromium, over HTTP/1.1 and HTTP/2", async (t) => {
  const page = await open(t, browser, `http://127.0.0.1:${site.address().port}/`);
  const tools = await page.createCDPSession(), protocols = new Set();
  await tools.send("Security.setIgnoreCertificateErrors", { ignore: true });
  await page.evaluate(`window.exercise = ${exercise}`);
  const types = `/${generated}/grpc/testing/test_pb.js`;
  await page.evaluate((file) => Promise.all([file, "@connectrpc/connect-web"].map((name) => import(name))), types);
  await tools.send("Network.enable");
  tools.on("Network.responseReceived", ({ response }) => protocols.add(`${new URL(response.url).origin} ${response.protocol}`));
  for (const url of [plain, secure]) {
    for (const transport of ["createConnectTransport", "createGrpcWebTransport"]) {
      assert.deepEqual(await page.evaluate(async (baseUrl, name, file) => {
        const [connect, web, types] = await Promise.all(["@connectrpc/connect", "@connectrpc/connect-web", file].map((m) => import(m)));
        return window.exercise(connect.createClient(types.TestService, web[name]({ baseUrl })));
      }, url, transport, types), EXERCISED);
    }
    for (const format of ["text", "binary"]) {
      assert.deepEqual(await page.evaluate(grpcWeb, url, format, types), [70001, [9, "no"], 1, 2]);
    }
  }
  assert.ok(protocols.has(`${plain} http/1.1`) && protocols.has(`${secure} h2`), [...protocols].join());
});
