// Reads bodies of OTLP requests, one a line in base64, and prints them as a JSON list. It fails if
// one has a field that OpenTelemetry's contracts do not know.
// otlp-transformer 0.216 is the last with code generated from those of traces. Later ones only encode requests.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";

const root = createRequire(import.meta.url)("@opentelemetry/otlp-transformer/build/src/generated/root.js");
const Request = root.opentelemetry.proto.collector.trace.v1.ExportTraceServiceRequest;

const requests = readFileSync(0, "ascii").split("\n").filter(Boolean).map((line) => {
  const bytes = Buffer.from(line, "base64");
  const request = Request.decode(bytes);
  assert.equal(Request.encode(request).finish().length, bytes.length);
  return Request.toObject(request, { longs: String, enums: String, bytes: String });
});
console.log(JSON.stringify(requests));
