//! Tests that an acknowledged or old page does not hide a recurrence, or another site's failure.

use probity_proto::v1::*;

use crate::common::World;
use crate::on_call::*;
use crate::outages::list;

fn keys_at_pager(on_call: &OnCall) -> Vec<u64> {
    let rows = on_call.world.state.outbox.iter().filter(|row| row.receiver == "pager");
    let mut keys: Vec<u64> = rows.map(|row| row.group).collect();
    keys.sort_unstable();
    keys.dedup();
    keys
}

#[test]
fn recurrence_rings_again_only_if_it_lasts() {
    for (seconds, pages) in [(25, 1), (35, 2), (200, 2)] {
        let mut on_call = OnCall::new(to(&["pager", "chat"]), vec![watched("web", "a", 10, &[])]);
        on_call.break_(&["web"]);
        let mut messages = on_call.run(80);
        on_call.break_(&[]);
        on_call.run(15);

        on_call.break_(&["web"]);
        messages.extend(on_call.run(seconds));

        let in_chat = messages.iter().filter(|message| *message == "chat firing web").count();
        assert_eq!((in_chat, keys_at_pager(&on_call).len()), (pages, pages), "{messages:?}");
        assert!(!messages.contains(&"chat resolved web".to_owned()), "{messages:?}");

        on_call.break_(&[]);
        let ends = on_call.run(900);
        let count = |start: &str| ends.iter().filter(|end| end.starts_with(start)).count();
        assert_eq!((count("chat resolved"), count("pager resolved")), (1, pages), "{ends:?}");
    }
}

#[test]
fn lasting_recurrence_in_the_first_minute_of_a_page_gets_a_new_key() {
    for (seconds, pages) in [(20, 1), (40, 2), (200, 2)] {
        let mut on_call = OnCall::new(to(&["pager"]), vec![watched("web", "a", 10, &[])]);
        on_call.break_(&["web"]);
        assert_eq!(on_call.run(20), ["pager firing web"]);
        on_call.break_(&[]);
        on_call.run(15);

        on_call.break_(&["web"]);
        let messages = on_call.run(seconds);

        assert_eq!(keys_at_pager(&on_call).len(), pages, "after {seconds} s: {messages:?}");
    }
}

#[test]
fn other_failure_in_the_first_minute_of_a_page_gets_a_new_key_only_after_a_recovery() {
    for (still_broken, pages) in [(&["web"][..], 1), (&[][..], 2)] {
        let route = RouteSpec { group_by: names(&["team"]), ..to(&["pager"]) };
        let probes = vec![watched("web", "a", 10, &[]), watched("cart", "a", 10, &[])];
        let mut on_call = OnCall::new(route, probes);
        on_call.break_(&["web"]);
        let mut messages = on_call.run(30);
        on_call.break_(still_broken);
        on_call.run(15);

        on_call.break_(&[still_broken, &["cart"][..]].concat());
        messages.extend(on_call.run(90));

        assert_eq!(keys_at_pager(&on_call).len(), pages, "{still_broken:?}: {messages:?}");
    }
}

#[test]
fn edit_does_not_delay_the_page_of_a_recurrence() {
    // Without `downFor`, only an SLO watches the two targets.
    for (has_down_for, lasts_s) in [(true, 9), (false, 180)] {
        let mut resources = list(has_down_for);
        let mut on_call = OnCall::in_world(World::new(), to(&["pager"]), resources.clone());
        on_call.break_(&["default/pages/jobs"]);
        on_call.run(80);
        on_call.break_(&[]);
        on_call.run(8);

        on_call.break_(&["default/pages/jobs"]);
        on_call.run(lasts_s * 2 / 3);
        if let Some(resource::Spec::Probe(spec)) = &mut resources[0].spec {
            spec.timeout_us -= 1;
        }
        on_call.world.put(resources);

        on_call.run(lasts_s / 3 - 1);
        assert_eq!(keys_at_pager(&on_call).len(), 1, "{has_down_for}");
        on_call.run(4);
        assert_eq!(keys_at_pager(&on_call).len(), 2, "{has_down_for}");
    }
}

#[test]
fn acknowledgement_does_not_cover_a_site_that_no_message_has_named() {
    let acts: [fn(&mut OnCall); 2] = [
        |on_call| drop(on_call.acknowledge("default", 1, false)),
        |on_call| on_call.acknowledge_in("pager", "default#1"),
    ];
    // The alert of the shop is pending, or has fired and cannot be delivered.
    for (seconds, way) in [(2, 0), (2, 1), (20, 0), (20, 1)] {
        let probes = vec![watched("blog", "a", 10, &[]), watched("shop", "a", 10, &[])];
        let mut on_call = OnCall::new(to(&["pager"]), probes);
        on_call.break_(&["blog"]);
        on_call.run(8);
        on_call.break_(&["blog", "shop"]);
        assert_eq!(on_call.run(5), ["pager firing blog"]);
        on_call.is_unreachable = true;
        on_call.run(seconds);

        acts[way](&mut on_call);
        on_call.is_unreachable = false;
        let messages = on_call.run(20);

        let context = format!("after {seconds} s, way {way}: {messages:?}");
        assert!(messages.contains(&"pager firing shop".to_owned()), "{context}");
        assert_eq!(keys_at_pager(&on_call), [1, 2], "{context}");
        let is_acknowledged = |e: &EpisodeRecord| e.acknowledgement.is_some();
        let all = Vec::from_iter(on_call.world.state.episodes.iter().map(is_acknowledged));
        assert_eq!(all, [true, false], "{context}");
    }
}
