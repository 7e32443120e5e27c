//! Fills the folder of a journey's run, and builds the command that starts Playwright.

use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::json;

use super::project::Project;
use crate::helper::CellPlan;
use crate::job::Journey;
use crate::messages::Choice;
use crate::process::Run;
use crate::{system, wire};

/// The file to which the scripts append their events.
pub(super) const EVENTS: &str = "events";
/// The file that tells the scripts that the time is up.
pub(super) const TIME_UP: &str = "time-up";

const SCRIPTS: [(&str, &str); 9] = [
    ("browser.cjs", include_str!("../../playwright/browser.cjs")),
    ("config.cjs", include_str!("../../playwright/config.cjs")),
    ("differences.cjs", include_str!("../../playwright/differences.cjs")),
    ("global-setup.cjs", include_str!("../../playwright/global-setup.cjs")),
    ("pages.cjs", include_str!("../../playwright/pages.cjs")),
    ("reporter.cjs", include_str!("../../playwright/reporter.cjs")),
    ("run.cjs", include_str!("../../playwright/run.cjs")),
    ("screenshot.cjs", include_str!("../../playwright/screenshot.cjs")),
    ("time-up.cjs", include_str!("../../playwright/time-up.cjs")),
];
/// The variables in which projects usually expect the address of their site.
const TARGET_ENV: [&str; 5] = [
    "BASE_URL",
    "E2E_BASE_URL",
    "PLAYWRIGHT_BASE_URL",
    "PLAYWRIGHT_TEST_BASE_URL",
    "TEST_BASE_URL",
];

pub(super) fn prepare(
    run: &Run,
    journey: &Journey,
    proxy: SocketAddr,
    plan: &CellPlan,
) -> io::Result<Command> {
    let tools = &journey.tools;
    let project = Project::copy(journey, &run.folder)?;
    // Playwright does not compile files below node_modules.
    let scripts = run.folder.join("probity/node_modules/probity");
    fs::create_dir_all(&scripts)?;
    for (name, text) in SCRIPTS {
        fs::write(scripts.join(name), text)?;
    }
    let config = write_config(&project, &scripts.join("config.cjs"))?;
    let playwright = project.find_playwright(journey);
    let library =
        playwright.join(if playwright.ends_with("test") { "index.js" } else { "test.js" });
    let proxy = format!("http://{proxy}");
    let settings = json!({
        "root": project.root,
        "project": project.dir,
        "file": project.file,
        "unusedConfig": project.unused_config,
        "choice": journey.choice,
        "hasOwnNetwork": plan.has_own_network(),
        "screenshotBytesMax": wire::SCREENSHOT_BYTES_MAX,
        "events": run.folder.join(EVENTS),
        "timeUp": run.folder.join(TIME_UP),
        "playwright": library,
        "modules": tools.modules,
        "chromium": tools.chromium,
        "hasSandbox": plan.is_isolated || !system::SANDBOX_NEEDS_NAMESPACES,
        "proxy": proxy,
        "baseUrl": journey.base_url,
        "ownHosts": journey.own_hosts,
        "traceparent": run.job.traceparent,
        "trace": journey.trace,
    });
    fs::write(scripts.join("settings.json"), settings.to_string())?;

    let mut command = run.command(&tools.node);
    command.arg(playwright.join("cli.js")).args(["test", "--config"]).arg(&config);
    command.arg("--output").arg(run.folder.join("results"));
    // Playwright reads the name of a file as a regular expression.
    command.arg(format!("/^{}$/", regex::escape(&project.file.to_string_lossy())));
    let Choice { project: name, grep, grep_invert } = &journey.choice;
    for (flag, value) in [("project", name), ("grep", grep), ("grep-invert", grep_invert)] {
        if !value.is_empty() {
            command.arg(format!("--{flag}={value}"));
        }
    }
    command.current_dir(project.start_folder(journey));
    if let Some(target) = target_value(&journey.base_url) {
        let names = TARGET_ENV.into_iter().chain(journey.target_env.iter().map(String::as_str));
        command.envs(names.map(|name| (name, &target)));
        command.envs(&run.job.env).envs(&run.job.secrets);
    }
    command.env("PWTEST_CACHE_DIR", plan.folder().join("cache")).env("NODE_PATH", &tools.modules);
    command.env("PLAYWRIGHT_NO_COPY_PROMPT", "1").env("FORCE_COLOR", "0");
    command.env("http_proxy", &proxy).env("https_proxy", &proxy).env("NODE_USE_ENV_PROXY", "1");
    Ok(command)
}

/// All but the characters of a URL that cannot add a command in a shell.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b':')
    .remove(b'/')
    .remove(b'.')
    .remove(b'-')
    .remove(b'_')
    .remove(b'~')
    .remove(b'%')
    .remove(b'@')
    .remove(b'[')
    .remove(b']')
    .remove(b'=')
    .remove(b'+')
    .remove(b',');

/// The target in a form to which a test can append `/login`. A test may also give it to a shell,
/// where the author of a probe must not be able to add a command.
fn target_value(base_url: &str) -> Option<String> {
    let url = url::Url::parse(base_url).ok()?;
    let end = if url.path() == "/" { url::Position::BeforePath } else { url::Position::AfterPath };
    Some(utf8_percent_encode(&url[..end], ENCODED).to_string())
}

/// Writes a configuration that wraps the project's. It has the same folder and ending, so relative
/// paths and the module system stay the same.
fn write_config(project: &Project, script: &Path) -> io::Result<PathBuf> {
    let script = json!(script);
    let Some(own) = &project.config else {
        let path = project.dir.join(".probity.config.cjs");
        fs::write(&path, format!("module.exports = require({script})({{}});"))?;
        return Ok(path);
    };
    let name = json!(Path::new(".").join(own.file_name().unwrap_or_default()));
    let ending = own.extension().unwrap_or_default().display();
    let path = own.with_file_name(format!(".probity.config.{ending}"));
    let text = format!(
        "import wrap from {script};\n\
         import * as own from {name};\n\
         export default wrap(own.default ?? own);\n"
    );
    fs::write(&path, text)?;
    Ok(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn target_in_a_variable_takes_a_path_and_is_one_word_for_a_shell() {
        for (target, expected) in [
            ("https://shop.test/", "https://shop.test"),
            ("http://[::1]:81/de/?a&b#c", "http://[::1]:81/de/"),
            ("http://shop.test/;$(a) 'b'", "http://shop.test/%3B%24%28a%29%20%27b%27"),
        ] {
            assert_eq!(target_value(target).as_deref(), Some(expected));
        }
    }
}
