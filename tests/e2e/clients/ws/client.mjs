// client.mjs URL…: prints what ws sees at each.
import WebSocket from "ws";
import { talk } from "./talk.mjs";

console.log(JSON.stringify(await Promise.all(process.argv.slice(2).map((url) => talk(url, WebSocket)))));
