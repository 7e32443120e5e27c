// Reports what the tests have tried and cannot do in a run: to read a file that their copy lacks,
// or to connect without the prober. A failure after that is not blamed on the site.
const { EventEmitter, errorMonitor } = require("node:events");
const fs = require("node:fs");
const { syncBuiltinESMExports } = require("node:module");
const net = require("node:net");
const path = require("node:path");
const { currentTest } = require("./browser.cjs");
const { settings, emit } = require("./run.cjs");

const { existsSync } = fs;
const proxy = new URL(settings.proxy);
// The errors of a connection in a network that has only its own loopback.
const CUT_OFF = ["ECONNREFUSED", "ENETUNREACH", "EADDRNOTAVAIL", "EAI_AGAIN", "ENOTFOUND"];
const NETWORK_ADVICE = "write `isolation: hostNetwork` in runner.yaml";

/**
 * Reports a file that only the original of the project has.
 * @param {string} name
 */
function checkFile(name) {
  const file = path.resolve(name);
  if (!file.startsWith(`${settings.root}/`) || existsSync(file)) return;
  if (!existsSync(file.slice(settings.root.length))) return;
  const why = file.startsWith(`${settings.project}/`)
    ? "is excluded, or ignored and too large"
    : "is outside `dir`: widen that in runner.yaml";
  emit({ difference: `the tests need ${file}, which ${why}` });
}

/**
 * Looks for such causes in the error of a test.
 * @param {string} error
 */
function checkError(error) {
  const file = /^(?:Error: )?(?:[\w.]+: )?ENOENT: .*? '(.+?)'/m.exec(error)?.[1];
  if (file) checkFile(file);
  const ofProgram = /^Error: Command failed:.*(Connection refused|unreachable|name resolution)/s;
  if (settings.hasOwnNetwork && ofProgram.test(error)) {
    emit({ difference: `a program of the tests has no network: ${NETWORK_ADVICE}` });
  }
}

/**
 * Libraries such as dotenv skip a missing file without an error.
 * @param {object} owner
 * @param {string} name
 */
function watchEnvFiles(owner, name) {
  const plain = Reflect.get(owner, name);
  if (!plain) return;
  Reflect.set(owner, name, (/** @type {unknown[]} */ ...args) => {
    const file = args[0] instanceof URL ? args[0].pathname : args[0];
    if (typeof file === "string" && /\.env(\.[^/]*)?$/.test(file)) checkFile(file);
    return plain.apply(owner, args);
  });
}

/** @type {(socket: net.Socket, args: unknown[]) => void} */
function watchConnection(socket, args) {
  // `net.connect` passes its arguments as one list.
  const [first, second] = args.flat();
  const options = typeof first === "object" ? Object(first) : { port: first, host: second };
  const host = typeof options.host === "string" ? options.host.toLowerCase() : "localhost";
  const port = Number(options.port);
  if (options.path || !port || `${host}:${port}` === proxy.host) return;
  if (!settings.hasOwnNetwork) {
    const file = path.basename(currentTest()?.titlePath[0] ?? "");
    const isOfFile = file === path.basename(settings.file);
    emit({ directHost: { host: net.isIPv6(host) ? `[${host}]` : host, port, isOfFile } });
    return;
  }
  // A listener for errors would keep them from being thrown.
  EventEmitter.prototype.once.call(socket, errorMonitor, ({ code }) => {
    if (!CUT_OFF.includes(code)) return;
    const problem = `the tests connect to ${host}:${port} without the proxy`;
    emit({ difference: `${problem}: ${NETWORK_ADVICE}` });
  });
}

const { connect } = net.Socket.prototype;
net.Socket.prototype.connect = function (/** @type {unknown[]} */ ...args) {
  watchConnection(this, args);
  return Reflect.apply(connect, this, args);
};
watchEnvFiles(fs, "readFileSync");
watchEnvFiles(fs, "existsSync");
watchEnvFiles(process, "loadEnvFile");
syncBuiltinESMExports();
if (settings.unusedConfig) emit({ difference: settings.unusedConfig });

module.exports = { checkError };
