//! The command `ca`: creates a certificate authority whose root key stays with the operator, and
//! admits hosts and people.

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use probity_proto::v1::TokenUse;
use probity_proto::{names, units};
use probity_rpc::access::{Grant, Role};
use probity_rpc::enrol::{
    self, ANNOTATE_PREFIX, JoinToken, LOGIN_PREFIX, READ_PREFIX, enrol, new_id, new_secret,
};
use probity_rpc::pki::{Authority, Checked, LIFETIME_MAX, PkiError, Subject, new_serial, request};
use probity_rpc::tls::{TlsFiles, format_time};
use probity_rpc::v1::access_client::AccessClient;
use probity_rpc::v1::{CreateTokenRequest, EnrolReply};
use serde_json::json;

use crate::args::{CaEnrolArgs, CaInitArgs, CaSignArgs, CaTokenArgs, Format};
use crate::client::api::{Api, request_id};
use crate::client::settings::Settings;
use crate::render::output::{print_err, print_json, print_out};
use crate::{Fail, Outcome, exit};

/// Limit for the bytes of a token file: a token and some whitespace. A longer file is not a token.
const TOKEN_BYTES_MAX: u64 = 4_096;
const NO_TLS: &str = "tokens need TLS: set --tls-dir to the certificate of an admin; if `probity \
    up` runs without a login, first restart it with --login, --listen or --external-url";

/// A participant in the cluster, such as a coordinator, a prober, a person or a program. Each
/// participant gets its own certificate or token.
pub(crate) struct Part {
    pub(crate) name: String,
    pub(crate) grants: Vec<Grant>,
    /// A coordinator's host names and IP addresses. Empty for probers, people and programs.
    pub(crate) hosts: Vec<String>,
}

impl Part {
    /// A client with one role in all namespaces.
    pub(crate) fn with_role(name: &str, role: Role) -> Part {
        Part { name: name.to_owned(), grants: vec![Grant::everywhere(role)], hosts: Vec::new() }
    }

    fn is_coordinator(&self) -> bool {
        self.grants.contains(&Grant::everywhere(Role::Coordinator))
    }

    fn described(&self) -> String {
        self.grants.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
    }
}

pub(crate) fn cannot(what: &str, error: &PkiError) -> Fail {
    let mut fail = Fail::of(exit::NO, error);
    fail.message = format!("{what}: {}", fail.message);
    fail
}

pub(crate) fn init(args: CaInitArgs) -> Outcome {
    let parts = parts(&args)?;
    if args.dir.join("ca.key").exists() {
        let hint = "use `probity ca token` to add hosts and users to a running cluster, or choose \
            another --dir";
        return Err(Fail::no(format!(
            "{} already contains an authority, which was not changed ({hint})",
            args.dir.display()
        )));
    }
    // Existing files are never overwritten. Checking them first avoids half-written results.
    if let Some(taken) =
        parts.iter().map(|p| args.dir.join(&p.name).join("tls.crt")).find(|p| p.exists())
    {
        return Err(Fail::no(format!(
            "{} exists already; it was not changed (choose another --dir)",
            taken.display()
        )));
    }
    let lifetime = days(args.days);
    let (ca_pem, ca_key) = Authority::root(lifetime.saturating_mul(10))
        .map_err(|e| cannot("cannot make the authority", &e))?;
    let root =
        Authority::load(&ca_pem, &ca_key).map_err(|e| cannot("cannot make the authority", &e))?;
    write(&args.dir.join("ca.crt"), &ca_pem, 0o644)?;
    write(&args.dir.join("ca.key"), &ca_key, 0o600)?;
    for part in &parts {
        let dir = args.dir.join(&part.name);
        let files = make(&root, part, lifetime, lifetime.saturating_mul(5), &args.domain);
        for (file, text, mode) in files.map_err(|e| cannot(&part.name, &e))? {
            write(&dir.join(file), &text, mode)?;
        }
        write(&dir.join("ca.crt"), &ca_pem, 0o644)?;
        print_out!("{:<12} {}", part.described(), dir.display());
    }
    print_out!(
        "keep {} offline: its holder can give anyone access",
        args.dir.join("ca.key").display()
    );
    Ok(ExitCode::SUCCESS)
}

