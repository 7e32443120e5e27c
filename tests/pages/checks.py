"""What the tests in a browser share."""
import pathlib

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROBITY = str(ROOT / "target/debug/probity")
HOSTILE = "</title><script>hacked='script'</script><img src=x onerror=\"hacked='image'\"> &amp; \u202e\u001b[2J"


class Test:
    """Collects problems of pages."""

    def __init__(self, browser, pictures):
        self.browser, self.pictures, self.found = browser, pictures, 0

    def fail(self, problem):
        print(problem, flush=True)
        self.found += 1

    def expect(self, what, is_true):
        if not is_true:
            self.fail(f"{what}: the head is {self.browser.text('h1')!r}")

    def look(self, cluster, state, pages, status=200):
        """Opens each page at two widths and in both themes."""
        for name, path in pages.items():
            self.browser.open(cluster.url(path))
            for width in (390, 1440):
                for theme in ("light", "dark"):
                    self.browser.view(width, theme)
                    self.check(f"{state}-{name}-{width}-{theme}", status)
            for problem in self.browser.unnamed() + self.browser.beyond_keyboard():
                self.fail(f"{state}-{name}: {problem}")

    def check(self, name, status=200):
        is_expected = f"the server responded with a status of {status}"
        for problem in self.browser.problems():
            if is_expected not in problem:
                self.fail(f"{name}: {problem}")
        if self.pictures:
            self.browser.save(f"{self.pictures}/{name}.png")
