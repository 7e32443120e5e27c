//! Describes what a configuration offers on this host, and what is missing for it.

use std::fs::File;
use std::hash::{Hash, Hasher};
use std::io::{self, Read};
use std::path::Path;

use probity_error::{Context, Error};
use siphasher::sip::SipHasher13;

use crate::config::{Access, CommandEntry, Format, JourneyEntry, RunnerConfig};
use crate::journey::listing::{Entry, Listing};
use crate::messages::{Offer, Offers};
use crate::tools::{Tools, check_node_version, find_program};

/// How much of each file the digest covers.
const HASHED_BYTES_MAX: u64 = 1 << 20;

pub(crate) fn survey(config: &RunnerConfig, isolation: String) -> Offers {
    let tools = std::cell::LazyCell::new(|| check_node_version(&Tools::find(config)?.node));
    let command = |entry: &CommandEntry| offer(entry.access(), hash_command(entry));
    let journey = |entry: &JourneyEntry| {
        offer(entry.access(), tools.clone().and_then(|()| hash_project(entry)))
    };
    let plugins = config.commands.iter().filter(|entry| entry.format == Format::Nagios);
    Offers {
        isolation,
        commands: config.commands.iter().map(command).collect(),
        journeys: config.journeys.iter().map(journey).collect(),
        commands_max: config.limits.commands,
        journeys_max: config.limits.journeys,
        can_choose_tests: true,
        plugins: plugins.map(|entry| entry.name.clone()).collect(),
    }
}

fn offer(entry: Access, hash: Result<u64, Error>) -> Offer {
    Offer {
        name: entry.name.to_owned(),
        namespaces: entry.namespaces.to_vec(),
        digest: hash.as_ref().map(|hash| format!("{:08x}", hash >> 32)).unwrap_or_default(),
        obstacle: hash.err().map(|error| error.to_string()),
    }
}

/// Covers a script, but not a compiled program, which differs between kinds of processors.
fn hash_command(entry: &CommandEntry) -> Result<u64, Error> {
    let mut hasher = SipHasher13::new();
    let program = find_program(&entry.run[0])?;
    (program.file_name(), &entry.run[1..], &entry.format).hash(&mut hasher);
    for parameter in entry.parameters.values() {
        parameter.default.hash(&mut hasher);
    }
    if read_start(&program, 2).is_ok_and(|start| start == b"#!") {
        read_start(&program, HASHED_BYTES_MAX).ok().hash(&mut hasher);
    }
    Ok(hasher.finish())
}

/// Leaves out the ignored files, which differ between hosts.
fn hash_project(project: &JourneyEntry) -> Result<u64, Error> {
    let mut hasher = SipHasher13::new();
    let dir = &project.dir;
    let listing = Listing::tracked(dir, &project.exclude).map_err(Error::from_source)?;
    if let Some(config) = &project.config {
        if !dir.join(config).is_file() {
            let file = dir.join(config);
            return Err(
                format!("{} is missing: correct `config` in runner.yaml", file.display()).into()
            );
        }
        config.hash(&mut hasher);
    }
    for (path, entry) in listing.entries {
        if entry == Entry::File {
            let file = dir.join(&path);
            let data = read_start(&file, HASHED_BYTES_MAX)
                .context(format_args!("cannot read {}", file.display()))?;
            (path.to_string_lossy(), data).hash(&mut hasher);
        }
    }
    Ok(hasher.finish())
}

fn read_start(path: &Path, bytes_max: u64) -> io::Result<Vec<u8>> {
    let mut data = Vec::new();
    File::open(path)?.take(bytes_max).read_to_end(&mut data)?;
    Ok(data)
}
