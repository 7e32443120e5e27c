//! The commands with which the Helm chart sets up certificates before a cluster exists:
//! `ca init-secret` and `ca issue`.

use std::process::ExitCode;
use std::time::Duration;

use probity_proto::names::{self, Name};
use probity_rpc::pki::{Authority, LIFETIME_MAX, LIFETIME_MIN};

use super::ca::{cannot, client, coordinator, duration_us, make, write};
use crate::args::CaIssueArgs;
use crate::render::output::print_out;
use crate::{Fail, Outcome};

pub(crate) async fn init_secret(name: &str, viewer: Option<&str>) -> Outcome {
    Name::check(name).map_err(Fail::misuse)?;
    viewer.map(Name::check).transpose().map_err(Fail::misuse)?;
    probity_coordinator::kubernetes::authority::ensure(name, viewer).await.map_err(Fail::no)?;
    print_out!("the Secret {name} has the authority, and the ConfigMap {name} its certificate");
    Ok(ExitCode::SUCCESS)
}

pub(crate) fn issue(args: CaIssueArgs) -> Outcome {
    let part = match (&args.coordinator, &args.client) {
        (Some(text), _) => coordinator(text),
        (None, text) => client(text.as_deref().unwrap_or_default()),
    };
    let part = part.map_err(Fail::misuse)?;
    names::check_party(&part.name).map_err(Fail::misuse)?;
    let lifetime = Duration::from_micros(duration_us("--lifetime", &args.lifetime)?);
    if !(LIFETIME_MIN..=LIFETIME_MAX).contains(&lifetime) {
        let given = &args.lifetime;
        return Err(Fail::misuse(format!("--lifetime {given}: expected 10s to 3650d")));
    }
    if args.out.join("tls.crt").exists() && !args.replace {
        let out = args.out.display();
        return Err(Fail::no(format!("{out} has a certificate already (--replace overwrites it)")));
    }
    let read = |name: &str| {
        let path = args.dir.join(name);
        std::fs::read_to_string(&path)
            .map_err(|e| Fail::misuse(format!("cannot read {}: {e}", path.display())))
    };
    let ca_pem = read("ca.crt")?;
    let root = Authority::load(&ca_pem, &read("ca.key")?)
        .map_err(|e| cannot("cannot use the authority", &e))?;
    // Nothing renews an issuing certificate, so it lasts as long as the root.
    let files =
        make(&root, &part, lifetime, LIFETIME_MAX, &[]).map_err(|e| cannot(&part.name, &e))?;
    for (file, text, mode) in files {
        write(&args.out.join(file), &text, mode)?;
    }
    write(&args.out.join("ca.crt"), &ca_pem, 0o644)?;
    print_out!("issued a certificate for {}: {}", part.name, args.out.display());
    Ok(ExitCode::SUCCESS)
}
