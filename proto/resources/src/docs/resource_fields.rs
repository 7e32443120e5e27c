//! The documentation of the fields of all resources except probes.

use probity_proto::docs::REQUIRED;

use super::row::Row;

pub(super) const FIELDS: &[Row] = &[
    (
        "slo",
        "object",
        "",
        "A service level objective in the format of OpenSLO v1, whose metric source is a probe.",
    ),
    ("slo.spec.service", "string", "", "Name of the service. It becomes a label of the alerts."),
    ("slo.spec.description", "string", "", "What the objective means, for people."),
    (
        "slo.spec.indicator",
        "object",
        "",
        "The measured ratio: spec.ratioMetric with good and total, each with {metricSource: {type: \
         probity, spec: {probe, outcome: good, maxDuration}}}.",
    ),
    (
        "slo.spec.timeWindow",
        "array",
        "",
        "The period of the objective: exactly one {duration, isRolling: true}.",
    ),
    (
        "slo.spec.budgetingMethod",
        "string",
        "Occurrences",
        "How the ratio is computed. Only Occurrences is supported: good runs divided by all runs.",
    ),
    (
        "slo.spec.objectives",
        "array",
        "",
        "The objective: exactly one {displayName, target or targetPercent}.",
    ),
    (
        "slo.spec.alertPolicies",
        "array",
        "the SRE workbook's rules",
        "Burn rate policies, as [{alertPolicyRef: NAME}]. An empty list disables alerts.",
    ),
    (
        "burnratepolicy",
        "object",
        "",
        "Rules for alerts on burn rates, with several windows and rates (SRE workbook, chapter 5).",
    ),
    (
        "burnratepolicy.spec.rules",
        "array",
        "",
        "List of rules: {name, severity, burnRate, long, short}. severity is any word that your \
         routes use, such as critical; the default is page.",
    ),
    (
        "burnratepolicy.spec.evidence",
        "object",
        "{badRuns: 2, probers: 2}",
        "An alert needs this many bad runs from this many probers. If fewer probers are assigned, \
         it needs bad runs from all of them.",
    ),
    (
        "burnratepolicy.spec.noData",
        "object",
        "{severity: ticket, missingPercent: 50, for: 5m}",
        "Alerts if more than this share of the probers reports nothing for this time. \
         `missingPercent: 100` switches this alert off.",
    ),
    (
        "burnratepolicy.spec.labels",
        "object",
        "",
        "Labels of the alerts. They are part of an alert's identity.",
    ),
    (
        "burnratepolicy.spec.annotations",
        "object",
        "",
        "Annotations of the alerts, such as runbook_url.",
    ),
    ("receiver", "object", "", "A destination for alert notifications."),
    (
        "receiver.spec.webhook",
        "object",
        "",
        "A URL that receives CloudEvents 1.0 as structured JSON: {url, auth, tls, hmac}. The url \
         is a text or {secretRef}. For auth and tls see receiver.spec.alertmanager; token: \
         {secretRef} is short for auth: {bearer: {secretRef}}. hmac: {secretRef} signs each \
         request as in Standard Webhooks.",
    ),
    (
        "receiver.spec.alertmanager",
        "object",
        "",
        "An Alertmanager (API v2): {urls, auth, tls}. urls are the URLs of all its replicas, \
         without /api/v2/alerts. auth is {basic: {username, password: {secretRef}}} or {bearer: \
         {secretRef}}. tls is {ca, clientCertificate, clientKey}, each a {secretRef} of PEM text.",
    ),
    (
        "receiver.spec.pagerduty",
        "object",
        "",
        "A PagerDuty service (Events API v2): {routingKey: {secretRef}, url, webhookSecret: \
         {secretRef}}. The url is needed outside the US region: \
         https://events.eu.pagerduty.com/v2/enqueue. With webhookSecret, acknowledgements in \
         PagerDuty come back to Probity.",
    ),
    (
        "receiver.spec.opsgenie",
        "object",
        "",
        "An Opsgenie integration (Alert API v2): {apiKey: {secretRef}, url, webhookSecret: \
         {secretRef}}. The url is needed outside the US region: https://api.eu.opsgenie.com. With \
         webhookSecret, acknowledgements in Opsgenie come back to Probity.",
    ),
    (
        "receiver.spec.slack",
        "object",
        "",
        "A Slack channel: {url: {secretRef}} of an incoming webhook.",
    ),
    (
        "receiver.spec.teams",
        "object",
        "",
        "A Microsoft Teams channel or chat: {url: {secretRef}} of a Workflows webhook.",
    ),
    (
        "receiver.spec.email",
        "object",
        "",
        "E-mail through an SMTP server. All recipients get the same message.",
    ),
    ("receiver.spec.email.server", "string", REQUIRED, "The mail server, as HOST:PORT."),
    ("receiver.spec.email.from", "string", REQUIRED, "The sender, as ADDRESS or NAME <ADDRESS>."),
    ("receiver.spec.email.to", "array", REQUIRED, "The recipients; at most 50."),
    (
        "receiver.spec.email.auth",
        "object",
        "",
        "The account on the mail server: {basic: {username, password: {secretRef}}}.",
    ),
    (
        "receiver.spec.email.tls",
        "string",
        "starttls",
        "How the connection is encrypted: starttls, implicit (port 465), or none. If the server \
         does not support the chosen encryption, no message is sent.",
    ),
    (
        "receiver.spec.email.allowPlainText",
        "boolean",
        "false",
        "Allow tls: none for a mail server on another host.",
    ),
    (
        "receiver.spec.email.ca",
        "object",
        "",
        "{secretRef} of certificate authorities in PEM, in addition to those of the host.",
    ),
    (
        "receiver.spec.template",
        "object",
        "",
        "Custom notification texts, in Jinja syntax (values, if blocks and for loops). The \
         values are status, summary, description, next_step, severity, alertname, namespace, \
         service, slo, rule, labels, annotations, starts_at, ends_at, cluster and receiver.",
    ),
    (
        "receiver.spec.template.title",
        "string",
        "",
        "The short text, such as '{{ severity }}: {{ summary }}'.",
    ),
    ("receiver.spec.template.text", "string", "", "The long text."),
    (
        "route",
        "object",
        "",
        "Selects alerts and sends them to receivers. If several routes match an alert, all of them \
         deliver it.",
    ),
    (
        "route.spec.match",
        "object",
        "",
        "Labels that an alert must have: severity, service, slo, rule, or labels of its policy.",
    ),
    ("route.spec.receivers", "array", "", "Names of the receivers."),
    (
        "maintenance",
        "object",
        "",
        "Planned work on some probes and SLOs of its namespace, once or at regular times.",
    ),
    (
        "maintenance.spec.selector",
        "object",
        REQUIRED,
        "The probes and SLOs. If both names and matchLabels are given, both must match. An SLO is \
         also selected if its probe is.",
    ),
    (
        "maintenance.spec.selector.matchLabels",
        "object",
        "",
        "Labels that a probe or an SLO has in its metadata.",
    ),
    (
        "maintenance.spec.selector.names",
        "array",
        "",
        "Names of probes and SLOs. '*' selects all of them in the namespace.",
    ),
    (
        "maintenance.spec.schedule",
        "object",
        REQUIRED,
        "Either a single window ({start, end}), or recurring ones ({cron, timeZone, duration}).",
    ),
    (
        "maintenance.spec.schedule.start",
        "string",
        "when the maintenance is created",
        "Start of a single window, such as 2026-12-27T02:00:00+01:00. A time without an offset is \
         in timeZone.",
    ),
    (
        "maintenance.spec.schedule.end",
        "string",
        "",
        "End of a single window. Alternatively, give its duration.",
    ),
    (
        "maintenance.spec.schedule.duration",
        "duration",
        "",
        "How long each window lasts; 1s to 31d.",
    ),
    (
        "maintenance.spec.schedule.cron",
        "string",
        "",
        "When recurring windows begin: minute, hour, day of the month, month, day of the week, for \
         example 0 2 * * SUN.",
    ),
    (
        "maintenance.spec.schedule.timeZone",
        "string",
        "",
        "Time zone of cron, and of times without an offset, such as Europe/Berlin or UTC.",
    ),
    (
        "maintenance.spec.notifications",
        "string",
        "suppress",
        "suppress: hold back notifications until the window ends, then send them if the alert \
         still fires. deliver: send them as usual.",
    ),
    (
        "maintenance.spec.budget",
        "string",
        "count",
        "count: bad runs spend the error budget. exclude: they do not, but alert rules still see \
         them.",
    ),
    (
        "maintenance.spec.probing",
        "string",
        "continue",
        "continue: the selected probes keep running. pause: they do not run.",
    ),
    (
        "maintenance.spec.reason",
        "string",
        "",
        "Reason for the maintenance, such as a change number. It appears in events and \
         notifications.",
    ),
    (
        "scenario",
        "object",
        "",
        "A game day: the steady state, the faults to inject, and the expected effects.",
    ),
    (
        "scenario.spec.parameters",
        "object",
        "",
        "Parameters, as NAME: {type: duration|int|percent|string|rate, default, max}. Other fields \
         refer to them as $(params.NAME).",
    ),
    ("scenario.spec.maxDuration", "duration", "15m", "A game day that takes longer is aborted."),
    (
        "scenario.spec.budget",
        "string",
        "count",
        "Whether the runs during a game day count in error budgets: count or exclude.",
    ),
    (
        "scenario.spec.targets",
        "object",
        "",
        "Hosts or pods that get faults, as NAME: {selector: {matchLabels}, pods: {matchLabels, \
         namespace}, percent, max}.",
    ),
    (
        "scenario.spec.steadyState",
        "array",
        "",
        "Conditions that must hold before the first fault is injected.",
    ),
    (
        "scenario.spec.steps",
        "array",
        "",
        "Steps that run in order: {name, fault, target, with, after, for, undo}.",
    ),
    ("scenario.spec.abortIf", "array", "", "Conditions that abort the game day immediately."),
    (
        "scenario.spec.expect",
        "array",
        "",
        "Expected effects: {alert: SLO/RULE, firesWithin, resolvesWithin | fires: never}, {probe, \
         verdict, within, recoversWithin} or {slo, budgetSpent}.",
    ),
];
