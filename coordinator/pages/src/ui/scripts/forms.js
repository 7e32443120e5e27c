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
   * @property {Fields} [settings]
   * @property {string} [confirmation]
   */
  /** @typedef {Record<string, unknown>} Fields */
  /** @typedef {HTMLInputElement | HTMLTextAreaElement} Setting */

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

  // The values of the fields that have the attribute `data-KEY`, by the value of that attribute.
  /** @type {(parent: Element, key: string) => Record<string, string>} */
  const valuesOf = (parent, key) => {
    const found = /** @type {Setting[]} */ (Array.from(parent.querySelectorAll(`[data-${key}]`)));
    return Object.fromEntries(found.map(field => [field.dataset[key], field.value]));
  };

  /** @type {(form: HTMLFormElement, only?: string[]) => Fields} */
  const fieldsOf = (form, only) => {
    /** @type {Fields} */
    const fields = {};
    new FormData(form).forEach((value, name) => { fields[name] = value; });
    form.querySelectorAll("input").forEach(field => {
      if (!field.name) return;
      // The field has the time of the browser's zone.
      if (field.type === "datetime-local" && field.value) {
        fields[field.name] = new Date(field.value).toISOString();
      }
      if (field.type === "number") fields[field.name] = field.valueAsNumber;
      if (field.type === "checkbox") fields[field.name] = field.checked;
    });
    // A list has an item for each row that is ticked.
    form.querySelectorAll("fieldset").forEach(list => {
      const rows = Array.from(list.querySelectorAll("div:has(:checked)"));
      fields[list.dataset.list ?? ""] = rows.map(row => valuesOf(row, "key"));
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
      return { error: { message: "No response from the server. A change may still be stored." } };
    }
  };

  // A probe with a credential or an authority takes the route that stores these first.
  /** @type {(form: HTMLFormElement, path: string, probe: Fields) => Promise<Answer>} */
  const sendWithAccess = (form, path, probe) => {
    const access = valuesOf(form, "access");
    if (!Object.values(access).some(Boolean)) return send(path, probe);
    return send(path.replace(/probe-(\w+)$/, "access-$1"), { probe, access });
  };

  /** @type {(part: Element) => void} */
  const clearAccess = part =>
    part.querySelectorAll("[data-access]").forEach(field => Object.assign(field, { value: "" }));

  // The editor of a probe saves only its YAML. The server writes the short form into that.
  const shortForm = document.getElementById("settings");
  const settings = /** @type {Setting[]} */ (
    Array.from(shortForm?.querySelectorAll("[data-setting]") ?? [])
  );
  const yaml = /** @type {HTMLTextAreaElement} */ (document.getElementById("definition"));
  /** @type {(field: Setting) => string | boolean} */
  const valueOf = field =>
    "checked" in field && field.type === "checkbox" ? field.checked : field.value;
  // The value of each field according to the YAML.
  const written = new Map(settings.map(field => [field, valueOf(field)]));
  /** @type {(field: Setting) => string | boolean} */
  const writtenOf = field => written.get(field) ?? "";

  /** @type {(field: Setting, values: Fields) => void} */
  const showSetting = (field, values) => {
    const value = values[field.dataset.setting ?? ""];
    field.parentElement?.toggleAttribute("hidden", value === undefined);
    document.querySelectorAll(`[data-with=${field.dataset.setting}]`).forEach(part => {
      if (part.toggleAttribute("hidden", value === undefined)) clearAccess(part);
    });
    if ("checked" in field && field.type === "checkbox") field.checked = Boolean(value);
    else field.value = String(value ?? "");
    written.set(field, valueOf(field));
  };

  // Makes the short form and the YAML agree. It overwrites nothing that is typed meanwhile.
  /** @type {() => Promise<Answer>} */
  const reconcile = async () => {
    const definition = yaml.value;
    /** @type {(field: Setting) => boolean} */
    const isBeingTyped = field => field.type !== "checkbox" && field === document.activeElement;
    const done = settings.filter(field => yaml.form?.ariaBusy || !isBeingTyped(field));
    const sent = settings.map(field => (done.includes(field) ? valueOf : writtenOf)(field));
    const changed = done.filter(field => valueOf(field) !== writtenOf(field));
    const changes = changed.map(field => [field.dataset.setting, valueOf(field)]);
    const draft = { definition, settings: Object.fromEntries(changes) };
    const answer = await send(shortForm?.dataset.post ?? "", draft);
    if (!answer.definition || yaml.value !== definition) return answer;
    yaml.value = answer.definition;
    settings.forEach((field, i) => {
      if (valueOf(field) === sent[i]) showSetting(field, answer.settings ?? {});
      else written.set(field, sent[i] ?? "");
    });
    return answer;
  };

  /** @type {Promise<Answer>} */
  let reconciled = Promise.resolve({});
  const reconcileInTurn = () => (reconciled = reconciled.then(reconcile));

  document.getElementById("editor")?.addEventListener("change", async () => {
    const answer = await reconcileInTurn();
    const place = document.getElementById("tried");
    if (!place || yaml.form?.ariaBusy) return;
    if (answer.error) showAnswer(place, answer);
    else place.replaceChildren();
  });

  /** @type {(proposal: Answer, namespace: unknown) => void} */
  const openEditor = (proposal, namespace) => {
    Object.assign(document.querySelector("#editor [name=namespace]") ?? {}, { value: namespace });
    yaml.value = proposal.definition ?? "";
    // A credential for one address must not go to the next one.
    clearAccess(document.body);
    settings.forEach(field => showSetting(field, proposal.settings ?? {}));
    document.getElementById("tried")?.replaceChildren();
    document.getElementById("proposal")?.removeAttribute("hidden");
  };

  // A form that sends the same fields again, with the confirmation of their plan.
  /** @type {(form: HTMLFormElement, fields: Fields) => HTMLFormElement} */
  const confirmationForm = (form, fields) => {
    const next = document.createElement("form");
    Object.assign(next.dataset, form.dataset);
    for (const [name, value] of Object.entries(fields)) {
      next.append(Object.assign(document.createElement("input"), { type: "hidden", name, value }));
    }
    const button = { className: "btn main", textContent: "Run this plan" };
    next.append(Object.assign(document.createElement("button"), button));
    return next;
  };

  // Asks what a change does to pages. An error here returns when the change itself is sent.
  /** @type {(path: string, fields: Fields) => Promise<Answer>} */
  const reviewOf = async (path, { namespace, name, version, definition }) => {
    const to = path.replace(/[^/]+$/, "edit-reviews");
    if (path.endsWith("/probe-edits") && version) return send(to, { namespace, definition });
    return path.endsWith("/receiver-removals") ? send(to, { namespace, receiver: name }) : {};
  };

  // A proposal belongs to the address that was looked at.
  document.getElementById("look")?.addEventListener("input", () => {
    const [proposal, seen] = ["proposal", "seen"].map(id => document.getElementById(id));
    if (!proposal || !seen || proposal.hidden) return;
    proposal.hidden = true;
    showAnswer(seen, { message: "Press Detect again to continue." });
  });

  addEventListener("submit", async event => {
    const form = /** @type {HTMLFormElement} */ (event.target);
    const { post: path, only, ask, result } = { ...form.dataset, ...event.submitter?.dataset };
    const place = result && document.getElementById(result);
    if (!path || !place) return;
    event.preventDefault();
    if (form.ariaBusy) return;
    form.ariaBusy = "true";
    showAnswer(place, { message: "One moment…" });
    const draft = form.contains(shortForm) ? await reconcileInTurn() : {};
    const fields = fieldsOf(form, only?.split(" "));
    const { warning, notes = [] } = draft.error ? draft : await reviewOf(path, fields);
    const question = warning ? [warning, ...notes, ask ?? "Save it anyway?"].join("\n\n") : ask;
    if (question && !confirm(question)) {
      form.ariaBusy = null;
      showAnswer(place, { message: "Nothing was changed.", notes });
      return;
    }
    const answer = draft.error ? draft : await sendWithAccess(form, path, fields);
    form.ariaBusy = null;
    answer.notes = [...notes, ...(answer.notes ?? [])];
    showAnswer(place, answer);
    if (answer.error) return;
    const { definition, confirmation, page = form.getAttribute("action") } = answer;
    if (definition) openEditor(answer, fields.namespace);
    if (confirmation) place.append(confirmationForm(form, { ...fields, confirmation }));
    // The browser's history must not bring a secret back.
    if (form.autocomplete === "off") form.reset();
    if (page) {
      clearAccess(form);
      if (answer.message ?? answer.warning) sessionStorage.setItem(CARRIED, JSON.stringify(answer));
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
