// Turns the project's Playwright configuration into that of one run.
// Each process of Playwright loads this file before any file of the project.
const { settings, emit } = require("./run.cjs");
require("./browser.cjs");
require("./differences.cjs");
require("./time-up.cjs");

/** @typedef {import("@playwright/test").PlaywrightTestConfig} Config */
/** @typedef {NonNullable<Config["projects"]>[number]} Project */

// The runner ends the tests earlier. Some versions cannot shorten a timeout of 0.
const TIMEOUT_MS = 2 * 3600_000;

/**
 * Tells the runner, which would otherwise quote the error with its stack.
 * @param {string} problem
 */
function refusal(problem) {
  emit({ broken: problem });
  return new Error(problem);
}

/** @type {(project: Project, own: Config) => boolean} */
const isNamed = (project, own) =>
  (project.name ?? own.name ?? "").toLowerCase() === settings.choice.project.toLowerCase();

/** @type {(url?: string) => string | undefined} */
const originOf = (url) => (url && URL.canParse(url) ? new URL(url).origin : undefined);

/**
 * Returns the probe's project, or else all for Chromium, and those that they need.
 * @param {Config} own
 */
function chooseProjects(own) {
  const all = own.projects ?? [{ name: own.name }];
  const usable = all.filter((project) => {
    const use = { ...own.use, ...project.use };
    return (use.browserName ?? use.defaultBrowserType ?? "chromium") === "chromium";
  });
  if (usable.length === 0) {
    throw refusal("playwright.config has no project for Chromium: add one");
  }
  const wanted = settings.choice.project;
  const chosen = new Set(usable.filter((project) => !wanted || isNamed(project, own)));
  if (chosen.size === 0) {
    const names = usable.flatMap(({ name }) => name || []).join(", ") || "none";
    throw refusal(`browser.project: "${wanted}" is not a project for Chromium; found ${names}`);
  }
  for (const project of chosen) {
    const needed = [...(project.dependencies ?? []), project.teardown];
    for (const other of all.filter(({ name }) => name && needed.includes(name))) {
      chosen.add(other);
    }
  }
  return all.filter((project) => chosen.has(project));
}

/**
 * The origin of a project that tests another site than the main one, such as an API.
 * @type {(project: Project, own: Config) => string | undefined}
 */
function otherSite(project, own) {
  const all = own.projects ?? [];
  const main = own.use?.baseURL ?? all.find(({ use }) => use?.baseURL)?.use?.baseURL;
  const origin = originOf(project.use?.baseURL);
  return [main, settings.baseUrl].map(originOf).includes(origin) ? undefined : origin;
}

function checkPatterns() {
  const { grep, grep_invert: grepInvert } = settings.choice;
  for (const [key, pattern] of Object.entries({ grep, grepInvert })) {
    try {
      new RegExp(pattern);
    } catch (error) {
      throw refusal(`browser.${key}: ${error}`);
    }
  }
}

/** @type {(project: Project, own: Config) => Project} */
function wrapProject(project, own) {
  const site = otherSite(project, own);
  const named = settings.choice.project && own.projects?.find((other) => isNamed(other, own));
  // The target stands for the site of the probe's project, and not for one that its setup uses.
  const getsTarget = settings.baseUrl && !(named && site && site !== otherSite(named, own));
  const probity = { replacedSite: getsTarget && site, retries: project.retries ?? own.retries };
  return {
    ...project,
    metadata: { ...(project.metadata ?? own.metadata), probity },
    webServer: undefined,
    retries: 0,
    repeatEach: 1,
    timeout: (project.timeout ?? own.timeout) || TIMEOUT_MS,
    use: {
      ...project.use,
      ...(getsTarget ? { baseURL: settings.baseUrl } : {}),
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
  checkPatterns();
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
