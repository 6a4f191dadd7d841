// Links to anchors would leave the report where a notebook shows it in a frame.
for (const button of document.querySelectorAll("[data-section]")) {
  button.onclick = () => document.getElementById(button.dataset.section).scrollIntoView({behavior: "smooth"});
}

// A class, also in the table of all, or a confused pair opens its errors.
for (const list of document.querySelectorAll("#mistakes")) {
  const all = list.querySelector("button");
  const show = (query, nearest) => {
    let shown = 0;
    for (const pair of list.querySelectorAll(".pair")) {
      pair.hidden = query !== undefined && (pair.dataset.query !== query || nearest !== undefined && pair.dataset.nearest !== nearest);
      if (!pair.hidden) shown++;
    }
    const subject = nearest === undefined ? query : `${query} → ${nearest}`;
    list.querySelector("[role=status]").textContent = query === undefined ? "" : `${subject}: ${shown} in this report`;
    all.hidden = query === undefined;
    list.open = true;
    list.scrollIntoView({behavior: "smooth"});
  };
  all.onclick = () => show();
  for (const row of [...document.querySelectorAll("#classes tr")].slice(1)) {
    row.dataset.opens = row.firstElementChild.textContent;
    row.tabIndex = 0;
  }
  for (const opener of document.querySelectorAll("[data-opens]")) {
    opener.onclick = () => show(opener.dataset.opens, opener.dataset.nearest);
    opener.onkeydown = e => {
      if (e.key !== "Enter" && e.key !== " ") return;
      e.preventDefault();
      opener.click();
    };
  }
}

// The map shows the image nearest to the pointer. The legend highlights a class, and a click keeps it highlighted.
for (const atlas of document.querySelectorAll(".atlas")) {
  const plane = atlas.querySelector(".plane");
  const tip = atlas.querySelector(".tip");
  const dots = [...atlas.querySelectorAll(".dot")];
  const legend = [...atlas.querySelectorAll(".key button")];
  const reach = 24; // pixels
  let kept;

  const highlight = number => {
    for (const dot of dots) dot.classList.toggle("faded", number !== undefined && dot.dataset.class !== number);
  };
  const show = dot => {
    plane.querySelector(".pointed")?.classList.remove("pointed");
    tip.hidden = !dot;
    if (!dot) return;
    dot.classList.add("pointed");
    const picture = dot.firstElementChild;
    tip.firstElementChild.replaceWith(picture.cloneNode());
    tip.querySelector("b").textContent = legend[dot.dataset.class].textContent;
    tip.querySelector(".soft").textContent = picture.title;
    tip.querySelector(".bad").hidden = !dot.classList.contains("wrong");
    const beside = (at, size, room) => Math.max(0, at + reach + size > room ? at - reach - size : at + reach) + "px";
    tip.style.left = beside(dot.offsetLeft, tip.offsetWidth, plane.offsetWidth);
    tip.style.top = beside(dot.offsetTop, tip.offsetHeight, plane.offsetHeight);
  };
  atlas.onpointermove = atlas.onpointerdown = e => {
    const box = plane.getBoundingClientRect();
    const distance = dot => Math.hypot(box.left + dot.offsetLeft - e.clientX, box.top + dot.offsetTop - e.clientY);
    show(dots.filter(dot => !dot.classList.contains("faded") && distance(dot) < reach).sort((a, b) => distance(a) - distance(b))[0]);
  };
  atlas.onmouseleave = () => show();

  for (const button of legend) {
    button.onpointerenter = () => highlight(button.dataset.class);
    button.onpointerleave = () => highlight(kept);
    button.onclick = () => {
      kept = kept === button.dataset.class ? undefined : button.dataset.class;
      for (const other of legend) other.ariaPressed = other.dataset.class === kept;
      highlight(kept);
    };
  }
  document.getElementById("as-images").onclick = e => {
    e.target.ariaPressed = plane.classList.toggle("images");
  };
}
