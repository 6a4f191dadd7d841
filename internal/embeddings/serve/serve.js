// The search page. Its address and its history entry hold the whole search, so that Back and a reload show it again.
// The template declares `overview`, which describes the index: see page.go.
const $ = s => document.querySelector(s);
const [zone, input, shown, said, hits, more, box, only] = ['#zone', '#zone input', '#answer img', '#said', '#hits', '.more', 'dialog', '#filter input'].map($);
const base = location.origin + location.pathname.replace(/\/?$/, '/'); // A proxy may serve the page at /search as well as /search/.
const pageSize = 24, mostHits = 960, followInterval = 3000;
const mostStoredBytes = 8 << 20; // Browsers limit the size of a history entry.
const uploads = new Map(); // The visitor's files, by the id in their history entries.
let search, latest = 0, list = [], at = 0, opened = null;

const element = (tag, properties) => Object.assign(document.createElement(tag), properties);
const sentence = text => text[0].toUpperCase() + text.slice(1) + (/[.!?]$/.test(text) ? '' : '.');
const place = row => new URLSearchParams(row.box ? {path: row.path, box: row.box} : {path: row.path});
const imageURL = (hit, large) => `${base}images/${hit.image}?${place(hit)}${large ? '&large=1' : ''}`;
const brief = text => text.length > 48 ? text.slice(0, 47) + '…' : text;

// filterParameters returns filters as the API takes them.
const filterParameters = filters => new URLSearchParams(filters.map(({field, value}) => field.classes ? ['class', value] : ['filter', `${field.name}=${value}`]));

// addressOf writes a search as #PATH&box=…&filter=…, where PATH is empty unless the query is an indexed image.
function addressOf({row, filters, group, count}) {
  const rest = filterParameters(filters);
  if (row?.box) rest.set('box', row.box);
  if (group) rest.set('group_by', group);
  if (count !== pageSize) rest.set('top', count);
  const hash = encodeURIComponent(row?.path ?? '') + (String(rest) && `&${rest}`);
  return location.pathname + location.search + (hash && `#${hash}`);
}

// readAddress returns the search of the address. It leaves out what names a column that the index lacks, and says so.
function readAddress() {
  const given = new URLSearchParams('path=' + location.hash.slice(1)), filters = [], dropped = [];
  for (const [name, text] of given) {
    if (name !== 'class' && name !== 'filter') continue;
    const field = overview.fields.find(field => name === 'class' ? field.classes : !field.classes && text.startsWith(field.name + '='));
    if (field) filters.push({field, value: field.classes ? text : text.slice(field.name.length + 1)});
    else dropped.push(`the filter “${text}”`);
  }
  let group = given.get('group_by') ?? '';
  if (group && !overview.fields.some(field => field.name === group)) {
    dropped.push(`one hit per “${group}”`);
    group = '';
  }
  $('#dropped').textContent = dropped.length ? `The search leaves out ${dropped.join(' and ')}, since the index has no such column now.` : '';
  const row = given.get('path') ? {path: given.get('path'), box: given.get('box')} : null;
  return {row, filters, group, count: Math.min(Math.max(parseInt(given.get('top')) || 0, pageSize), mostHits)};
}

// refine changes the search of the current history entry.
function refine(changes) {
  history.replaceState(history.state, '', addressOf({...search, count: pageSize, ...changes}));
  render();
}

// begin makes a search for a row of the index, or for an upload, a new history entry. It keeps the filters.
function begin(row, state = null) {
  history.pushState(state, '', addressOf({...search, row, count: pageSize}));
  scrollTo({top: 0});
  render();
}

// take searches for a file. Its history entry gets the bytes, or those of a smaller copy, since a reload loses the file.
async function take(file) {
  if (!file) return;
  const upload = Math.random();
  uploads.set(upload, file);
  begin(null, {upload});
  const copy = file.size > mostStoredBytes ? await redraw(file) : file;
  if (!copy || copy.size > mostStoredBytes) return;
  const bytes = await copy.arrayBuffer();
  if (history.state?.upload === upload) history.replaceState({upload, bytes, type: copy.type}, '');
}

// uploaded returns the file of the current history entry, if it has one.
function uploaded() {
  const {upload, bytes, type} = history.state ?? {};
  if (bytes && !uploads.has(upload)) uploads.set(upload, new Blob([bytes], {type}));
  return uploads.get(upload);
}

// render shows the search of the current history entry, and looks for a new index.
function render() {
  showSearch();
  follow();
}

async function showSearch() {
  const mine = ++latest;
  search = readAddress();
  showControls();
  const query = search.row ?? uploaded();
  showQuery(query);
  try {
    const showAnswer = await (query ? find(query) : findExamples(history.state?.upload ? 'Choose your image again, or begin with one of these:' : undefined));
    if (mine === latest) showAnswer();
  } catch (err) {
    if (mine !== latest) return;
    show([]);
    if (query) headline('No answer');
    say(err instanceof TypeError ? 'The server does not answer. Try again in a moment.' : sentence(err.message), true);
  }
}