/// The name, content and Unix permissions of each file.
type Files = Vec<(&'static str, String, u32)>;

/// Creates the key files and certificate files for one participant, such as a prober or a person.
/// The caller adds ca.crt.
pub(crate) fn make(
    root: &Authority,
    part: &Part,
    lifetime: Duration,
    issuer_lifetime: Duration,
    domains: &[String],
) -> Result<Files, PkiError> {
    let mut files = make_certificate(root, part, lifetime, 0, 0)?;
    files.extend(make_issuer(root, part, issuer_lifetime, domains)?);
    Ok(files)
}

/// Creates tls.key and tls.crt. [`Subject`] explains `after_s` and `revocation_id`.
pub(crate) fn make_certificate(
    root: &Authority,
    part: &Part,
    lifetime: Duration,
    after_s: i64,
    revocation_id: u64,
) -> Result<Files, PkiError> {
    let keys = request(&part.name)?;
    let subject = Subject {
        name: part.name.clone(),
        grants: part.grants.clone(),
        hosts: part.hosts.clone(),
        lifetime,
        after_s,
        revocation_id,
        valid_from_s: i64::MAX,
        invitation: None,
    };
    let issued = root.issue(Checked::read(&keys.csr_pem)?, &subject, &new_serial())?;
    Ok(vec![("tls.key", keys.key_pem, 0o600), ("tls.crt", issued.chain_pem, 0o644)])
}

/// Creates the files with which a coordinator issues certificates. Other participants get none.
pub(crate) fn make_issuer(
    root: &Authority,
    part: &Part,
    lifetime: Duration,
    domains: &[String],
) -> Result<Files, PkiError> {
    if !part.is_coordinator() {
        return Ok(Vec::new());
    }
    let keys = request(&part.name)?;
    let issuer = root.intermediate(Checked::read(&keys.csr_pem)?, &part.name, domains, lifetime)?;
    // issuer.csr is kept so that the root key can sign the same key again when issuer.crt expires.
    Ok(vec![
        ("issuer.key", keys.key_pem, 0o600),
        ("issuer.csr", keys.csr_pem, 0o644),
        ("issuer.crt", issuer.chain_pem, 0o644),
    ])
}

fn days(days: u32) -> Duration {
    Duration::from_secs(u64::from(days) * 86_400).min(LIFETIME_MAX)
}

pub(crate) fn write(path: &Path, text: &str, mode: u32) -> Result<(), Fail> {
    enrol::write(path, text, mode).map_err(|e| Fail::of(exit::NO, &e))
}

/// Parses `NAME=ROLE[:NAMESPACE][,...]`.
pub(crate) fn client(text: &str) -> Result<Part, String> {
    let Some((name, roles)) = text.split_once('=').filter(|(_, roles)| !roles.is_empty()) else {
        return Err(format!(
            "{text:?}: expected NAME=ROLE[:NAMESPACE][,ROLE...], for example \
             anna=operator:shop,viewer"
        ));
    };
    let grants: Result<Vec<Grant>, String> = roles.split(',').map(Grant::parse).collect();
    let grants = grants?;
    match grants.iter().find(|g| g.role.is_part()) {
        Some(part) => Err(format!("{text:?}: the role {} is not a user role", part.role.as_str())),
        None => Ok(Part { name: name.to_owned(), grants, hosts: Vec::new() }),
    }
}

/// Parses `NAME=HOST[,HOST...]`.
pub(crate) fn coordinator(text: &str) -> Result<Part, String> {
    match text.split_once('=').filter(|(_, hosts)| !hosts.is_empty()) {
        Some((name, hosts)) => Ok(Part {
            name: name.to_owned(),
            grants: vec![Grant::everywhere(Role::Coordinator)],
            hosts: hosts.split(',').map(str::to_owned).collect(),
        }),
        None => Err(format!(
            "{text:?}: expected NAME=HOST[,HOST...], the names and addresses of the coordinator"
        )),
    }
}

/// Returns the participants that need a certificate: the coordinators, probers, people and programs
/// listed in `args`. If several arguments are invalid, the error reports them all.
fn parts(args: &CaInitArgs) -> Result<Vec<Part>, Fail> {
    let mut parts = Vec::new();
    let mut problems = Vec::new();
    let mut take = |flag: &str, found: Result<Part, String>| match found {
        Ok(part) => parts.push(part),
        Err(problem) => problems.push(format!("{flag} {problem}")),
    };
    args.coordinator.iter().for_each(|text| take("--coordinator", coordinator(text)));
    let of_role = [
        (&args.prober, Role::Prober),
        (&args.admin, Role::Admin),
        (&args.operator, Role::Operator),
        (&args.chaos, Role::Chaos),
        (&args.viewer, Role::Viewer),
    ];
    for (names, role) in of_role {
        names.iter().for_each(|name| take("", Ok(Part::with_role(name, role))));
    }
    args.client.iter().for_each(|text| take("--client", client(text)));
    let mut seen = std::collections::BTreeSet::new();
    for part in &parts {
        problems.extend(names::check_party(&part.name).err());
        if !seen.insert(&part.name) {
            problems.push(format!("name {:?} is given twice", part.name));
        }
    }
    if parts.is_empty() && problems.is_empty() {
        problems.push(
            "nothing to create (use --coordinator, --prober, --admin, --operator, \
            --chaos, --viewer or --client)"
                .to_owned(),
        );
    }
    if problems.is_empty() { Ok(parts) } else { Err(Fail::misuse(problems.join("; "))) }
}

pub(crate) fn duration_us(flag: &str, text: &str) -> Result<u64, Fail> {
    // Also accepts any number of days, the usual unit for the lifetime of certificates.
    let days = text
        .strip_suffix('d')
        .and_then(|n| n.parse::<u64>().ok())
        .map(|n| n.saturating_mul(86_400_000_000));
    match days {
        Some(us) => Ok(us),
        None => units::parse_duration(text).map_err(|m| Fail::misuse(format!("{flag}: {m}"))),
    }
}

pub(crate) async fn token(
    api: &mut Api,
    settings: &Settings,
    args: CaTokenArgs,
    format: Format,
) -> Outcome {
    let lifetime_us = match &args.lifetime {
        Some(lifetime) => duration_us("--lifetime", lifetime)?,
        None => 0,
    };
    let token = NewToken {
        token_use: TokenUse::Enrol,
        owner: token_owner(&args)?,
        valid_us: duration_us("--valid", &args.valid)?,
        lifetime_us,
    };
    create_token(api, settings, token, format).await
}

/// The terms of a token.
pub(super) struct NewToken {
    pub(super) token_use: TokenUse,
    pub(super) owner: Part,
    pub(super) valid_us: u64,
    /// The lifetime of the certificate for which the token enrols. 0 selects the default.
    pub(super) lifetime_us: u64,
}

/// Registers a token with the cluster, and prints it.
pub(super) async fn create_token(
    api: &mut Api,
    settings: &Settings,
    NewToken { token_use, owner: part, valid_us, lifetime_us }: NewToken,
    format: Format,
) -> Outcome {
    let files = settings.tls_dir.as_ref().map(TlsFiles::new).ok_or_else(|| Fail::misuse(NO_TLS))?;
    // The secret is created here. The cluster only receives its hash.
    let (id, (secret, hash)) = (new_id(), new_secret());
    let token = match token_use {
        TokenUse::Read => format!("{READ_PREFIX}{id}.{secret}"),
        TokenUse::Annotate => format!("{ANNOTATE_PREFIX}{id}.{secret}"),
        TokenUse::Login => format!("{LOGIN_PREFIX}{id}.{secret}"),
        TokenUse::Enrol | TokenUse::Unspecified => {
            let root_fingerprint =
                files.root_fingerprint().map_err(|e| Fail::of(exit::MISUSE, &e))?;
            JoinToken { token: format!("{id}.{secret}"), root_fingerprint }.describe()
        }
    };
    let request = CreateTokenRequest {
        request_id: request_id(),
        r#use: token_use as i32,
        name: part.name.clone(),
        grants: part.grants.iter().map(ToString::to_string).collect(),
        hosts: part.hosts.clone(),
        valid_us,
        lifetime_us,
        id: id.clone(),
        hash,
    };
    let reply = api
        .operator
        .call_via(async |via| AccessClient::new(via).create_token(request.clone()).await)
        .await
        .map_err(|s| api.fail(&s))?;
    let until = format_time(reply.expires_at_us / 1_000_000);
    if format == Format::Json {
        print_json(&json!({
            "id": id, "token": token, "for": part.name, "roles": request.grants,
            "expiresAt": until,
        }));
        return Ok(ExitCode::SUCCESS);
    }
    // Standard output only contains the token, so that it can be piped.
    print_out!("{token}");
    let validity = if token_use == TokenUse::Enrol { "valid once," } else { "valid" };
    print_err!(
        "token {id} for {} ({}), {validity} until {until}; it is shown only once",
        part.name,
        part.described()
    );
    print_err!("{}", how_to_use_token(token_use, &part));
    Ok(ExitCode::SUCCESS)
}

/// The host, person or program that gets the token.
fn token_owner(args: &CaTokenArgs) -> Result<Part, Fail> {
    let part = if let Some(name) = &args.prober {
        Ok(Part::with_role(name, Role::Prober))
    } else if let Some(text) = &args.coordinator {
        coordinator(text)
    } else if let Some(text) = &args.client {
        client(text)
    } else {
        Err("expected --prober, --coordinator or --client".to_owned())
    };
    part.map_err(Fail::misuse)
}

fn how_to_use_token(token_use: TokenUse, part: &Part) -> &'static str {
    if token_use == TokenUse::Read {
        "use it as `Authorization: Bearer TOKEN`, as a browser's password, or in PROBITY_TOKEN"
    } else if token_use == TokenUse::Annotate {
        "for POST /api/v1/annotations as `Authorization: Bearer TOKEN`, or in PROBITY_TOKEN"
    } else if token_use == TokenUse::Login {
        "enter it on the login page, or use it as `Authorization: Bearer TOKEN` or in PROBITY_TOKEN"
    } else if part.grants == [Grant::everywhere(Role::Prober)] {
        "on its host: probity prober --config FILE --token-file FILE (`probity invite` needs no \
         file, and checks that other hosts can join)"
    } else {
        "on its host: probity ca enrol --token-file FILE --dir DIR --server ADDRESS"
    }
}

