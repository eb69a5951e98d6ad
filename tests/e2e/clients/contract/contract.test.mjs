// The service "library" beside protovalidate, and beside its own OpenAPI file.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";

import { createFileRegistry, fromBinary, fromJson, toBinary } from "@bufbuild/protobuf";
import { pathToString } from "@bufbuild/protobuf/reflect";
import { FileDescriptorSetSchema } from "@bufbuild/protobuf/wkt";
import { createValidator } from "@bufbuild/protovalidate";
import { file_buf_validate_validate as official } from "@bufbuild/protovalidate/gen/buf/validate/validate_pb.js";
import { Validator } from "@seriousme/openapi-schema-validator";
import Ajv from "ajv/dist/2020.js";
import addFormats from "ajv-formats";

import { service, source } from "./servers.mjs";

let library, registry, served, ajv;
const compiled = {};

before(async () => {
  library = await service("library");
  served = await (await fetch(`http://127.0.0.1:${library.admin}/openapi.json`)).json();
  execFileSync("protoc", [`-I${source}/proto`, `-I${source}/tests/e2e/library`, "--include_imports",
    `-o${library.dir}/set`, "library/v1/rules.proto"]);
  registry = createFileRegistry(fromBinary(FileDescriptorSetSchema, readFileSync(`${library.dir}/set`)));
});
after(() => library?.stop());

function call(method, path, body) {
  return fetch(`http://127.0.0.1:${library.http}${path}`,
    { method, body: JSON.stringify(body), headers: body === undefined ? {} : { "content-type": "application/json" } });
}

function fits(schema, value) {
  ajv ??= addFormats(new Ajv({ strict: false, logger: false })).addSchema(served, "api");
  const text = JSON.stringify(schema).replaceAll('"#/', '"api#/');
  compiled[text] ??= ajv.compile(JSON.parse(text));
  return compiled[text](value);
}

test("validate.proto has protovalidate's names, numbers and types", () => {
  const fields = (list) => list.map((f) => [f.name, f.number, f.type, f.label, f.typeName, f.oneofIndex]).sort();
  const ours = registry.getFile("buf/validate/validate.proto").proto;
  const theirs = official.proto.messageType.filter((m) => /Rules?$/.test(m.name));
  assert.deepEqual(ours.messageType.map((m) => [m.name, fields(m.field)]), theirs.map((m) => [m.name, fields(m.field)]));
  assert.deepEqual(fields(ours.extension), fields(official.proto.extension));
});

const UUID = "123e4567-E89B-12d3-a456-426614174000";
const TEXTS = ["", "a", "ab", "abcd", "é", "aé", "éé", "😀😀😀", 'a"??/', 'aé"??/', "a??/", UUID, `${UUID}0`,
  UUID.replaceAll("-", ""), UUID.replace("1", "g"), "a@b", "a.b+c@d-e.f", "@b", "a@", "a@b.", "a@-b", "a b@c", "é@b",
  "a@b@c", `a@${"b".repeat(64)}`, "a@b\n", "a.b.", "a..b", ".", "a-.b", "a_b", "a.1", "1.a", "1",
  `${"a.".repeat(126)}a`, `${"a.".repeat(126)}ab`, "1.2.3.4", "01.2.3.4", "1.2.3", "256.0.0.1", "::", "::1%e", "::1%",
  "::ffff:1.2.3.4", "1:2:3:4:5:6:7:8", "1:2:3:4:5:6:7", "1::2::3", "[::1]"];
const NUMBERS = [-2, -1, 0, 1, 5, 6];
const LINES = [{}, { quantity: 1 }, { quantity: 1, parts: [{ quantity: 1 }, { parts: [{}] }] }];
const each = (names, values) => names.split(" ").flatMap((name) => values.map((value) => ({ [name]: value })));
// Those of which OpenAPI can state every rule.
const STATED = [
  ...each("characters among off", TEXTS),
  ...each("between outside listed wrapped", NUMBERS), ...each("only", [0, 5, 6]),
  ...each("small", [0, 0.1, 0.09, 5, 5.5]), ...each("agreed", [true, false]),
  ...each("genre", ["GENRE_UNSPECIFIED", "PROSE"]),
  ...each("words", [[], [""], ["a", "b", "a"], ["a", "b", "c"], ["a", "b", "c", "d"]]),
  ...each("lines", [[], LINES, [LINES[1]]]), ...each("byNumber", LINES.map((line) => ({ "-1": line }))),
  ...each("stock", [{}, { ab: 1 }, { abc: 1 }, { a: 0 }, { a: 1, b: 1, c: 1 }]),
  ...each("plain", [{}, { name: "a", count: "6", line: LINES[1], tags: ["a"] }, { name: "a", count: "6", line: {} }]),
];
const OTHERS = [
  ...each("octets exact parts email uuid tuuid hostname ip ipv4 ipv6 address unlessEmpty", TEXTS),
  ...each("data", ["", "AA==", "AAE=", "AQE=", "AAEBAQ=="]),
  ...each("wide", ["-9223372036854775808", "-9223372036854775807", "5", "6"]),
  ...each("huge", ["0", "9223372036854775807", "9223372036854775808"]),
  ...each("small finite", ["NaN", "Infinity", "-Infinity", 0, 1]), ...each("genre", [7, -1]),
  ...each("pause", ["-2s", "-1.5s", "-1.4s", "-0.5s", "0s", "5s", "5.000000001s"]),
  ...each("since", ["2001-09-09T01:46:39.999Z", "2001-09-09T01:46:40Z"]),
  ...each("reals", [[1, 2], [2, 1, 2], [1, "NaN", 1]]), ...each("ignored", LINES), ...each("skipped", [LINES]),
  ...each("plain", [{ count: "5" }]),
  ...each("choice", [{}, { name: "" }, { number: 0 }, { number: 0, text: "a" }, { number: 0, text: "ab", list: [1] }]),
];

