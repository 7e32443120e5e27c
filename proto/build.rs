//! Generates the prost messages from `schema/`, without protoc.
use std::path::Path;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let dir = Path::new("schema");
    let mut files: Vec<_> =
        std::fs::read_dir(dir)?.map(|entry| entry.map(|e| e.path())).collect::<Result<_, _>>()?;
    files.sort();
    println!("cargo:rerun-if-changed=schema");
    let descriptors = protox::compile(&files, [dir])?;
    prost_build::Config::new()
        // Sorted maps give each value one encoding, which must be the same on every replica.
        .btree_map(["."])
        // Several threads keep, send and write these messages at the same time. With `Bytes`
        // fields, they share the data instead of copying it.
        .bytes([
            ".probity.v1.RaftEntry",
            ".probity.v1.AssignmentRecord",
            ".probity.v1.ArchivedRecord",
            ".probity.v1.ArchiveIndex",
        ])
        // Box this field: it is rarely set, but as large as all other fields of `Applied` together.
        .boxed(".probity.v1.Applied.token")
        .boxed(".probity.v1.Command.browser_edit")
        .boxed(".probity.v1.RunDetail.journey")
        .boxed(".probity.v1.ReportRow.look")
        .boxed(".probity.v1.ReportRow.path")
        .boxed(".probity.v1.CheckRecord.paths")
        .boxed(".probity.v1.VoterRecord.looks")
        .boxed(".probity.v1.ReportRow.extra_run")
        .boxed(".probity.v1.ExternalAlertsRecord.turn")
        .boxed(".probity.v1.AssignmentRecord.extra_plan")
        .boxed(".probity.v1.AssignmentRecord.counted_packets")
        .boxed(".probity.v1.OpenHistoryRecord.packets")
        .boxed(".probity.v1.VoterRecord.extra_results")
        .boxed(".probity.v1.CheckRecord.late_runs")
        .boxed(".probity.v1.CheckRecord.zones")
        .boxed(".probity.v1.CheckZones.link")
        .boxed(".probity.v1.AlertEvidence.links")
        .boxed(".probity.v1.CheckRecord.closed")
        .boxed(".probity.v1.EpisodeRecord.closed")
        .boxed(".probity.v1.RetiredCheckRecord.closed")
        .boxed(".probity.v1.Resource.written")
        .boxed(".probity.v1.DrillAssignment.journey")
        // Each probe and each check takes the room of the largest kind of probe.
        .boxed(".probity.v1.DnsCheck.expect")
        .boxed(".probity.v1.HttpCheck.auth")
        .boxed(".probity.v1.HttpStep.auth")
        .boxed(".probity.v1.HttpCheck.proxy")
        .boxed(".probity.v1.ProbeSpec.discovery")
        .boxed(".probity.v1.ProbeSpec.net")
        .boxed(".probity.v1.CheckSpec.net")
        .boxed(".probity.v1.CheckSpec.secret_rights")
        .boxed(".probity.v1.HttpCheck.tls")
        .boxed(".probity.v1.TcpCheck.tls")
        .boxed(".probity.v1.DnsCheck.tls")
        .boxed(".probity.v1.GrpcCheck.tls")
        .boxed(".probity.v1.WebSocketCheck.tls")
        .boxed(".probity.v1.TlsCheck.options")
        .boxed(".probity.v1.OAuth2ClientCredentials.tls")
        // Most SLOs are plain, and a cluster can have 10,000.
        .boxed(".probity.v1.SloSpec.indicator")
        .boxed(".probity.v1.SloSpec.rules")
        .boxed(".probity.v1.MetricQuery.connection")
        .boxed(".probity.v1.ObjectiveCounts.as_events")
        .compile_fds(descriptors)?;
    Ok(())
}
