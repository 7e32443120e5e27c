//! Fills the folder of a journey's run, and builds the command that starts Playwright.

use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::json;

use super::project;
use crate::helper::CellPlan;
use crate::job::Journey;
use crate::process::Run;
use crate::system;

/// The file to which the scripts append their events.
pub(super) const EVENTS: &str = "events";
/// The file that tells the scripts that the time is up.
pub(super) const TIME_UP: &str = "time-up";

const SCRIPTS: [(&str, &str); 6] = [
    ("browser.cjs", include_str!("../../playwright/browser.cjs")),
    ("config.cjs", include_str!("../../playwright/config.cjs")),
    ("global-setup.cjs", include_str!("../../playwright/global-setup.cjs")),
    ("pages.cjs", include_str!("../../playwright/pages.cjs")),
    ("reporter.cjs", include_str!("../../playwright/reporter.cjs")),
    ("run.cjs", include_str!("../../playwright/run.cjs")),
];
/// In the order in which Playwright tries them.
const CONFIG_ENDINGS: [&str; 6] = ["ts", "js", "mts", "mjs", "cts", "cjs"];

pub(super) fn prepare(
    run: &Run,
    journey: &Journey,
    proxy: SocketAddr,
    plan: &CellPlan,
) -> io::Result<Command> {
    let tools = &journey.tools;
    let copy = project::copy(&journey.dir, &tools.modules, &run.folder)?;
    let file = copy.join(&journey.file);
    // Playwright does not compile files below node_modules.
    let scripts = run.folder.join("probity/node_modules/probity");
    fs::create_dir_all(&scripts)?;
    for (name, text) in SCRIPTS {
        fs::write(scripts.join(name), text)?;
    }
    let config = write_config(&copy, &file, &scripts.join("config.cjs"))?;
    let mut packages = file.ancestors().map(|dir| dir.join("node_modules/@playwright/test"));
    let playwright = packages.find(|path| path.exists()).ok_or(io::ErrorKind::NotFound)?;
    let proxy = format!("http://{proxy}");
    let settings = json!({
        "project": copy,
        "file": file,
        "events": run.folder.join(EVENTS),
        "timeUp": run.folder.join(TIME_UP),
        "playwright": playwright,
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
    command.arg(format!("/^{}$/", regex::escape(&file.to_string_lossy())));
    command.current_dir(config.parent().unwrap_or(&copy));
    command.env("PWTEST_CACHE_DIR", plan.folder().join("cache")).env("NODE_PATH", &tools.modules);
    command.env("PLAYWRIGHT_NO_COPY_PROMPT", "1").env("FORCE_COLOR", "0");
    command.env("http_proxy", &proxy).env("https_proxy", &proxy).env("NODE_USE_ENV_PROXY", "1");
    Ok(command)
}

/// Writes a configuration that wraps the one nearest to the test file. It has the same folder and
/// ending, so relative paths and the module system stay the same.
fn write_config(copy: &Path, file: &Path, script: &Path) -> io::Result<PathBuf> {
    let folders = file.ancestors().take_while(|dir| dir.starts_with(copy));
    let own = folders
        .flat_map(|dir| {
            CONFIG_ENDINGS.map(|end| (dir.join(format!("playwright.config.{end}")), end))
        })
        .find(|(path, _)| path.is_file());
    let script = json!(script);
    let (path, text) = match own {
        Some((own, ending)) => (
            own.with_file_name(format!(".probity.config.{ending}")),
            format!(
                "import wrap from {script};\n\
                 import * as own from './playwright.config.{ending}';\n\
                 export default wrap(own.default ?? own);\n"
            ),
        ),
        None => {
            (copy.join(".probity.config.cjs"), format!("module.exports = require({script})({{}});"))
        }
    };
    fs::write(&path, text)?;
    Ok(path)
}
