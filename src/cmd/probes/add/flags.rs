//! The flags of `add` that become fields of the new probes.

use std::collections::BTreeSet;

use probity_proto::units::format_duration;
use probity_resources::proposal::Subject;
use serde_json::{Value, json};

use crate::Fail;
use crate::args::AddArgs;
use crate::cmd::probes::probe_args::CheckFlags;
use crate::cmd::probes::probe_args::credentials::{Credentials, exposed_fields};
use crate::render::output::print_err;

/// What the user has chosen for all new probes.
pub(crate) struct Flags {
    pub(super) name: Option<String>,
    pub(super) wants_mesh: bool,
    interval_us: Option<u64>,
    check: CheckFlags,
}

impl Flags {
    pub(super) fn read(args: &AddArgs) -> Result<Flags, Fail> {
        let check = args.check.read().map_err(Fail::misuse)?;
        if check.options.tls.ca_pem.contains("PRIVATE KEY") {
            return Err(Fail::misuse("--cacert has a private key: expected only certificates"));
        }
        let flags = Flags {
            name: args.name.clone().map(String::from),
            wants_mesh: args.mesh,
            interval_us: args.interval,
            check,
        };
        if args.new.targets.is_empty() && !flags.are_defaults() {
            return Err(Fail::misuse("the flags of a probe need a target: add its URL"));
        }
        flags.warn_of_exposed_fields();
        Ok(flags)
    }

    fn warn_of_exposed_fields(&self) {
        let body = serde_json::from_str(&self.check.options.http.json_body).unwrap_or_default();
        for path in BTreeSet::from_iter(exposed_fields("$", &body)) {
            print_err!(
                "warning: --json: {path} may be a credential, and stays in the file in plain text: \
                 to store the whole body as a secret, pass it with --data and -H 'Content-Type: \
                 application/json'"
            );
        }
    }

    /// For any target, each flag results in a field or in an error.
    fn are_defaults(&self) -> bool {
        let mut unused = Credentials::new(std::path::Path::new(""), "", "");
        let fields = Subject::parse("example.com").map(|any| self.fields(&any, &mut unused));
        matches!(fields, Ok(Ok(Value::Null)))
    }

