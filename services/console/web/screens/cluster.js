// Cluster: the nodes of every replicated service, and the machines that they run on.
import { CLUSTER } from "../platform.js";
import { call } from "../rpc.js";
import { action, address, big, bytes, count, dctl, h, heading, link, loaded, meter, NONE, sameWithDctl, section, state, table } from "../ui.js";
import { findingsAt } from "./findings.js";
import { fromNode, healthOf, isAbsent, registered } from "./instances.js";

/** @typedef {Record<string, any>} Member a NodeStatus */
/** @typedef {{leader?: string, nodes: Member[], clusterId?: string}} Status */
/** @typedef {import("./instances.js").Instance} Instance */

/** `dctl machine` and `dctl cluster --service` know these. */
const OF_THE_PLATFORM = ["blueprint", "catalyst", "draco", "drasi"];

const hostOf = (/** @type {string} */ at) => at.replace(/:\d+$/, "").toLowerCase();

/** In the words of `dctl machine list`. @param {Member} node */
function membership({ removing, unstarted, connected, learner, missing }) {
  if (removing) return state("idle", "leaving");
  if (unstarted) return state("idle", "invited");
  if (!connected) return state("bad", "unreachable");
  return state(learner || missing ? "busy" : "ok", `${learner ? "learns" : "votes"}${missing ? ` (lacks ${count(missing)})` : ""}`);
}

/** Whether all of them can store a write and reach each other. @param {Member[]} nodes */
function workTogether(nodes) {
  return nodes.every((node) => node.connected && node.health !== "HEALTH_NOT_READY" && !["ROOM_LOW", "ROOM_FULL"].includes(node.room)
    && nodes.every((other) => !node.unreachable?.includes(other.id)));
}

/** As `dctl machine list`: no voter is part of every majority that works. @param {Status | undefined} status */
function survivesALoss(status) {
  const voters = status?.nodes.filter((node) => !node.learner) ?? [];
  const sets = Array.from({ length: 2 ** voters.length }, (_, bits) => voters.filter((_node, i) => bits >> i & 1));
  const majorities = sets.filter((set) => set.length > voters.length / 2 && workTogether(set));
  return voters.length > 0 && voters.every((voter) => majorities.some((set) => !set.includes(voter)));
}

/** @param {string} service @param {Member} node @param {string} target the present leader @returns {import("../ui.js").Action} */
function makeLeader(service, node, target) {
  return {
    title: `Make ${node.name} the leader of ${service}`, verb: "Make leader",
    body: () => h("p", {}, "Writes wait for a moment while the leader changes."),
    command: dctl("cluster transfer", [node.name], OF_THE_PLATFORM.includes(service) ? { service: service !== "blueprint" && service } : { endpoint: node.address }),
    run: async () => `${(await call(target, `${CLUSTER}/Transfer`, { name: node.name })).leader} leads ${service}.`,
  };
}

/** @param {Member} node */
function store({ storeUsedBytes = 0, storeLimitBytes }) {
  const share = Number(storeUsedBytes) / Number(storeLimitBytes);
  return storeLimitBytes ? [meter(share, share >= 0.9 ? "bad" : share > 0.8 ? "warn" : ""), h("span.note", {}, ` of ${bytes(storeLimitBytes)}`)] : NONE;
}

/** @param {Member} node */
function freeDisk({ diskFreeBytes, diskReserveBytes }) {
  if (diskFreeBytes === undefined && diskReserveBytes === undefined) return NONE;
  const [free, reserve] = [big(diskFreeBytes), big(diskReserveBytes)];
  return free < 2n * reserve ? state(free <= reserve ? "bad" : "warn", bytes(free)) : bytes(free);
}

/** @param {string} service @param {Status} status @param {Instance[]} instances */
function nodeTable(service, { leader, nodes }, instances) {
  const newest = nodes.reduce((most, node) => big(node.applied) > most ? big(node.applied) : most, 0n);
  const idOf = (/** @type {Member} */ node) => service === "blueprint" ? node.name : instances.find((one) => one.address === node.address && !isAbsent(one))?.id;
  const leading = nodes.find((node) => node.name === leader);
  const target = service === "blueprint" ? `blueprint:${leader}` : leading && idOf(leading) || service;
  const role = (/** @type {Member} */ node) => node.learner ? "learner" : node.role?.slice("ROLE_".length).toLowerCase() ?? NONE;
  return table({
    label: `Nodes of ${service}`, rows: nodes, key: (node) => node.id ?? node.name,
    columns: [
      ["Node", (node) => [idOf(node) ? link(address(["services", service, idOf(node)]), node.name) : node.name, " ", h("span.mono.soft", {}, node.address)]],
      ["Role", (node) => node.name === leader ? h("strong", {}, "leader") : node.connected ? role(node) : NONE],
      ["Health", (node) => [node.unstarted || node.removing ? membership(node) : healthOf(fromNode(node)), node.problems && h("div.note", {}, node.problems)]],
      ["Applied", (node) => node.connected ? count(node.applied) : NONE, "number"],
      ["Behind", (node) => node.connected ? count(newest - big(node.applied)) : NONE, "number"],
      ["Store", store, "nowrap"], ["Free disk", freeDisk, "number"], ["Version", (node) => node.version ?? NONE],
      ["Actions", (node) => leading && node.connected && !node.learner && node !== leading
        && action("Make leader", () => makeLeader(service, node, target), { "aria-label": `Make leader of ${service}: ${node.name}` }), "actions"],
    ],
  });
}

