// The values under the pointer, below the title of the chart. Each has its own step, and a curve that ends before the pointer has none.
document.addEventListener("pointermove", e => {
  const svg = e.target.closest("svg");
  if (!svg?.dataset.y) return;
  const names = document.querySelectorAll(".runs li");
  const [y0, y1] = svg.dataset.y.split(" ").map(Number);
  const box = svg.getBoundingClientRect();
  const lines = [...svg.querySelectorAll("polyline")];
  const end = line => line.points[line.points.length - 1].x;
  const at = Math.min((e.clientX - box.left) / box.width * 440, Math.max(...lines.map(end)));
  const reach = 8; // It is in the units of the chart.
  const byStep = new Map();
  for (const line of lines.filter(line => at <= end(line) + reach)) {
    const distances = [...line.points].map(p => Math.abs(p.x - at));
    const nearest = distances.indexOf(Math.min(...distances));
    const step = line.dataset.steps.split(" ")[nearest];
    const value = Number((y0 + (208 - line.points[nearest].y) / 200 * (y1 - y0)).toPrecision(3));
    const text = names.length > 1 ? names[line.dataset.run].textContent + " " + value : value;
    byStep.set(step, [...byStep.get(step) ?? [], text]);
  }
  svg.parentNode.querySelector("output").textContent = [...byStep].map(([step, values]) => `step ${step}: ${values.join(", ")}`).join("; ");
});
