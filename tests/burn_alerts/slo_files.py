"""Files of Sloth and Pyrra for 99.9 %, each with the paging rules that its tool defines for it.

The tools record each ratio and alert on the records. These rules have the ratio in place.
"""

from dataclasses import dataclass

BUDGET = 0.001


@dataclass
class File:
    name: str
    tool: str
    document: dict
    # Pairs of an expression and its `for`.
    rules: list


def rate(selector, by=""):
    return f"sum{f' by ({by}) ' if by else ''}(rate({selector}[{{{{.window}}}}]))"


def burns(ratio, factor, *windows):
    return " and ".join(f"({ratio.replace('{{.window}}', w)}) > {factor * BUDGET}" for w in windows)


def sloth(job, name, *queries):
    """Takes a raw ratio, or the queries for errors and for all events."""
    if queries[1:]:
        sli = {"events": {"error_query": queries[0], "total_query": queries[1]}}
    else:
        sli = {"raw": {"error_ratio_query": queries[0]}}
    slo = {"name": name, "objective": 99.9, "sli": sli, "alerting": {"name": "Burn"}}
    ratio = " / ".join(f"({query})" for query in queries)
    page = f"({burns(ratio, 14.4, '5m', '1h')}) or ({burns(ratio, 6, '30m', '6h')})"
    document = {"version": "prometheus/v1", "service": job, "slos": [slo]}
    return File(f"{job}-{name}", "sloth", document, [(page, "0s")])


def pyrra(job, name, total, *, errors=None, success=None, by="", absent=True):
    shared = {"total": {"metric": total}, "grouping": by.split()}
    if errors:
        indicator = {"ratio": {"errors": {"metric": errors}, **shared}}
        bad = rate(errors, by)
    else:
        indicator = {"latency": {"success": {"metric": success}, **shared}}
        bad = f"({rate(total, by)} - {rate(success, by)})"
    ratio = f"{bad} / {rate(total, by)}"
    rules = [(burns(ratio, 14, "5m", "1h"), "2m"), (burns(ratio, 7, "30m", "6h"), "15m")]
    if absent:
        rules.append((f"absent({total}) == 1", "3m"))
    spec = {"target": "99.9", "window": "4w", "indicator": indicator, "alerting": {"absent": absent}}
    document = {"kind": "ServiceLevelObjective", "metadata": {"name": f"{job}-{name}"}, "spec": spec}
    return File(f"{job}-{name}", "pyrra", document, rules)


def files_of(job):
    total = f'time_count{{job="{job}"}}'
    errors = f'time_count{{job="{job}",code="500"}}'
    good = f'time_bucket{{job="{job}",le="1"}}'
    if job == "batches":
        started = rate('started_total{job="batches"}')
        return [
            sloth(job, "events", f"{started} - {rate(good)}", started),
            sloth(job, "raw", f"1 - {rate(good)} / {started}"),
        ]
    return [
        sloth(job, "events", rate(errors), rate(total)),
        sloth(job, "hosts", rate(errors, "cluster, host"), rate(total, "cluster, host")),
        sloth(job, "raw", f"{rate(errors)} / {rate(total)}"),
        sloth(job, "guarded", f"({rate(errors)} / ({rate(total)} > 0)) or on() vector(0)"),
        sloth(job, "raw-hosts", f"1 - {rate(good, 'host')} / {rate(total, 'host')}"),
        pyrra(job, "ratio", total, errors=errors, by="host"),
        pyrra(job, "latency", total, success=good),
        pyrra(job, "optional", total, errors=errors, absent=False),
    ]
