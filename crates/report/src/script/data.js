// Unpacks the data in the page: a JSON header and columns of varints, deflated (RFC 1951) and
// encoded in base64.
const FORMAT = 2;

async function unpack(text) {
  const letters = atob(text);
  const packed = new Uint8Array(letters.length);
  for (let i = 0; i < letters.length; i++) packed[i] = letters.charCodeAt(i);
  const stream = new Blob([packed]).stream().pipeThrough(new DecompressionStream('deflate-raw'));
  return new Uint8Array(await new Response(stream).arrayBuffer());
}

function column(bytes, at, end, n, rises, Type) {
  const out = new Type(n);
  let last = 0;
  for (let i = 0; i < n && at < end; i++) {
    let value = 0, scale = 1, byte;
    do { byte = bytes[at++]; value += (byte & 127) * scale; scale *= 128; } while (byte > 127);
    out[i] = last = rises ? last + value : value;
  }
  return out;
}

// Reads the data. Each property of the operations is an array with one item for each operation.
// Times are microseconds since the run began.
async function read(text) {
  const bytes = await unpack(text);
  const length = new DataView(bytes.buffer).getUint32(0, true);
  const utf8 = new TextDecoder();
  const data = JSON.parse(utf8.decode(bytes.subarray(4, 4 + length)));
  if (data.format !== FORMAT) throw new Error('the page holds data of another format');
  const n = data.n = data.embedded;
  const types = { start: Float64Array, latency: Float64Array, process: Float64Array, invoke: Float64Array, weight: Uint32Array,
    m_at: Float64Array, m_from: Uint8Array, m_to: Uint8Array, m_kind: Uint8Array, m_term: Float64Array, m_bytes: Float64Array, m_late: Float64Array,
    d_at: Float64Array, d_node: Uint8Array, d_act: Uint8Array, d_index: Float64Array, d_term: Float64Array,
    verb: Uint16Array, node: Uint16Array, key: Uint32Array, answer: Uint8Array, error: Uint32Array };
  let at = 4 + length;
  for (const [name, size] of data.columns) {
    if (name === 'words') data.words = n ? utf8.decode(bytes.subarray(at, at + size)).split('\n') : [];
    else data[name] = column(bytes, at, at + size, name.startsWith('m_') ? data.messages : name.startsWith('d_') ? data.nodeEvents : n, ['start', 'invoke', 'm_at', 'd_at'].includes(name), types[name]);
    at += size;
  }
  data.latest = data.m_late.reduce((a, b) => Math.max(a, b), 0);
  data.longest = 0;
  data.final = new Uint8Array(n);
  let low = Infinity, high = 10;
  for (let i = 0; i < n; i++) {
    data.final[i] = data.answer[i] >> 2;
    data.answer[i] &= 3;
    const latency = data.latency[i];
    if (latency > data.longest) data.longest = latency;
    if (latency > high) high = latency;
    if (latency < low) low = latency;
  }
  data.decades = [Math.floor(Math.log10(Math.max(1, Math.min(low, high)))), Math.ceil(Math.log10(high))];
  // Operations of the violations: 1 for an essential operation, 2 for the wrong one.
  data.marked = new Map();
  for (const violation of data.violations)
    for (const [invoke, essential, wrong] of violation.operations)
      if (essential || wrong) data.marked.set(invoke, Math.max(wrong ? 2 : 1, data.marked.get(invoke) || 0));
  return data;
}

const OUTCOMES = [['ok', 'ok'], ['unequal', 'mismatch'], ['fail', 'fail'], ['info', 'info (unknown)']];

// Returns the first position in a sorted list whose value is at least `value`. If `of` is given,
// the list contains positions in `of`.
function lower(list, value, of) {
  let low = 0, high = list.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((of ? of[list[middle]] : list[middle]) < value) low = middle + 1; else high = middle;
  }
  return low;
}

function number(value) { return Math.round(value).toLocaleString('en'); }

// Formats a duration in microseconds with three digits.
function took(us) {
  const three = (value, unit) => `${value >= 99.95 ? value.toFixed(0) : value >= 9.995 ? value.toFixed(1) : value.toFixed(2)} ${unit}`;
  if (!us) return '0 s';
  if (us < 1e3) return `${Math.round(us)} µs`;
  if (us < 999500) return three(us / 1e3, 'ms');
  return us < 12e7 ? three(us / 1e6, 's') : `${Math.floor(us / 6e7)} min ${Math.round(us % 6e7 / 1e6)} s`;
}

// Formats a round duration, as on an axis.
function round(us) { return took(us).replace(/\.0+ /, ' '); }

function seconds(us, decimals) { return `${(us / 1e6).toLocaleString('en', { minimumFractionDigits: decimals, maximumFractionDigits: decimals })} s`; }

// Formats a time to the millisecond, like the rest of the page. A very short view (`span`, in microseconds) needs more decimals.
function moment(us, span = Infinity) { return seconds(us, span < 1e5 ? 6 : 3); }
