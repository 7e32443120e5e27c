//! Which uses of secrets a namespace has been given, and what its checks tell the probers.

use probity_core::{COMMAND_VERSION, Grants, LAST_RELEASE_VERSION};
use probity_proto::secret_uses::Standing::{Given, Kept, NotGiven};
use probity_proto::secret_uses::{Origin, SecretUses, Standing};
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::command::Op;
use probity_proto::v1::command_result::Result as Answer;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;

const SHOP: &str = "https://shop.test/health";

fn request(url: &str) -> HttpCheck {
    let auth = HttpAuth { auth: Some(http_auth::Auth::BearerSecretRef("key".to_owned())) };
    HttpCheck { url: url.to_owned(), auth: Some(auth.into()), ..HttpCheck::default() }
}

fn spec_of(probe: &mut Resource) -> &mut ProbeSpec {
    let Some(Spec::Probe(spec)) = &mut probe.spec else { unreachable!("a probe") };
    spec
}

fn probe_of(name: &str, kind: Kind) -> Resource {
    let mut probe = probe(name, S);
    spec_of(&mut probe).kind = Some(CheckKind { kind: Some(kind) });
    probe
}

/// A probe that sends the secret `key` to `url`.
fn sending(name: &str, url: &str) -> Resource {
    probe_of(name, Kind::Http(request(url)))
}

fn discovering(name: &str, url: &str, inventory: &str) -> Resource {
    let mut probe = sending(name, url);
    let source = HttpDiscovery { url: inventory.to_owned(), ..HttpDiscovery::default() };
    let source = Some(discovery::Source::Http(source));
    let spec = spec_of(&mut probe);
    spec.targets.clear();
    spec.discovery = Some(Discovery { source, max: 10, ..Discovery::default() }.into());
    probe
}

fn discover(world: &mut World, hosts: &[&str]) {
    let generation = world.state.resources.get("Probe/default/found").expect("stored").generation;
    let target = |host: &&str| Target {
        key: host.to_string(),
        address: host.to_string(),
        ..Target::default()
    };
    world.apply(Op::DiscoverTargets(DiscoverTargets {
        namespace: "default".to_owned(),
        probe: "found".to_owned(),
        generation,
        targets: hosts.iter().map(target).collect(),
        ..DiscoverTargets::default()
    }));
}

fn change(world: &World, resource: Resource) -> ApplyResources {
    let base_revision = world.state.meta().resource_revision;
    ApplyResources { base_revision, put: vec![resource], ..ApplyResources::default() }
}

fn put_as_tenant(world: &mut World, resource: Resource) {
    let op = ApplyResources { grants_nothing: true, ..change(world, resource) };
    world.apply(Op::ApplyResources(op));
}

fn revoke(world: &mut World, server: Option<&str>) -> Answer {
    world.apply(Op::RevokeGrants(RevokeGrants {
        namespace: "default".to_owned(),
        secret: "key".to_owned(),
        server: server.map(str::to_owned),
    }))
}

fn standing(world: &World, check: &str) -> Standing {
    let record = world.state.checks.get(check).unwrap_or_else(|| panic!("no check {check}"));
    Standing::in_check(record.spec.as_ref().expect("a spec"), "key")
}

#[test]
fn grant_covers_one_namespace_and_route_and_survives_other_edits() {
    let mut world = World::new();
    world.put(vec![sending("first", SHOP)]);
    world.delete("Probe", "first");
    let proxy = HttpProxy { url: "http://proxy.test".to_owned(), ..HttpProxy::default() };
    let tls = TlsOptions { skip_verify: true, ..TlsOptions::default() };

    for (namespace, http, expected) in [
        ("default", request("https://SHOP.test:443/other?page=2"), Given),
        ("blog", request(SHOP), NotGiven),
        ("default", request("https://blog.test/"), NotGiven),
        ("default", request("https://shop.test:8443/"), NotGiven),
        ("default", request("http://shop.test:443/"), NotGiven),
        ("default", request("https://shop.test@blog.test/"), NotGiven),
        ("default", HttpCheck { proxy: Some(proxy.into()), ..request(SHOP) }, NotGiven),
        ("default", HttpCheck { tls: Some(tls.into()), ..request(SHOP) }, NotGiven),
    ] {
        let probe = probe_of("web", Kind::Http(http.clone()));
        put_as_tenant(&mut world, Resource { namespace: namespace.to_owned(), ..probe });

        assert_eq!(standing(&world, &format!("{namespace}/web")), expected, "{http:?}");
    }
    assert_eq!(world.state.grants.len(), 1);
}

