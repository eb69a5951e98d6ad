// The services "shows" and "depot" before Redocly, a generated TypeScript client, and protobuf-es.
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { pathToFileURL } from "node:url";

import { createFileRegistry, equals, fromBinary, fromJson, toJson } from "@bufbuild/protobuf";
import { FileDescriptorSetSchema } from "@bufbuild/protobuf/wkt";
import Ajv from "ajv/dist/2020.js";
import openapiTS, { astToString } from "openapi-typescript";
import ts from "typescript"; // 5, because openapi-typescript works with no later one

import { service, source } from "./servers.mjs";

const SHOWS = `${process.env.DRAFT_BUILD}/examples/shows/shows.openapi.json`;
const DEPOT = `${process.env.DRAFT_BUILD}/tests/e2e/depot/depot.openapi.json`;
const work = mkdtempSync(`${process.cwd()}/work-`); // below node_modules' folder, for the client's import
let shows, depot;

before(async () => {
  [shows, depot] = await Promise.all([service("shows"), service("depot")]);
});
after(async () => {
  rmSync(work, { recursive: true });
  await Promise.all([shows?.stop(), depot?.stop()]);
});

test("Redocly's recommended rules have no error and no warning", async () => {
  writeFileSync(`${work}/served.json`, await (await fetch(`http://127.0.0.1:${shows.admin}/openapi.json`)).text());
  const done = spawnSync("node", ["node_modules/@redocly/cli/bin/cli.js", "lint", "--extends=recommended-strict",
    "--format=stylish", SHOWS, DEPOT, `${work}/served.json`],
  { encoding: "utf8", env: { ...process.env, REDOCLY_TELEMETRY: "off", REDOCLY_SUPPRESS_UPDATE_NOTICE: "true" } });
  assert.equal(done.status, 0, done.stdout + done.stderr);
  assert.equal(done.stderr.match(/validated in/g).length, 3);
});

const CLIENT = `
import createClient from "openapi-fetch";
import type { paths } from "./shows.js";

export async function use(baseUrl: string) {
  const api = createClient<paths>({ baseUrl });
  for (const id of ["a", "b", "c"]) {
    await api.POST("/v1/shows", { body: { id, title: id, hall: "main", starts: "2030-05-01T19:00:00Z" } });
  }
  const changed = await api.PATCH("/v1/shows/{show.id}",
    { params: { path: { "show.id": "a" } }, body: { hall: null, tags: ["new"] } });
  const seats: number[] = [];
  let page_token = "";
  do {
    const { data } = await api.GET("/v1/shows", { params: { query: { page_size: 1, page_token, halls: ["main", "x"] } } });
    seats.push(...data!.shows.map((show) => show.seats_left)); // neither can be undefined
    page_token = data!.next_page_token;
  } while (page_token);
  const booked = await api.POST("/v1/shows/{id}/bookings", { params: { path: { id: "a" } }, body: { seats: 1 } });
  // @ts-expect-error a new show needs a title
  const refused = await api.POST("/v1/shows", { body: { id: "d", starts: "2030-05-01T19:00:00Z" } });
  return [changed.data?.hall, changed.data?.title, seats, booked.error?.message, refused.error?.code];
}
`;

test("a generated TypeScript client compiles strictly and works", async () => {
  writeFileSync(`${work}/shows.d.ts`, astToString(await openapiTS(JSON.parse(readFileSync(SHOWS, "utf8")))));
  writeFileSync(`${work}/client.ts`, CLIENT);
  const program = ts.createProgram([`${work}/client.ts`], { strict: true, skipLibCheck: true, types: [],
    lib: ["lib.es2020.d.ts", "lib.dom.d.ts"], target: ts.ScriptTarget.ES2020, module: ts.ModuleKind.NodeNext });
  const problems = program.getSemanticDiagnostics(program.getSourceFile(`${work}/client.ts`));
  assert.deepEqual(problems.map((d) => ts.flattenDiagnosticMessageText(d.messageText, "\n")), []);
  program.emit();
  const { use } = await import(pathToFileURL(`${work}/client.js`));
  assert.deepEqual(await use(`http://127.0.0.1:${shows.http}`), ["", "a", [0, 0], "sold out", "invalid_argument"]);
});

const PRICE = { currency: "EUR", cents: "5" };
const CRATES = [{}, { maybe: 0, person: "", serial: "0", freeForm: {} }, { note: "ab", shelfNumber: -1 }, {
  id: "é\"", shelfNumber: 4, grams: "9007199254740991", isOpen: true, seal: "AQI=", ratio: 0.25, size: "SIZE_LARGE",
  price: PRICE, tags: ["", "a"], counts: ["-1", "0"], sizes: ["SIZE_UNSPECIFIED"], labels: { some_key: "" },
  prices: { "-7": PRICE }, freeForm: { some_key: [null, 0] }, packedAt: "2030-01-01T00:00:00Z", serial: "3",
  deposit: PRICE, checks: [false],
}];
const STYLES = { standard: {}, zeros: { alwaysEmitImplicit: true }, names: { useProtoFieldName: true },
  all: { alwaysEmitImplicit: true, useProtoFieldName: true }, numbers: null };

test("protobuf-es writes and reads the same JSON in each style, and OpenAPI describes it", async () => {
  execFileSync("protoc", [`-I${source}/proto`, `-I${source}/tests/e2e/depot`, "--include_imports", `-o${work}/set`,
    "depot/v1/depot.proto"]);
  const type = createFileRegistry(fromBinary(FileDescriptorSetSchema, readFileSync(`${work}/set`))).getMessage("depot.v1.Crate");
  const api = JSON.parse(readFileSync(DEPOT, "utf8"));
  for (const schema of Object.values(api.components.schemas).filter((s) => s.properties)) {
    schema.additionalProperties = false; // so that a wrong name is noticed
  }
  const ajv = new Ajv({ strict: false, logger: false }).addSchema(api, "api");
  for (const [style, options] of Object.entries(STYLES)) {
    const { $ref } = api.paths[`/${style}`].post.responses[200].content["application/json"].schema;
    for (const message of CRATES.map((crate) => fromJson(type, crate))) {
      const theirs = toJson(type, message, options ?? {});
      const ours = await (await fetch(`http://127.0.0.1:${depot.http}/${style}`,
        { method: "POST", body: JSON.stringify(theirs), headers: { "content-type": "application/json" } })).json();
      assert.ok(equals(type, fromJson(type, ours), message), style);
      if (options) assert.deepEqual(ours, theirs, style);
      else assert.equal(typeof (ours.price?.cents ?? 0), "number");
      assert.ok(ajv.validate(`api${$ref}`, ours), `${style}: ${ajv.errorsText()}`);
    }
    assert.equal(ajv.validate(`api${$ref}`, {}), !options?.alwaysEmitImplicit, `${style}: what is always sent is required`);
  }
});
