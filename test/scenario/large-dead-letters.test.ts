/** Dead letters that stay where they are must not hide later ones, however many bytes they have. */

import { join } from 'node:path';
import { NonRetryableError } from '../../core/hooks/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { type KafkaSite, openKafkaSite } from '../support/kafka-site.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('scenario/large dead letters', { timeoutMs: 180_000 });

const COUNT = 30;
/** A fifth of what the letters have. */
const unsettledBytesMax = 64 << 10;

let site: KafkaSite;
let runtime: Runtime;
t.before(async () => {
  site = await openKafkaSite(1);
});
t.after.each(() => runtime.close());
t.after(() => site.close());

function refuse({ redrives }: { readonly redrives?: unknown }): void {
  if (redrives === undefined) throw new NonRetryableError('refused');
}

async function dlq(...words: readonly string[]) {
  const port = ['--client-port', String(runtime.clientPorts[0])];
  const { exitCode, stdout, stderr } = await typeCommand(['events', 'dlq', ...words, ...port, '--json']);
  assert.is(exitCode, 0, stderr);
  return JSON.parse(stdout);
}

for (const use of ['log', 'kafka']) {
  t(`on ${use}, the finding, a list, a redrive, a discard and an erase reach all of them`, async () => {
    const ofKafka = use === 'kafka' ? site.optionsOf('').config.propagator.options : {};
    const config = {
      ensemble: { replicas: 1, clientPort: 0, dataDir: join(site.path, use) },
      propagator: { use, options: { ...ofKafka, unsettledBytesMax } },
      pipelines: [{ name: 'p', topic: 'big', handler: refuse }],
    };
    runtime = await start({ config, log() {} });
    const data = 'x'.repeat(10_000);
    for (let n = 1; n <= COUNT; n += 1) await runtime.publish('big', { type: 'big', partitionkey: `k${n}`, data });
    await runtime.catchUp('p');
    await runtime.stop();

    runtime = await start({ config, log() {} });
    const finding = await eventually(async () =>
      (await runtime.status()).findings?.find(({ code }) => code === 'dead-letters'),
    );
    assert.match(finding?.detail ?? '', `${COUNT} events have failed`);
    assert.is((await dlq('list', 'p', '--limit', '1')).matched, COUNT);
    assert.is((await dlq('redrive', 'p', '--filter', `key=k${COUNT}`)).redriven, 1);
    assert.is((await dlq('discard', 'p', '--filter', `key=k${COUNT - 1}`, '--yes')).discarded, 1);
    await runtime.erase(`k${COUNT - 2}`);
    assert.is((await dlq('list', 'p', '--limit', '1')).matched, COUNT - 3);
  });
}

t.run();