    /// Returns the fields of the `spec`, or null without flags.
    pub(super) fn fields(
        &self,
        subject: &Subject,
        credentials: &mut Credentials<'_>,
    ) -> Result<Value, Fail> {
        let mut fields = self.check.fields(subject, credentials)?;
        if let Some(interval_us) = self.interval_us {
            fields["interval"] = json!(format_duration(interval_us));
        }
        Ok(fields)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use clap::Parser;
    use probity_proto::v1::CheckSpec;
    use probity_proto::v1::check_kind::Kind;

    use super::*;
    use crate::args::{Cli, Command};

    fn command(verb: &str, line: &str) -> Command {
        let words = ["probity", verb].into_iter().chain(line.split(' '));
        Cli::try_parse_from(words).expect(line).command
    }

    /// Returns the check that `add` writes, and the files of its secrets.
    fn added(line: &str) -> Result<(CheckSpec, BTreeMap<String, String>), Fail> {
        let Command::Add(args) = command("add", line) else { panic!("{line}") };
        let flags = Flags::read(&args)?;
        let dir = tempfile::tempdir().expect("a directory");
        let subject = Subject::parse(&args.new.targets[0]).expect(line);
        let mut credentials = Credentials::new(dir.path(), "a", subject.url());
        let fields = flags.fields(&subject, &mut credentials)?;
        let check = subject.with_fields(fields).expect(line).check().clone();
        let files = credentials.take_files(&check, &["shop".to_owned()]).expect(line);
        Ok((check, files))
    }

    /// Removes the differences that do not come from flags.
    fn comparable(check: &CheckSpec) -> String {
        let CheckSpec { timeout_us, retries, invert, limits, fail_on, second_look, .. } = check;
        let net = check.net.clone().unwrap_or_default();
        let mut kind = check.kind.clone().and_then(|kind| kind.kind);
        if let Some(Kind::Http(http)) = &mut kind {
            http.max_body_bytes = 0;
            http.max_decompressed_bytes = 0;
            http.tls.get_or_insert_default();
        }
        format!("{:?}", (timeout_us, retries, invert, limits, fail_on, second_look, net, kind))
    }

    #[test]
    fn flags_mean_the_same_as_for_probe() {
        for line in [
            "https://a.test/ --expect-status 301 -X HEAD --expect-header location -H x-a:#1",
            "https://a.test/ --expect-status 2xx -L --max-redirs 3 --json {} --http 2 --reuse",
            "https://a.test/ --expect-status 200 -L -d a:\"b --expect-body no --expect-match ^a",
            "https://a.test/ --expect-status 200 -L -F a=007 --expect-json $.a=false --compressed",
            "tcp://a.test:1 --tls --server-name b --tls-min 1.3 --min-days 3 --cert-status",
            "tcp://a.test:1 --starttls smtp --send a\\r\\n --expect ^2 --second-look full",
            "tcp://a.test:1 --timeout 2s --retries 1 --max-duration connect=1s --fail-on any",
            "tcp://a.test:1 -4 --source 192.0.2.1 --interface lo --resolve a.test:192.0.2.2",
            "tcp://a.test:1 --invert --resolver tls://192.0.2.3#b --resolver 192.0.2.4",
            "grpc://a.test:1 -H x-tenant:shop",
        ] {
            let Command::Probe(args) = command("probe", line) else { panic!("{line}") };
            let (once, _) = args.checks().expect(line);

            let (written, _) = added(line).expect(line);

            assert_eq!(comparable(&written), comparable(&once[0]), "{line}");
        }
    }

    #[test]
    fn credentials_become_secrets_for_one_namespace_and_route() {
        for (line, route) in [
            ("a.test -u me:hush", "443"),
            ("a.test -u hush:", "443"),
            ("a.test -H X-Api-Key:hush --resolve a.test:192.0.2.1", "443 hosts=a.test:192.0.2.1"),
            ("a.test -F password=hush -x http://b.test:1", "443 proxy=http://b.test:1"),
            ("http://a.test -d token=hush", "80 plaintext"),
            ("a.test --json {\"login\":{\"password\":\"hush\"}}", "443"),
            ("b.test -x http://a.test:3128 -U me:hush", "3128 plaintext"),
            ("wss://a.test -H Cookie:hush --server-name b", "443 serverName=b"),
            ("a.test:1 --send AUTH:hush\\r\\n", "1 plaintext"),
            ("a.test:1 --tls --send AUTH:hush\\r\\n", "1"),
        ] {
            let (check, files) = added(line).expect(line);

            assert!(!format!("{check:?}").contains("hush"), "{line}");
            let (name, _) = files.iter().find(|(_, text)| text.ends_with("hush")).expect(line);
            let allow =
                format!("namespaces: [\"shop\"]\nhosts: [\"a.test\"]\n#!route a.test:{route}\n");
            assert_eq!(files[&format!("{name}.allow")], allow, "{line}");
        }
    }

    #[test]
    fn probe_with_a_credential_follows_redirects_only_on_request() {
        for (line, redirects) in [
            ("a.test -u me:hush", 0),
            ("a.test -H X-Api-Key:hush", 0),
            ("a.test -F password=hush", 0),
            ("a.test -u me:hush -L", 10),
            ("a.test -H x-tenant:shop", 10),
            ("b.test -x http://a.test:3128 -U me:hush", 10),
        ] {
            let (check, _) = added(line).expect(line);

            let Some(Kind::Http(http)) = check.kind.and_then(|kind| kind.kind) else {
                panic!("{line}")
            };
            assert_eq!(http.follow_redirects, redirects, "{line}");
        }
    }

    #[test]
    fn flag_without_an_effect_is_rejected() {
        for line in [
            "a.test:1 -H a:b",
            "a.test:1 -X PUT",
            "a.test:1 --server-name b",
            "a.test --send a",
            "a.test --tls",
            "a.test -H a:b -H a:c",
            "--notify https://a.test -H a:b",
        ] {
            assert_eq!(added(line).expect_err(line).code, crate::exit::MISUSE, "{line}");
        }
    }
}