#[test]
fn grant_stays_in_its_namespace_when_a_probe_moves() {
    let mut world = World::new();
    world.put(vec![sending("web", SHOP)]);
    let moved = Resource { namespace: "blog".to_owned(), ..sending("web", SHOP) };
    let op = crate::renames::renaming(&world, vec![("default/web", moved)]);

    world.apply(Op::ApplyResources(ApplyResources { grants_nothing: true, ..op }));

    assert_eq!(standing(&world, "blog/web"), NotGiven);
}

#[test]
fn later_grant_reaches_the_probes_that_lacked_it_and_a_revocation_takes_it_back() {
    let mut world = World::new();
    put_as_tenant(&mut world, sending("early", SHOP));
    assert_eq!(standing(&world, "default/early"), NotGiven);

    world.put(vec![sending("web", SHOP), sending("api", "https://api.test/")]);
    assert_eq!(standing(&world, "default/early"), Given);

    revoke(&mut world, Some("shop.test:443"));
    let all = ["default/early", "default/web", "default/api"];
    assert_eq!(all.map(|check| standing(&world, check)), [NotGiven, NotGiven, Given]);
    revoke(&mut world, None);
    assert_eq!(standing(&world, "default/api"), NotGiven);
    assert!(matches!(revoke(&mut world, None), Answer::Refused(_)));
}

#[test]
fn kubernetes_operator_gives_nothing() {
    let mut world = World::new();
    let document_json = r#"{"metadata":{"annotations":{"probity.dev/owner":"a/b/c"}}}"#.to_owned();

    world.put(vec![Resource { document_json, ..sending("web", SHOP) }]);

    assert_eq!(standing(&world, "default/web"), NotGiven);
}

#[test]
fn admin_who_edits_a_form_gives_only_what_the_edit_adds() {
    let mut world = World::new();
    let save = |world: &mut World, probe: Resource, grants_nothing: bool| {
        let stored = world.state.resources.get("Probe/default/web");
        let updated_at_us = stored.map_or(0, |stored| stored.updated_at_us);
        let (kind, namespace, name) = ("Probe".into(), "default".into(), "web".into());
        let edit = BrowserEdit { key: Some(ResourceKey { kind, namespace, name }), updated_at_us };
        let op = Op::ApplyResources(ApplyResources { grants_nothing, ..change(world, probe) });
        let browser_edit = Some(edit.into());
        world.command(Command { version: 1, browser_edit, op: Some(op), ..Command::default() })
    };
    save(&mut world, sending("web", "https://blog.test/"), true);

    save(&mut world, sending("web", "https://blog.test/other"), false);
    assert_eq!(standing(&world, "default/web"), NotGiven);

    save(&mut world, sending("web", SHOP), false);
    assert_eq!(standing(&world, "default/web"), Given);
}

#[test]
fn grant_for_a_program_covers_neither_another_one_nor_an_unknown_host() {
    let mut world = World::new();
    let command = |argument: &str| {
        let secrets = [("KEY".to_owned(), "key".to_owned())].into();
        let address = argument.to_owned();
        probe_of("job", Kind::Command(CommandCheck { secrets, address, ..CommandCheck::default() }))
    };
    world.put(vec![command("shop.test")]);
    assert_eq!(standing(&world, "default/job"), Given);

    put_as_tenant(&mut world, command("blog.test"));
    put_as_tenant(&mut world, sending("web", "http://a@blog.test/"));

    assert_eq!(standing(&world, "default/job"), NotGiven);
    assert_eq!(standing(&world, "default/web"), NotGiven);
}

