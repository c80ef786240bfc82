// Returns a sentence for each text of the page that is cut off, or that overlaps another.
// It unfolds the page first. Text that a reader can scroll to is not cut off.
(async () => {
  const SLACK = 1.5;
  const problems = new Set();
  const quoted = text => JSON.stringify(text.trim().slice(0, 60));
  const fitsAcross = (box, frame) => box.left >= frame.left - SLACK && box.right <= frame.right + SLACK;
  const fitsDown = (box, frame) => box.top >= frame.top - SLACK && box.bottom <= frame.bottom + SLACK;

  // Texts by the canvas or the scrolling element that holds them. Only those of one holder can overlap.
  const holders = new Map();
  const hold = (holder, box) => holders.get(holder)?.push(box) ?? holders.set(holder, [box]);

  for (const details of document.querySelectorAll('details')) details.open = true;
  const drawn = () => new Promise(done => requestAnimationFrame(() => requestAnimationFrame(() => setTimeout(done))));
  scrollTo({ top: 0, behavior: 'instant' });
  await drawn();

  // A canvas keeps no texts, so they are noted while the plots are drawn again.
  const context = CanvasRenderingContext2D.prototype;
  const { fillText } = context;
  context.fillText = function (text, x, y, room = Infinity) {
    const size = this.measureText(text);
    const width = Math.min(size.width, room);
    const left = x - width * { left: 0, center: 0.5, right: 1 }[this.textAlign];
    const box = { text, left, right: left + width, top: y - size.actualBoundingBoxAscent, bottom: y + size.actualBoundingBoxDescent };
    const frame = { left: 0, top: 0, right: this.canvas.clientWidth, bottom: this.canvas.clientHeight };

    if (!fitsAcross(box, frame) || !fitsDown(box, frame)) problems.add(`${quoted(text)} is cut off by its canvas`);
    hold(this.canvas, box);
    fillText.apply(this, arguments);
  };
  // An address with a view makes the page draw at once.
  const address = location.href;
  history.replaceState(null, '', location.hash || '#t=');
  dispatchEvent(new Event('hashchange'));
  history.replaceState(null, '', address);
  context.fillText = fillText;

  // Returns the element that scrolls a text, and reports those that cut it.
  function holderOf(box, element) {
    for (; element; element = element.parentElement) {
      const { overflowX, overflowY } = getComputedStyle(element);
      if (/auto|scroll/.test(overflowX + overflowY)) return element;
      if (overflowX === 'visible' && overflowY === 'visible') continue;

      const frame = element.getBoundingClientRect();
      if (!fitsAcross(box, frame) || !fitsDown(box, frame)) problems.add(`${quoted(box.text)} is cut off by its ${element.localName}`);
    }
    if (!fitsAcross(box, { left: 0, right: document.documentElement.clientWidth })) problems.add(`${quoted(box.text)} is cut off by the window`);
    return document;
  }

  const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  const range = document.createRange();
  while (texts.nextNode()) {
    const { data: text, parentElement: parent } = texts.currentNode;
    if (!text.trim() || parent.closest('.unseen') || !parent.checkVisibility()) continue;

    range.selectNodeContents(texts.currentNode);
    // In Chromium 156, a range has the width of a text before `textLength` scales it.
    const measured = parent.hasAttribute('textLength') ? parent : range;
    for (const { left, right, top, bottom, width, height } of measured.getClientRects()) {
      // The box of a line is higher than its letters.
      const box = { text, left, right, top: top + height / 8, bottom: bottom - height / 8 };
      if (width) hold(holderOf(box, parent), box);
    }
  }

  for (const boxes of holders.values()) {
    boxes.sort((a, b) => a.top - b.top);
    boxes.forEach((box, at) => {
      for (let next = at + 1; next < boxes.length && boxes[next].top < box.bottom - SLACK; next++) {
        const other = boxes[next];
        if (Math.min(box.right, other.right) - Math.max(box.left, other.left) > SLACK) problems.add(`${quoted(box.text)} overlaps ${quoted(other.text)}`);
      }
    });
  }
  return [...problems];
})()