// follow takes over a new index or model, and repeats the search with it.
async function follow() {
  let next;
  try {
    next = await read(await fetch(`${base}page/overview`));
  } catch {
    return; // The next search reports a server that does not answer.
  }
  if (next.version === overview.version) return;
  overview = next;
  showOverview();
  showSearch(); // It must not look again, since replicas take turns, and differ during a release.
}

// read returns the JSON of a response, or throws its error.
async function read(response) {
  const body = await response.json();
  if (!response.ok) throw Object.assign(new Error(body.error.message), {code: body.error.code});
  return body;
}

// findExamples asks for images to begin with, and returns the function that shows them.
async function findExamples(invitation = 'Or begin with one of these:') {
  const examples = search.filters.length ? await read(await fetch(`${base}page/examples?${filterParameters(search.filters)}`)) : overview.examples;
  return () => {
    show(examples.map(hit => ({...hit, similarity: undefined})));
    say(examples.length || !search.filters.length ? invitation : 'No image passes the filters.');
  };
}

// find searches for a file or for a row of the index, and returns the function that shows the answer.
async function find(query) {
  const {filters, group, count} = search, stored = !(query instanceof Blob), begun = performance.now();
  headline('Searching …');
  say('');
  const parameters = new URLSearchParams([...stored ? place(query) : [], ...filterParameters(filters), ['top', count + (stored ? 1 : 0)]]);
  if (group) parameters.set('group_by', group);
  const send = body => fetch(`${base}v1/search?${parameters}`, stored ? {} : {method: 'POST', body, headers: {'Content-Type': 'application/octet-stream'}});
  let response = await send(query), found;
  if (response.status === 400 && !stored) { // The browser may know the format, such as HEIC.
    const copy = await redraw(query);
    if (copy) response = await send(copy);
  }
  try {
    found = (await read(response)).results[0];
  } catch (err) {
    if (err.code !== 'image_not_found') throw err;
    const showExamples = await findExamples();
    return () => {
      headline('Not in the index', `The index no longer has ${query.path}.`, true);
      showExamples();
    };
  }
  return () => {
    show(found.hits.filter(hit => !stored || String(place(hit)) !== String(place(query))).slice(0, count));
    more.hidden = list.length < count || count >= mostHits;
    announce(found.prediction);
    if (list.length) say(`The most similar images${filters.length ? ' that pass the filters' : ''}, found in ${Math.round(performance.now() - begun)} ms`);
    else say(filters.length ? 'No image passes the filters.' : 'There is no other image.');
  };
}

function headline(title, detail = '', unknown = false) {
  $('#answer').hidden = false;
  $('#answer h2').textContent = title;
  $('#answer h2').classList.toggle('unknown', unknown);
  $('#answer p').textContent = detail;
}

// announce makes a prediction the headline. An index without classes gives none.
function announce(p) {
  if (!p) return headline('Similar images');
  const similarity = p.similarity.toFixed(3), threshold = p.threshold?.toFixed(3);
  if (p.class === null) headline('Unknown', `Similarity ${similarity} is below the threshold of ${threshold}. The nearest class is ${p.nearest_class}.`, true);
  else if (p.threshold === null) headline(p.class, `The nearest class${search.filters.length ? ' that passes the filters' : ''}, with similarity ${similarity}. No threshold is set, so an unknown image gets a class too.`);
  else headline(p.class, `Similarity ${similarity}. The threshold for “unknown” is ${threshold}.`);
}

async function redraw(file) {
  try {
    const bitmap = await createImageBitmap(file), canvas = document.createElement('canvas'), scale = Math.min(1, 2000 / Math.max(bitmap.width, bitmap.height));
    [canvas.width, canvas.height] = [bitmap.width * scale, bitmap.height * scale];
    const pen = canvas.getContext('2d');
    pen.drawImage(bitmap, 0, 0, canvas.width, canvas.height);
    // The server chooses the ground of a transparent image, as it did for the index.
    const transparent = pen.getImageData(0, 0, canvas.width, canvas.height).data.some((value, i) => i % 4 === 3 && value < 255);
    return await new Promise(done => canvas.toBlob(done, transparent ? 'image/png' : 'image/jpeg', .95));
  } catch { return null; }
}

function say(text, wrong) {
  said.textContent = text;
  said.className = wrong ? 'wrong' : 'soft';
}

// showQuery shows the image that is searched for, or hides the answer if there is none.
function showQuery(query) {
  if (shown.src.startsWith('blob:')) URL.revokeObjectURL(shown.src);
  $('#answer').hidden = shown.hidden = !query;
  if (query) shown.src = query instanceof Blob ? URL.createObjectURL(query) : imageURL({...query, image: 0});
}

// showOverview shows the size and the columns of the index, and whether it is stale.
function showOverview() {
  const selected = $('#field').value, options = () => overview.fields.map(field => new Option(field.name, field.name));
  $('#size').textContent = overview.size;
  $('#stale').textContent = overview.stale && `The previous model and index still answer. ${sentence(overview.stale)}`;
  $('#filter').hidden = !overview.fields.length;
  $('#field').replaceChildren(...options());
  $('#field').selectedIndex = Math.max(0, overview.fields.findIndex(field => field.name === selected));
  $('#group').replaceChildren(new Option('image', ''), ...options());
  offerChoices();
}

