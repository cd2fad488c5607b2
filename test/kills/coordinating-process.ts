/**
 * An app that takes a lock again and again, stands for election, is a member, and counts in a znode. It appends what it sees to a
 * journal that all processes share, so the journal has one order.
 */

import { appendFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { defineApp } from 'threadkeeper';
import { defineHandler, defineZnode, fields, number } from 'threadkeeper/plugin';
import { propertiesOf } from '../../core/kit/properties.ts';

const [, , name = '', journal = '', ensemble = '{}'] = process.argv;
const note = (what: string, value?: unknown): void =>
  appendFileSync(journal, `${JSON.stringify({ who: name, what, value })}\n`);

const counter = defineZnode('/counter', fields({ count: number() }), { default: { count: 0 } });
const app = defineApp({
  handlers: [defineHandler({ name: 'idle', create: () => ({ handle() {} }) })],
  config: { ensemble: JSON.parse(ensemble) },
  onReady: () => note('owner'),
  log: (_, text) => note('log', text),
  signals: false,
});
let isCounting = true;
let isRunning = true;
process.on('SIGUSR2', () => (isCounting = false));
process.on('SIGTERM', async () => {
  isRunning = false;
  note('stopped', await app.stop());
});

app.watch(counter).subscribe(({ count }) => note('watched', count));
app.leader('/leaders/poller').subscribe((isLeader) => note(isLeader ? 'leads' : 'follows'));
app.members('/members', { as: name }).subscribe((all) => note('members', all.map(({ data }) => data).sort()));
// It is held until it aborts, so a freeze always meets its holder inside.
void repeat('long', (signal) => pause(2 ** 30, null, { signal }));
void repeat('short', (signal) => pause(20, null, { signal }));
while (isRunning && isCounting) {
  note('counting');
  await app
    .set(counter, ({ count }) => ({ count: count + 1 }))
    .then(
      ({ count }) => note('counted', count),
      (error: unknown) => note('not counted', propertiesOf(error).applied ?? String(error)),
    );
  await pause(50);
}
note('quiet');

async function repeat(lock: string, work: (signal: AbortSignal) => Promise<unknown>): Promise<void> {
  while (isRunning) {
    await app
      .lock(`/locks/${lock}`, async ({ signal, token }) => {
        note(`enters ${lock}`, token.zxid);
        signal.addEventListener('abort', () => note(`leaves ${lock}`, propertiesOf(signal.reason).code));
        await work(signal);
        note(`leaves ${lock}`, 'done');
      })
      .catch((error: unknown) => note(`fails ${lock}`, propertiesOf(error).code));
  }
}
