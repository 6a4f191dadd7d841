// The values under the pointer, below the title of the chart.
document.addEventListener("pointermove", e => {
  const svg = e.target.closest("svg");
  if (!svg?.dataset.x) return;
  const names = document.querySelectorAll(".runs li"), say = svg.parentNode.querySelector("output");
  const [x0, x1] = svg.dataset.x.split(" ").map(Number), [y0, y1] = svg.dataset.y.split(" ").map(Number);
  const box = svg.getBoundingClientRect(), at = (e.clientX - box.left) / box.width * 440;
  let step = 0;
  const values = [...svg.querySelectorAll("polyline")].map(line => {
    let best = line.points[0];
    for (const p of line.points) if (Math.abs(p.x - at) < Math.abs(best.x - at)) best = p;
    step = Math.round(x0 + (best.x - 46) / 386 * (x1 - x0));
    const value = Number((y0 + (208 - best.y) / 200 * (y1 - y0)).toPrecision(3));
    return names.length > 1 ? names[line.dataset.run].textContent + " " + value : value;
  });
  say.textContent = "step " + step + ": " + values.join(", ");
});