function offerChoices() {
  const choices = overview.fields[$('#field').selectedIndex]?.choices ?? [];
  $('#choices').replaceChildren(...choices.map(value => new Option(value, value)));
}

// showControls shows the grouping, and each filter as a button that removes it.
function showControls() {
  $('#group').value = search.group;
  $('#chosen').replaceChildren(...search.filters.map(filter => element('button', {
    className: 'plain', title: 'Remove this filter', textContent: `${filter.field.name}: ${filter.value} ×`,
    onclick: () => refine({filters: search.filters.filter(other => other !== filter)}),
  })));
}

function addFilter() {
  const field = overview.fields[$('#field').selectedIndex], value = only.value.trim();
  only.value = '';
  if (value && !search.filters.some(other => other.field === field && other.value === value)) refine({filters: [...search.filters, {field, value}]});
}

// cellText lists the values of a cell that is a JSON array of texts. Any other cell stays as it is.
function cellText(cell) {
  try {
    const values = JSON.parse(cell);
    return values.length && values.every(value => typeof value === 'string') ? values.map(value => value || '–').join(', ') : cell;
  } catch {
    return cell;
  }
}

// columns describes a hit by the columns that the search names, and by so many others.
function columns(hit, others) {
  const names = overview.fields.filter(field => !field.classes && Object.hasOwn(hit.columns ?? {}, field.name) && hit.columns[field.name]).map(field => field.name);
  const searched = name => name === search.group || search.filters.some(filter => filter.field.name === name);
  return [...names.filter(searched), ...names.filter(name => !searched(name)).slice(0, others)].map(name => `${name}: ${cellText(hit.columns[name])}`);
}

function show(found) {
  list = found;
  more.hidden = true;
  $('#unreadable').textContent = '';
  hits.replaceChildren(...found.map((hit, i) => {
    const card = element('button', {title: hit.path, onclick: () => hit.similarity === undefined ? begin(hit) : enlarge(i)});
    const img = element('img', {loading: 'lazy', src: imageURL(hit), alt: hit.label || hit.path, onerror: () => explainMissing(img)});
    const line = element('div', {className: 'line'});
    line.append(element('b', {textContent: hit.label || ' '}), hit.similarity?.toFixed(2) ?? '');
    const path = hit.path.startsWith(hit.label + '/') ? hit.path.slice(hit.label.length + 1) : hit.path;
    card.append(img, line, ...[path, ...columns(hit, 3).map(brief)].map(textContent => element('div', {textContent, className: 'path'})));
    return card;
  }));
}

// explainMissing replaces an image that has not loaded. For the first one, it asks the server why.
async function explainMissing(img) {
  if (!img.isConnected) return;
  const placeholder = element('div', {className: 'missing', textContent: 'No image'}), notice = $('#unreadable');
  img.replaceWith(placeholder);
  if (notice.textContent) return;
  notice.textContent = 'Some images cannot be shown.';
  const response = await fetch(img.src).catch(() => null);
  if (response?.status !== 404) return;
  const {error} = await response.json();
  if (placeholder.isConnected) notice.append(` ${sentence(error.message)} If the images were moved, move them back, or embed them again from their new folder.`);
}

// enlarge shows a hit as large as the window.
function enlarge(i) {
  if (list[0]?.similarity === undefined) return; // A new index has ended the search.
  at = (i + list.length) % list.length;
  opened = list[at];
  box.querySelector('img').src = box.querySelector('a').href = imageURL(opened, true);
  box.querySelector('img').alt = opened.label || opened.path;
  const facts = [opened.label, opened.path, opened.box && `box ${opened.box}`, 'similarity ' + opened.similarity.toFixed(3), ...columns(opened)];
  box.querySelector('p').textContent = facts.filter(Boolean).join(' · ');
  if (!box.open) box.showModal();
}

box.onclick = e => {
  const value = e.target.value;
  if (value === 'like' || value === 'close' || e.target === box) box.close();
  else if (value) enlarge(at + Number(value));
  if (value === 'like') begin(opened);
};
box.onkeydown = e => {
  const by = {ArrowLeft: -1, ArrowRight: 1}[e.key];
  if (by) enlarge(at + by);
};
shown.onerror = () => shown.hidden = true;
input.onchange = () => {
  take(input.files[0]);
  input.value = '';
};
only.onchange = addFilter;
$('#field').onchange = offerChoices;
$('#group').onchange = () => refine({group: $('#group').value});
more.onclick = () => refine({count: search.count + 2 * pageSize});
onpopstate = () => {
  box.close();
  render();
};
document.onpaste = e => take(e.clipboardData.files[0]);
document.ondragover = e => {
  e.preventDefault();
  zone.classList.add('over');
};
document.ondragleave = () => zone.classList.remove('over');
document.ondrop = e => {
  e.preventDefault();
  zone.classList.remove('over');
  take(e.dataTransfer.files[0]);
};
setInterval(() => document.hidden || follow(), followInterval);
showOverview();
render();
