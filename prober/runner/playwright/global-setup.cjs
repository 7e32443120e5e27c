// Runs before and after the project's global setup, which so becomes a step of the journey.
const { emit } = require("./run.cjs");

function mark() {
  mark.isOpen = !mark.isOpen;
  if (mark.isOpen) {
    emit({ begin: { id: 0, title: mark.title, kind: "test" } });
  } else {
    emit({ end: { id: 0, hasFailed: false } });
  }
}
mark.isOpen = false;
mark.title = "global setup";

module.exports = mark;
