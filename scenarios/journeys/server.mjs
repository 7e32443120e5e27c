// A small shop with an advertising host and a payment host, all on one port of loopback.
//   node server.mjs [PORT]
//   curl -X POST localhost:8300/deploy/broken     deploys a script with an error
//   curl -X POST localhost:8300/deploy/good       takes it back
import { randomUUID } from "node:crypto";
import { createServer } from "node:http";

const PASSWORD = "tea-for-two";
const session = `session=${randomUUID()}`;
let isBroken = false;

/** @param {number | undefined} port */
const frontPage = (port) => `<!doctype html>
<html lang="en">
<title>Tea shop</title>
<link rel="icon" href="data:,">
<style>body { font: 20px/2 sans-serif; margin: 3em } input, button { font: inherit }</style>
<h1>Tea shop</h1>
<form id="login">
  <label>Password <input id="password" type="password"></label>
  <button>Log in</button>
</form>
<main id="shelf" hidden>
  <p>Green tea, 4 EUR <button id="add">Add to cart</button></p>
  <p>Items in the cart: <span id="count">0</span> <button id="pay">Pay</button></p>
</main>
<p id="message" role="status"></p>
<aside id="banner"></aside>
<script src="/shop.js"></script>
<script async src="http://ads.localhost:${port}/banner.js"></script>`;

/** @param {number | undefined} port */
const shopScript = (port) => `const cart = { items: [] };
login.onsubmit = async (event) => {
  event.preventDefault();
  const answer = await fetch("/login", { method: "POST", headers: { password: password.value } });
  login.hidden = answer.ok;
  shelf.hidden = !answer.ok;
  message.textContent = answer.ok ? "Welcome back" : "Wrong password";
};
add.onclick = () => {
  count.textContent = cart.items.push("tea");
};
pay.onclick = async () => {
  const body = 4 * cart.${isBroken ? "lines" : "items"}.length;
  const charge = await fetch("http://pay.localhost:${port}/charge", { method: "POST", body });
  const isOrdered = charge.ok && (await fetch("/order", { method: "POST" })).ok;
  message.textContent = isOrdered ? "Thank you for your order" : "The payment has failed";
};`;

const server = createServer((request, response) => {
  const port = request.socket.localPort;
  /** @type {(type: string, body: string) => unknown} */
  const send = (type, body) => response.setHeader("content-type", type).end(body);
  switch (`${request.method} ${request.url}`) {
    case "GET /":
      return send("text/html", frontPage(port));
    case "GET /shop.js":
      return send("text/javascript", shopScript(port));
    case "GET /banner.js":
      return send("text/javascript", 'banner.textContent = "Teapots at half price";');
    case "POST /login":
      if (request.headers.password !== PASSWORD) return response.writeHead(401).end();
      return response.setHeader("set-cookie", `${session}; HttpOnly`).end();
    case "POST /charge":
      return response.setHeader("access-control-allow-origin", "*").end();
    case "POST /order":
      return response.writeHead(request.headers.cookie?.includes(session) ? 201 : 401).end();
    case "POST /deploy/broken":
    case "POST /deploy/good":
      isBroken = request.url === "/deploy/broken";
      return send("text/plain", "deployed\n");
    default:
      return response.writeHead(404).end();
  }
});
server.listen(Number(process.argv[2] ?? 8300), "127.0.0.1", () => {
  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
  console.log(`http://shop.localhost:${port}/`);
});
