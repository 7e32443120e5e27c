use probity_coordinator_api::{FixedState, StateReader};
use probity_coordinator_node::query_times::QUERY_TIME_MAX;
use probity_resources::{SourceFile, parse};

use super::*;

fn parsed(text: &str) -> Parsed {
    let file = SourceFile { name: "a.yaml".to_owned(), text: text.to_owned() };
    parse(&[file], "default")
}

/// Runs a review with the shortest possible time slices. Returns the number of slices, whether the
/// review produced a command, and the reply.
fn review(state: &State, mut review: Box<Review>) -> (usize, bool, ApplyReply) {
    for pieces in 1.. {
        let draft = review.continue_review(state, &mut TimeSlice::short());
        if draft.is_some() || review.is_over() {
            assert!(!review.is_torn());
            return (pieces, draft.is_some(), review.reply());
        }
    }
    unreachable!("a review ends")
}

#[test]
fn a_change_is_reviewed_in_pieces() {
    let receiver = |n: usize| {
        format!(
            "apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: r{n}}}\nspec: \
             {{webhook: {{url: \"http://127.0.0.1:9/{n}\"}}}}\n---\n"
        )
    };
    let route = |to: &str| {
        format!(
            "apiVersion: probity/v1\nkind: Route\nmetadata: {{name: all}}\nspec: {{receivers: \
             [{to}]}}\n"
        )
    };
    let all: String = (0..30).map(receiver).collect();
    let mut state = State::new();
    for p in parsed(&format!("{all}{}", route("r7"))).resources {
        state.put_resource(p.resource);
    }
    let apply = |text: &str, prune: bool| {
        let asked = ApplyRequest {
            prune,
            default_namespace: "default".to_owned(),
            ..ApplyRequest::default()
        };
        let begun = Review::of_apply(parsed(text), asked, &Admitted::local());
        review(&state, begun.expect("it has its bounds"))
    };
    let (pieces, proposed, reply) = apply(&all, false);
    assert!(pieces >= 30 && proposed, "{pieces} pieces, {:?}", reply.problems);
    let (_, proposed, reply) = apply(&route("r99"), false);
    assert!(!proposed && reply.problems[0].message == "no Receiver \"r99\" is defined");
    assert_eq!((reply.problems[0].file.as_str(), reply.problems[0].line), ("a.yaml", 4));
    // The prune would delete all receivers, and the route refers to one of them.
    let (_, proposed, reply) = apply(&route("r3"), true);
    assert!(!proposed, "{reply:?}");
    assert_eq!(reply.problems[0].message, "no Receiver \"r3\" is defined");
    let key = |name: &str| ResourceKey {
        kind: "Receiver".to_owned(),
        namespace: "default".to_owned(),
        name: name.to_owned(),
    };
    let delete = |name: &str| {
        let asked = DeleteRequest::default();
        let begun = Review::of_delete(&asked, vec![key(name)], &Admitted::local());
        review(&state, begun.expect("it has its bounds"))
    };
    assert!(delete("r8").1);
    let (_, proposed, reply) = delete("r7");
    assert!(!proposed && reply.problems[0].message.contains("still refers to it"), "{reply:?}");
    let referrer = reply.problems[0].referrer.as_ref().map(|key| key.kind.as_str());
    assert_eq!(referrer, Some("Route"));
    assert!(!delete("r99").1);
}

fn scenario(max_duration: &str) -> String {
    format!(
        "apiVersion: probity/v1\nkind: Scenario\nmetadata: {{name: a, namespace: shop, labels: \
         {{}}}}\nspec:\n  maxDuration: {max_duration}\n  targets: {{proxy: {{max: 1}}}}\n  steps: \
         [{{name: cut, fault: proxy.reset, target: proxy, with: {{proxy: web}}, for: 5s, undo: \
         supervised}}]\n"
    )
}

