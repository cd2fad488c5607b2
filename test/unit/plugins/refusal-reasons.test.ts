/** If a library refuses an option of a built-in plugin, the error has its reason. */

import { start } from '../../support/start-runtime.ts';
import { assert, suite } from '../../support/suite.ts';

const t = suite('plugins/refusal reasons');

const cron = (schedule: string) => ({ generator: { use: 'cron', options: { schedule } } });
const webhook = (headers: Record<string, string>) => ({
  handler: { use: 'webhook', threads: 0, options: { url: 'http://127.0.0.1', headers } },
});

const REFUSALS = [
  ['a cron pattern with minute 61', cron('61 * * * *'), /a cron pattern.*minute: 61/],
  ['a cron pattern with a step of 0', cron('*/0 * * * *'), /a cron pattern.*stepping/],
  [
    'a regular expression',
    { generator: { use: 'file-tail', options: { path: '.', match: '(' } } },
    /Unterminated group/,
  ],
  [
    "a condition's pattern",
    { ...cron('@daily'), operators: [{ use: 'filter', options: { where: { part: 'type', matches: '(' } } }] },
    /Unterminated group/,
  ],
  ["a header's name", webhook({ accept: '*', 'token: hunter2': 'x' }), /header 2 has an invalid name/],
  ["a header's value", webhook({ token: 'hunter2\nx' }), /token has an invalid character/],
] as const;

for (const [what, steps, reason] of REFUSALS) {
  t(`the refusal of ${what} says why, and quotes no secret`, async () => {
    const ensemble = { replicas: 1, inMemory: true, clientPort: 0 };
    const config = { ensemble, pipelines: [{ name: 'p', topic: 't', ...steps }] };
    const error = await assert.rejects(start({ config, log() {} }), reason);
    assert.not.match(String(error), 'hunter2');
  });
}

t.run();
