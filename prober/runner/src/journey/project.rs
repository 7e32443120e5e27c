//! Copies a Playwright project, and finds its configuration and its version of Playwright.
//!
//! Each run gets a copy, because tests write into their project, for example a login's cookies.
//! The copy of `/srv/shop` is `root/srv/shop` in the run's folder. So Node.js finds the packages of
//! surrounding projects in their usual order, and each missing file has a known original.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use super::listing::{Entry, Listing};
use crate::job::Journey;

/// In the order in which Playwright tries them.
const CONFIG_ENDINGS: [&str; 6] = ["ts", "js", "mts", "mjs", "cts", "cjs"];
const TEST_PACKAGE: &str = "@playwright/test";

/// The paths in the copy of a project.
pub(super) struct Project {
    /// Stands for `/`.
    pub root: PathBuf,
    pub dir: PathBuf,
    pub file: PathBuf,
    pub config: Option<PathBuf>,
    /// Without `config`: names a configuration that the tests probably need.
    pub unused_config: Option<String>,
}

impl Project {
    pub(super) fn copy(journey: &Journey, folder: &Path) -> io::Result<Project> {
        let original = journey.dir.canonicalize()?;
        let root = folder.join("root");
        let mirror = |path: &Path| root.join(path.strip_prefix("/").unwrap_or(path));
        let dir = mirror(&original);
        let listing = Listing::of_run(&original, &journey.exclude)?;
        for (path, entry) in &listing.entries {
            let target = dir.join(path);
            match entry {
                Entry::Folder => fs::create_dir_all(target)?,
                Entry::Link => symlink(original.join(path), target)?,
                Entry::File => match fs::copy(original.join(path), &target) {
                    Ok(_) => fs::set_permissions(target, Permissions::from_mode(0o700))?,
                    // A build can replace its cache at any time.
                    Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                    Err(error) => return Err(error),
                },
            }
        }
        symlink(&journey.tools.modules, folder.join("node_modules"))?;
        for outer in folders_above(&original).filter(|outer| outer.join("package.json").exists()) {
            for path in [outer.join("node_modules"), outer.join("package.json")] {
                if path.exists() {
                    symlink(&path, mirror(&path))?;
                }
            }
        }

        let file = find_inside(&dir, &journey.file)?;
        let config = match &journey.config {
            Some(config) => Some(find_inside(&dir, config)?),
            None => file.ancestors().take_while(|at| at.starts_with(&dir)).find_map(usual_config),
        };
        let unused_config =
            if config.is_none() { unused_config(&original, &listing) } else { None };
        Ok(Project { root, dir, file, config, unused_config })
    }

    /// The folder in which a person would run `npx playwright test`.
    pub(super) fn start_folder(&self, journey: &Journey) -> &Path {
        let above = self.config.iter().flat_map(|config| config.ancestors().skip(1));
        let mut inside = above.take_while(|folder| folder.starts_with(&self.dir));
        let found = inside.find(|at| journey.config.is_none() || at.join("package.json").exists());
        found.unwrap_or(&self.dir)
    }

    /// The package with the test runner. Playwright refuses tests that import a second one.
    pub(super) fn find_playwright(&self, journey: &Journey) -> PathBuf {
        let own = |name: &str, entry: &str| {
            let folders = self.file.ancestors().take_while(|at| at.starts_with(&self.root));
            folders.map(|at| at.join("node_modules").join(name)).find(|p| p.join(entry).exists())
        };
        let mut sources = self.config.iter().chain([&self.file]).flat_map(fs::read_to_string);
        let mut found = own(TEST_PACKAGE, "cli.js");
        if found.is_none() && !sources.any(|text| text.contains(TEST_PACKAGE)) {
            found = own("playwright", "test.js");
        }
        found.unwrap_or_else(|| journey.tools.modules.join(TEST_PACKAGE))
    }
}

/// Leaves out a folder such as /tmp, whose files could be a stranger's.
fn folders_above(dir: &Path) -> impl Iterator<Item = &Path> {
    let is_private = |at: &&Path| at.metadata().is_ok_and(|m| m.permissions().mode() & 0o002 == 0);
    dir.ancestors().skip(1).filter(is_private)
}

fn find_inside(dir: &Path, file: &Path) -> io::Result<PathBuf> {
    dir.join(file).canonicalize().ok().filter(|real| real.starts_with(dir)).ok_or_else(|| {
        let problem = "is missing, excluded, or in a large ignored folder, or leads out of `dir`";
        io::Error::other(format!("{} {problem}", file.display()))
    })
}

fn usual_config(folder: &Path) -> Option<PathBuf> {
    let names = CONFIG_ENDINGS.map(|end| folder.join(format!("playwright.config.{end}")));
    names.into_iter().find(|path| path.is_file())
}

/// Looks only at the names of files.
fn unused_config(dir: &Path, listing: &Listing) -> Option<String> {
    let is_config = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let is_script =
            path.extension().is_some_and(|own| CONFIG_ENDINGS.iter().any(|e| own == *e));
        is_script && name.contains("playwright") && name.contains("config")
    };
    if let Some((path, _)) = listing.entries.iter().find(|(path, _)| is_config(path)) {
        let path = path.display();
        return Some(format!("no configuration is used: write `config: {path}` in runner.yaml"));
    }
    let path = folders_above(dir).find_map(|folder| {
        let mut paths = folder.read_dir().ok()?.flatten().map(|entry| entry.path());
        usual_config(folder).or_else(|| paths.find(is_config))
    })?;
    let path = path.display();
    Some(format!("the configuration {path} is not used: make its folder the `dir` in runner.yaml"))
}
