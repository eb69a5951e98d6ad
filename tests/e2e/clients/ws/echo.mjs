// echo.mjs PORT: the peer of ./dev bench websockets.
import "bufferutil"; // ws would do without it silently
import { WebSocketServer } from "ws";

function echo(data, binary) {
  this.send(data, { binary });
}

new WebSocketServer({ host: "127.0.0.1", port: Number(process.argv[2]) })
  .on("connection", (socket) => socket.on("message", echo).on("error", console.error))
  .on("listening", () => console.log("listening"));
