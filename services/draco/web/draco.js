// Draco's own page: the console's screen Jobs, which here calls Draco directly.
import { start } from "../../console/web/app.js";
import { jobs } from "../../console/web/screens/jobs.js";

start({ title: "Draco", direct: true, screens: [jobs] });
