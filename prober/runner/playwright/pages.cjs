// Reports the errors and web vitals of pages, and adds `traceparent` for the target's own hosts.
const fs = require("node:fs");
const path = require("node:path");
const { settings, emit, bareUrl } = require("./run.cjs");

/** @import { APIRequestContext, BrowserContext } from "@playwright/test" */
/** @import { CDPSession, Page, Request } from "@playwright/test" */

// A page must not fill the file of events.
const EVENTS_MAX = 1000;
// A request that has waited this long when its test fails is reported.
const UNANSWERED_MS_MIN = 1000;

/** @type {Map<Page, Promise<CDPSession | undefined>>} */
const sessions = new Map();
/** @type {WeakMap<BrowserContext, string[]>} */
const ownHosts = new WeakMap();
/** @type {Map<Request, number>} */
const unanswered = new Map();
/** @type {Record<string, number>} */
const counts = {};

/** @type {(kind: string, value: unknown) => void} */
function report(kind, value) {
  counts[kind] = (counts[kind] ?? 0) + 1;
  if (counts[kind] <= EVENTS_MAX) emit({ [kind]: value });
}

/** @type {(request: Request, error: string) => void} */
function reportRequest(request, error) {
  report("failedRequest", { method: request.method(), url: bareUrl(request.url()), error });
}

/**
 * Keeps calls out of the steps and the trace. They may fail, because a page can close at any time.
 * @template T
 * @param {object} owner
 * @param {() => Promise<T>} calls
 * @returns {Promise<T | undefined>}
 */
async function quietly(owner, calls) {
  const wrap = Reflect.get(owner, "_wrapApiCall");
  try {
    return await (wrap ? wrap.call(owner, calls, { internal: true }) : calls());
  } catch {
    return undefined;
  }
}

/**
 * Reports the server errors of API calls. `expect(response.ok()).toBeTruthy()` does not name them.
 * @param {APIRequestContext} context
 */
function watchRequests(context) {
  for (const name of /** @type {const} */ (["delete", "get", "head", "patch", "post", "put"])) {
    const send = context[name].bind(context);
    Reflect.set(context, name, async (/** @type {string} */ url, options = {}) => {
      const response = await send(url, options);
      if (response.status() >= 500) {
        const request = { method: name.toUpperCase(), url: bareUrl(response.url()) };
        report("failedRequest", { ...request, error: String(response.status()) });
      }
      return response;
    });
  }
  return context;
}

function vitalsScript() {
  const library = path.join(settings.modules, "web-vitals/dist/web-vitals.iife.js");
  return `if (window === top && location.protocol.startsWith("http")) (function () {
    ${fs.readFileSync(library, "utf8")}
    const library = this.webVitals ?? webVitals;
    for (const name of ["CLS", "FCP", "INP", "LCP", "TTFB"]) {
      const send = ({ value }) => __probityVital(name.toLowerCase(), value);
      library["on" + name](send, { reportAllChanges: true });
    }
  }).call({});`;
}

/** @type {(context: BrowserContext, baseUrl?: string) => Promise<void>} */
async function watchContext(context, baseUrl) {
  const base = baseUrl && URL.canParse(baseUrl) ? [new URL(baseUrl).hostname] : [];
  ownHosts.set(context, [...base, ...settings.ownHosts.map((host) => host.toLowerCase())]);
  watchRequests(context.request);
  context.on("page", watchPage);
  context.on("console", (message) => {
    if (message.type() === "error") report("consoleError", message.text());
  });
  context.on("weberror", (thrown) => {
    const error = thrown.error();
    report("consoleError", error.stack || String(error));
  });
  context.on("request", (request) => unanswered.set(request, performance.now()));
  context.on("response", (response) => {
    unanswered.delete(response.request());
    if (response.status() >= 400) reportRequest(response.request(), String(response.status()));
  });
  context.on("requestfailed", (request) => {
    unanswered.delete(request);
    const error = request.failure()?.errorText ?? "failed";
    // Leaving a page aborts its requests.
    if (error !== "net::ERR_ABORTED") reportRequest(request, error);
  });
  context.on("close", reportUnanswered);
  await quietly(context, async () => {
    await context.exposeBinding("__probityVital", (_source, name, value) => {
      report("vital", [String(name), Number(value)]);
    });
    await context.addInitScript(vitalsScript());
  });
}

/** @param {Page} page */
async function watchPage(page) {
  if (!sessions.has(page)) {
    sessions.set(page, quietly(page, () => openSession(page)));
    page.on("close", () => sessions.delete(page));
  }
  await sessions.get(page);
}

/**
 * Playwright's `route` would carry the header along a redirect to another host, and switch the
 * cache off. Chromium's own interception asks again for each hop.
 * @param {Page} page
 */
async function openSession(page) {
  const session = await page.context().newCDPSession(page);
  const hosts = ownHosts.get(page.context()) ?? [];
  if (!settings.traceparent || hosts.length === 0) return session;
  session.on("Fetch.requestPaused", ({ requestId, request }) => quietly(page, () => {
    const { hostname } = new URL(request.url);
    const isOwn = hosts.some((host) =>
      host.startsWith("*.") ? hostname.endsWith(host.slice(1)) : hostname === host);
    const all = Object.entries({ traceparent: settings.traceparent, ...request.headers });
    const headers = isOwn ? all.map(([name, value]) => ({ name, value })) : undefined;
    return session.send("Fetch.continueRequest", { requestId, headers });
  }));
  const patterns = hosts.map((host) => ({ urlPattern: `*${host}*` }));
  await session.send("Fetch.enable", { patterns });
  return session;
}

function reportUnanswered() {
  for (const [request, start] of unanswered) {
    if (performance.now() - start >= UNANSWERED_MS_MIN) reportRequest(request, "no response");
  }
  unanswered.clear();
}

/** A page that waits for a script or a font cannot give a screenshot. */
function stopLoading() {
  reportUnanswered();
  for (const [page, session] of sessions) {
    quietly(page, async () => (await session)?.send("Page.stopLoading"));
  }
}

module.exports = { watchContext, watchPage, watchRequests, stopLoading };