/// Release 4742b6e stored the namespace in the document, and `journal-only` as class 2.
#[test]
fn diff_ignores_the_form_in_which_the_first_release_stored_a_resource() {
    let mut stored = parsed(&scenario("5m")).resources.remove(0).resource;
    let old_metadata = r#""metadata":{"labels":{},"name":"a","namespace":"shop"}"#;
    stored.document_json = stored.document_json.replace(r#""metadata":{"name":"a"}"#, old_metadata);
    assert!(stored.document_json.contains(old_metadata), "{}", stored.document_json);
    let Some(Spec::Scenario(spec)) = &mut stored.spec else { panic!("{stored:?}") };
    spec.steps[0].undo = 2;
    assert!(probity_scenario::validate(spec).is_empty(), "the stored scenario can run");
    let mut state = State::new();
    state.put_resource(stored);
    let diff = |max_duration: &str| {
        let asked = ApplyRequest { dry_run: true, diff: true, ..ApplyRequest::default() };
        let files = parsed(&scenario(max_duration));
        let reviewed = Review::of_apply(files, asked, &Admitted::local()).expect("a review");
        let mut reply = review(&state, reviewed).2;
        assert_eq!(reply.problems, []);
        reply.changes.remove(0)
    };

    let (same, changed) = (diff("5m"), diff("6m"));

    assert_eq!((same.action.as_str(), same.diff.as_str()), ("unchanged", ""));
    assert_eq!(changed.action, "configured");
    assert!(changed.diff.contains("6m") && !changed.diff.contains("namespace"), "{changed:?}");
}

#[test]
fn target_that_can_never_work_is_refused_unless_its_probe_is_stored_unchanged() {
    let probe = |interval: &str| {
        format!(
            "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: a}}\nspec:\n  interval: \
             {interval}\n  target: https://${{HOST}}/\n"
        )
    };
    let apply = |state: &State, text: &str| {
        let begun = Review::of_apply(parsed(text), ApplyRequest::default(), &Admitted::local());
        let (_, proposed, reply) = review(state, begun.expect("it has its bounds"));
        (proposed, reply)
    };
    let mut stored = State::new();
    stored.put_resource(parsed(&probe("30s")).resources.remove(0).resource);

    for (state, interval) in [(&State::new(), "30s"), (&stored, "20s")] {
        let (proposed, reply) = apply(state, &probe(interval));
        let places: Vec<_> = reply.problems.iter().map(|p| (p.line, p.path.as_str())).collect();
        assert_eq!((proposed, places), (false, vec![(6, "spec.target")]), "{reply:?}");
    }
    let (proposed, reply) = apply(&stored, &probe("30s"));
    let warning = "warning: a.yaml:6:3: spec.target: \"https://${HOST}/\" can never be reached";
    assert!(proposed && reply.notes.iter().any(|note| note.starts_with(warning)), "{reply:?}");
}

#[test]
fn unknown_alert_is_refused_unless_its_scenario_is_stored_unchanged() {
    let text = scenario("5m")
        + "  abortIf: [{alert: web/dwn}]\n---\napiVersion: probity/v1\nkind: Probe\nmetadata: \
           {name: web, namespace: shop}\nspec: {target: 'http://a/', alerts: [{downFor: 1m}]}";
    let mut stored = State::new();
    stored.put_resource(parsed(&text).resources.remove(0).resource);
    let apply = |state: &State| {
        let begun = Review::of_apply(parsed(&text), ApplyRequest::default(), &Admitted::local());
        review(state, begun.expect("it has its bounds")).2
    };

    let (new, same) = (apply(&State::new()), apply(&stored));

    let problems: Vec<_> = new.problems.iter().map(|p| (p.line, p.hint.as_str())).collect();
    assert_eq!(problems, [(8, "known: web/down")]);
    let is_warned = same.notes.iter().any(|note| note.contains("no alert \"web/dwn\""));
    assert!(same.problems.is_empty() && is_warned, "{same:?}");
}

#[test]
fn one_problem_of_many_probes_is_one_line() {
    let probe = |i| {
        format!(
            "---\napiVersion: probity/v1\nkind: Probe\nmetadata: {{name: p{i}}}\nspec: {{target: \
             'http://a/', http: {{headers: {{a: null}}}}, dependsOn: [db], \
             alerts: [{{downFor: 5m}}]}}\n"
        )
    };
    let text: String = (0..200).map(probe).collect();
    let begun = Review::of_apply(parsed(&text), ApplyRequest::default(), &Admitted::local());

    let notes = review(&State::new(), begun.expect("it has its bounds")).2.notes;

    let starts = [
        "each of 200 probes (p0, p1, p2, ...): no prober runs it yet",
        "alert down of each of 200 probes (p0, p1, p2, ...) cannot notify anybody",
        "each of 200 probes (p0, p1, p2, ...) depends on ",
        "warning: a.yaml:5:",
    ];
    assert_eq!(notes.len(), starts.len(), "{notes:#?}");
    for (note, start) in notes.iter().zip(starts) {
        assert!(note.starts_with(start), "{note}");
    }
}

/// Run it with `cargo test --release -p probity-coordinator longest_look -- --ignored`.
#[test]
#[ignore = "measures processor time, which is only useful in a release build"]
fn longest_look_of_a_large_review() {
    let text = (0..10_000).fold(String::new(), |text, n| {
        text + &format!(
            "apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: new-{n}}}\nspec: {{webhook: \
             {{url: \"http://127.0.0.1:9/{n}\"}}}}\n---\n"
        )
    });
    let asked = ApplyRequest { default_namespace: "default".to_owned(), ..ApplyRequest::default() };
    let review = Review::of_apply(parsed(&text), asked, &Admitted::local());
    let mut review = review.expect("within the limits");
    let fixed = FixedState::of(State::new());

    let mut proposed = false;
    while !proposed {
        assert!(!review.is_over(), "the review finds no problem");
        (review, proposed) = FixedState::done(fixed.read_state("review", move |state, _| {
            let draft = review.continue_review(state, &mut TimeSlice::begin());
            (review, draft.is_some())
        }));
    }

    for (_, took) in fixed.looks.lock().expect("not poisoned").iter() {
        assert!(*took <= QUERY_TIME_MAX, "one piece took {took:?}");
    }
}

#[test]
fn deleted_route_causes_a_warning_only_about_probes_that_stay() {
    let mut state = State::new();
    let mut keys = Vec::new();
    for (kind, spec) in [
        ("Receiver", "{webhook: {url: 'http://127.0.0.1:9/'}}"),
        ("Route", "{receivers: [x]}"),
        ("Probe", "{target: 'http://a/', alerts: [{downFor: 5m}]}"),
    ] {
        let text =
            format!("apiVersion: probity/v1\nkind: {kind}\nmetadata: {{name: x}}\nspec: {spec}");
        state.put_resource(parsed(&text).resources.remove(0).resource);
        keys.push(ResourceKey { kind: kind.into(), namespace: "default".into(), name: "x".into() });
    }

    for (keys, warns) in [(keys[..2].to_vec(), true), (keys, false)] {
        let begun = Review::of_delete(&DeleteRequest::default(), keys, &Admitted::local());
        let notes = review(&state, begun.expect("it has its bounds")).2.notes;
        assert_eq!(notes.concat().contains("cannot notify anybody"), warns, "{notes:?}");
    }
}

#[test]
fn policy_that_never_alerts_applies_only_if_it_is_stored() {
    let policy = "apiVersion: openslo/v1\nkind: AlertPolicy\nmetadata: {name: idle}\n\
                  spec: {conditions: []}\n";
    let slo = "apiVersion: openslo/v1\nkind: SLO\nmetadata: {name: web}\n\
               spec: {service: shop, indicatorRef: web, objectives: [{target: 0.99}], \
               alertPolicies: [{alertPolicyRef: idle}]}\n";
    let problems = |state: &State, text: &str| {
        let begun = Review::of_apply(parsed(text), ApplyRequest::default(), &Admitted::local());
        format!("{:?}", review(state, begun.expect("it has its bounds")).2.problems)
    };
    let mut stored = State::new();
    stored.put_resource(parsed(policy).resources.remove(0).resource);

    assert!(problems(&State::new(), policy).contains("never alerts"));
    assert_eq!(problems(&stored, policy), "[]");
    assert!(problems(&stored, slo).contains("never alerts"));
}

/// A probe with its SLO. `metadata` begins with its name.
fn probe_at(metadata: &str, path: &str) -> String {
    format!(
        "---\napiVersion: probity/v1\nkind: Probe\nmetadata: {{name: {metadata}}}\n\
         spec: {{target: 'http://a.test/{path}', slo: 99%}}\n"
    )
}

fn formerly(name: &str, former: &str) -> String {
    probe_at(&format!("{name}, annotations: {{probity/formerly: {former}}}"), "other")
}

/// The changes of the probes and SLOs in a dry run, or else its problems.
fn try_out(stored: &str, text: &str, asked: ApplyRequest, grant: &str) -> Vec<String> {
    let mut state = State::new();
    state.meta_mut().version = probity_core::COMMAND_VERSION;
    for one in parsed(stored).resources {
        state.put_resource(one.resource);
    }
    let mut admitted = Admitted::local();
    admitted.caller.grants = vec![probity_rpc::access::Grant::parse(grant).expect("a grant")];
    let asked = ApplyRequest { dry_run: true, default_namespace: "default".to_owned(), ..asked };
    let begun = Review::of_apply(parsed(text), asked, &admitted).expect("it has its bounds");
    let reply = review(&state, begun).2;
    let changes = reply
        .changes
        .into_iter()
        .map(|change| format!("{} {}", change.key.unwrap_or_default().name, change.action));
    changes.chain(reply.problems.into_iter().map(|problem| problem.message)).collect()
}

#[test]
fn pruned_probe_is_renamed_only_if_one_new_probe_has_its_requests() {
    let shop = probe_at("shop", "");
    let store = probe_at("store", "");
    for (stored, text, first) in [
        (shop.clone(), store.clone(), "store renamed"),
        (shop.clone(), probe_at("store", "other"), "store created"),
        (shop.clone(), store.clone() + &probe_at("twin", ""), "store created"),
        (shop.clone() + &probe_at("twin", ""), store.clone(), "store created"),
    ] {
        let asked = ApplyRequest { prune: true, ..ApplyRequest::default() };

        let changes = try_out(&stored, &text, asked, "admin");

        assert_eq!(changes[0], first, "{stored}{text}");
    }
}

#[test]
fn annotation_renames_once_and_needs_rights_in_both_namespaces() {
    let shop = probe_at("shop", "");
    let bank = probe_at("shop, namespace: bank", "");
    let store = formerly("store", "shop");
    let moved = formerly("store", "bank/shop");
    for (stored, text, grant, expected) in [
        (shop.clone(), store.clone(), "operator:default", "store-availability renamed"),
        (bank.clone(), moved.clone(), "admin", "store renamed"),
        (bank.clone(), moved.clone(), "operator:default", "may not change namespace \"bank\""),
        (shop.clone(), moved.clone(), "operator:default", "may not change namespace \"bank\""),
        (bank.clone() + &moved, moved.clone(), "operator:default", "store unchanged"),
        (shop.clone(), formerly("store", "typo"), "admin", "store created"),
        (shop.clone(), store.clone() + &shop, "admin", "in the applied files too"),
        (shop.clone(), store.clone() + &formerly("twin", "shop"), "admin", "also takes over"),
        (shop.clone() + &probe_at("store", ""), store.clone(), "admin", "exists already"),
    ] {
        let lines = try_out(&stored, &text, ApplyRequest::default(), grant);

        assert!(lines.iter().any(|line| line.contains(expected)), "{expected}: {lines:?}");
        assert!(lines.iter().all(|line| !line.ends_with("deleted")), "{expected}: {lines:?}");
    }
}

#[test]
fn probe_that_has_left_the_files_stays_while_another_refers_to_it() {
    let shop = probe_at("shop", "");
    let dependent = probe_at("cart", "cart").replace("slo:", "dependsOn: [shop], slo:");
    for (stored, first) in [(shop.clone(), "store renamed"), (shop + &dependent, "store created")] {
        let key =
            ResourceKey { kind: "Probe".into(), namespace: "default".into(), name: "shop".into() };
        let asked = ApplyRequest { gone: vec![key], ..ApplyRequest::default() };

        let changes = try_out(&stored, &probe_at("store", ""), asked, "admin");

        assert_eq!((changes[0].as_str(), changes.len()), (first, 2), "{changes:?}");
    }
}