#[test]
fn discovered_targets_get_a_secret_only_from_the_source_for_which_it_was_given() {
    let mut world = World::new();
    let (url, inventory) = ("https://$(target.address)/health", "https://inventory.test/");
    world.put(vec![discovering("found", url, inventory)]);
    discover(&mut world, &["a.test"]);
    assert_eq!(standing(&world, "default/found/a.test"), Given);

    put_as_tenant(&mut world, discovering("found", "https://$(target.address)/v2", inventory));
    assert_eq!(standing(&world, "default/found/a.test"), Given);
    put_as_tenant(&mut world, discovering("found", "https://$(target.address).x.test/", inventory));
    assert_eq!(standing(&world, "default/found/a.test"), NotGiven);

    put_as_tenant(&mut world, discovering("found", url, "https://blog.test/"));
    discover(&mut world, &["a.test", "b.test", "c.test"]);
    put_as_tenant(&mut world, discovering("found", url, inventory));
    // This set is so much smaller that the targets of the other source stay.
    discover(&mut world, &["a.test"]);
    assert_eq!(standing(&world, "default/found/b.test"), NotGiven);

    discover(&mut world, &["a.test", "b.test", "c.test"]);
    assert_eq!(standing(&world, "default/found/b.test"), Given);
}

#[test]
fn grant_for_a_secret_url_ends_where_the_receiver_gets_a_proxy() {
    let mut world = World::new();
    let chat = |proxy: Option<HttpProxy>| {
        let url_secret_ref = "key".to_owned();
        Receiver::Slack(SlackReceiver { url_secret_ref, proxy, ..SlackReceiver::default() })
    };
    let spec = ReceiverSpec { receiver: Some(chat(None)), ..ReceiverSpec::default() };
    world.put(vec![resource("Receiver", "chat", Spec::Receiver(spec))]);
    let proxy = HttpProxy { url: "http://proxy.test".to_owned(), ..HttpProxy::default() };

    for (proxy, expected) in [(None, Given), (Some(proxy), NotGiven)] {
        let mut uses = SecretUses::of_receiver(&chat(proxy));
        uses.fill_url("http://chat.test/hook");

        let grants = Grants::of(&world.state);
        assert_eq!(grants.standing("default", "key", &uses.0["key"], Origin::default()), expected);
    }
}

#[test]
fn upgrade_keeps_stored_uses_without_changing_a_check() {
    let mut world = World::at_version(LAST_RELEASE_VERSION);
    let found = discovering("found", "https://$(target.address)/", "https://inventory.test/");
    world.put(vec![sending("web", SHOP), found.clone()]);
    discover(&mut world, &["a.test"]);
    assert!(world.state.grants.is_empty());
    let checks = |world: &World| {
        Vec::from_iter(world.state.checks.iter().map(|c| (c.generation, c.spec.clone())))
    };
    let before = checks(&world);

    world.apply(Op::SetClusterVersion(SetClusterVersion { version: COMMAND_VERSION }));
    let relabel = |one| Resource { labels: [("a".to_owned(), "b".to_owned())].into(), ..one };
    put_as_tenant(&mut world, relabel(sending("web", SHOP)));
    put_as_tenant(&mut world, relabel(found));
    discover(&mut world, &["a.test"]);

    assert_eq!(checks(&world), before);
    discover(&mut world, &["a.test", "b.test"]);
    put_as_tenant(&mut world, sending("new", "https://blog.test/"));
    let all = ["default/web", "default/found/b.test", "default/new"];
    assert_eq!(all.map(|check| standing(&world, check)), [Kept, Kept, NotGiven]);
    revoke(&mut world, None);
    assert_eq!(standing(&world, "default/web"), NotGiven);
}

#[test]
fn prober_that_ignores_grants_runs_no_check_that_lacks_one() {
    let mut world = World::new();
    world.join("old", "a");

    world.put(vec![sending("given", SHOP)]);
    put_as_tenant(&mut world, sending("other", "https://blog.test/"));

    assert_eq!(world.runners("default/given"), ["old"]);
    assert_eq!(world.runners("default/other"), [""; 0]);
}
