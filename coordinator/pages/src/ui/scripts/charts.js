
// Charts: the values under the pointer or the arrow keys, and the selection of a range.
{
  const DRAG_MIN_PX = 8;
  const DAY_S = 86400;
  // It is outside the parts of the page that an update changes.
  const pointer = Object.assign(document.createElement("div"), { id: "pointer", hidden: true });
  const label = pointer.appendChild(document.createElement("span"));
  document.body.append(pointer);
  // The axis, the place on it from 0 to 1, and the place at which a selection began.
  let at;
  // The texts that the values under the pointer have replaced.
  const usual = new Map();

  const boxOf = axis => axis.querySelector(".bands").getBoundingClientRect();
  const timeAt = ({ dataset: { from, to } }, place) => Number(from) + place * (to - from);
  const clamp = place => Math.min(Math.max(place, 0), 0.9999);

  const timeText = (axis, place) => {
    const { from, to, zero } = axis.dataset;
    const time = timeAt(axis, place);
    if (zero) return `${time < zero ? "−" : "+"}${Math.abs(time - zero).toFixed(1)} s`;
    const day = to - from > DAY_S ? { day: "numeric", month: "short" } : {};
    const second = to - from < DAY_S / 12 ? "2-digit" : undefined;
    const parts = { ...day, second, hour: "2-digit", minute: "2-digit" };
    return new Date(time * 1000).toLocaleString("en-GB", parts);
  };

  const showUsual = () => {
    usual.forEach((text, value) => { value.textContent = text; });
    usual.clear();
  };

  const point = next => {
    showUsual();
    at = next?.axis.isConnected && next.axis.matches(".axis") ? next : undefined;
    pointer.hidden = !at;
    if (!at) return;
    const { axis, place, start = place } = at;
    const box = boxOf(axis);
    const [first, last] = [Math.min(start, place), Math.max(start, place)];
    Object.assign(pointer.style, {
      left: `${scrollX + box.left + first * box.width}px`,
      top: `${scrollY + box.top}px`,
      width: `${(last - first) * box.width}px`,
      height: `${box.height}px`,
    });
    label.style.translate = `${-100 * first}%`;
    label.textContent = [...new Set([first, last].map(end => timeText(axis, end)))].join(" to ");
    const [left, right] = (axis.dataset.shown ?? "0 1").split(" ").map(Number);
    for (const value of axis.querySelectorAll("[data-values]")) {
      const texts = value.dataset.values.split("|");
      usual.set(value, value.textContent);
      value.textContent = texts[Math.floor((left + place * (right - left)) * texts.length)] || "–";
    }
  };

  const follow = event => {
    const axis = at?.start === undefined ? event.target.closest?.(".axis") : at.axis;
    if (!axis) return point();
    const box = boxOf(axis);
    const place = clamp((event.clientX - box.left) / box.width);
    // A finger only reads values, because it has no other way to point.
    const begins = event.type === "pointerdown" && event.pointerType !== "touch" && !event.button;
    point({ axis, place, start: begins && axis.matches(".zoom") ? place : at?.start });
  };

  // The range is a part of the address, so it can be sent to others.
  const openSelection = () => {
    if (at?.start === undefined) return;
    const { axis, place, start } = at;
    point({ axis, place });
    if (Math.abs(place - start) * boxOf(axis).width < DRAG_MIN_PX) return;
    const ends = [start, place].map(end => Math.round(timeAt(axis, end)));
    const query = new URLSearchParams(location.search);
    query.delete("range");
    query.set("from", Math.min(...ends));
    query.set("to", Math.max(...ends));
    location.search = query;
  };

  addEventListener("pointerdown", follow);
  addEventListener("pointermove", follow);
  addEventListener("pointerup", openSelection);
  addEventListener("pointercancel", () => point());
  addEventListener("focusout", event => { if (event.target === at?.axis) point(); });
  addEventListener("updating", showUsual);
  addEventListener("updated", () => point(at));

  addEventListener("keydown", event => {
    const axis = event.target;
    if (event.key === "Escape") point();
    if (!axis.matches(".axis") || event.altKey || event.metaKey) return;
    if (event.key === "Enter") openSelection();
    const step = { ArrowLeft: -1 / 96, ArrowRight: 1 / 96 }[event.key];
    if (!step) return;
    event.preventDefault();
    const { place, start = place } = at?.axis === axis ? at : { place: 1 };
    const selects = event.shiftKey && axis.matches(".zoom");
    point({ axis, place: clamp(place + step), start: selects ? start : undefined });
  });

  // Without HTTPS there is no clipboard. Then the command is only selected.
  addEventListener("click", ({ target }) => {
    if (!target.matches(".copy")) return;
    const command = target.previousElementSibling;
    getSelection().selectAllChildren(command);
    const copied = navigator.clipboard?.writeText(command.textContent);
    copied?.then(() => { target.textContent = "Copied"; }, () => {});
  });
}
