/** Draws each report that the server sends. Paths come from strangers, so everything is set as text. */

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
const REGIONS = new Intl.DisplayNames('en', { type: 'region' });

const byId = (id) => document.getElementById(id);
const numberText = (number = 0) => number.toLocaleString('en');
const countryText = (code) => (/^[A-Z]{2}$/.test(code) ? REGIONS.of(code) : code);
const timeText = (ms, format) => new Date(ms).toLocaleString('en-GB', { timeZone: 'UTC', ...format });

let report;
let reports;
/** Null: today. */
let chosenDay = null;

/** The date in the service's time zone, as its midnight in UTC. Such dates are always 24 hours apart. */
const dateOf = (time) => Date.parse(new Date(time).toLocaleDateString('sv', { timeZone: report.timezone }));

function draw() {
  const [days, visits] = [report.days, report.visits].map((all) => new Map(all.map((one) => [dateOf(one.start), one])));
  const date = chosenDay ?? dateOf(report.time);
  const [day, ended] = [days.get(date), visits.get(date)];
  const texts = {
    now: `${numberText(report.now)} ${report.now === 1 ? 'visitor' : 'visitors'} now`,
    day: `${timeText(date, { dateStyle: 'full' })} (${report.timezone})`,
    visitors: numberText(day?.visitors),
    hits: numberText(day?.hits),
    visits: numberText(ended?.visits),
    bounces: ended?.bounceRate.toLocaleString('en', { style: 'percent' }) ?? '–',
  };
  for (const [id, text] of Object.entries(texts)) byId(id).textContent = text;
  drawRanking(byId('pages'), day?.pages ?? [], String);
  drawRanking(byId('countries'), day?.countries ?? [], countryText);
  drawDays(days, date);
  drawHours();
}

function drawDays(days, date) {
  const dates = Array.from({ length: 30 }, (_, at) => dateOf(report.time) - (29 - at) * DAY);
  const bars = dates.map((ms) => ({ ...days.get(ms), label: timeText(ms, { day: 'numeric', month: 'short' }) }));
  for (const [at, button] of drawBars(byId('days'), 'button', bars).entries()) {
    button.ariaPressed = dates[at] === date;
    button.onclick = () => {
      chosenDay = at === dates.length - 1 ? null : dates[at];
      draw();
    };
  }
}

function drawHours() {
  const hours = new Map(report.hours.map((hour) => [Date.parse(hour.start), hour]));
  const starts = Array.from({ length: 48 }, (_, at) => (Math.floor(report.time / HOUR) - 47 + at) * HOUR);
  const format = { timeStyle: 'short', timeZone: report.timezone };
  const bars = starts.map((ms) => ({ ...hours.get(ms), label: timeText(ms, format) }));
  for (const bar of drawBars(byId('hours'), 'div', bars)) bar.role = 'img';
}

/** It reuses the elements, so that one keeps the focus. */
function drawBars(chart, tag, bars) {
  const most = Math.max(1, ...bars.map(({ hits = 0 }) => hits));
  chart.dataset.most = numberText(most);
  return bars.map(({ label, hits = 0, visitors = 0 }, at) => {
    const bar = chart.children[at] ?? chart.appendChild(document.createElement(tag));
    bar.title = `${label}: ${numberText(hits)} hits, ${numberText(visitors)} visitors`;
    bar.ariaLabel = bar.title;
    bar.dataset.label = label;
    bar.style.setProperty('--hits', `${(100 * hits) / most}%`);
    bar.style.setProperty('--visitors', `${(100 * visitors) / hits || 0}%`);
    return bar;
  });
}

function drawRanking(list, places, textOf) {
  const element = (tag, textContent) => Object.assign(document.createElement(tag), { textContent });
  const items = places.map(({ value, total }) => {
    const item = element('li', '');
    item.append(element('span', textOf(value)), element('b', numberText(total)));
    item.style.setProperty('--share', total / places[0].total);
    return item;
  });
  list.replaceChildren(...items);
}

function follow() {
  const query = `?${new URLSearchParams({ site: byId('site').value })}`;
  history.replaceState(null, '', query);
  reports?.close();
  reports = new EventSource(`/live${query}`);
  reports.onmessage = ({ data }) => {
    report = JSON.parse(data);
    byId('now').className = 'live';
    draw();
  };
  reports.onerror = () => Object.assign(byId('now'), { className: '', textContent: 'Connecting…' });
}

async function listSites() {
  setTimeout(listSites, 2000);
  const sites = await (await fetch('/sites')).json();
  if (sites.length <= byId('site').length) return;
  const wanted = new URLSearchParams(location.search).get('site');
  byId('site').replaceChildren(...sites.map((site) => new Option(site, site, false, site === wanted)));
  follow();
}

byId('site').onchange = follow;
await listSites();
