/**
 * A worker that starts jobs under load until it is killed, and prints each acknowledged key. With `audit`, it prints each
 * key of the file `keys` whose job finishes, and then measures one caller and many. See interop/acknowledge.
 */

import { readFileSync, writeSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { defineApp } from 'threadkeeper';
import { defineJob, runsOf } from 'threadkeeper/workflow';

const CALLERS = 50;
const [name = '', ensemble = '{}'] = process.argv.slice(2);

const mail = defineJob({ name: 'mail', run: () => pause(20) });
const app = defineApp({ handlers: [mail], config: { ensemble: JSON.parse(ensemble) } });
const mails = runsOf(app, mail);

async function start(kind: string, key: string): Promise<void> {
  const beganMs = performance.now();
  await mails.start(null, { key });
  writeSync(1, `${kind} ${key} ${performance.now() - beganMs}\n`);
}

async function startFromAll(kind: string, callsEach: number): Promise<void> {
  const callers = Array.from({ length: CALLERS }, async (_, caller) => {
    for (let count = 0; count < callsEach; count++) {
      await start(kind, `${name}-${caller}-${count}`);
      await pause(Math.random() * 200);
    }
  });
  await Promise.all(callers);
}

async function audit(): Promise<void> {
  for (const key of readFileSync('keys', 'utf8').split('\n')) {
    if ((await mails.get(key)) === undefined) continue;
    await mails.result(key);
    console.log(`done ${key}`);
  }
  for (let count = 0; count < 9; count++) await pause(250).then(() => start('alone', `alone-${count}`));
  await startFromAll('together', 10);
  await app.stop();
}

await app.start();
if (name === 'audit') await audit();
else await startFromAll('started', Infinity);
