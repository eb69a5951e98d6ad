// websocket_page.mjs URL…: prints what Chromium sees at each from a page of that site, and at the first
// from a page of the last. Then the statuses of all handshakes.
import { launch } from "./browser.mjs";
import { source } from "./servers.mjs";

const { talk } = await import(`${source}/tests/e2e/clients/ws/talk.mjs`);
const urls = process.argv.slice(2);
const browser = await launch();
try {
  await (await browser.target().createCDPSession()).send("Security.setIgnoreCertificateErrors", { ignore: true });
  const page = await browser.newPage();
  const seen = [], statuses = [], session = await page.createCDPSession();
  session.on("Network.webSocketHandshakeResponseReceived", ({ response }) => statuses.push(response.status));
  await session.send("Network.enable");
  for (const url of urls) {
    await page.goto(url);
    seen.push(await page.evaluate(talk, url));
  }
  console.log(JSON.stringify([...seen, await page.evaluate(talk, urls[0]), statuses]));
} finally {
  await browser.close();
}
