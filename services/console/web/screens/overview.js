// Overview: what needs attention, how the services are, and what has changed.
import { platform } from "../platform.js";
import { count, heading, loaded, section, table } from "../ui.js";

/** @type {import("../ui.js").Screen} */
export const overview = {
  name: "overview",
  title: "Overview",
  key: "o",
  open: () => () => [heading("Overview"), loaded(platform, ({ services = [] }) => section("Services", {}, table({
    label: "Services", rows: services, key: (service) => service.name,
    columns: [["Service", (service) => service.name], ["Instances", (service) => count(service.instances), "number"]],
  })))],
};
