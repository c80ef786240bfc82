// Panels of the interactive plots. Each has a title and draws itself. Some also return the
// operation or the text for a point.

// Computes sums for equal periods of the view. All panels use them.
let bins = null;
function gather(width) {
  const length = view.to - view.from;
  const [begin, over] = reach(view.from, view.to);
  // On average, each period has at least eight operations. Rates and quantiles of fewer operations
  // would mean little.
  const most = Math.max(6, Math.min(width / 7, (over - begin) / 8));
  const step = Math.max(nice(length / most), D.stretch ? nice(2 * D.stretch) : 1000);
  const first = Math.floor(view.from / step), count = Math.floor(view.to / step) - first + 1;
  const ended = [0, 1, 2, 3].map(() => new Float64Array(count));
  const asked = D.nodes.map(() => [new Float64Array(count), new Float64Array(count)]);
  const latencies = Array.from({ length: count }, () => []);
  const [low, high] = reach(first * step, (first + count) * step);
  const operations = [0, 0, 0, 0];
  for (let at = low; at < high; at++) {
    const i = shown[at];
    if (D.final[i]) continue;
    const answer = D.answer[i], weight = D.weight[i], start = D.start[i];
    const begun = Math.floor(start / step) - first, done = Math.floor((start + D.latency[i]) / step) - first;
    if (begun >= 0 && begun < count) {
      asked[D.node[i]][0][begun] += weight;
      if (answer < 2) asked[D.node[i]][1][begun] += weight;
    }
    if (start >= view.from && start <= view.to) operations[answer] += weight;
    if (done >= 0 && done < count) {
      ended[answer][done] += weight;
      if (answer < 2) latencies[done].push(i);
    }
  }
  const quantiles = latencies.map(list => {
    if (!list.length) return null;
    list.sort((a, b) => D.latency[a] - D.latency[b]);
    const all = list.reduce((sum, i) => sum + D.weight[i], 0);
    const at = [0.5, 0.95, 0.99], out = [];
    let sum = 0;
    for (const i of list) {
      sum += D.weight[i];
      while (out.length < 3 && sum >= at[out.length] * all - 1e-9) out.push(D.latency[i]);
    }
    return out;
  });
  bins = { step, first, count, ended, asked, quantiles, operations };
  return bins;
}
function bin(us) { return Math.max(0, Math.min(bins.count - 1, Math.floor(us / bins.step) - bins.first)); }

function acting(us) { return D.faults.filter(fault => fault.from <= us && us <= fault.to); }
function hasLeaders() { return D.reigns.some(([, role]) => role === 'leader'); }
function hasTerms() { return D.reigns.some(([, , term]) => term > 0); }
function leaderAt(us) {
  const reigns = D.reigns.filter(r => r[1] === 'leader' && r[3] <= us && us <= r[4]).sort((a, b) => b[2] - a[2]);
  return reigns.map(r => `${r[0]} leads${r[2] ? ` in term ${r[2]}` : ''}`).join(', ') || 'nobody leads';
}
function nodeName(node) { return D.names[node] ?? node; }
function nodeColour(name) { return colour(`n${(D.cluster.indexOf(name) % 9 + 9) % 9 + 1}`); }
function inside(stretches, us) { return stretches.find(([from, to]) => from <= us && us <= to); }

const ROW = 18;
function rowsPanel(title, about, rows) {
  return {
    title, about, height: rows.length * ROW + 2,
    draw(plot, axis) {
      plot.begin(axis ? 20 : 0);
      rows.forEach((row, at) => row.draw(plot, at * ROW + 3, ROW - 5));
      plot.end(rows.map((row, at) => [at * ROW + ROW / 2, row.label, row.colour]), axis);
    },
    words(plot, x, y) { return rows[Math.floor(y / ROW)]?.words?.(plot, x) ?? ''; },
  };
}

// Returns true if the pointer is on a bar, or just beside a thin one.
function isOn(plot, x, from, to) { return plot.x(from) - 3 <= x && x <= plot.x(to) + 3; }

