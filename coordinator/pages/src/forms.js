// Sends the forms that have `data-result`, and writes each answer into the element with that id.
// A button can have its own `data-post`, and name the fields for it in `data-only`.
{
  /**
   * @typedef {object} Answer
   * @property {{message: string}} [error]
   * @property {string} [message]
   * @property {string} [warning]
   * @property {string[]} [notes]
   * @property {string} [definition]
   * @property {string} [page]
   */
  /** @typedef {Record<string, unknown>} Fields */

  // The key under which an answer waits for the next page.
  const CARRIED = "probity-answer";

  /** @type {(place: HTMLElement, answer: Answer) => void} */
  const showAnswer = (place, { error, warning, message, notes = [] }) => {
    const lines = error
      ? ["That did not work.", ...error.message.split("\n")]
      : [warning ?? message, ...notes];
    place.replaceChildren(
      ...lines.map(textContent => Object.assign(document.createElement("p"), { textContent })),
    );
    place.classList.toggle("wrong", Boolean(error ?? warning));
    place.scrollIntoView({ block: "nearest" });
  };

  /** @type {(form: HTMLFormElement, only?: string[]) => Fields} */
  const fieldsOf = (form, only) => {
    /** @type {Fields} */
    const fields = {};
    new FormData(form).forEach((value, name) => { fields[name] = value; });
    form.querySelectorAll("input").forEach(field => {
      if (field.type === "number") fields[field.name] = field.valueAsNumber;
      if (field.type === "checkbox") fields[field.name] = field.checked;
    });
    return only ? Object.fromEntries(only.map(name => [name, fields[name]])) : fields;
  };

  /** @type {(path: string, fields: Fields) => Promise<Answer>} */
  const send = async (path, fields) => {
    try {
      const headers = { "Content-Type": "application/json" };
      const answer = await fetch(path, { method: "POST", headers, body: JSON.stringify(fields) });
      if (answer.status !== 413) return await answer.json();
      return { error: { message: "A form takes 16 KiB. Put a longer definition into a file." } };
    } catch {
      return { error: { message: "The coordinator is silent. A change may still be stored." } };
    }
  };

  /** @type {(values: Fields) => void} */
  const openEditor = values => {
    for (const [name, value] of Object.entries(values)) {
      Object.assign(document.querySelector(`#editor [name=${name}]`) ?? {}, { value });
    }
    document.getElementById("tried")?.replaceChildren();
    document.getElementById("proposal")?.removeAttribute("hidden");
  };

  addEventListener("submit", async event => {
    const form = /** @type {HTMLFormElement} */ (event.target);
    const { post: path, only, ask, result } = { ...form.dataset, ...event.submitter?.dataset };
    const place = result && document.getElementById(result);
    if (!path || !place) return;
    event.preventDefault();
    if (form.ariaBusy || (ask && !confirm(ask))) return;
    const fields = fieldsOf(form, only?.split(" "));
    form.ariaBusy = "true";
    showAnswer(place, { message: "One moment…" });
    const answer = await send(path, fields);
    form.ariaBusy = null;
    showAnswer(place, answer);
    if (answer.error) return;
    const { definition, page = form.getAttribute("action") } = answer;
    if (definition) openEditor({ definition, namespace: fields.namespace });
    if (page) {
      sessionStorage.setItem(CARRIED, JSON.stringify(answer));
      location.assign(page);
      return;
    }
    if (form.parentElement?.popover) {
      document.querySelectorAll(".result").forEach(old => old.replaceChildren());
      form.parentElement.hidePopover();
    }
    dispatchEvent(new Event("changed"));
  });

  const arrival = document.getElementById("result");
  const carried = arrival && sessionStorage.getItem(CARRIED);
  if (arrival && carried) {
    sessionStorage.removeItem(CARRIED);
    showAnswer(arrival, JSON.parse(carried));
  }
}
