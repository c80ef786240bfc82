// The timeline: events and the lines of all logs around a moment, with filters by node and text.
// All text from logs goes into text nodes, never into markup.
const timeline = { rows: [], nodes: [], end: 0, at: 0, off: new Set(), text: '', alarming: false };
// Rows to show before and after the moment, and to add at each request for more.
const MORE = 150;

async function readTimeline(packed) {
  const lines = new TextDecoder().decode(await unpack(packed)).split('\n');
  const held = JSON.parse(lines[0]), rows = [];
  let next = 1;
  for (const { source, owner, rises, gaps, causes } of held.logs) {
    const owners = [owner], gap = ([, us, text]) => rows.push({ us, kind: 'gap', owners, source, text });
    let us = 0, gapAt = 0;
    rises.forEach((rise, at) => {
      while (gapAt < gaps.length && gaps[gapAt][0] === at) gap(gaps[gapAt++]);
      rows.push({ us: us += rise, kind: 'line', owners, source, text: lines[next++], cause: causes.includes(at) });
    });
    gaps.slice(gapAt).forEach(gap);
  }
  for (const [us, kind, owners, text] of held.events) rows.push({ us, kind, owners, source: owners.map(owner => held.names[owner] ?? owner).join(' '), text });
  rows.sort((a, b) => a.us - b.us);
  const others = held.logs.map(log => log.owner).filter(owner => !held.nodes.includes(owner));
  Object.assign(timeline, { rows, nodes: held.nodes, names: held.names, others: [...new Set(others)], end: held.end, at: held.moment, fatal: held.fatal, error: held.error });
}

function lowered(row) { return row.lowered ??= `${row.source} ${row.text}`.toLowerCase(); }

function severity(row) {
  const has = words => words.some(word => lowered(row).includes(word));
  return row.severity ??= row.cause ? 'cause' : has(timeline.fatal) ? 'fatal' : has(timeline.error) ? 'error' : '';
}

// A fault stays under a filter by node, because it affects other nodes than its targets too.
function passes(row) {
  if (row.kind !== 'fault' && row.owners.length && row.owners.every(owner => timeline.off.has(owner))) return false;
  if (timeline.alarming && (row.kind === 'gap' || row.kind === 'line' && !severity(row))) return false;
  return !timeline.text || lowered(row).includes(timeline.text);
}

function ownerColour(name) {
  const at = timeline.nodes.indexOf(name);
  return at < 0 ? 'var(--muted)' : `var(--n${at % 9 + 1})`;
}

function rowElement(row) {
  const style = row.owners.length === 1 ? `--node:${ownerColour(row.owners[0])}` : undefined;
  return make('li', { class: row.kind === 'line' ? `line ${severity(row)}` : row.kind, 'data-us': row.us, style },
    timeButton(row.us), make('b', {}, row.source), make('span', {}, row.text));
}

// A click on the time of a row shows all that happened around it.
function timeButton(us) {
  const open = () => {
    Object.assign(timeline, { text: '', alarming: false });
    document.getElementById('rows-text').value = '';
    document.getElementById('rows-alarming').checked = false;
    showMoment(us);
  };
  return make('button', { type: 'button', class: 'link', title: 'Show all lines of this moment', onclick: open }, moment(us));
}

// Shows the rows that pass the filters around a moment, with the moment in the middle.
function showMoment(us) {
  timeline.at = us;
  const rows = timeline.rows.filter(passes), list = document.getElementById('rows-all');
  let middle = rows.findIndex(row => row.us > us);
  if (middle < 0) middle = rows.length;
  let [from, to] = [Math.max(0, middle - MORE), Math.min(rows.length, middle + MORE)];
  const more = (words, onclick) => make('li', { class: 'more' }, make('button', { type: 'button', class: 'link', onclick }, words));
  const earlier = more('Show earlier rows', () => {
    const added = rows.slice(Math.max(0, from - MORE), from), height = list.scrollHeight;
    earlier.after(...added.map(rowElement));
    earlier.hidden = !(from -= added.length);
    list.scrollTop += list.scrollHeight - height;
  });
  const later = more('Show later rows', () => {
    const added = rows.slice(to, to + MORE);
    later.before(...added.map(rowElement));
    later.hidden = (to += added.length) === rows.length;
  });
  earlier.hidden = !from;
  later.hidden = to === rows.length;
  const mark = make('li', { class: 'now' }, moment(us));
  list.replaceChildren(earlier, ...rows.slice(from, middle).map(rowElement), mark, ...rows.slice(middle, to).map(rowElement), later);
  showList(true);
  list.scrollTop = mark.offsetTop - list.clientHeight * 0.6;
  document.getElementById('rows-count').textContent = `${number(rows.length)} of ${number(timeline.rows.length)} rows`;
}

