// Tells the runner about each test and step, and whether a failure is the target's or its own.
const { stripVTControlCharacters } = require("node:util");
const { settings, emit, isTeardown, isTimeUp, bareUrl } = require("./run.cjs");
const { checkError } = require("./differences.cjs");
const { shrink } = require("./screenshot.cjs");
const globalSetup = require("./global-setup.cjs");

/** @import { FullConfig, Suite, TestCase } from "@playwright/test/reporter" */
/** @import { TestError, TestResult, TestStep } from "@playwright/test/reporter" */

const OWN_FAILURES =
  /ERR_PROXY_CONNECTION_FAILED|exited unexpectedly \(code=null|Executable doesn't exist|ENOSPC:/;
// Playwright's fixtures do these for each test.
const ROUTINE = /^(Launch browser|(Create|Close) (request )?(context|page|browser)|browser\w*\.)/;
const TYPING = /^(Fill|Type|Insert|Press)\b.*/s;

/** @type {(step?: TestStep) => TestStep[]} The step and those around it, innermost first. */
const lineage = (step) => (step ? [step, ...lineage(step.parent)] : []);
/** @type {(step: TestStep) => TestStep[]} The step and all inside it, innermost first. */
const flatten = (step) => [...step.steps.flatMap(flatten), step];
/** @type {(step: TestStep) => boolean} */
const isNamed = (step) => step.category === "test.step";

/** @param {TestStep} step */
function titleOf(step) {
  if (isNamed(step)) return step.title;
  const title = [step.title.replace(TYPING, "$1"), step.subtitle].filter(Boolean).join(" ");
  const hasUrl = /^(Navigate|[A-Z]{3,} |page\.goto|apiRequestContext\.)/.test(title);
  return hasUrl ? bareUrl(title) : title;
}

/**
 * Playwright's call log quotes typed values and the headers of requests.
 * @param {TestError} error
 */
function describe(error) {
  return stripVTControlCharacters(error.message ?? error.value ?? "unknown error")
    .replace(/^(\s*- (?:\w+\.)?(?:fill|type))\(".*"\)$/gm, "$1(...)")
    .replace(/^(\s*- +[\w-]*(?:authorization|cookie|key|token)): .*$/gim, "$1: ...");
}

/** @type {(suite?: Suite) => string | undefined} */
const fileOf = (suite) =>
  suite && (suite.type === "file" ? suite.location?.file : fileOf(suite.parent));

/** @type {(test: TestCase) => string} */
const projectOf = (test) => test.parent.project()?.name ?? "";

/**
 * The errors of hooks and fixtures that followed a test's own error.
 * @param {TestResult} result
 */
function cleaningErrors(result) {
  const hooks = result.steps.filter(({ title }) => title === "After Hooks").flatMap(flatten);
  const stacks = hooks.flatMap(({ error }) => error?.stack ?? []);
  return result.errors.slice(1).filter(({ stack }) => stack && stacks.includes(stack));
}

module.exports = class Reporter {
  /** @type {Map<TestCase | TestStep, number>} The current test, and its reported steps. */
  ids = new Map();
  lastId = 0;
  /** @type {Set<TestStep>} */
  open = new Set();
  /** @type {TestStep | undefined} The innermost step that was open when the test's body ended. */
  interrupted;
  /** @type {Set<TestCase>} The tests that have not begun, without those of teardown projects. */
  waiting = new Set();
  /** @type {Set<TestCase>} The tests that Playwright would retry. */
  retriable = new Set();
  isInTeardown = false;
  hasFailed = false;
  passedMs = 0;
  /** A test can connect before its begin is reported, so the end of the setup marks its start. */
  setupEndMs = 0;
  hasFileBegun = false;

  printsToStdio() {
    return true;
  }

  /** @type {(config: FullConfig, suite: Suite) => void} */
  onBegin(config, suite) {
    const tests = suite.allTests();
    this.setupEndMs = Date.now();
    emit({ planned: tests.length });
    this.waiting = new Set(tests.filter((test) => !isTeardown(projectOf(test), config.projects)));
    for (const test of tests) {
      const ofProject = test.parent.project()?.metadata.probity?.retries;
      if (test.retries || ofProject) this.retriable.add(test);
      // `describe.configure` overrides the configuration, and a retry would order again.
      Object.assign(test, { retries: 0, _retries: [] });
    }
    const own = tests.filter((test) => fileOf(test.parent) === settings.file);
    const names = [...new Set(own.map(projectOf))];
    if (names.length > 1 && !settings.choice.project) {
      emit({ note: `the file runs in each of ${names.join(", ")}: browser.project chooses one` });
    }
  }

  /** @param {TestCase} test */
  onTestBegin(test) {
    this.ids = new Map([[test, ++this.lastId]]);
    this.open.clear();
    this.isInTeardown = !this.waiting.delete(test);
    this.interrupted = undefined;
    emit({ begin: { id: this.lastId, title: test.title, kind: "test" } });
  }

  /** @type {(test: TestCase, result: TestResult, step: TestStep) => void} */
  onStepBegin(test, _result, step) {
    if (step.category === "hook" && step.title === "After Hooks") {
      this.interrupted = [...this.open].at(-1);
    }
    const around = lineage(step.parent).filter((outer) => this.ids.has(outer));
    const isAction = ["pw:api", "expect"].includes(step.category) && !ROUTINE.test(step.title);
    if (isNamed(step) || (isAction && around.length === 0)) {
      this.ids.set(step, ++this.lastId);
      this.open.add(step);
      const parent = this.ids.get(around.find(isNamed) ?? test);
      const kind = isNamed(step) ? "step" : "action";
      emit({ begin: { id: this.lastId, parent, title: titleOf(step), kind } });
    }
  }

  /** @type {(test: TestCase, result: TestResult, step: TestStep) => void} */
  onStepEnd(_test, _result, step) {
    if (this.open.delete(step)) {
      emit({ end: { id: this.ids.get(step), hasFailed: Boolean(step.error) } });
    }
  }

  /** @type {(test: TestCase, result: TestResult) => void} */
  onTestEnd(test, result) {
    const hasRun = result.status !== "skipped";
    const hasFailed = hasRun && result.status !== test.expectedStatus;
    emit({ end: { id: this.ids.get(test), hasFailed } });
    if (fileOf(test.parent) === settings.file) {
      this.hasFileBegun = true;
      emit({ filePeriod: [this.setupEndMs, Date.now()] });
    } else if (!this.hasFileBegun) {
      this.setupEndMs = Date.now();
    }
    if (isTimeUp()) {
      // Playwright starts no worker for such tests, and goes on to the teardown.
      for (const later of this.waiting) later.expectedStatus = "skipped";
    }
    if (result.status === "interrupted") {
      emit({ broken: "Playwright was interrupted" });
    } else if (hasFailed) {
      this.reportFailure(test, result);
    } else if (hasRun || !isTimeUp()) {
      this.passedMs += result.duration;
      const hasPassed = result.status === "passed";
      if (!hasPassed) emit({ excused: test.title });
      emit({ passed: { counts: hasPassed && fileOf(test.parent) === settings.file } });
    }
  }

  /** @type {(test: TestCase, result: TestResult) => void} */
  reportCircumstances(test, result) {
    const site = test.parent.project()?.metadata.probity?.replacedSite;
    const replaced = `the target replaces ${site}, the baseURL of project ${projectOf(test)}`;
    if (site && settings.choice.project) {
      emit({ note: replaced });
    } else if (site) {
      emit({ difference: `${replaced}: name the target's project in browser.project` });
    }
    if (isTimeUp() && this.passedMs > result.duration) {
      const seconds = Math.round(this.passedMs / 1000);
      emit({ note: `tests that passed took ${seconds}s: if that is usual, raise the timeout` });
    } else if (this.retriable.has(test) && !isTimeUp()) {
      emit({ note: "not retried, unlike in Playwright" });
    }
  }

  /** Only the first failure is reported in full. Returns whether this is a later one. */
  isLaterFailure() {
    const isLater = this.hasFailed || (this.isInTeardown && isTimeUp());
    if (isLater && this.isInTeardown) emit({ note: "the teardown has failed too" });
    this.hasFailed = true;
    return isLater;
  }

  /** @type {(test: TestCase, result: TestResult) => void} */
  reportFailure(test, result) {
    if (this.isLaterFailure()) return;
    const ofCleaning = cleaningErrors(result);
    if (ofCleaning.length > 0) emit({ note: "the teardown has failed too" });
    const errors = result.errors.filter((thrown) => !ofCleaning.includes(thrown));
    let error = errors.map(describe).join("\n") || "The test was expected to fail.";
    if (OWN_FAILURES.test(error.split("\n")[0])) {
      emit({ broken: error });
      return;
    }
    checkError(error);
    this.reportCircumstances(test, result);
    if (isTimeUp()) {
      // time-up.cjs has set this limit to end the test.
      error = error.replace(/^.*timeout of 1ms.*$/gm, "").trim();
    }
    const isTimeout = result.status === "timedOut";
    // A test can catch errors, so the step must have the error that ended the test.
    const steps = result.steps.flatMap(flatten).filter((step) => this.ids.has(step));
    const thrower = steps.find((step) => step.error && step.error.stack === result.error?.stack);
    const step = (isTimeout && this.interrupted) || thrower || this.interrupted;
    /** @param {string} wanted */
    const find = (wanted) => result.attachments.filter(({ name }) => name === wanted).at(-1)?.path;
    const files = { screenshot: find("screenshot"), trace: find("trace") };
    const place = { test: test.title, step: step ? titleOf(step) : test.title };
    emit({ failed: { project: projectOf(test), ...place, error, isTimeout, files } });
    if (files.screenshot) shrink(files.screenshot);
  }

  /** @param {TestError} thrown */
  onError(thrown) {
    const error = describe(thrown);
    checkError(error);
    if (/No tests found/.test(error)) {
      const isChosen = Object.values(settings.choice).some(Boolean);
      const chooser = isChosen ? "browser.project, grep or grepInvert" : "playwright.config";
      emit({ broken: `no test ran: the file has none, or ${chooser} excludes them` });
    } else if (globalSetup.isOpen || this.lastId > 0) {
      const step = globalSetup.isOpen ? globalSetup.title : "teardown";
      this.isInTeardown = !globalSetup.isOpen && !/stopped early/.test(error);
      if (this.isLaterFailure()) return;
      const failed = { project: "", test: "", step, error, isTimeout: false, files: {} };
      emit(OWN_FAILURES.test(error) ? { broken: error } : { failed });
    } else {
      emit({ broken: `no test ran: ${error}` });
    }
  }
};
