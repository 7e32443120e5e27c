"""Uses the forms of the pages on the screen of a phone."""
import contextlib
import json
import re
import urllib.error

from browser import wait_for
from checks import Test


class Phone(Test):
    def __init__(self, browser, pictures, host):
        super().__init__(browser, pictures)
        self.host = host
        browser.view(390, "light")

    def open(self, path):
        self.browser.open(self.host.url + path)

    def until(self, what, script):
        def holds():
            # The driver fails if the browser is just leaving the page.
            with contextlib.suppress(urllib.error.HTTPError):
                return self.browser.run(f"if (document.readyState != 'complete') return false; {script}")

        try:
            wait_for(what, holds)
        except SystemExit:
            print(self.browser.text("body"))
            raise

    def see(self, selector, part):
        self.until(part, f"return document.querySelector({json.dumps(selector)})?.innerText.includes({json.dumps(part)})")

    def tap(self, selector):
        """Presses a control that nothing covers, and agrees to its question. No live update can come between."""
        self.until(selector, f"""
            const found = document.querySelector({json.dumps(selector)});
            if (!found || found.form?.ariaBusy) return false;
            found.scrollIntoView({{block: "center"}});
            const {{x, y, width, height}} = found.getBoundingClientRect();
            if (document.elementFromPoint(x + width / 2, y + height / 2) != found) return false;
            window.confirm = () => true;
            found.click();
            return true""")

    def fail(self, problem):
        # The labels of charts move with the time of day, and tests/pages/run checks them.
        if not re.search(": the words? ", problem):
            super().fail(problem)

    def fill(self, selector, value):
        self.browser.run(f"document.querySelector({json.dumps(selector)}).value = {json.dumps(value)}")

    def inspect(self, name):
        """Checks the page as it is now. The log may hold refused forms."""
        for width, theme in ((1440, "dark"), (390, "light")):
            self.browser.view(width, theme)
            self.check(f"work-{name}-{width}", 40)
        for problem in self.browser.unnamed():
            self.fail(f"{name}: {problem}")


def set_fields(phone, **settings):
    for key, value in settings.items():
        phone.browser.run(f"const field = document.querySelector('[data-setting={key}]'); field.focus(); field.select()")
        for letter in value:
            phone.browser.press(letter)
