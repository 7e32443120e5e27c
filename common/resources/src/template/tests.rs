//! Tests the checks and the limits of templates.

use serde_json::json;

use super::*;

#[test]
fn template_prints_chooses_and_loops() {
    let values = json!({
        "severity": "page", "summary": "checkout is failing", "status": "firing",
        "labels": {"team": "payments", "slo": "web"}, "ends_at": "",
    });
    for (template, text) in [
        ("{{ severity | upper }}: {{ summary }}", "PAGE: checkout is failing"),
        ("{{ labels.team }}/{{ labels['slo'] }}{{ labels.absent }}", "payments/web"),
        ("{% if severity in ['page', 'critical'] %}!{% else %}.{% endif %}", "!"),
        (
            "{% for k, v in labels | items %}\n{{ k }}={{ v }}\n{% endfor %}\n",
            "slo=web\nteam=payments",
        ),
        ("{{ ends_at | default('now') }} {{ summary | truncate(10) }}", "now checkout\u{2026}"),
    ] {
        assert_eq!(check(template), [], "{template}");
        assert_eq!(render(template, &values).as_deref(), Ok(text), "{template}");
    }
}

#[test]
fn error_has_its_line_and_column() {
    let place = |template: &str| {
        let problem = check(template).into_iter().next().expect("a problem");
        (problem.line, problem.column, format!("{} ({})", problem.message, problem.hint))
    };
    for (template, line, column, part) in [
        ("ü {{ summry }}", 1, 6, "unknown variable \"summry\" (did you mean \"summary\"?)"),
        ("a\n{{ slo | shout }}", 2, 10, "unknown filter \"shout\" (known here: upper"),
        ("a\n  {% if slo %}", 2, 3, ""),
        ("{{ slo", 1, 1, ""),
        ("{% include '/etc/passwd' %}", 1, 4, ""),
    ] {
        let (found_line, found_column, text) = place(template);
        assert!(text.contains(part), "{template}: {text}");
        assert_eq!(found_line, line, "{template}: {text}");
        if !part.is_empty() {
            assert_eq!(found_column, column, "{template}: {text}");
        }
    }
}

#[test]
fn template_cannot_use_up_memory_or_time() {
    for template in [
        "{% set a = summary ~ summary %}{{ a }}",
        "{{ summary * 100000000 }}",
        "{{ 'a' * 100000000 }}",
        "{% for a in [summary ~ summary] %}{{ a }}{% endfor %}",
        "{% for a in summary | items %}{{ summary ~ a }}{% endfor %}",
        "{{ range(100000) }}",
        "{{ labels.items() }}",
    ] {
        assert_ne!(check(template), [], "{template}");
        assert!(render(template, &json!({"summary": "x"})).is_err(), "{template}");
    }
    let labels: serde_json::Map<_, _> =
        (0..100).map(|n| (n.to_string(), "x".repeat(100).into())).collect();
    let nested = "{% for a in labels %}{% for b in labels %}{% for c in labels %}{{ a }}\
                  {% endfor %}{% endfor %}{% endfor %}";
    let rendered = render(nested, &json!({"labels": labels}));
    assert!(rendered.is_err_and(|error| error.contains("fuel")));
    let long = render("{{ summary }}", &json!({"summary": "x".repeat(OUTPUT_BYTES_MAX + 1)}));
    assert!(long.is_err());
}

#[test]
fn filters_cannot_multiply_a_text() {
    for template in ["{{ [[slo] | upper] | upper }}", "{{ slo | items }}"] {
        let rendered = render(template, &json!({"slo": "web"}));
        assert!(rendered.is_err_and(|error| error.contains("needs a")), "{template}");
    }
}

#[test]
fn template_cannot_overflow_the_stack() {
    for template in [
        ["{{ labels", &".a".repeat(4_000), " }}"].concat(),
        ["{{ ", &"-".repeat(8_000), "1 }}"].concat(),
        ["{% if 0 %}", &"{%elif 0%}".repeat(800), "{% endif %}"].concat(),
    ] {
        assert_eq!(check(&template)[0].message, "the template is too complex");
    }
    // The deepest template within the limits does not overflow the parser's stack.
    let deepest = ["{% if 1 %}".repeat(BRANCHES_MAX), "[".repeat(TAG_TOKENS_MAX)].join("{{");
    assert!(check(&deepest)[0].message.contains("unexpected end"), "{:?}", check(&deepest));
}
