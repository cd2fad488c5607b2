/** Imports access logs, whether or not the server runs. */

import { parseArgs } from 'node:util';
import { readAccessLog } from './access-log.mjs';
import { app } from './app.mjs';
import { HITS_MAX, importHits } from './hits.mjs';

function refuse(message) {
  console.error(message);
  process.exit(1);
}

const { values, positionals } = parseArgs({ allowPositionals: true, options: { 'skip-bad': { type: 'boolean' } } });
const [site, ...files] = positionals;
if (files.length === 0) refuse('usage: node import.mjs SITE FILE... [--skip-bad]');

let events = [];
for (const file of files) {
  const log = await readAccessLog(site, file).catch((error) => refuse(`${file}: ${error.message}`));
  const { others, problems, hosts } = log;
  for (const problem of problems.slice(0, 5)) console.error(problem);
  console.log(`${file}: ${log.events.length} page views, ${others} other requests, ${problems.length} bad lines`);
  if (hosts.size > 1) {
    const some = [...hosts].slice(0, 2).join(' and ');
    console.warn(`${file} has ${hosts.size} virtual hosts, such as ${some}. They all count as ${site}`);
  }
  if (problems.length > 0 && !values['skip-bad']) refuse('nothing was imported: fix those lines, or add --skip-bad');
  events = events.concat(log.events);
  if (events.length > HITS_MAX) refuse(`nothing was imported: import up to ${HITS_MAX} page views at a time`);
}
if (events.length === 0) refuse('nothing was imported: there are no page views');

try {
  await importHits(app, events);
  console.log('imported');
} catch (error) {
  console.error(`${error.message}\nthe import is incomplete: fix that, and repeat it within a day`);
  process.exitCode = 1;
}
await app.stop();
