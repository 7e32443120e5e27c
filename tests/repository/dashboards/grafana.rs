//! Turns rows of panels into the JSON of a Grafana dashboard.

use serde_json::{Value, json};

/// The width of Grafana's grid.
const COLUMNS: usize = 24;

/// The filters, each as (label, title, the series that offer its values).
pub(super) const FILTERS: [(&str, &str, &str); 4] = [
    ("namespace", "Namespace", r#"{__name__=~"probity_check_verdict|probity_slo_data_stale"}"#),
    ("probe", "Probe", r#"probity_check_verdict{namespace=~"$namespace"}"#),
    ("slo", "SLO", r#"probity_slo_data_stale{namespace=~"$namespace"}"#),
    ("prober", "Prober", "probity_prober_alive"),
];

/// How a panel shows its queries.
#[derive(Clone, Copy)]
pub(super) enum View {
    /// A number that should be 0, and its colour if it is not.
    Count(&'static str),
    YesOrNo,
    /// The labels of the series that exist now.
    List,
    /// The same with a column of values, which has this title. The worst value is first.
    Ranking(&'static str, Worst),
    Chart,
    /// A chart with a red area below 0.
    BudgetChart,
}

/// The end of a ranking that needs attention.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Worst {
    Lowest,
    Highest,
}

pub(super) struct Panel {
    pub(super) title: String,
    pub(super) description: &'static str,
    pub(super) view: View,
    pub(super) unit: &'static str,
    /// Each with its legend.
    pub(super) queries: Vec<(String, String)>,
}

/// A heading and its lines of panels. The panels of a line share the width.
pub(super) struct Row {
    pub(super) title: String,
    pub(super) is_collapsed: bool,
    pub(super) lines: Vec<Vec<Panel>>,
}

fn source() -> Value {
    json!({"type": "prometheus", "uid": "${datasource}"})
}

/// `base` is the colour below the first step.
fn thresholds(base: &str, steps: &[(f64, &str)]) -> Value {
    let steps = steps.iter().map(|(value, color)| json!({"value": value, "color": color}));
    let steps: Vec<_> = [json!({"value": null, "color": base})].into_iter().chain(steps).collect();
    json!({"mode": "absolute", "steps": steps})
}

fn stat(thresholds: Value, words: Option<Value>) -> Value {
    // Missing data must not look like good news.
    let result = json!({"text": "No data", "color": "orange"});
    let no_data = json!({"type": "special", "options": {"match": "null", "result": result}});
    let words = words.map(|words| json!({"type": "value", "options": words}));
    let mappings: Vec<_> = words.into_iter().chain([no_data]).collect();
    json!({
        "type": "stat",
        "fieldConfig": {
            "defaults": {"decimals": 0, "thresholds": thresholds, "mappings": mappings},
            "overrides": [],
        },
        "options": {
            "colorMode": "background",
            "graphMode": "none",
            "textMode": "value",
            "reduceOptions": {"calcs": ["lastNotNull"]},
        },
    })
}

fn table(ranking: Option<(&str, Worst)>) -> Value {
    let (value, worst) = ranking.unwrap_or(("Value", Worst::Highest));
    let colors = match worst {
        Worst::Lowest => thresholds("red", &[(0.0, "orange"), (0.25, "green")]),
        Worst::Highest => thresholds("orange", &[(6.0, "red")]),
    };
    let colored = json!({
        "matcher": {"id": "byType", "options": "number"},
        "properties": [
            {"id": "thresholds", "value": colors},
            {"id": "custom.cellOptions", "value": {"type": "color-background"}},
        ],
    });
    let columns = json!({
        "excludeByName": {"Time": true, "Value": ranking.is_none()},
        "indexByName": {"namespace": 0, "probe": 1, "target": 2, "slo": 3, "rule": 4, "Value": 5},
        "renameByName": {
            "namespace": "Namespace", "probe": "Probe", "target": "Target", "slo": "SLO",
            "rule": "Rule", "Value": value,
        },
    });
    let order = ranking.map(|_| json!({"displayName": value, "desc": worst == Worst::Highest}));
    json!({
        "type": "table",
        "fieldConfig": {"defaults": {"noValue": "-"}, "overrides": [colored]},
        "options": {"showHeader": true, "sortBy": Vec::from_iter(order)},
        "transformations": [{"id": "organize", "options": columns}],
    })
}

fn chart() -> Value {
    json!({
        "type": "timeseries",
        // A soft minimum gives way to a negative value.
        "fieldConfig": {
            "defaults": {"custom": {"fillOpacity": 5, "axisSoftMin": 0}},
            "overrides": [],
        },
        "options": {
            "legend": {
                "showLegend": true, "displayMode": "list", "placement": "bottom", "calcs": [],
            },
            "tooltip": {"mode": "multi", "sort": "desc"},
        },
    })
}

impl View {
    fn json(self) -> Value {
        match self {
            View::Count(color) => stat(thresholds("green", &[(0.5, color)]), None),
            View::YesOrNo => {
                let words = json!({"0": {"text": "No"}, "1": {"text": "Yes"}});
                stat(thresholds("red", &[(1.0, "green")]), Some(words))
            }
            View::List => table(None),
            View::Ranking(value, worst) => table(Some((value, worst))),
            View::Chart => chart(),
            View::BudgetChart => {
                let mut chart = chart();
                let defaults = &mut chart["fieldConfig"]["defaults"];
                defaults["thresholds"] = thresholds("red", &[(0.0, "transparent")]);
                defaults["custom"]["thresholdsStyle"] = json!({"mode": "area"});
                defaults["custom"]["axisSoftMax"] = json!(1);
                chart
            }
        }
    }

    fn height(self) -> usize {
        match self {
            View::Count(_) | View::YesOrNo => 3,
            View::List | View::Ranking(..) | View::Chart | View::BudgetChart => 8,
        }
    }
}

impl Panel {
    fn json(&self) -> Value {
        let mut panel = self.view.json();
        let is_chart = panel["type"] == "timeseries";
        let format = if panel["type"] == "table" { "table" } else { "time_series" };
        let targets = self.queries.iter().zip('A'..).map(|((expr, legend), id)| {
            json!({
                "refId": id.to_string(),
                "datasource": source(),
                "expr": expr,
                "legendFormat": legend,
                "format": format,
                "instant": !is_chart,
                "range": is_chart,
            })
        });
        panel["targets"] = targets.collect();
        panel["title"] = json!(self.title);
        panel["description"] = json!(self.description);
        panel["datasource"] = source();
        panel["fieldConfig"]["defaults"]["unit"] = json!(self.unit);
        panel
    }
}

fn lay_out(rows: &[Row]) -> Vec<Value> {
    let (mut all, mut id, mut y) = (Vec::new(), 0, 0);
    for row in rows {
        id += 1;
        let mut heading = json!({
            "id": id,
            "type": "row",
            "title": row.title,
            "collapsed": row.is_collapsed,
            "gridPos": {"h": 1, "w": COLUMNS, "x": 0, "y": y},
            "panels": [],
        });
        y += 1;
        let (mut panels, mut line_y) = (Vec::new(), y);
        for line in &row.lines {
            let (w, h) = (COLUMNS / line.len(), line[0].view.height());
            for (i, panel) in line.iter().enumerate() {
                id += 1;
                let mut panel = panel.json();
                panel["id"] = json!(id);
                panel["gridPos"] = json!({"h": h, "w": w, "x": i * w, "y": line_y});
                panels.push(panel);
            }
            line_y += h;
        }
        // A collapsed row contains its panels, and an open row is followed by them.
        if row.is_collapsed {
            heading["panels"] = json!(panels);
            all.push(heading);
        } else {
            all.push(heading);
            all.extend(panels);
            y = line_y;
        }
    }
    all
}

fn variables() -> Vec<Value> {
    let data_source = json!({
        "name": "datasource",
        "type": "datasource",
        "query": "prometheus",
        "label": "Data source",
    });
    let filters = FILTERS.map(|(name, title, series)| {
        json!({
            "name": name,
            "label": title,
            "type": "query",
            "datasource": source(),
            "query": format!("label_values({series}, {name})"),
            // Read the values again when the time range changes, and sort them by name.
            "refresh": 2,
            "sort": 1,
            "multi": true,
            "includeAll": true,
            "allValue": ".*",
            "current": {"text": "All", "value": "$__all"},
        })
    });
    [data_source].into_iter().chain(filters).collect()
}

pub(super) fn dashboard(rows: &[Row]) -> Value {
    json!({
        "uid": "probity",
        "title": "Probity",
        "tags": ["probity"],
        "schemaVersion": 39,
        "editable": true,
        "graphTooltip": 1,
        "refresh": "30s",
        "time": {"from": "now-1h", "to": "now"},
        "templating": {"list": variables()},
        "panels": lay_out(rows),
    })
}