// Switches between all rows and the digest, if the page has one.
function showList(all) {
  const digest = document.querySelector('#rows .rows'), toggle = document.getElementById('rows-toggle');
  digest.hidden = all;
  document.getElementById('rows-all').hidden = !all;
  document.getElementById('rows-count').hidden = !all;
  toggle.hidden = !digest.children.length;
  toggle.textContent = all ? 'Only the main rows' : 'All lines';
}

// Holds the timeline at the bottom of the window, so that the plots stay in sight.
function dock(docked) {
  const place = document.getElementById('rows-place'), box = document.getElementById('rows');
  // Its place keeps its height, or the plot under the pointer would move away.
  place.style.height = docked ? `${place.offsetHeight}px` : '';
  box.classList.toggle('docked', docked);
  document.getElementById('rows-close').hidden = !docked;
}

function showClicked(us) {
  if (!timeline.rows.length) return;
  dock(true);
  showMoment(us);
}

function timelineToolbar() {
  const again = () => showMoment(timeline.at);
  const check = name => make('label', { class: 'check' },
    make('input', { type: 'checkbox', checked: true, 'data-node': name, onchange: event => { timeline.off[event.target.checked ? 'delete' : 'add'](name); again(); } }),
    make('i', { style: `background:${ownerColour(name)}` }), timeline.names[name] ?? name);
  return make('div', { class: 'toolbar', role: 'toolbar', 'aria-label': 'Filters of the timeline' },
    make('input', { id: 'rows-text', type: 'search', placeholder: 'Filter by text', 'aria-label': 'Filter by text', oninput: event => { timeline.text = event.target.value.toLowerCase(); again(); } }),
    make('div', { class: 'buttons' },
      make('button', { id: 'rows-toggle', type: 'button', onclick: () => document.getElementById('rows-all').hidden ? again() : showList(false) }),
      make('button', { id: 'rows-close', type: 'button', hidden: true, onclick: () => dock(false) }, 'Close')),
    make('fieldset', { 'aria-label': 'Nodes' }, ...[...timeline.nodes, ...timeline.others].map(check)),
    make('label', { class: 'check' }, make('input', { id: 'rows-alarming', type: 'checkbox', onchange: event => { timeline.alarming = event.target.checked; again(); } }), 'only warnings and errors'),
    make('span', { id: 'rows-count', class: 'note', role: 'status' }));
}

// The still plots have the time axis where they place the bands of the faults.
function clickedStill(event) {
  const bands = event.currentTarget.querySelector('use[href="#bands"]');
  if (!bands) return;
  const point = new DOMPoint(event.clientX, event.clientY).matrixTransform(bands.getScreenCTM().inverse());
  showClicked(Math.max(0, Math.min(1, point.x)) * timeline.end);
}

async function startTimeline() {
  const box = document.getElementById('rows'), digest = box.querySelector('.rows');
  await readTimeline(document.getElementById('timeline-data').textContent);
  if (!timeline.rows.length) return;
  for (const row of digest.children) row.firstChild.replaceWith(timeButton(Number(row.dataset.us)));
  box.prepend(timelineToolbar());
  box.append(make('ol', { id: 'rows-all', class: 'rows', tabindex: 0, 'aria-label': 'All rows' }));
  if (digest.children.length) showList(false); else showMoment(timeline.at);
  document.querySelectorAll('.panel svg').forEach(plot => plot.addEventListener('click', clickedStill));
  // The window gets a key after the document, whose handler must still see that the timeline is docked.
  window.addEventListener('keydown', event => { if (event.key === 'Escape') dock(false); });
}