/**
 * A machine is the members with one name, and what runs at their host without being a member.
 * @param {[string, Status | undefined][]} clusters @param {Instance[]} others
 */
function machinesCard(clusters, others) {
  const hosts = new Map(clusters.flatMap(([, status]) => status?.nodes ?? []).reverse().map((node) => [node.name, hostOf(node.address || node.peerAddress)]));
  const single = [...new Set(others.map((instance) => instance.process?.name))].sort();
  const hostsOf = (/** @type {string} */ service) =>
    others.filter((instance) => instance.process?.name === service && !isAbsent(instance)).map((instance) => hostOf(instance.address));
  const fragile = [...clusters.filter(([, status]) => !survivesALoss(status)).map(([service]) => service),
    ...single.filter((service) => service !== "fuse" || hostsOf(service).length < 2)];
  /** @param {string} service @returns {import("../ui.js").Column<string>} */
  const running = (service) => [service, (name) => hostsOf(service).includes(hosts.get(name) ?? "") ? state("ok", "running") : NONE];
  /** @param {[string, Status | undefined]} cluster @returns {import("../ui.js").Column<string>} */
  const column = ([service, status]) => [service, (name) => {
    const member = status?.nodes.find((node) => node.name === name);
    return member ? membership(member) : status ? NONE : "unknown";
  }];
  return hosts.size > 0 && section("Machines",
    { note: fragile.length > 0 ? state("idle", `The loss of one machine would stop ${fragile.join(", ")}.`) : state("ok", "Any one machine may fail.") },
    table({
      label: "Machines", rows: [...hosts.keys()].sort(), key: (name) => name,
      columns: [["Machine", (name) => h("strong", {}, name)], ["Host", (name) => hosts.get(name), "mono"], ...clusters.map(column), ...single.map(running)],
    }));
}

/** @param {import("../ui.js").View} view */
function open(view) {
  /** @type {Map<string, import("../view.js").Poll<Status>>} each has its own, so that one that hangs does not hold up the others */
  const clusters = new Map();
  const add = (/** @type {string} */ service) => clusters.has(service) || clusters.set(service, view.poll(() => call(service, `${CLUSTER}/Status`)));
  add("blueprint");
  const registry = view.poll(async () => {
    const [members, fuses] = await Promise.all([registered({ rpcService: CLUSTER }), registered({ name: "fuse" })]);
    members.instances.forEach((instance) => add(instance.process?.name));
    return { members: members.instances, fuses: fuses.instances };
  });
  return () => {
    const order = (/** @type {string} */ service) => `${OF_THE_PLATFORM.includes(service) ? 0 : 1}${service}`;
    const isSingle = (/** @type {string} */ service) => clusters.get(service)?.value?.clusterId === undefined && !!clusters.get(service)?.value;
    const replicated = [...clusters].filter(([service]) => !isSingle(service)).sort(([a], [b]) => order(a).localeCompare(order(b)));
    return [heading("Cluster"), findingsAt("#/cluster", ...replicated.map(([service]) => address(["services", service]))),
      replicated.map(([service, poll]) => section(service, { note: poll.value && !poll.error && [
        poll.value.leader ? state("ok", `${poll.value.leader} leads`) : state("bad", "no leader"),
        `, term ${count(Math.max(...poll.value.nodes.map((node) => Number(node.term ?? 0))))}`],
      actions: poll.value?.clusterId && h("span.note.mono", {}, `cluster ${poll.value.clusterId.slice(0, 8)}`) },
      loaded(poll, (status) => nodeTable(service, status, registry.value?.members ?? [])))),
      loaded(registry, ({ members, fuses }) => machinesCard(replicated.filter(([service]) => OF_THE_PLATFORM.includes(service))
        .map(([service, poll]) => [service, poll.error ? undefined : poll.value]),
      [...members.filter(({ process }) => OF_THE_PLATFORM.includes(process?.name) && isSingle(process?.name)), ...fuses])),
      sameWithDctl(`${dctl("cluster status")}; ${dctl("machine list")}`)];
  };
}

/** @type {import("../ui.js").Screen} */
export const cluster = { name: "cluster", title: "Cluster", key: "c", open };
