"""Tests of the charts of a demo cluster: the history behind them, the pointer, ranges, and the report file."""
from browser import ENTER, wait_for

LEFT, SHIFT = "\ue012", "\ue008"


def act(browser, kind, actions):
    browser.call("POST", f"{browser.session}/actions", {"actions": [{"type": kind, "id": kind, "actions": actions}]})


def move_to(browser, place):
    """The action that moves the mouse to a share of the width of the chart."""
    box = browser.run("return document.querySelector('#chart .bands').getBoundingClientRect().toJSON()")
    return {"type": "pointerMove", "x": int(box["left"] + place * box["width"]), "y": int(box["top"] + 40)}


def selected_seconds(browser):
    script = "const query = new URLSearchParams(location.search); return query.get('to') - query.get('from')"
    return wait_for("the selected range", lambda: browser.run(script))


def shown_seconds(browser):
    """The length of the chart's axis. Updates would change it, so they end."""
    return browser.run("""
        window.show = () => { shownAt = Date.now(); };
        const {from, to} = document.querySelector('#chart .axis').dataset;
        return to - from""")


def test_history(test, cluster):
    """Call it after a game day that broke shop-http."""
    bad = lambda: cluster.json("get", "probe", "shop-http")["status"]["runs"]["bad"]
    before, history, after = bad(), cluster.json("history", "shop-http"), bad()
    test.expect("the history has each bad run once", 0 < before <= sum(history["total"]["bad"]) <= after)
    test.expect("the history has latencies", any(history["total"]["p95Seconds"]))
    test.expect("the terminal gets sparklines", set("▂▃▄▅▆▇█") & set(cluster.command("history", "shop-http").stdout))


def test_pointer(test, cluster):
    browser, page = test.browser, cluster.url("/probes/default/shop-http?range=3h")
    browser.view(1440, "light")
    browser.open(page)
    test.expect("the game day is a band", browser.run("return !!document.querySelector('#chart .band.gameday')"))
    test.expect("the newest latency is shown", browser.text(".figures > :nth-child(2) b").endswith("s"))
    act(browser, "pointer", [move_to(browser, 0.25)])
    test.expect("the pointer shows its time", ":" in browser.text("#pointer"))
    length = shown_seconds(browser)
    test.expect("the chart begins with the probe", length < 3 * 3600)

    press, release = ({"type": kind, "button": 0} for kind in ("pointerDown", "pointerUp"))
    act(browser, "pointer", [press, move_to(browser, 0.75), release])
    test.expect("a drag selects half", abs(selected_seconds(browser) - length / 2) < 2 + length / 50)
    wait_for("the chart of the range", lambda: " from " in browser.text("#chart h2"))

    act(browser, "pointer", [{"type": "pointerMove", "x": 0, "y": 0}])
    browser.open(page)
    browser.run("document.querySelector('#chart .axis').focus()")
    length = shown_seconds(browser)
    keys = [("keyDown", SHIFT), *[("keyDown", LEFT), ("keyUp", LEFT)] * 8, ("keyUp", SHIFT)]
    act(browser, "key", [{"type": kind, "value": key} for kind, key in keys])
    browser.press(ENTER)
    test.expect("eight keys select a twelfth", abs(selected_seconds(browser) - length / 12) < 2)


def test_updates(test, cluster):
    """Updates without the history leave the chart as it is, and a later one brings new runs."""
    browser = test.browser
    browser.open(cluster.url("/probes/default/shop-http?range=24h"))
    end_of_chart = "return document.querySelector('#chart .axis').dataset.to"
    first = browser.run(end_of_chart)
    for _ in range(2):
        browser.run("return new Promise(done => addEventListener('updated', () => done(true)))")
        test.expect("the chart stays", "Latency" in browser.text("#chart"))
        test.expect("the uptime stays", "%" in browser.text("#uptime"))
    wait_for("new runs in the history", lambda: browser.run(end_of_chart) != first)


def test_report_link(test, cluster, name):
    test.browser.open(cluster.url(f"/gamedays/default/{name}"))
    test.browser.devtools("Browser.setDownloadBehavior", behavior="allow", downloadPath=str(cluster.directory))
    test.browser.click("a[download]")
    saved = cluster.directory / f"{name}.html"
    wait_for("the saved report", lambda: saved.exists() and "<style>" in saved.read_text())


def test_report(test, cluster, name):
    path = cluster.directory / "report.html"
    cluster.command("gameday", "report", name, "--html", str(path), check=False)
    test.browser.open(path.as_uri())
    test.check("report")
    for lane in ("Fault", "runs by prober", "status", "Burn rate", "Alert", "demo-pager"):
        test.expect(f"the report has the lane {lane}", lane in test.browser.text(".axis"))
    for what, selector in (("bad runs", ".tick .b"), ("burn rates", ".plot .l1")):
        is_drawn = test.browser.run(f"return document.querySelector('{selector}').getBBox().height > 0")
        test.expect(f"the report has {what}", is_drawn)


def test_charts(test, cluster, game_day):
    test_history(test, cluster)
    test_pointer(test, cluster)
    test_updates(test, cluster)
    test_report_link(test, cluster, game_day)
    test_report(test, cluster, game_day)
