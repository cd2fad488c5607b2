/** Reads the page views from an access log of nginx or Apache, in the combined or the common format. */

import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import { gunzipSync } from 'node:zlib';
import { eventOf, InputError } from './hits.mjs';

const EXAMPLE = '192.0.2.1 - - [31/Dec/2025:23:59:00 +0100] "GET / HTTP/1.1" 200 512 "-" "Firefox"';
const QUOTED = String.raw`"((?:[^"\\]|\\.)*)"`;
/** More fields may follow the agent. */
const LINE = new RegExp(
  String.raw`^(\S+\s[^[]+)\[([^\]]+)\]\s+${QUOTED}\s+(\d{3})\s+(?:\d+|-)(?:\s+${QUOTED}\s+${QUOTED}(?:\s+${QUOTED})?|$)`,
);
const TIME = /^(\d\d)\/([a-z]{3})\/(\d{4}):(\d\d:\d\d:\d\d(?:\.\d+)?)\s+([+-]\d\d):?(\d\d)$/i;
const MONTHS = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];
const ASSET = /^[^?]*\.(css|m?js|map|json|xml|txt|ico|png|jpe?g|gif|svg|webp|avif|woff2?|ttf)(\?|$)/i;
const PRIVATE_IP = /^(::ffff:)?(10|127|192\.168|172\.(1[6-9]|2\d|3[01]))\.|^(::1$|f[cd]\w\w:)/i;
const BYTES_MAX = 400 << 20;

/**
 * `others` counts the requests that are no page views, and `problems` names each line that cannot be read.
 * `hosts` has the virtual hosts of the page views.
 */
export async function readAccessLog(site, file) {
  const lines = textOf(await readFile(file)).split(/\r\n?|\n/);
  // A log keeps its first line when it grows, is rotated or is compressed. So its hits keep their ids.
  const first = lines.find((line) => LINE.test(line.trim())) ?? '';
  const logId = createHash('sha256').update(first).digest('base64url').slice(0, 12);
  const log = { events: [], others: 0, problems: [], hosts: new Set() };
  for (const [at, line] of lines.entries()) {
    if (/^\s*(#|$)/.test(line)) continue;
    try {
      const hit = hitOf(line.trim());
      if (hit === null) log.others += 1;
      else log.events.push({ id: `${logId}-${at + 1}`, time: hit.time, ...eventOf(site, hit) });
      if (hit?.host) log.hosts.add(hit.host);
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
  const [, head, time, request, status, , agent, forwarded] = LINE.exec(line) ?? [];
  if (head === undefined) throw new InputError(`expected a line such as ${EXAMPLE}`);
  const [method, path = ''] = request.split(/\s+/);
  const isView = method.toUpperCase() === 'GET' && (status === '200' || status === '304') && !ASSET.test(path);
  return isView ? { ...visitorOf(head, forwarded), path, agent, time: timeOf(time) } : null;
}

/** `head` has the fields before the time: perhaps a virtual host, then an address or a list of them, and the user. */
function visitorOf(head, forwarded = '') {
  const [first, second = ''] = head.replace(/\s?,\s*/g, ',').split(/\s+/);
  // A host may be an IP address too, so only the next field tells it from a visitor.
  const hasHost = !first.includes(',') && firstIpOf(second) !== undefined;
  const sender = firstIpOf(hasHost ? second : first);
  if (sender === undefined) throw new InputError(`expected a visitor's IP address, found ${head.slice(0, 50).trim()}`);
  // nginx logs X-Forwarded-For after the agent. Anybody can send that header, so it counts only from your own proxy.
  const ip = (PRIVATE_IP.test(sender) && firstIpOf(forwarded)) || sender;
  return { ip, host: hasHost ? first.replace(/^([^:]+|\[.+\]):\d+$/, '$1') : undefined };
}

/** Each proxy appends an address, so the visitor's comes first. */
function firstIpOf(list) {
  return list.split(/[\s",]+/).find((address) => isIP(address) !== 0);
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
