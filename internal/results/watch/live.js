// The dashboard replaces each part that has changed. When the run ends, its report takes the place of the whole page.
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

  const refresh = async () => {
    const gone = document.getElementById("gone");
    try {
      const answer = await fetch("?refresh");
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
      gone.textContent = "";
    } catch {
      gone.textContent = "The program that serves this page has ended. The result is in report.html, in the run's folder.";
    }
    setTimeout(refresh, 2000);
  };
  setTimeout(refresh, 2000);
}
