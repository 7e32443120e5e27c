// Makes Playwright start the runner's Chromium, and send all requests through the prober.
// It wraps the library's functions, because a fixture would miss the browsers and contexts that a
// global setup or a test opens by itself.
const path = require("node:path");
const { settings, emit } = require("./run.cjs");
const { watchContext, watchPage, watchRequests } = require("./pages.cjs");

/** @import { APIRequest, Browser, BrowserContext } from "@playwright/test" */
/** @import { BrowserType, LaunchOptions } from "@playwright/test" */

/** @type {typeof import("@playwright/test")} */
const { chromium, request, test } = require(settings.playwright);
const proxy = { server: settings.proxy };
// Chromium's own requests, such as those for updates, use the proxy of the browser and not that of
// a context. No server can have this port.
const deadEnd = { server: "http://127.0.0.1:0" };
const FLAGS = [
  "--force-webrtc-ip-handling-policy=disable_non_proxied_udp",
  // Chromium asks this server about each form, but refuses to use port 1.
  "--autofill-server-url=http://127.0.0.1:1/",
];

function currentTest() {
  try {
    return test.info();
  } catch {
    return undefined;
  }
}

/** @type {(own?: LaunchOptions) => LaunchOptions} */
function launchOptions(own) {
  // The test runner keeps the options of `use.launchOptions` here, and a list replaces its list.
  const defaults = Reflect.get(chromium, "_playwright")?._defaultLaunchOptions;
  const args = own?.args ?? defaults?.args ?? [];
  return {
    ...own,
    executablePath: settings.chromium,
    channel: undefined,
    headless: true,
    chromiumSandbox: settings.hasSandbox,
    proxy,
    args: [...args, ...FLAGS],
  };
}

/**
 * Stops the journey's clock during a start, whose failure says nothing about the target.
 * @template T
 * @param {() => Promise<T>} start
 */
async function whileStarting(start) {
  emit({ starting: true });
  try {
    return await start();
  } catch (error) {
    const reason = String(error).replace(/^.*<launching>.*\n/gm, "");
    emit({ broken: `cannot start ${settings.chromium}: ${reason}` });
    throw error;
  } finally {
    emit({ starting: false });
  }
}

let hasOpenedPage = false;

/** @type {(context: BrowserContext, baseUrl?: string) => Promise<BrowserContext>} */
async function wrapContext(context, baseUrl) {
  await watchContext(context, settings.baseUrl || baseUrl || currentTest()?.project.use.baseURL);
  const newPage = context.newPage.bind(context);
  context.newPage = async () => {
    // Chromium finishes its start with the first page.
    const page = await (hasOpenedPage ? newPage() : whileStarting(newPage));
    hasOpenedPage = true;
    await watchPage(page);
    return page;
  };
  return context;
}

/** @param {Browser} browser */
function wrapBrowser(browser) {
  const reportLoss = () => emit({ broken: "Chromium has ended during the run" });
  browser.on("disconnected", reportLoss);
  const close = browser.close.bind(browser);
  browser.close = (options) => {
    browser.off("disconnected", reportLoss);
    return close(options);
  };
  const newContext = browser.newContext.bind(browser);
  browser.newContext = async (own) => wrapContext(await newContext({ ...own, proxy }), own?.baseURL);
  return browser;
}

const launch = chromium.launch.bind(chromium);
/** @type {BrowserType["launch"]} */
chromium.launch = async (own) =>
  wrapBrowser(await whileStarting(() => launch({ ...launchOptions(own), proxy: deadEnd })));

const launchPersistent = chromium.launchPersistentContext.bind(chromium);
/** @type {BrowserType["launchPersistentContext"]} */
chromium.launchPersistentContext = async (dir, own) => {
  const context = await whileStarting(() => launchPersistent(dir, launchOptions(own)));
  return wrapContext(context, own?.baseURL);
};

const newRequestContext = request.newContext.bind(request);
/** @type {APIRequest["newContext"]} */
request.newContext = async (own) => watchRequests(await newRequestContext({ ...own, proxy }));

// In newer versions of Node.js, fetch reads the proxy from the environment.
if (!process.allowedNodeEnvironmentFlags.has("--use-env-proxy")) {
  const plainFetch = globalThis.fetch;
  globalThis.fetch = (...args) => {
    const undici = require(path.join(settings.modules, "undici"));
    if (!(undici.getGlobalDispatcher() instanceof undici.ProxyAgent)) {
      undici.setGlobalDispatcher(new undici.ProxyAgent(settings.proxy));
    }
    return plainFetch(...args);
  };
}

module.exports = { currentTest };
