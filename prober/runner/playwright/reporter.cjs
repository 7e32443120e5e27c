// Tells the runner about each test and step, and whether a failure is the target's or its own.
const { stripVTControlCharacters } = require("node:util");
const { settings, emit, isTimeUp, bareUrl } = require("./run.cjs");
const globalSetup = require("./global-setup.cjs");

/** @import { Suite, TestCase, TestError, TestResult, TestStep } from "@playwright/test/reporter" */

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

module.exports = class Reporter {
  /** @type {Map<TestCase | TestStep, number>} The current test, and its reported steps. */
  ids = new Map();
  lastId = 0;
  /** @type {Set<TestStep>} */
  open = new Set();
  /** @type {TestStep | undefined} The innermost step that was open when the test's body ended. */
  interrupted;

  printsToStdio() {
    return true;
  }

  /** @type {(config: unknown, suite: Suite) => void} */
  onBegin(_config, suite) {
    emit({ planned: suite.allTests().length });
  }

  /** @param {TestCase} test */
  onTestBegin(test) {
    this.ids = new Map([[test, ++this.lastId]]);
    this.open.clear();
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
    if (result.status === "interrupted") {
      emit({ broken: "Playwright was interrupted" });
    } else if (hasFailed) {
      this.reportFailure(test, result);
    } else {
      const hasPassed = result.status === "passed";
      if (!hasPassed) emit({ excused: test.title });
      emit({ passed: { counts: hasPassed && fileOf(test.parent) === settings.file } });
    }
  }

  /** @type {(test: TestCase, result: TestResult) => void} */
  reportFailure(test, result) {
    let error = result.errors.map(describe).join("\n") || "The test was expected to fail.";
    if (OWN_FAILURES.test(error.split("\n")[0])) {
      emit({ broken: error });
      return;
    }
    if (isTimeUp()) {
      // browser.cjs has set this limit to end the test.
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
    emit({ failed: { step: step ? titleOf(step) : test.title, error, isTimeout, files } });
  }

  /** @param {TestError} thrown */
  onError(thrown) {
    const error = describe(thrown);
    if (/No tests found/.test(error)) {
      emit({ broken: "no test ran: the file has none, or playwright.config excludes them" });
    } else if (globalSetup.isOpen || this.lastId > 0) {
      const step = globalSetup.isOpen ? globalSetup.title : "teardown";
      const failed = { step, error, isTimeout: false, files: {} };
      emit(OWN_FAILURES.test(error) ? { broken: error } : { failed });
    } else {
      emit({ broken: `no test ran: ${error}` });
    }
  }
};
