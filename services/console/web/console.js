// The console's page: all screens in one frame.
import { start } from "./app.js";
import { services } from "./platform.js";
import { overview } from "./screens/overview.js";

start({
  title: "Draft",
  screens: [
    overview,
  ],
  exists: (screen) => !screen.service || services().some(({ name }) => name === screen.service),
});
