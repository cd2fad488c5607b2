/** Runs in the browser: keeps what the server sends, and draws it at most once per frame. */

const LABELS = { ok: 'Normal', warm: 'Too warm', offline: 'Offline' };
const NEWS = { ok: 'Back to normal at', warm: 'Too warm at', offline: 'Went offline, last at' };
const ALERTS_MAX = 10;

const byId = (id) => document.getElementById(id);
const degrees = (celsius) => `${celsius.toFixed(1)} °C`;
const timeOf = (time) => new Date(time).toLocaleTimeString();

const devices = new Map();
let alerts = [];
let limits = null;
let frame;

const live = new EventSource('live');
live.onerror = () => showConnection('warm', 'Reconnecting');
live.onopen = () => {
  // Each connection sends everything again.
  devices.clear();
  alerts = [];
  showConnection('ok', 'Live');
};
on('limits', (value) => (limits = value));
on('alert', (event) => (alerts = [event, ...alerts].slice(0, ALERTS_MAX)));
on('device', ({ key, state }) => (state === undefined ? devices.delete(key) : devices.set(key, state)));

function on(name, take) {
  live.addEventListener(name, ({ data }) => {
    take(JSON.parse(data));
    cancelAnimationFrame(frame);
    frame = requestAnimationFrame(draw);
  });
}

function showConnection(status, text) {
  byId('connection').dataset.status = status;
  byId('connection').textContent = text;
}

function draw() {
  if (limits === null) return;
  const states = [...devices.values()];
  byId('limits').textContent = `Too warm above ${limits.warmCelsius} °C · offline after ${limits.offlineMs / 1000} s`;
  for (const name of Object.keys(LABELS))
    byId(name).textContent = states.filter(({ status }) => status === name).length;
  byId('readings').textContent = states.reduce((sum, { readings }) => sum + readings, 0).toLocaleString();
  byId('devices').replaceChildren(...[...devices.keys()].sort().map(cardOf));
  byId('alerts').replaceChildren(...alerts.map(rowOf));
}

function cardOf(name) {
  const { status, recent, readings, seenAt } = devices.get(name);
  const card = fill('device', status, {
    h3: name,
    span: LABELS[status],
    strong: degrees(recent.at(-1)),
    p: `Reading ${readings.toLocaleString()} at ${timeOf(seenAt)}`,
  });
  const low = Math.min(...recent, limits.warmCelsius - 6);
  const high = Math.max(...recent, limits.warmCelsius + 2);
  const yOf = (celsius) => (100 * (high - celsius)) / (high - low);
  card.querySelector('path').setAttribute('d', `M0 ${yOf(limits.warmCelsius)}H29`);
  card.querySelector('polyline').setAttribute('points', recent.map((celsius, x) => `${x},${yOf(celsius)}`).join(' '));
  return card;
}

function rowOf({ time, data: { device, status, celsius } }) {
  return fill('alert', status, { b: device, time: timeOf(time), span: `${NEWS[status]} ${degrees(celsius)}` });
}

/** Devices choose their own names, so those are set as text, and never as HTML. */
function fill(template, status, texts) {
  const element = byId(template).content.firstElementChild.cloneNode(true);
  element.dataset.status = status;
  for (const [tag, text] of Object.entries(texts)) element.querySelector(tag).textContent = text;
  return element;
}
