// Turns the project's Playwright configuration into that of one run.
// Each process of Playwright loads this file before any file of the project.
const { settings } = require("./run.cjs");
require("./browser.cjs");

/** @typedef {import("@playwright/test").PlaywrightTestConfig} Config */
/** @typedef {NonNullable<Config["projects"]>[number]} Project */

// The runner ends the tests earlier. Some versions cannot shorten a timeout of 0.
const TIMEOUT_MS = 2 * 3600_000;

/**
 * Returns the projects for Chromium, and those that they need.
 * @param {Config} own
 */
function chooseProjects(own) {
  const all = own.projects ?? [{ name: own.name }];
  const chosen = new Set(all.filter((project) => {
    const use = { ...own.use, ...project.use };
    return (use.browserName ?? use.defaultBrowserType ?? "chromium") === "chromium";
  }));
  if (chosen.size === 0) {
    throw new Error("playwright.config has no project for Chromium: add one");
  }
  for (const project of chosen) {
    const needed = [...(project.dependencies ?? []), project.teardown];
    for (const other of all.filter(({ name }) => name && needed.includes(name))) {
      chosen.add(other);
    }
  }
  return all.filter((project) => chosen.has(project));
}

/** @type {(project: Project, own: Config) => Project} */
function wrapProject(project, own) {
  return {
    ...project,
    webServer: undefined,
    retries: 0,
    repeatEach: 1,
    timeout: (project.timeout ?? own.timeout) || TIMEOUT_MS,
    use: {
      ...project.use,
      ...(settings.baseUrl ? { baseURL: settings.baseUrl } : {}),
      browserName: "chromium",
      connectOptions: undefined,
      screenshot: "only-on-failure",
      video: "off",
      // The film strip would soon exceed the limit for a trace.
      trace: settings.trace ? { mode: "retain-on-failure", screenshots: false } : "off",
    },
  };
}

/** @type {(own: Config | Promise<Config>) => Promise<Config>} */
module.exports = async function wrap(loaded) {
  const own = await loaded;
  const mark = require.resolve("./global-setup.cjs");
  return {
    ...own,
    use: { ...own.use, connectOptions: undefined },
    projects: chooseProjects(own).map((project) => wrapProject(project, own)),
    globalSetup: own.globalSetup && [mark, own.globalSetup, mark].flat(),
    reporter: [[require.resolve("./reporter.cjs")]],
    webServer: undefined,
    // A forgotten `test.only` would switch the other tests off.
    forbidOnly: true,
    workers: 1,
    shard: null,
    globalTimeout: 0,
    updateSnapshots: "none",
    preserveOutput: "always",
    captureGitInfo: { commit: false, diff: false },
  };
};
