//! The buttons on the page of a probe.

use maud::{Html, html};
use probity_api::{MaintenanceProbing, Metadata, Object, Probe};

use super::editor::{ProbeSource, delete_form};
use crate::health::alert_handling::{is_job, pause};
use crate::ui::controls::Permissions;
use crate::ui::fields::{duration_field, result_area};
use crate::ui::shell::probe_path;

pub(super) fn buttons(
    may: &Permissions,
    probe: &Object<Probe>,
    source: ProbeSource,
    version: i64,
) -> Html {
    let Metadata { namespace, name, .. } = &probe.metadata;
    html! {
        @if may.publish.contains(namespace) && !is_job(&probe.status) {
            form #run data-post="/api/v1/probe-runs" data-result="result" method="post" {
                input type="hidden" name="namespace" value=(namespace);
                input type="hidden" name="name" value=(name);
                button.btn { "Run now" }
            }
        }
        @if may.edit.contains(namespace) {
            @if source == ProbeSource::LostFile { (delete_form(&probe.metadata, version)) }
            @if source.is_editable() {
                a.btn href={ (probe_path(namespace, name)) "/edit" } { "Edit" }
            }
            @if pause(&probe.status).is_none() { button.btn popovertarget="pause" { "Pause" } }
            a.btn href={ "/alerting/maintenance?namespace=" (namespace) "&probe=" (name) } {
                "Maintenance"
            }
        }
        @if may.publish.contains(namespace) {
            @for work in &probe.status.maintenance {
                form data-post="/api/v1/maintenance-ends" data-result="result" method="post"
                    data-ask={ "End " (work.name) " for all probes that it covers?" } {
                    input type="hidden" name="namespace" value=(namespace);
                    input type="hidden" name="name" value=(work.name);
                    button.btn {
                        @if work.probing == MaintenanceProbing::Pause { "Resume" }
                        @else { "End " (work.name) }
                    }
                }
            }
        }
    }
}

/// The dialog that the button "Pause" opens.
pub(super) fn pause_dialog(may: &Permissions, probe: &Metadata) -> Html {
    html! {
        @if may.edit.contains(&probe.namespace) {
            div #pause popover {
                form.fields data-post="/api/v1/maintenance-starts" data-result="not-paused"
                    method="post" {
                    p { "A paused probe does not run or notify. It resumes automatically." }
                    input type="hidden" name="namespace" value=(probe.namespace);
                    input type="hidden" name="selector" value=(probe.name);
                    input type="checkbox" hidden checked name="pauseProbing";
                    (duration_field("Duration", "1h"))
                    label { "Reason" input name="reason"; }
                    button.btn.main { "Pause" }
                }
                (result_area("not-paused"))
            }
        }
    }
}
