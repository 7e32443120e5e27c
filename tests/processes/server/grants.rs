//! A team gets only the secrets that an admin or a host has given to it, for their own servers.

use probity_test_support::Recorder;

use super::editing::{run_line, start_plain};
use super::secret_routes::{KEY, document};
use super::up::{Up, succeed};
use crate::harness::{Client, CommandOutput, wait_for};

/// A probe, a receiver and a data source that send the secret `key` to `site`.
fn users_of_key(site: &Recorder) -> String {
    let all = [
        document("Probe", "web", "{interval: 1s, http: {url: 'URL/probe', AUTH}}"),
        document("Receiver", "hook", "{webhook: {url: 'URL/hook', AUTH}}"),
        document(
            "DataSource",
            "metrics",
            "{type: Prometheus, connectionDetails: {url: 'URL', AUTH}}",
        ),
    ];
    let text = all.concat().replace("URL", &format!("http://{}", site.address));
    text.replace("AUTH", "auth: {bearer: {secretRef: key}}")
}

fn has_key(site: &Recorder, path: &str) -> bool {
    site.requests().iter().any(|got| got.path == path && got.header("authorization").contains(KEY))
}

/// A user with the role `operator` in one namespace.
struct Tenant<'a> {
    up: &'a Up,
    namespace: &'a str,
    token: String,
}

impl<'a> Tenant<'a> {
    fn new(up: &'a Up, namespace: &'a str) -> Tenant<'a> {
        let role = format!("operator:{namespace}");
        let token = succeed(&up.admin(), &["token", "create", namespace, "--role", &role]);
        let tenant = Tenant { up, namespace, token };
        wait_for("the token", || (tenant.run(&["get", "probes"]).code == 0).then_some(()));
        tenant
    }

    fn run(&self, args: &[&str]) -> CommandOutput {
        let client = Client { tls_dir: Some(self.up.path("data/tls")), ..self.up.admin() };
        let mut command = client.command(&[args, &["-n", self.namespace]].concat());
        command.env("PROBITY_TOKEN", &self.token).output().expect("it runs").into()
    }

    /// Returns the warnings.
    fn apply(&self, text: &str) -> String {
        self.up.write("tenant.yaml", text);
        let said = self.run(&["apply", "-f", &self.up.text("tenant.yaml")]);
        assert_eq!(said.code, 0, "{said:?}");
        said.out + &said.err
    }

    fn wait_for_denial(&self) {
        let is_denied = || self.run(&["describe", "probe", "web"]).out.contains("was not given");
        wait_for("a missed run", || is_denied().then_some(()));
        let tested = self.run(&["receiver", "test", "hook"]);
        assert!(format!("{tested:?}").contains("was not given"), "{tested:?}");
    }
}

#[test]
fn secret_without_a_file_serves_only_the_namespace_and_server_that_an_admin_has_applied() {
    let (up, site, other) = (Up::new(), Recorder::start(), Recorder::start());
    let _server = start_plain(&up);
    up.write("data/secrets/key", KEY);
    up.write("shop.yaml", &users_of_key(&site));
    let (shop, blog) = (Tenant::new(&up, "shop"), Tenant::new(&up, "blog"));

    let given = run_line(&up, "apply -n shop -f shop.yaml", 0);
    assert!(!given.contains("secret"), "{given}");
    wait_for("a run", || has_key(&site, "/probe").then_some(()));

    let warned = blog.apply(&users_of_key(&other));
    assert_eq!(warned.matches("spec: secret \"key\" was not given").count(), 3, "{warned}");
    blog.wait_for_denial();
    shop.apply(&users_of_key(&other));
    shop.wait_for_denial();
    assert_eq!(other.requests().len(), 0);

    shop.apply(&users_of_key(&site).replace("/probe", "/edited"));
    wait_for("a run after the edit", || has_key(&site, "/edited").then_some(()));
    assert_eq!(shop.run(&["receiver", "test", "hook"]).code, 0);
    assert!(has_key(&site, "/hook"));

    let grant = format!("key@{}", site.address);
    assert!(shop.run(&["get", "grants"]).out.contains(&grant));
    assert!(!blog.run(&["get", "grants"]).out.contains(&grant));
    assert_ne!(shop.run(&["delete", "grant", &grant]).code, 0);
    run_line(&up, &format!("delete grant {grant} -n shop"), 0);
    shop.wait_for_denial();
    assert!(run_line(&up, "audit", 0).contains(&format!("Grant/{grant}")));

    assert!(run_line(&up, "diff -n shop -f shop.yaml", 1).contains("this gives secret"));
    let again = run_line(&up, "apply -n shop -f shop.yaml", 0);
    assert!(again.contains(&format!("probity delete grant {grant} -n shop")), "{again}");
    assert!(run_line(&up, "audit", 0).contains(" give "));
}

