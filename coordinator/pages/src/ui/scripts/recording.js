// Replaces the link to a recording with the content of its page. After an error, the link stays.
async function showRecording() {
  const link = document.querySelector(".recording > a.awaited");
  if (!(link instanceof HTMLAnchorElement)) return;
  link.classList.remove("awaited");
  const answer = await fetch(link.href).catch(() => new Response("", { status: 503 }));
  if (!answer.ok) {
    const { error } = await answer.json().catch(() => ({}));
    link.after(` (${error?.message ?? "the coordinator is silent"})`);
    return;
  }
  const page = new DOMParser().parseFromString(await answer.text(), "text/html");
  link.replaceWith(...page.querySelectorAll(".recording > *"));
}

showRecording();
addEventListener("updated", showRecording);
