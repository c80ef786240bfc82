// Drawing on a canvas over the shared time axis.
const FONT = '12px system-ui, sans-serif';
let colours = {};
function variable(css) { return css.replace(/^var\(--|\)$/g, ''); }
function colour(name) {
  name = variable(name);
  return colours[name] ||= getComputedStyle(document.documentElement).getPropertyValue(`--${name}`).trim() || '#888';
}

// Returns a fill for areas: a fault's colour with its pattern. The pattern has the resolution of
// the screen.
let fills = {};
function faultFill(c, fault) {
  return fills[fault.kind] ||= (() => {
    if (!fault.pattern) return colour(fault.colour);
    const dense = Math.max(1, Math.round(window.devicePixelRatio || 1)), tile = document.createElement('canvas');
    tile.width = tile.height = 8 * dense;
    const t = tile.getContext('2d');
    t.scale(dense, dense);
    t.fillStyle = colour(fault.colour);
    t.fillRect(0, 0, 8, 8);
    t.strokeStyle = colour('card');
    t.globalAlpha = 0.75;
    t.lineWidth = 1.5;
    t.stroke(new Path2D(fault.pattern));
    const pattern = c.createPattern(tile, 'repeat');
    pattern.setTransform(new DOMMatrix().scale(1 / dense));
    return pattern;
  })();
}

function isInView(from, to) { return from <= view.to && to >= view.from; }

class Plot {
  constructor(canvas, height) {
    this.canvas = canvas;
    this.height = height;
  }

  // Clears the canvas, scales it for the screen, and draws the background that all panels share.
  begin(bottom = 0) {
    const width = this.canvas.clientWidth || 600, dense = window.devicePixelRatio || 1;
    this.canvas.width = Math.round(width * dense);
    this.canvas.height = Math.round((this.height + bottom) * dense);
    this.canvas.style.height = `${this.height + bottom}px`;
    const c = this.c = this.canvas.getContext('2d');
    c.setTransform(dense, 0, 0, dense, 0, 0);
    c.font = FONT;
    c.textBaseline = 'middle';
    this.left = gutter(width);
    this.right = width - 8;
    this.scale = (this.right - this.left) / (view.to - view.from);
    c.save();
    c.beginPath();
    c.rect(this.left, 0, this.right - this.left, this.height);
    c.clip();
    const faults = D.faults.filter(fault => isInView(fault.from, fault.to));
    if (faults.length <= D.mostShaded) for (const fault of faults) this.band(fault.from, fault.to, colour(fault.colour), 0.14);
    const stalls = D.stalls.filter(([from, to]) => isInView(from, to));
    if (stalls.length <= D.mostShaded) for (const [from, to] of stalls) this.band(from, to, colour('stall'), 0.35);
    return this;
  }

  x(us) { return this.left + (us - view.from) * this.scale; }

  band(from, to, fill, alpha) {
    const c = this.c, left = this.x(from);
    c.globalAlpha = alpha;
    c.fillStyle = fill;
    c.fillRect(left, 0, Math.max(1, this.x(to) - left), this.height);
    c.globalAlpha = 1;
  }

  // Draws a filled bar in a row. It is always wide enough to be seen.
  bar(from, to, top, height, fill, alpha = 0.9) {
    if (!isInView(from, to)) return;
    const c = this.c, left = Math.max(this.left - 2, this.x(from)), right = Math.min(this.right + 2, this.x(to));
    c.globalAlpha = alpha;
    c.fillStyle = fill;
    c.fillRect(left, top, Math.max(2, right - left), height);
    c.globalAlpha = 1;
  }

  words(text, x, y, fill = 'ink', align = 'left', room = undefined) {
    this.c.fillStyle = colour(fill);
    this.c.textAlign = align;
    this.c.fillText(text, x, y, room);
  }

