// The dashboard replaces each part that has changed. When its command ends, the last answer, such as the report, takes the place of the whole page.
{
  const parts = page => [...page.querySelectorAll("[id]")];
  const shown = new Map(parts(document).map(part => [part.id, part.innerHTML]));

  const replace = part => {
    const old = document.getElementById(part.id);
    const title = details => details.querySelector("summary").textContent;
    const toggled = new Map([...old.querySelectorAll("details[data-toggled]")].map(details => [title(details), details.open]));
    old.innerHTML = part.innerHTML;
    shown.set(part.id, part.innerHTML);
    for (const details of old.querySelectorAll("details")) {
      if (!toggled.has(title(details))) continue;
      details.open = toggled.get(title(details));
      details.dataset.toggled = "";
    }
  };
  document.addEventListener("click", e => e.target.closest("summary")?.parentNode.setAttribute("data-toggled", ""));

  // showGone puts the server's last advice in place of the parts that are true only while it answers.
  const showGone = () => {
    if (shown.get("gone")) return;
    replace({id: "gone", innerHTML: document.getElementById("if-gone").innerHTML});
    for (const {id} of document.querySelectorAll("[data-live]")) replace({id, innerHTML: ""});
  };

  const viewer = Math.random();
  const refresh = async () => {
    const hidden = document.hidden; // The server then delays its answer, since the timers of a hidden tab are slow.
    try {
      const answer = await fetch(`?refresh=${viewer}${hidden ? "&hidden" : ""}`, {signal: AbortSignal.timeout(30000)});
      if (!answer.ok) throw new Error(answer.statusText);
      const text = await answer.text();
      if (answer.headers.has("Metrix-Report")) {
        document.open();
        document.write(text);
        return document.close();
      }
      const next = new DOMParser().parseFromString(text, "text/html");
      if (parts(next).length != shown.size) return location.reload(); // another run has begun
      parts(next).filter(part => shown.get(part.id) != part.innerHTML).forEach(replace);
      if (hidden) return void refresh();
    } catch {
      showGone();
    }
    setTimeout(refresh, 2000);
  };
  setTimeout(refresh, 2000);
}
