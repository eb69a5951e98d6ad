// A conversation with tests/e2e/sockets by the browsers' API, which ws has too. It is self-contained, so
// that it can be sent into a page. Returns what it has seen.
export async function talk(url, Socket = globalThis.WebSocket) {
  const large = Uint8Array.from({ length: 300000 }, (_, i) => i % 251);
  const seen = [];
  for (const closesFirst of [true, false]) {
    const socket = new Socket(`${url.replace("http", "ws")}/worker`, ["v1", "bearer", "a.b"]);
    socket.binaryType = "arraybuffer";
    socket.onerror = () => seen.push("error");
    socket.onopen = () => (closesFirst ? ["ä😀", "", large] : ["!protocol", "!header authorization", "!close 4001 bye"])
      .forEach((message) => socket.send(message));
    socket.onmessage = ({ data }) => {
      if (typeof data === "string") {
        seen.push(data);
        return;
      }
      seen.push(data.byteLength === large.length && new Uint8Array(data).every((byte, i) => byte === large[i]));
      socket.close(4000);
    };
    const { code, reason, wasClean } = await new Promise((resolve) => { socket.onclose = resolve; });
    seen.push([code, reason, wasClean]);
  }
  return seen;
}