/// Reads a token from a file or standard input. A token on the command line would be visible to
/// every user of the host.
pub(crate) fn read_token(path: &Path) -> Result<String, Fail> {
    let cannot = |e: std::io::Error| {
        Fail::misuse(format!("cannot read the token from {}: {e}", path.display()))
    };
    let read = match path.as_os_str() == "-" {
        true => probity_input::text::read(std::io::stdin(), TOKEN_BYTES_MAX),
        false => probity_input::text::read_file(path, TOKEN_BYTES_MAX),
    };
    let text = read.map_err(cannot)?;
    match text.trim() {
        "" => Err(Fail::misuse(format!("{} holds no token", path.display()))),
        token => Ok(token.to_owned()),
    }
}

pub(crate) fn read_join_token(path: &Path) -> Result<JoinToken, Fail> {
    JoinToken::parse(&read_token(path)?)
        .map_err(|m| Fail::misuse(format!("{}: {m}", path.display())))
}

/// Enrols a host: requests its certificate from `servers`, and writes the files.
pub(crate) async fn enrol_with(
    servers: &[String],
    token: &JoinToken,
    name: &str,
    files: &TlsFiles,
) -> Result<EnrolReply, Fail> {
    enrol(servers, token, name, files).await.map_err(|e| enrolment_failure(&e))
}

