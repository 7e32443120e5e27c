// Adds live updates, keys and changes. Each page can be read without this script.
"use strict";
// The server sends an update every 2 s. After this time without one, the page is not live.
const SILENCE_MS = 6000;
// The parts of a page that change.
const PARTS = ["title", "link[rel=icon]", "body > header", "main", "body > footer"];
// The address of this script shows below which path a proxy serves the pages.
const ACKNOWLEDGEMENTS = new URL("../api/v1/acknowledgements", document.currentScript.src);
const isLive = "live" in document.body.dataset;
const refusal = Object.assign(document.createElement("p"), { id: "refusal", role: "alert" });
document.body.append(refusal);
const all = (selector, root = document) => [...root.querySelectorAll(selector)];

addEventListener("keydown", event => {
  if (event.target.matches("input, textarea, select")) {
    if (event.key === "Escape") event.target.blur();
    return;
  }
  if (event.ctrlKey || event.metaKey || event.altKey) return;
  const rows = all("[data-row]").filter(row => row.offsetParent && !row.closest(".fold:not([open])"));
  const at = rows.indexOf(document.activeElement);
  if (event.key === "/") {
    event.preventDefault();
    (document.getElementById("filter") ?? document.getElementById("q"))?.focus();
  }
  if (event.key === "j") (rows[at + 1] || rows[0])?.focus();
  if (event.key === "k") (rows[at - 1] || rows.at(-1))?.focus();
  if (event.key === "?") document.getElementById("keys")?.togglePopover();
});

// Sends a change to the server. Shows its result, or why it is refused.
async function post(path, fields) {
  const answer = await fetch(path, {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify(fields),
  }).catch(() => new Response("", { status: 503 }));
  const { error, warning, message } = await answer.json().catch(() => ({}));
  if (!answer.ok) {
    refusal.textContent = `That did not work: ${error?.message ?? "the coordinator is silent"}`;
    return false;
  }
  refusal.textContent = warning ?? message ?? "";
  if (isLive) connect();
  else location.reload();
  return true;
}

addEventListener("submit", async event => {
  const { target: form, submitter } = event;
  const { post: path, ask } = form.dataset;
  // forms.js sends the forms whose answer has a place on the page.
  if (!path || form.dataset.result) return;
  event.preventDefault();
  if (form.ariaBusy || (ask && !confirm(ask))) return;
  const fields = Object.fromEntries(new FormData(form, submitter));
  for (const field of all("[type=number]", form)) fields[field.name] = field.valueAsNumber;
  form.ariaBusy = "true";
  if (await post(path, fields) && isLive) form.reset();
  form.ariaBusy = null;
});

// The groups and runs that the reader opened or closed, by their first words.
const choices = new Map();
const nameOf = details => {
  const [first, second] = details.querySelector("summary").childNodes;
  return `${first.textContent} ${details.querySelector(":scope > .run") ? second.textContent : ""}`;
};

addEventListener("click", event => {
  refusal.textContent = "";
  if (event.target.matches(".ack")) post(ACKNOWLEDGEMENTS, event.target.dataset);
  const details = event.target.closest("summary")?.parentElement;
  if (details) choices.set(nameOf(details), !details.open);
});

// Buttons that need this script are hidden without it.
const showButtons = page => all(".ack", page).forEach(button => { button.hidden = false; });
showButtons(document);

// Makes a node equal to another one with few changes. So the focus, a selection, typed text and the
// place of a screen reader survive an update.
function patch(now, next) {
  if (now.isEqualNode(next)) return;
  // Most updates leave out the history.
  if (next.hasAttribute?.("data-keep") && now.id === next.id) return;
  if (now.nodeName !== next.nodeName || now.id !== next.id || !now.attributes) {
    now.replaceWith(next);
    return;
  }
  for (const name of now.getAttributeNames()) {
    // A form stays busy until its answer arrives.
    if (!next.hasAttribute(name) && name !== "aria-busy") now.removeAttribute(name);
  }
  for (const { name, value } of next.attributes) {
    if (now.getAttribute(name) !== value) now.setAttribute(name, value);
  }
  const [old, wanted] = [[...now.childNodes], [...next.childNodes]];
  wanted.forEach((node, i) => (old[i] ? patch(old[i], node) : now.append(node)));
  old.slice(wanted.length).forEach(node => node.remove());
}

let stream;
let shownAt = Date.now();
let connectedAt = Date.now();

// Shows a newer state of this page, as the server draws it.
function show(html) {
  const page = new DOMParser().parseFromString(html, "text/html");
  // A coordinator of another version has another style sheet or script.
  const assets = root => all("script, [rel=stylesheet]", root).map(node => node.outerHTML).join();
  if (assets(page) !== assets(document)) location.reload();
  showButtons(page);
  for (const details of all("details", page)) {
    details.open = choices.get(nameOf(details)) ?? details.open;
  }
  // A cell keeps its value from the history, also if its row has moved.
  for (const cell of all("td[data-keep]", page)) {
    cell.textContent = (document.getElementById(cell.id) ?? cell).textContent;
  }
  dispatchEvent(new Event("updating"));
  const link = document.activeElement?.getAttribute("href");
  for (const part of PARTS) patch(document.querySelector(part), page.querySelector(part));
  // The focus follows a row that has moved.
  if (link && document.activeElement?.getAttribute("href") !== link) {
    all("main a").find(a => a.getAttribute("href") === link)?.focus({ preventScroll: true });
  }
  document.body.className = page.body.className;
  shownAt = Date.now();
  dispatchEvent(new Event("updated"));
}

function listen() {
  stream?.close();
  stream = new EventSource(location.href);
  stream.onmessage = event => show(event.data);
}

// Fetches the page at once, and then listens for updates. A hidden tab does neither, because a
// browser has only six connections to a server.
async function connect() {
  stream?.close();
  if (document.hidden) return;
  connectedAt = Date.now();
  try {
    const answer = await fetch(location.href, { signal: AbortSignal.timeout(SILENCE_MS) });
    if (answer.status === 401) location.reload();
    if (answer.ok) show(await answer.text());
    listen();
  } catch {
    // The next call of checkAge tries again.
  }
}

function checkAge() {
  if (Date.now() - shownAt < SILENCE_MS) return;
  document.body.classList.add("old");
  if (Date.now() - connectedAt > SILENCE_MS) connect();
}

// The server writes times in the zone that this cookie names.
const zone = `probity-zone=${Intl.DateTimeFormat().resolvedOptions().timeZone}`;
const isZoneKnown = document.cookie.split("; ").includes(zone);
document.cookie = `${zone}; Path=/; Max-Age=31536000; SameSite=Lax`;

if (isLive) {
  if (isZoneKnown && !document.hidden) listen();
  else connect();
  document.addEventListener("visibilitychange", connect);
  addEventListener("changed", connect);
  setInterval(checkAge, 1000);
}
