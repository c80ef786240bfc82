// Lists the functions of a part, and narrows the bars to those that a search finds.
const STATUSES = ['unreached', 'unknown', 'reached'];
const STATUS_WORDS = ['never reached', 'unknown', 'reached'];
const FIRST_FUNCTIONS = 40;

const counted = (number, noun) => `${number.toLocaleString('en')} ${noun}${number === 1 ? '' : 's'}`;
const element = (tag, className, textContent = '') => Object.assign(document.createElement(tag), { className, textContent });

// Returns the functions of a program: the unreached ones first, and of those the largest.
async function functionsOf(program) {
  const packed = Uint8Array.from(atob(program.querySelector('.names').textContent), letter => letter.charCodeAt(0));
  const stream = new Blob([packed]).stream().pipeThrough(new DecompressionStream('deflate-raw'));
  const { functions } = await new Response(stream).json();
  const letters = program.querySelector('.statuses').textContent;

  functions.forEach((entry, position) => {
    const letter = letters[position].toLowerCase();
    entry.status = { n: 0, u: 1, r: 2, t: 2 }[letter];
    entry.isOfTonight = letter === 't';
    entry.isNew = letters[position] < 'a';
    entry.text = [entry.name, entry.part, entry.hint].join(' ').toLowerCase();
  });
  return functions.sort((a, b) => a.status - b.status || b.bytes - a.bytes);
}

function listFunctions({ row, found }, most = FIRST_FUNCTIONS) {
  row.querySelector('ul')?.remove();
  if (!row.open || row.hidden) return;

  const list = row.appendChild(element('ul', 'functions'));
  for (const { name, part, hint, bytes, status, isNew } of found.slice(0, most)) {
    const prefix = [`${part}.`, `${part}::`].find(prefix => name.startsWith(prefix)) ?? '';
    const code = Object.assign(element('code', '', name.slice(prefix.length)), { title: name });
    if (hint) code.append(element('small', '', ` ${hint}`));

    const facts = `${isNew ? 'new, ' : ''}${STATUS_WORDS[status]}, ${counted(bytes, 'byte')}`;
    list.appendChild(element('li', '')).append(element('i', STATUSES[status]), code, element('small', '', facts));
  }

  if (found.length > most) {
    const more = element('button', 'link', `Show more of the other ${counted(found.length - most, 'function')}`);
    more.onclick = () => listFunctions({ row, found }, most * 10);
    list.appendChild(element('li', '')).append(more);
  }
}

function drawBar({ row, tally }, widest) {
  const shares = row.querySelectorAll('.bar i');
  const numbers = row.querySelectorAll('.num');

  tally.forEach((number, status) => {
    shares[status].style.width = `${100 * number / widest}%`;
    numbers[status].textContent = number.toLocaleString('en');
  });
}

async function makeSearchable(program) {
  const [toolbar, input, choice, output, picture, more] =
    ['.toolbar', 'input', 'select', 'output', '.parts', '.more-parts'].map(selector => program.querySelector(selector));

  const parts = [...picture.children].map(row => ({ row, functions: [], found: [] }));
  const byName = new Map(parts.map(part => [part.row.querySelector('.name').textContent, part]));
  for (const entry of await functionsOf(program)) (byName.get(entry.part) ?? parts.at(-1)).functions.push(entry);

  function show(most) {
    const words = input.value.toLowerCase().split(/\s+/).filter(Boolean);
    const isChosen = entry => ['all', STATUSES[entry.status], entry.isNew && 'new', entry.isOfTonight && 'tonight'].includes(choice.value);

    for (const part of parts) {
      part.found = part.functions.filter(entry => isChosen(entry) && words.every(word => entry.text.includes(word)));
      part.tally = STATUSES.map((_, status) => part.found.filter(entry => entry.status === status).length);
    }

    const matching = parts.filter(part => part.found.length);
    matching.sort((a, b) => b.tally[0] - a.tally[0] || b.tally[1] - a.tally[1] || b.tally[2] - a.tally[2]);
    const total = matching.reduce((sum, part) => sum + part.found.length, 0);
    const shown = matching.slice(0, most);
    const widest = Math.max(...shown.map(part => part.found.length));

    for (const part of shown) {
      part.row.hidden = false;
      part.row.open = total <= FIRST_FUNCTIONS || matching.length === 1;
      drawBar(part, widest);
      listFunctions(part);
    }
    picture.replaceChildren(...shown.map(part => part.row));

    output.textContent = total
      ? `${counted(total, 'function')} in ${counted(matching.length, 'part')}`
      : 'No function has all these words. Yours may be left out, or inlined everywhere.';
    more.hidden = shown.length === matching.length;
    more.textContent = `Show all ${counted(matching.length, 'part')}`;
  }

  for (const part of parts) part.row.ontoggle = () => listFunctions(part);
  toolbar.oninput = () => show(Number(picture.dataset.first));
  more.onclick = () => show(Infinity);
  toolbar.hidden = false;
  toolbar.oninput();
}

Promise.all([...document.querySelectorAll('.program')].map(makeSearchable)).then(() => {
  document.documentElement.dataset.ready = 'yes';
});
