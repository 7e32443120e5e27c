//! Reads the responses of a coordinator of 0.7.0, during a rolling upgrade.

use serde::{Deserialize, Deserializer};

use super::status::{Happening, HappeningKind};

/// Reads the timeline of a game day. Release 0.7.0 repeats each `routed` as `delivered`. This drops
/// the copies, so that no report claims a delivery that was not seen.
pub(crate) fn read_timeline<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<Vec<Happening>, D::Error> {
    let mut events = Vec::<Happening>::deserialize(from)?;
    events.dedup_by(|next, event| {
        event.what == HappeningKind::Routed
            && next.what == HappeningKind::Delivered
            && next.detail == event.detail
    });
    Ok(events)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_copy_of_a_routed_event_is_dropped() {
        let sent = [("routed", "a"), ("delivered", "a"), ("routed", "b"), ("delivered", "c")];
        let sent = sent.map(|(what, detail)| Happening {
            what: what.into(),
            detail: detail.to_owned(),
            ..Happening::default()
        });

        let read = read_timeline(serde_json::to_value(sent).expect("JSON")).expect("a timeline");

        let details = Vec::from_iter(read.iter().map(|event| event.detail.as_str()));
        assert_eq!(details, ["a", "b", "c"]);
    }
}
