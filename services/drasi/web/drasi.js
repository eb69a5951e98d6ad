// Drasi's own page: the console's screen Queries, which here calls Drasi directly.
import { start } from "../../console/web/app.js";
import { queries } from "../../console/web/screens/queries.js";

/** #NAME is short for #/queries/NAME. */
function expandAddress() {
  if (/^#[^/]/.test(location.hash)) history.replaceState(null, "", `#/queries/${location.hash.slice(1)}`);
}

addEventListener("hashchange", expandAddress);
expandAddress();
start({ title: "Drasi", direct: true, screens: [queries] });
