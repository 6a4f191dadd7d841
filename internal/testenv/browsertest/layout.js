// clipped describes the elements of a window that a reader cannot see whole. Scrolling down is allowed.
function clipped(view) {
  const width = view.document.documentElement.clientWidth;
  const cut = element => {
    const box = element.getBoundingClientRect();
    if (box.left < -1 || box.right > width + 1) return true;
    if (element.closest("svg, input, progress")) return false;
    const style = view.getComputedStyle(element);
    const hasText = [...element.childNodes].some(node => node.nodeType === Node.TEXT_NODE && node.data.trim());
    const tooWide = element.scrollWidth > element.clientWidth + 1;
    const tooHigh = element.scrollHeight > element.clientHeight + 1;
    return tooWide && (hasText || style.overflowX !== "visible") || tooHigh && ["hidden", "clip"].includes(style.overflowY);
  };
  return [...view.document.querySelectorAll("body *")].filter(e => e.checkVisibility() && cut(e)).map(e => e.outerHTML.slice(0, 120));
}

// inspect replaces the document by the JSON of its findings. It uses frames, since a window cannot be as narrow as a phone.
async function inspect(paths, script) {
  const settle = () => new Promise(done => setTimeout(done, 500)); // simulated time, which stands still during requests
  const views = [];
  for (const path of paths) {
    for (const width of [1280, 390]) {
      const frame = Object.assign(document.createElement("iframe"), {src: path, width, height: 800});
      document.body.append(frame);
      await new Promise(done => frame.onload = done);
      await settle();
      const page = frame.contentDocument;
      const errors = [];
      frame.contentWindow.onerror = message => errors.push(message);
      for (const details of page.querySelectorAll("details")) details.open = true;
      page.body.append(Object.assign(page.createElement("script"), {textContent: script}));
      await settle();
      views.push({path, width, errors, clipped: clipped(frame.contentWindow), text: page.body.innerText});
      frame.remove();
    }
  }
  document.body.textContent = JSON.stringify(views);
}
