// Prints the folder at which the paths of Google's contracts begin.
import { resolve } from "node:path";

console.log(resolve("node_modules/google-proto-files"));