  // `note` writes a sentence instead of a drawing, on up to three lines in a plot of height 34.
  // `hatch` marks a period whose data is not in the page. An empty plot would look like a quiet
  // time.
  hatch() {
    this.c.strokeStyle = colour('edge');
    this.c.lineWidth = 1;
    this.c.beginPath();
    for (let x = this.left - this.height; x < this.right; x += 9) { this.c.moveTo(Math.max(x, this.left), x < this.left ? this.height - this.left + x : this.height); this.c.lineTo(Math.min(x + this.height, this.right), Math.max(0, x + this.height - this.right)); }
    this.c.stroke();
  }
  note(text) {
    const room = this.right - this.left - 12, wide = this.c.measureText(text).width, lines = [''];
    if (wide > room) this.c.font = '10px system-ui, sans-serif';
    for (const word of text.split(' ')) {
      const longer = `${lines[lines.length - 1]} ${word}`.trim();
      if (this.c.measureText(longer).width < room) lines[lines.length - 1] = longer; else lines.push(word);
    }
    lines.forEach((line, at) => this.words(line, this.left + 8, 17 + 11 * (at - (lines.length - 1) / 2), 'muted'));
    this.c.font = FONT;
  }

  // Marks the anomalies and the pinned operation, and ends the clipped part of the drawing. Then
  // draws the labels at the left and the time axis.
  end(labels, axis) {
    const c = this.c;
    for (const [at, violation] of D.violations.entries()) {
      if (violation.at === null || violation.at < view.from || violation.at > view.to) continue;
      c.fillStyle = colour('moment');
      c.fillRect(this.x(violation.at) - (at === view.anomaly ? 1 : 0.5), 0, at === view.anomaly ? 2.5 : 1.5, this.height);
    }
    if (view.pin >= 0) {
      c.fillStyle = colour('ink');
      c.globalAlpha = 0.12;
      const left = this.x(D.start[view.pin]);
      c.fillRect(left, 0, Math.max(1.5, D.latency[view.pin] * this.scale), this.height);
      c.globalAlpha = 1;
    }
    c.restore();
    for (const [y, text, fill] of labels) this.words(text, this.left - 6, Math.max(7, Math.min(this.height - 6, y)), fill || 'muted', 'right', this.left - 6);
    c.fillStyle = colour('grid');
    c.fillRect(this.left, this.height - 0.5, this.right - this.left, 1);
    if (!axis) return;
    const step = nice((view.to - view.from) / Math.max(2, (this.right - this.left) / (view.to - view.from < 1e5 ? 120 : 70)));
    for (let at = Math.ceil(view.from / step) * step; at <= view.to; at += step) {
      c.fillStyle = colour('muted');
      c.fillRect(this.x(at), this.height, 1, 4);
      const digits = Math.max(0, 6 - Math.floor(Math.log10(step) + 1e-9));
      const text = seconds(at, digits);
      const middle = Math.min(this.x(at), this.right + 8 - c.measureText(text).width / 2);
      this.words(text, middle, this.height + 12, 'muted', 'center');
    }
  }

  grid(y) {
    this.c.fillStyle = colour('grid');
    this.c.fillRect(this.left, Math.round(y), this.right - this.left, 1);
  }

  // Draws a line through [x, y] points. A null value interrupts the line.
  line(points, stroke, steps) {
    const c = this.c;
    c.strokeStyle = stroke;
    c.lineWidth = 1.5;
    c.beginPath();
    let on = false, last = 0;
    for (const [x, y] of points) {
      if (y === null) { if (on && steps) c.lineTo(x, last); on = false; continue; }
      if (!on) { c.moveTo(x, y); c.lineTo(x + 0.5, y); } else { if (steps) c.lineTo(x, last); c.lineTo(x, y); }
      on = true;
      last = y;
    }
    c.stroke();
  }
}

function gutter(width) {
  // A lane's label has a process and the name of a node.
  const longest = Math.max(0, ...Object.values(D.names).map(name => name.length));
  const labels = [...D.labels, ...D.groups.map(([kind, shape]) => shape ?? kind)];
  const wanted = Math.max(40 + 7 * longest, ...labels.map(label => 8 + 6.5 * label.length));
  return Math.round(Math.max(84, Math.min(width / 3, wanted)));
}

// Returns the next round number: 1, 2 or 5 times a power of ten.
function nice(least) {
  const power = 10 ** Math.floor(Math.log10(least));
  return [1, 2, 5, 10].map(by => by * power).find(step => step >= least * 0.999);
}
