// Ends the current test when the run's time is up, and lets the cleaning up go on: a journey that
// times out during each run of an outage must not leave its data behind each time.
const { currentTest } = require("./browser.cjs");
const globalSetup = require("./global-setup.cjs");
const { stopLoading } = require("./pages.cjs");
const { emit, isTeardown, isTimeUp } = require("./run.cjs");

/** @import { TestInfo } from "@playwright/test" */

// A hook that hangs must leave time for the teardown projects.
const HOOK_MS_MAX = 10_000;

const stoppedTests = new WeakSet();
/** @type {number | undefined} */
let hookDeadline;

/**
 * Whether the body of a test has ended. Playwright has no public way to tell for one that passed.
 * @param {TestInfo} info
 */
function isCleaningUp(info) {
  const running = Reflect.get(info, "_timeoutManager")?._running?.runnable;
  const isHook = /^after/.test(running?.type) || running?.fixture?.phase === "teardown";
  return isHook || info.status === "timedOut" || (running?.type === "test" && running.slot);
}

/** @param {TestInfo} info */
function hurry(info) {
  hookDeadline ??= performance.now() + HOOK_MS_MAX;
  if (!isCleaningUp(info)) {
    info.setTimeout(1);
  } else if (performance.now() > hookDeadline) {
    emit({ note: "a hook or a fixture did not finish cleaning up" });
    hookDeadline = undefined;
    info.setTimeout(1);
  }
}

const timer = setInterval(() => {
  if (globalSetup.isOpen && isTimeUp()) {
    // Playwright runs the global teardown after Ctrl-C.
    process.kill(process.pid, "SIGINT");
    clearInterval(timer);
  }
  const info = currentTest();
  if (!info) return;
  if (isTimeUp() && !isTeardown(info.project.name, info.config.projects)) hurry(info);
  if (info.errors.length > 0 && info.status !== info.expectedStatus && !stoppedTests.has(info)) {
    stoppedTests.add(info);
    stopLoading();
  }
}, 100).unref();
