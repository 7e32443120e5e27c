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
        state.resources.put(p.resource);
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
    assert!(!delete("r99").1);
}
