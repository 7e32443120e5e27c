//! The links of a notification: to the page of its incident, to the runbook, and to the trace of a
//! failed run. `externalUrl` and `traceUrl` in coordinator.yaml set where they lead.

use probity_core::alerting::incidents;
use probity_proto::text::printable;
use probity_proto::v1::{EpisodeRecord, Observed, RunDetail};
use probity_rpc::config::check_web_url;

use crate::config::LinkConfig;

/// The links of one notification. An empty text means that there is no such link.
#[derive(Debug, Clone, Default)]
pub(crate) struct Links {
    /// The page of the incident.
    pub(crate) incident: String,
    pub(crate) runbook: String,
    /// The first page of the cluster, for a message about many incidents.
    pub(crate) overview: String,
    /// The trace of a failed run.
    pub(crate) trace: String,
}

impl Links {
    /// Returns the links for an episode. A resolved episode has only the link to its incident.
    pub(crate) fn of(config: &LinkConfig, episode: &EpisodeRecord) -> Links {
        let incident = match (config.external_url.as_str(), incidents::own_number(episode)) {
            ("", _) => String::new(),
            // A test notification has no incident. Its link still shows whether the address works.
            (base, 0) => format!("{base}/"),
            (base, number) => format!("{base}/incidents/{}/{number}", episode.namespace),
        };
        let overview =
            if incident.is_empty() { String::new() } else { format!("{}/", config.external_url) };
        if episode.resolved_at_us != 0 {
            return Links { incident, overview, ..Links::default() };
        }
        let trace = config.trace(&episode.trace_id).unwrap_or_default();
        let runbook = episode.annotations.get("runbook_url").map(|url| printable(url));
        let runbook = runbook.filter(|url| check_web_url(url).is_ok()).unwrap_or_default();
        Links { incident, overview, runbook: runbook.into_owned(), trace }
    }

    /// Like [`Links::of`], for a notification. An alert can fire on the first bad runs, which their
    /// target did not record. The link then leads to a sampled run in `present`, if there is one.
    /// So it does if the runs fail in another way now.
    pub(crate) fn of_present(
        config: &LinkConfig,
        episode: &EpisodeRecord,
        present: Option<&Observed>,
    ) -> Links {
        let mut links = Links::of(config, episode);
        let at_firing = episode.evidence.as_ref().and_then(|evidence| evidence.observed.as_ref());
        let runs = [at_firing, present].into_iter().flatten().filter_map(|seen| seen.run.as_ref());
        let how = |run: &RunDetail| (run.reason, run.http_status);
        let now = present.and_then(|seen| seen.run.as_ref()).map(how);
        let runs = runs.filter(|run| now.is_none_or(|now| now == how(run)));
        if episode.resolved_at_us == 0
            && let Some(url) =
                runs.filter(|run| run.sampled).find_map(|run| config.trace(&run.trace_id))
        {
            links.trace = url;
        }
        links
    }

    /// Returns the name and URL of each link that is set. The most important comes first: incident,
    /// then runbook, then trace.
    pub(crate) fn named(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let all =
            [("Incident", &self.incident), ("Runbook", &self.runbook), ("Trace", &self.trace)];
        all.into_iter().filter(|(_, url)| !url.is_empty()).map(|(name, url)| (name, url.as_str()))
    }
}

#[cfg(test)]
mod tests {
    use probity_proto::v1::AlertEvidence;

    use super::*;

    #[test]
    fn notification_links_to_the_first_run_that_was_sampled() {
        let config = LinkConfig { trace_url: "/{traceId}".to_owned(), ..LinkConfig::default() };
        let observed = |trace_id: &str, sampled| {
            let run = RunDetail { trace_id: trace_id.to_owned(), sampled, ..RunDetail::default() };
            Observed { run: Some(run), ..Observed::default() }
        };
        for (at_firing, now, expected) in
            [(true, true, "/a"), (false, true, "/b"), (false, false, "/a")]
        {
            let evidence =
                AlertEvidence { observed: Some(observed("a", at_firing)), ..Default::default() };
            let episode = EpisodeRecord {
                trace_id: "a".to_owned(),
                evidence: Some(evidence),
                ..EpisodeRecord::default()
            };

            let links = Links::of_present(&config, &episode, Some(&observed("b", now)));

            assert_eq!(links.trace, expected, "sampled at first: {at_firing}, now: {now}");
        }
    }

    #[test]
    fn link_follows_a_change_of_the_reason() {
        let config = LinkConfig { trace_url: "/{traceId}".to_owned(), ..LinkConfig::default() };
        let observed = |trace_id: &str, http_status| {
            let trace_id = trace_id.to_owned();
            let run = RunDetail { trace_id, sampled: true, http_status, ..RunDetail::default() };
            Observed { run: Some(run), ..Observed::default() }
        };
        let evidence = AlertEvidence { observed: Some(observed("a", 500)), ..Default::default() };
        let episode = EpisodeRecord { evidence: Some(evidence), ..EpisodeRecord::default() };

        let links = Links::of_present(&config, &episode, Some(&observed("b", 502)));

        assert_eq!(links.trace, "/b");
    }

    #[test]
    fn only_valid_links_are_made() {
        let config = LinkConfig {
            external_url: "https://probity.example.com/p".to_owned(),
            trace_url: "https://jaeger.example.com/trace/{traceId}".to_owned(),
        };
        let episode = |trace_id: &str, runbook: &str| EpisodeRecord {
            namespace: "shop".to_owned(),
            number: 42,
            trace_id: trace_id.to_owned(),
            annotations: [("runbook_url".to_owned(), runbook.to_owned())].into(),
            ..EpisodeRecord::default()
        };
        let links = Links::of(&config, &episode("4bf92f", "https://wiki.example.com/a"));
        let named: Vec<(&str, &str)> = links.named().collect();
        let expected = [
            ("Incident", "https://probity.example.com/p/incidents/shop/42"),
            ("Runbook", "https://wiki.example.com/a"),
            ("Trace", "https://jaeger.example.com/trace/4bf92f"),
        ];
        assert_eq!(named, expected);
        for (trace_id, runbook) in [("", ""), ("../x", "javascript:alert(1)"), ("4 b", "wiki")] {
            let links = Links::of(&config, &episode(trace_id, runbook));
            assert_eq!(links.named().count(), 1, "{links:?}");
        }
        let without = Links::of(&LinkConfig::default(), &episode("4bf92f", ""));
        assert_eq!(without.named().count(), 0);
    }
}
