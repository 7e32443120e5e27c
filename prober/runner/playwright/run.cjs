// Connects the processes of Playwright to the runner: its settings come in, and events go out.
// src/journey/setup.rs writes the settings, and src/journey/timeline.rs defines the events.
const fs = require("node:fs");
const path = require("node:path");
const { stripVTControlCharacters } = require("node:util");

/**
 * @type {{
 *   project: string, file: string, events: string, timeUp: string, playwright: string,
 *   modules: string, chromium: string, hasSandbox: boolean, proxy: string, baseUrl: string,
 *   ownHosts: string[], traceparent: string, trace: boolean, root: string,
 *   unusedConfig: string | null, hasOwnNetwork: boolean, screenshotBytesMax: number,
 *   choice: { project: string, grep: string, grep_invert: string },
 * }}
 */
const settings = JSON.parse(fs.readFileSync(path.join(__dirname, "settings.json"), "utf8"));
const events = fs.openSync(settings.events, "a");

// The runner cuts each text much earlier, at a place that is safe for secrets.
const TEXT_LENGTH_MAX = 16_000;

/** @type {(key: string, value: unknown) => unknown} */
function cleanText(_key, value) {
  if (typeof value !== "string") return value;
  const plain = stripVTControlCharacters(value)
    .replaceAll(`${settings.project}/`, "")
    .replaceAll(settings.root, "");
  // The detour through UTF-8 replaces half surrogate pairs.
  return Buffer.from(plain.slice(0, TEXT_LENGTH_MAX)).toString();
}

/**
 * Writes at once, so that the event survives a hang or a kill.
 * @param {object} event
 */
function emit(event) {
  const timeUs = Number(process.hrtime.bigint() / 1000n);
  fs.writeSync(events, `${JSON.stringify([timeUs, event], cleanText)}\n`);
}

/** @type {(name: string | undefined, projects: { teardown?: string }[]) => boolean} */
const isTeardown = (name, projects) => projects.some(({ teardown }) => name && teardown === name);

function isTimeUp() {
  return fs.existsSync(settings.timeUp);
}

/**
 * Removes the credentials, the query and the fragment of a URL or a path.
 * @param {string} url
 */
function bareUrl(url) {
  return url.replace(/[?#].*/s, "").replace(/\/\/[^/]*@/, "//");
}

module.exports = { settings, emit, isTeardown, isTimeUp, bareUrl };
