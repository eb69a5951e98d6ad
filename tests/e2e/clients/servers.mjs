// Start the servers under test and wait until they are ready; everything ends with the test.
import { spawn } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";

const bin = process.env.DRAFT_BIN;
const tmp = process.env.DRAFT_TMP ?? "/tmp";
export const source = process.env.DRAFT_SOURCE;

export async function until(what, condition, ms = 30000) {
  const end = Date.now() + ms;
  for (let pauseMs = 20; ; pauseMs = Math.min(1.3 * pauseMs, 250)) {
    const value = await condition();
    if (value) return value;
    if (Date.now() > end) throw new Error(`${what} did not happen within ${ms} ms`);
    await pause(pauseMs);
  }
}

// A crash fails the test, and so does a stop that hangs.
async function end(child, log = () => "") {
  const ended = () => child.exitCode !== null || child.signalCode !== null;
  child.kill("SIGTERM");
  child.kill("SIGCONT"); // it may be frozen
  try {
    await until(`the stop of ${child.spawnfile}`, ended);
  } finally {
    child.kill("SIGKILL");
  }
  if (/^SIG(SEGV|ABRT|BUS|ILL|FPE)$/.test(child.signalCode)) {
    process.exitCode = 1; // also if the caller is a hook whose error is not counted
    throw new Error(`${child.spawnfile} crashed with ${child.signalCode}\n${log().slice(-8000)}`);
  }
}

function listen(...address) {
  return new Promise((resolve) => {
    const server = createServer().on("error", () => resolve(null)).listen(...address, () => resolve(server));
  });
}

// A port below those that the kernel and harness.py give out. It is claimed until this process ends.
export async function freePort() {
  for (;;) {
    const port = 7000 + Math.floor(Math.random() * 1000);
    const probe = (await listen(`\0draft-test-port-${port}`))?.unref() && await listen(port, "127.0.0.1");
    if (probe) return new Promise((resolve) => probe.close(() => resolve(port)));
  }
}

// A service of the chassis on free ports: { rpc, http, dir, child, log(), stop() }.
export async function service(name, flags = [], env = {}, cwd = null) {
  mkdirSync(tmp, { recursive: true });
  const dir = mkdtempSync(join(tmp, `e2e-${name}-`));
  const portFile = join(dir, "ports");
  let log = "";
  const child = spawn(join(bin, name), [
    "--service.network.bind_port=0", "--service.network.http_port=0",
    "--service.network.admin_port=0",
    `--service.network.port_file=${portFile}`, `--service.data_directory=${join(dir, "data")}`,
    ...flags,
  ], { cwd: cwd ?? dir, env: { ...process.env, ...env }, stdio: ["ignore", "pipe", "pipe"] });
  child.stdout.on("data", (d) => { log += d; });
  child.stderr.on("data", (d) => { log += d; });
  const stop = async () => {
    await end(child, () => log);
    rmSync(dir, { recursive: true, force: true });
    return { code: child.exitCode, log };
  };
  try {
    const ports = await until(`${name} to write its ports`, () => {
      if (child.exitCode !== null) throw new Error(`${name} ended with ${child.exitCode}:\n${log}`);
      return existsSync(portFile) && readPorts(readFileSync(portFile, "utf8"));
    });
    await until(`${name} to be ready`, async () => {
      try {
        return (await fetch(`http://127.0.0.1:${ports.http}/readyz`)).ok;
      } catch {
        return false;
      }
    });
    return { ...ports, stop, dir, child, log: () => log };
  } catch (error) {
    child.kill("SIGKILL");
    error.message += `\n${log}`;
    throw error;
  }
}

// The JSON object the runtime writes once it is ready.
function readPorts(text) {
  try {
    const ports = JSON.parse(text);
    return ports.rpc && ports.http ? ports : null;
  } catch {
    return null;
  }
}

// The interoperability server prints its port.
export async function interopServer() {
  const child = spawn(join(bin, "interop_server"), [], { stdio: ["ignore", "pipe", "inherit"] });
  let text = "";
  child.stdout.on("data", (d) => { text += d; });
  const port = await until("interop_server to print its port", () => text.match(/^(\d+)\n/)?.[1]);
  return {
    rpc: Number(port),
    stop: () => end(child),
  };
}