fn enrolment_failure(error: &enrol::EnrolError) -> Fail {
    let is_unreachable = matches!(error, enrol::EnrolError::Unreachable(_));
    Fail::of(if is_unreachable { exit::UNREACHABLE } else { exit::NO }, error)
}

pub(crate) async fn enrol_here(settings: &Settings, args: CaEnrolArgs) -> Outcome {
    let files = TlsFiles::new(&args.dir);
    if !files.needs_enrolment() {
        return Err(Fail::no(format!(
            "{} exists already; it was not changed (choose another --dir)",
            files.path("tls.crt").display()
        )));
    }
    let token = read_join_token(&args.token_file)?;
    let reply = match enrol(&settings.server, &token, &probity_os::host_name(), &files).await {
        Ok(reply) => reply,
        Err(enrol::EnrolError::Address(error)) => return Err(Fail::of(exit::MISUSE, &error)),
        Err(error) => return Err(enrolment_failure(&error)),
    };
    let who = enrol::described(&reply);
    print_out!("enrolled {who}: {}", args.dir.display());
    if files.path("issuer.csr").exists() {
        print_out!(
            "to let this member issue certificates, sign {} with the root key: probity ca sign",
            files.path("issuer.csr").display()
        );
    }
    Ok(ExitCode::SUCCESS)
}