#[test]
fn typo_in_an_allow_file_blocks_only_new_uses_and_is_a_ticket() {
    let (up, site, other) = (Up::new(), Recorder::start(), Recorder::start());
    let _server = start_plain(&up);
    up.write("data/secrets/key", KEY);
    up.write("data/secrets/key.allow", "namespaces: [shop, blog]\n");
    let (shop, blog) = (Tenant::new(&up, "shop"), Tenant::new(&up, "blog"));
    shop.apply(&users_of_key(&site));
    wait_for("a run", || has_key(&site, "/probe").then_some(()));
    assert_eq!(shop.run(&["receiver", "test", "hook"]).code, 0);
    let fires = || run_line(&up, "get alerts -o json", 0).contains("ProbityAllowFileInvalid");

    up.write("data/secrets/key.allow", "namespaces: [shop, blog]\n#!rotue shop.test\n");

    assert!(blog.apply(&users_of_key(&other)).contains("is invalid: line 2"));
    wait_for("the ticket", || fires().then_some(()));
    let runs = site.requests().len();
    wait_for("another run", || (site.requests().len() > runs).then_some(()));
    assert_eq!(shop.run(&["receiver", "test", "hook"]).code, 0);
    assert_eq!(other.requests().len(), 0);

    up.write("data/secrets/key.allow", "namespaces: [shop, blog]\n");
    wait_for("a run of the new probe", || has_key(&other, "/probe").then_some(()));
    wait_for("the end of the ticket", || (!fires()).then_some(()));
}

#[test]
fn secret_of_a_form_goes_with_the_last_resource_that_names_it() {
    let (up, site) = (Up::new(), Recorder::start());
    let _server = start_plain(&up);
    let [used, shared, foreign] = [1, 2, 3].map(|n| format!("form-{n:016x}"));
    for name in [&used, &shared, &foreign] {
        up.write(&format!("data/secrets/{name}"), KEY);
        up.write(&format!("data/secrets/{name}.allow"), "namespaces: [default]");
    }
    let probe = |name: &str, secret: &str| {
        let auth = format!("auth: {{bearer: {{secretRef: {secret}}}}}");
        let url = format!("http://{}/{name}", site.address);
        document("Probe", name, &format!("{{interval: 1s, http: {{url: '{url}', {auth}}}}}"))
    };
    up.write("all.yaml", &[probe("a", &used), probe("b", &shared), probe("c", &shared)].concat());
    run_line(&up, "apply -f all.yaml", 0);
    let runs = || site.requests().iter().filter(|got| got.path == "/c").count();
    wait_for("some runs", || (runs() >= 5).then_some(()));
    let exists = |name: &str| up.path(&format!("data/secrets/{name}")).exists();

    run_line(&up, "delete probe a b", 0);

    wait_for("the deletion", || (!exists(&format!("{used}.allow"))).then_some(()));
    assert_eq!([&used, &shared, &foreign].map(|name| exists(name)), [false, true, true]);
}
