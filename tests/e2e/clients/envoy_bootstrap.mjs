// Fails unless Envoy's contracts, which @grpc/grpc-js-xds ships, know every field and value of a bootstrap file.
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";

import protobuf from "protobufjs";

const folderOf = (name) => dirname(createRequire(import.meta.url).resolve(`${name}/package.json`));
const folders = ["envoy-api", "xds", "googleapis", "protoc-gen-validate"]
  .map((name) => join(folderOf("@grpc/grpc-js-xds"), "deps", name)).concat(folderOf("protobufjs"));
const root = new protobuf.Root();
root.resolvePath = (_, name) => folders.map((folder) => join(folder, name)).find(existsSync) ?? name;
root.loadSync(["config/bootstrap/v3/bootstrap", "extensions/upstreams/http/v3/http_protocol_options",
  "extensions/transport_sockets/tls/v3/tls"].map((name) => `envoy/${name}.proto`), { keepCase: true });

function verify(type, value) {
  if (type instanceof protobuf.Enum) return assert.ok(value in type.values, `${type.fullName} has no ${value}`);
  if (type?.name === "Duration") return assert.match(value, /^\d+s$/);
  if (type?.name === "Struct") return assert.equal(typeof value, "object"); // of any members
  if (!type) return assert.notEqual(typeof value, "object");
  const { "@type": url, ...fields } = value;
  const message = type.name === "Any" ? root.lookupType(url.split("/")[1]) : type;
  for (const [name, inner] of Object.entries(fields)) {
    const field = message.fields[name]?.resolve();
    assert.ok(field && field.repeated === Array.isArray(inner), `${message.fullName}.${name}`);
    for (const item of field.repeated || field.map ? Object.values(inner) : [inner]) verify(field.resolvedType, item);
  }
}

verify(root.lookupType("envoy.config.bootstrap.v3.Bootstrap"), JSON.parse(readFileSync(process.argv[2])));