function faultRow([kind, shape]) {
  const faults = D.faults.filter(fault => fault.kind === kind && (shape === null || fault.shape === shape));
  return {
    label: shape ?? kind,
    draw(plot, top, height) {
      plot.grid(top + height / 2 - 1);
      for (const fault of faults) plot.bar(fault.from, fault.to, top, height, faultFill(plot.c, fault), fault.effect ? 1 : 0.3);

      // Faults of one row can overlap, and their labels must not.
      let free = plot.left;
      for (const fault of faults) {
        const left = Math.max(free, plot.x(fault.from));
        const room = Math.min(plot.right, plot.x(fault.to)) - left - 8;
        const words = room > 0 && [fault.words, fault.targets.map(nodeName).join(', ')].find(text => text && plot.c.measureText(text).width < room);
        if (!words) continue;

        free = left + plot.c.measureText(words).width + 8;
        plot.c.fillStyle = colour(fault.effect ? fault.colour : 'tint');
        plot.c.fillRect(left + 2, top, free - left - 4, height);
        plot.words(words, left + 4, top + height / 2, fault.effect ? 'card' : 'ink');
      }
    },
    words(plot, x) {
      const fault = faults.find(({ from, to }) => isOn(plot, x, from, to));
      return fault && `${fault.words || kind} · ${took(fault.to - fault.from)} from ${moment(fault.from)} · ${fault.effect ?? 'no measured effect'}`;
    },
  };
}

// Returns the panels of the faults and of the outages, each only if there are any.
function faultPanels() {
  const rows = D.groups.map(faultRow);
  if (D.stalls.length) rows.push({ label: 'stalls', draw(plot, top, height) {
    for (const [from, to] of D.stalls) plot.bar(from, to, top, height, colour('stall'));
  } });
  if (D.violations.length) rows.push({ label: 'anomalies', colour: 'moment', draw(plot, top, height) {
    for (const violation of D.violations) if (violation.at !== null) plot.bar(violation.at, violation.at, top, height, colour('moment'), 1);
  } });
  const divided = new Set(D.groups.filter(([, shape]) => shape !== null).map(([kind]) => kind));
  const legend = [...divided].map(kind => [variable(D.faults.find(fault => fault.kind === kind).colour), `${kind}, by shape`]);

  const panels = [];
  if (rows.length) panels.push({ ...rowsPanel('Faults', 'A pale bar had no measured effect.', rows), legend });
  if (D.outages.length) panels.push(outages);
  return panels;
}

function longestOutage() { return D.outages.reduce((a, b) => b[1] - b[0] > a[1] - a[0] ? b : a); }

const outages = {
  title: 'Outages', about: 'No client was served. The height shows for how long.', height: 64,
  draw(plot, axis) {
    const [begin, end] = longestOutage();
    const step = nice((end - begin) / 2);
    const y = us => this.height - (this.height - 6) * us / (2 * step);
    const labels = [0, step, 2 * step].map(us => [y(us), round(us)]);

    plot.begin(axis ? 20 : 0);
    for (const [top] of labels) plot.grid(top);
    for (const [from, to] of D.outages) plot.bar(from, to, y(to - from), this.height, colour('heat0'));
    plot.end(labels, axis);
  },
  words(plot, x) {
    const outage = D.outages.find(([from, to]) => isOn(plot, x, from, to));
    return outage ? `${took(outage[1] - outage[0])} from ${moment(outage[0])}` : '';
  },
};

const latency = {
  title: 'Latency', height: 240, legend: OUTCOMES,
  about: 'One dot for each operation, at its start, on a logarithmic scale. In a short view, the dot is as long as the operation. A ring marks the operations of an anomaly. Click an operation to pin it.',
  y(us) { const [low, high] = D.decades; return 6 + (this.height - 12) * (1 - (Math.log10(Math.max(1, us)) - low) / Math.max(1, high - low)); },
  draw(plot, axis) {
    plot.begin(axis ? 20 : 0);
    const labels = [], [low, high] = D.decades, c = plot.c;
    for (let decade = low; decade <= high; decade++) {
      plot.grid(this.y(10 ** decade));
      labels.push([this.y(10 ** decade), round(10 ** decade)]);
    }
    const [from, to] = reach(view.from, view.to), wide = Math.ceil(plot.right), seen = new Uint8Array((wide + 1) * (this.height + 1));
    const long = to - from < 4000;
    for (const answer of [1, 0, 2, 3]) {
      seen.fill(0);
      c.fillStyle = colour(OUTCOMES[answer][0]);
      c.globalAlpha = answer < 2 ? 0.6 : 0.9;
      for (let at = from; at < to; at++) {
        const i = shown[at];
        if (D.answer[i] !== answer) continue;
        const x = plot.x(D.start[i]), y = this.y(D.latency[i]), length = long ? Math.max(3, D.latency[i] * plot.scale) : 2.5;
        if (x + length < plot.left || x > plot.right) continue;
        const cell = Math.max(0, x | 0) * (this.height + 1) + (y | 0);
        if (!long && seen[cell]) continue;
        seen[cell] = 1;
        c.fillRect(x, y - 1.2, length, 2.5);
      }
    }
    c.globalAlpha = 1;
    c.lineWidth = 2;
    for (let at = from; at < to; at++) {
      const i = shown[at], marked = D.marked.get(D.invoke[i]);
      if (!marked && i !== view.pin) continue;
      c.strokeStyle = i === view.pin ? colour('ink') : colour('moment');
      c.beginPath();
      c.arc(plot.x(D.start[i]) + 1, this.y(D.latency[i]), marked === 2 ? 7 : 5, 0, 7);
      c.stroke();
    }
    plot.end(labels, axis);
  },
  // Returns the operation that is nearest to a point, within the reach of a finger.
  hit(plot, x, y) {
    let best = -1, nearest = 14 ** 2;
    const [from, to] = reach(view.from, view.to);
    for (let at = from; at < to; at++) {
      const i = shown[at], left = plot.x(D.start[i]), right = plot.x(D.start[i] + D.latency[i]);
      const across = to - from < 4000 ? Math.max(left - x, 0, x - right) : left - x, down = this.y(D.latency[i]) - y;
      const distance = across * across + down * down - (D.marked.has(D.invoke[i]) ? 30 : 0);
      if (distance < nearest) { nearest = distance; best = i; }
    }
    return best;
  },
};