pub(crate) fn sign(args: CaSignArgs) -> Outcome {
    let read = |path: &Path| {
        std::fs::read_to_string(path)
            .map_err(|e| Fail::misuse(format!("cannot read {}: {e}", path.display())))
    };
    let root = Authority::load(&read(&args.dir.join("ca.crt"))?, &read(&args.dir.join("ca.key"))?)
        .map_err(|e| cannot("cannot use the authority", &e))?;
    let csr = Checked::read_for_issuer(&read(&args.csr)?)
        .map_err(|e| cannot(&args.csr.display().to_string(), &e))?;
    let issued = root
        .intermediate(csr, &args.name, &args.domain, days(args.days))
        .map_err(|e| cannot("cannot sign", &e))?;
    write(&args.out, &issued.chain_pem, 0o644)?;
    print_out!(
        "{}: put it beside issuer.key of {} as issuer.crt; valid until {}",
        args.out.display(),
        args.name,
        format_time(issued.not_after_s)
    );
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_is_read_from_one_argument() {
        let anna = client("anna=operator:shop,viewer").map_err(Fail::no).expect("a part");
        assert_eq!(
            (anna.name.as_str(), anna.described().as_str()),
            ("anna", "operator:shop,viewer")
        );
        for (bad, why) in [
            ("anna", "expected NAME=ROLE"),
            ("anna=", "expected NAME=ROLE"),
            ("anna=root", "invalid role"),
            ("anna=prober", "is not a user role"),
        ] {
            assert!(client(bad).err().is_some_and(|said| said.contains(why)), "{bad}");
        }
        assert!(
            probity_rpc::access::ROLES.iter().filter(|r| !r.is_part()).all(|r| client(&format!(
                "a={}",
                r.as_str()
            ))
            .is_ok())
        );
        assert_eq!(duration_us("--valid", "2d").ok(), Some(2 * 86_400_000_000));
        assert_eq!(duration_us("--valid", "90s").ok(), Some(90_000_000));
        assert!(duration_us("--valid", "soon").is_err());
    }
}
