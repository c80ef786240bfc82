// Gives a frame the lines that all nodes logged during its step. The timeline already holds them.
const MOST_FRAME_LINES = 300;

function showFrameLines(frame) {
  const place = frame.querySelector('.lines');
  if (!place || place.children.length) return;

  const [from, to] = [Number(frame.dataset.from), Number(frame.dataset.to)];
  const rows = timeline.rows.filter(row => row.us >= from && row.us <= to && (row.kind === 'line' || row.kind === 'gap'));
  const items = rows.slice(0, MOST_FRAME_LINES).map(row => {
    const item = rowElement(row);
    item.firstChild.onclick = () => showClicked(row.us);
    return item;
  });
  const part = rows.length > items.length ? `, the first ${items.length}` : '';
  place.append(
    make('p', { class: 'note' }, `${number(rows.length)} log line${rows.length === 1 ? '' : 's'}${part}`),
    make('ol', { class: 'rows', tabindex: 0 }, ...items));
}

function startFrames() {
  for (const frame of document.querySelectorAll('details.frame')) {
    frame.addEventListener('toggle', () => { if (frame.open) showFrameLines(frame); });
    if (frame.open) showFrameLines(frame);
  }
}
