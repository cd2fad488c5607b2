/** Reads the page views from an access log of nginx or Apache, in the combined or the common format. */

import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { gunzipSync } from 'node:zlib';
import { eventOf, InputError } from './hits.mjs';

const EXAMPLE = '192.0.2.1 - - [31/Dec/2025:23:59:00 +0100] "GET / HTTP/1.1" 200 512 "-" "Firefox"';
const QUOTED = String.raw`"((?:[^"\\]|\\.)*)"`;
/** More fields may follow the agent. */
const LINE = new RegExp(
  String.raw`^(\S+)\s[^[]+\[([^\]]+)\]\s+${QUOTED}\s+(\d{3})\s+(?:\d+|-)(?:\s+${QUOTED}\s+${QUOTED}|$)`,
);
const TIME = /^(\d\d)\/([a-z]{3})\/(\d{4}):(\d\d:\d\d:\d\d(?:\.\d+)?)\s+([+-]\d\d):?(\d\d)$/i;
const MONTHS = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];
const ASSET = /^[^?]*\.(css|m?js|map|json|xml|txt|ico|png|jpe?g|gif|svg|webp|avif|woff2?|ttf)(\?|$)/i;
const BYTES_MAX = 400 << 20;

/** `others` counts the requests that are no page views, and `problems` names each line that cannot be read. */
export async function readAccessLog(site, file) {
  const lines = textOf(await readFile(file)).split(/\r\n?|\n/);
  // A log keeps its first line when it grows, is rotated or is compressed. So its hits keep their ids.
  const first = lines.find((line) => LINE.test(line.trim())) ?? '';
  const logId = createHash('sha256').update(first).digest('base64url').slice(0, 12);
  const log = { events: [], others: 0, problems: [] };
  for (const [at, line] of lines.entries()) {
    if (/^\s*(#|$)/.test(line)) continue;
    try {
      const hit = hitOf(line.trim());
      if (hit === null) log.others += 1;
      else log.events.push({ id: `${logId}-${at + 1}`, time: hit.time, ...eventOf(site, hit) });
    } catch (error) {
      log.problems.push(`${file}:${at + 1}: ${error.message}`);
    }
  }
  return log;
}

function textOf(bytes) {
  const mark = bytes.toString('hex', 0, 2);
  if (mark === '1f8b') return textOf(gunzipSync(bytes, { maxOutputLength: BYTES_MAX }));
  if (bytes.length > BYTES_MAX) throw new InputError('expected a log of up to 400 MiB: split it');
  return new TextDecoder({ fffe: 'utf-16le', feff: 'utf-16be' }[mark] ?? 'utf-8').decode(bytes);
}

function hitOf(line) {
  const [, ip, time, request, status, , agent] = LINE.exec(line) ?? [];
  if (ip === undefined) throw new InputError(`expected a line such as ${EXAMPLE}`);
  const [method, path = ''] = request.split(/\s+/);
  const isView = method.toUpperCase() === 'GET' && (status === '200' || status === '304') && !ASSET.test(path);
  return isView ? { ip, path, agent, time: timeOf(time) } : null;
}

function timeOf(text) {
  const [, day, name = '', year, clock, hours, minutes] = TIME.exec(text) ?? [];
  const month = MONTHS.indexOf(name.toLowerCase()) + 1;
  const time = new Date(`${year}-${String(month).padStart(2, '0')}-${day}T${clock}${hours}:${minutes}`);
  // Date would turn 31 February into a day of March.
  if (Number.isNaN(time.getTime()) || Date.UTC(year, month - 1, day) >= Date.UTC(year, month))
    throw new InputError(`expected a time such as 31/Dec/2025:23:59:00 +0100, found ${text.slice(0, 50)}`);
  if (time > Date.now()) throw new InputError(`the time ${text} is in the future`);
  return time.toISOString();
}