// Creates a panel with lines. `content` returns `lines`, each with its points `[x, value]` and its
// colour, and `scale`, which maps a value to 0 … 1.
function linesPanel(panel) {
  return { height: 120, ...panel, draw(plot, axis) {
    plot.begin(axis ? 20 : 0);
    const y = share => 5 + (this.height - 10) * (1 - share), labels = [];
    const { lines, ticks, scale } = this.content(plot);
    for (const [value, text] of ticks) { plot.grid(y(scale(value))); labels.push([y(scale(value)), text]); }
    for (const [points, stroke, steps] of lines) plot.line(points.map(([x, value]) => [x, value === null ? null : y(scale(value))]), stroke, steps);
    plot.end(labels, axis);
  } };
}
const middle = (plot, at) => plot.x((bins.first + at + 0.5) * bins.step);

const quantiles = linesPanel({
  title: 'Latency quantiles of the served', legend: [['p50', 'p50'], ['p95', 'p95'], ['p99', 'p99']],
  content(plot) {
    const [low, high] = D.decades, scale = us => (Math.log10(Math.max(1, us)) - low) / Math.max(1, high - low);
    const ticks = [];
    for (let decade = low; decade <= high; decade++) ticks.push([10 ** decade, round(10 ** decade)]);
    const lines = [0, 1, 2].map(which => [bins.quantiles.map((three, at) => [middle(plot, at), three && three[which]]), colour(['p50', 'p95', 'p99'][which])]);
    return { lines, ticks, scale };
  },
});

const rate = linesPanel({
  title: 'Rate', legend: OUTCOMES,
  content(plot) {
    const second = 1e6 / bins.step;
    const high = Math.max(1, ...bins.ended.map(list => list.reduce((a, b) => Math.max(a, b), 0))) * second;
    const top = nice(high / 2) * 2, ticks = [0, top / 2, top].map(value => [value, `${value < 10 ? +value.toPrecision(2) : number(value)}/s`]);
    const lines = OUTCOMES.map(([name], answer) => [Array.from(bins.ended[answer], (count, at) => [middle(plot, at), count * second]), colour(name)]);
    return { lines: lines.filter(([points]) => points.some(point => point[1] > 0)), ticks, scale: value => value / top };
  },
});

function availabilityRows() {
  return D.nodes.map((name, at) => [name, at]).sort((a, b) => a[0].length - b[0].length || (a[0] < b[0] ? -1 : 1)).map(([name, node]) => ({
    label: nodeName(name), draw(plot, top, height) {
      const [asked, served] = bins.asked[node];
      const shade = at => {
        if (!asked[at]) return '';
        const part = served[at] / asked[at];
        return part === 0 ? 'heat0' : part < 0.5 ? 'heat1' : part < 0.9999 ? 'heat2' : 'ok';
      };
      for (let at = 0, end; at < bins.count; at = end) {
        const name = shade(at);
        for (end = at + 1; end < bins.count && shade(end) === name; end++);
        if (name) plot.bar((bins.first + at) * bins.step, (bins.first + end) * bins.step, top, height, colour(name), name === 'ok' ? 0.3 : 0.95);
      }
    },
  }));
}

function roleRows() {
  return D.cluster.map((node, row) => ({ label: D.labels[row], draw(plot, top, height) {
    for (const [name, role, term, from, to] of D.reigns) {
      if (name !== node) continue;
      const fill = role === 'leader' ? nodeColour(node) : role === 'down' ? colour('ink') : colour('heat2');
      plot.bar(from, to, top, height, fill, role === 'leader' ? 0.9 : 0.55);
      const left = Math.max(plot.left, plot.x(from)), room = Math.min(plot.right, plot.x(to)) - left;
      if (role === 'leader' && term && room > plot.c.measureText(term).width + 8) plot.words(`${term}`, left + 4, top + height / 2, 'card');
    }
    for (const [name, at] of D.rollbacks) if (name === node) plot.bar(at, at, top - 1, height + 2, colour('moment'), 1);
  } }));
}

