// Builds the panels, and draws them again when the view changes.
// The plots of the overview, and those of the section "Over time". All show the same view.
const stacks = [];
let pending = false;

function changed() {
  if (pending) return;
  pending = true;
  requestAnimationFrame(() => {
    pending = false;
    draw();
    keepHash();
  });
}

function draw() {
  const visible = stacks.filter(({ stack }) => stack.clientWidth);
  if (!visible.length) return;

  gather(visible[0].stack.clientWidth);
  for (const { plots, readout } of visible) {
    plots.forEach(({ panel, plot }, at) => panel.draw(plot, at === plots.length - 1 || panel === latency));
    readout.textContent = viewWords();
  }
  inViewTable();
}

// Announces a text to users of screen readers.
function say(text) { document.getElementById('said').textContent = text; }

// Returns an element with these panels. `readout` gets the text about the view, or about the moment under the pointer.
function stackOf(panels, readout) {
  const legend = list => list?.length ? make('ul', { class: 'legend' }, ...list.map(([name, words]) => make('li', {}, make('i', { style: `background:var(--${name})` }), words))) : null;
  const stack = make('div', { class: 'stack', tabindex: 0, role: 'group', 'aria-label': 'Plots over time. Arrow keys move, plus and minus zoom, j and k go to anomalies, n and p pin operations.' });
  const plots = panels.map(panel => {
    const canvas = make('canvas', { role: 'img', 'aria-label': `${panel.title}. ${panel.about || ''}` });
    stack.append(make('figure', { class: 'panel' }, make('figcaption', {}, make('h3', {}, panel.title), legend(panel.legend), panel.about ? make('p', {}, panel.about) : null), canvas));
    return { panel, plot: new Plot(canvas, panel.height) };
  });
  stack.append(make('div', { class: 'cross', hidden: true }), make('div', { class: 'chosen', hidden: true }), make('div', { class: 'tip', hidden: true }));

  pointing(stack, plots, readout);
  stacks.push({ stack, plots, readout });
  new ResizeObserver(() => changed()).observe(stack);
  return stack;
}

function buildOverview(overview) {
  const readout = make('p', { class: 'readout' });
  const button = (text, onclick) => make('button', { type: 'button', onclick }, text);
  const served = { ...rate, title: 'What clients got', about: 'Drag across any plot to zoom them all.', height: 80 };

  overview.hidden = false;
  overview.append(
    stackOf([...faultPanels(), served], readout),
    make('div', { class: 'buttons' },
      button('Whole run', reset),
      D.outages.length ? button('Longest outage', () => step([longestOutage()], 1, 'outage')) : null,
      readout));
}

function build(live) {
  const readout = make('p', { id: 'readout', class: 'readout' });
  live.append(
    toolbar(),
    readout,
    make('p', { id: 'said', class: 'unseen', role: 'status', 'aria-live': 'polite' }),
    D.left_out ? make('p', { class: 'note' }, D.left_out) : '',
    make('aside', { id: 'pinned', class: 'violation', hidden: true, 'aria-label': 'Pinned operation' }),
    stackOf(allPanels(), readout),
    make('details', { id: 'in-view', ontoggle: inViewTable }, make('summary', {}, 'Operations in view, as a table')),
    make('details', {}, make('summary', {}, 'Keys and gestures'),
      make('dl', { class: 'keys' }, ...HELP.flatMap(([keys, words]) => [make('dt', {}, keys), make('dd', {}, words)]))));
}

async function start() {
  document.querySelectorAll('button.copy').forEach(button => {
    button.hidden = false;
    button.onclick = () => navigator.clipboard.writeText(button.previousElementSibling.textContent).then(() => { button.textContent = 'Copied'; }, () => { button.textContent = 'Select and copy'; });
  });
  const live = document.getElementById('live'), held = document.getElementById('data');
  // If the page or the browser lacks something that the script needs, the static plots stay.
  if (!('DecompressionStream' in window)) return;
  await startTimeline();
  startFrames();
  D = await read(held.textContent.trim());
  if (!live || !D.n) { document.documentElement.dataset.ready = 'yes'; return; }
  [view.from, view.to] = [0, D.end];
  const given = fromHash();
  filter();
  live.hidden = false;
  document.documentElement.classList.add('scripted');
  build(live);
  document.querySelectorAll('#live-overview').forEach(buildOverview);
  showFilters();
  pinned();
  draw();
  if (given) live.scrollIntoView({ block: 'start' });
  document.addEventListener('keydown', onKey);
  window.addEventListener('hashchange', () => { if (fromHash()) { filter(); showFilters(); pinned(); draw(); } });
  matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => { colours = {}; fills = {}; changed(); });
  performance.mark('ready');
  document.documentElement.dataset.ready = 'yes';
}
start().catch(error => { console.error(error); });