test("the fields that break a rule are those that protovalidate names", async () => {
  const type = registry.getMessage("library.v1.Rules"), validator = createValidator();
  const different = [];
  for (const request of [...STATED, ...OTHERS]) {
    const message = fromBinary(type, toBinary(type, fromJson(type, request))); // rounds floats
    const result = validator.validate(type, message);
    assert.notEqual(result.kind, "error", result.error);
    const theirs = (result.violations ?? []).map((v) => pathToString(v.field));
    const answer = await (await call("POST", "/library.v1.Books/Check", request)).json();
    const ours = (answer.details?.[0].debug.fieldViolations ?? []).map((v) => v.field);
    if (String([...new Set(ours)].sort()) !== String([...new Set(theirs)].sort()) || Boolean(answer.code) !== ours.length > 0) {
      different.push(JSON.stringify({ request, answer: answer.message, theirs }));
    }
  }
  assert.deepEqual(different, []);
});

test("the bounds in OpenAPI refuse what the service refuses", async () => {
  for (const request of STATED) {
    const answer = await call("POST", "/library.v1.Books/Check", request);
    assert.equal(fits({ $ref: "#/components/schemas/library.v1.Rules" }, request), answer.ok, JSON.stringify(request));
    assert.ok(answer.ok || fits({ $ref: "#/components/schemas/draft.Error" }, await answer.json()));
  }
});

test("the built and the served file follow the official schema", async () => {
  const built = JSON.parse(readFileSync(`${process.env.DRAFT_BUILD}/tests/e2e/library/library.openapi.json`, "utf8"));
  for (const api of [built, served]) {
    const validator = new Validator();
    assert.deepEqual(await validator.validate(structuredClone(api)), { valid: true });
    assert.equal(validator.version, "3.1");
    const shapes = Object.keys(api.paths).map((path) => path.replace(/{.*?}/g, "{}"));
    assert.equal(new Set(shapes).size, shapes.length, "no two paths differ only in names");
    assert.equal(api.paths["/v1/books/{name}"].get.description, "Finds one book.\nThe second line.");
    assert.match(api.tags[0].description, /^Books, and "quotes" \\ in a comment.*CheckEach needs gRPC/s);
    assert.deepEqual(api.components.schemas["library.v1.Book"].properties.id, { type: "string", format: "int64" });
    assert.equal(api.components.schemas["library.v1.Book"].properties.title.description, "As on the cover.");
  }
});

// A value that the schema allows. Below the top it has only what is required.
function example(schema, all) {
  if (schema.$ref) return example(served.components.schemas[schema.$ref.split("/").pop()], all);
  if (schema.enum) return schema.enum.at(-1);
  const names = all ? Object.keys(schema.properties ?? {}) : schema.required ?? [];
  const texts = { "int64": "1", "date-time": "2020-01-01T00:00:00Z", "field-mask": "title" };
  return {
    object: () => Object.fromEntries(names.map((name) => [name, example(schema.properties[name])])),
    array: () => [example(schema.items)],
    string: () => texts[schema.format] ?? (schema.pattern ? "1s" : "AAAA"),
    boolean: () => false,
    integer: () => schema.maximum ?? 1,
    number: () => 1.5,
  }[schema.type]();
}

test("each operation can be called as described", async () => {
  let calls = 0;
  for (const [template, operations] of Object.entries(served.paths)) {
    for (const [verb, operation] of Object.entries(operations)) {
      // Only one member of a oneof can be given.
      const parameters = (operation.parameters ?? []).filter((p) => p.name !== "ticket");
      for (const all of [false, true]) {
        const query = new URLSearchParams(parameters.filter((p) => p.in === "query" && (all || p.required))
          .map((p) => [p.name, example(p.schema)]));
        const path = template.replace(/{(.*?)}/g, (_, name) => example(parameters.find((p) => p.name === name).schema));
        const body = operation.requestBody?.content["application/json"].schema;
        const full = all && !/Rules|Change|ticket/.test(JSON.stringify(body ?? ""));
        const answer = await call(verb.toUpperCase(), `${path}?${query}`, body && example(body, full));
        const text = await answer.text(), type = answer.headers.get("content-type");
        assert.equal(answer.status, 200, `${verb} ${path}?${query}: ${text}`);
        for (const line of text.split("\n").filter(Boolean)) {
          assert.ok(fits(operation.responses[200].content[type].schema, JSON.parse(line)), `${path}: ${line}`);
        }
        calls++;
      }
    }
  }
  assert.equal(calls, 2 * 16);
});