function versionRows() {
  return D.cluster.map((node, at) => ({ label: D.labels[at], draw(plot, top, height) {
    const edges = [0, ...D.upgrade.at[at], D.end];
    edges.slice(1).forEach((end, turn) => plot.bar(edges[turn], end, top, height, colour(turn % 2 ? 'n1' : 'stall'), 0.75));
  } })).filter((_, at) => D.tested[at]);
}

function seriesLines(plot, series) {
  return Object.entries(series).map(([node, { t, v }]) => {
    const low = Math.max(0, lower(t, view.from) - 1), high = Math.min(t.length, lower(t, view.to) + 1);
    return [t.slice(low, high).map((us, at) => [plot.x(us), v[low + at]]), nodeColour(node), true];
  });
}
const nodesLegend = () => D.cluster.map((node, at) => [`n${at % 9 + 1}`, D.labels[at]]);

const lag = linesPanel({
  title: 'Replication lag', about: 'Log entries that the leader of the highest term had and a follower\u2019s disk had not.', height: 100,
  content(plot) {
    const values = Object.values(D.series.lag).flatMap(series => series.v);
    const high = Math.max(1, Math.ceil(Math.log10(values.reduce((a, b) => Math.max(a, b), 1) + 1)));
    const ticks = [[0, '0']];
    for (let decade = 0; decade <= high; decade++) ticks.push([10 ** decade, number(10 ** decade)]);
    return { lines: seriesLines(plot, D.series.lag), ticks, scale: value => value < 1 ? 0 : (1 + Math.log10(value)) / (1 + high) };
  },
});

const clock = linesPanel({
  title: 'Clock offset', about: 'How far a node\u2019s wall clock is ahead of the harness\u2019 own, as the node itself told it.', height: 100,
  content(plot) {
    const scale = ms => 0.5 + Math.sign(ms) * Math.min(1, Math.log10(1 + Math.abs(ms)) / 8) / 2;
    const ticks = [[-3.6e6, '−1 h'], [-1e3, '−1 s'], [0, '0'], [1e3, '1 s'], [3.6e6, '1 h']];
    return { lines: seriesLines(plot, D.series.clock), ticks, scale };
  },
});

function diskRows() {
  return Object.entries(D.series.disk).map(([node, { t, v }]) => ({ label: nodeName(node), draw(plot, top, height) {
    t.forEach((us, at) => { if (v[at] === 1) plot.bar(us, t[at + 1] ?? us, top, height, colour('disk')); });
  } }));
}

// Returns the panels for which the run has data.
function allPanels() {
  const panels = faultPanels(), disks = diskRows();
  panels.push(latency, lanes);
  if (D.messages) panels.push({ ...spacetime, legend: [['ok', 'append and others'], ['unequal', 'reply'], ['stall', 'heartbeat'], ['p95', 'vote'], ['fail', 'delayed (dotted, from when it came to when it went on)'], ['moment', 'dropped (dashed, broken off)']] });
  panels.push(quantiles, rate);
  panels.push({ ...rowsPanel('Availability by node', 'Of the operations sent to a node, how many were served.', availabilityRows()),
    legend: [['heat0', 'none'], ['heat1', 'less than half'], ['heat2', 'less than all'], ['ok', 'all']] });
  if (hasLeaders()) panels.push({ ...rowsPanel(hasTerms() ? 'Leader and term' : 'Leader', `Coloured: it led${hasTerms() ? ', in the term written there' : ''}. ` + 'Dark: its process did not run. Red ticks: it dropped log entries.', roleRows()),
    legend: [['heat2', 'candidate'], ['ink', 'down']] });
  else if (D.reigns.length) panels.push(rowsPanel('Nodes down', 'Dark: its process did not run.', roleRows()));
  if (D.upgrade) panels.push({ ...rowsPanel('Version', 'The program that each node ran.', versionRows()), legend: [['stall', D.upgrade.from], ['n1', D.upgrade.to]] });
  if (Object.keys(D.series.lag).length) panels.push({ ...lag, legend: nodesLegend() });
  if (Object.keys(D.series.clock).length) panels.push({ ...clock, legend: nodesLegend() });
  if (disks.length) panels.push(rowsPanel('Disk full', 'While a node reported it.', disks));
  return panels;
}
