/** A JSON number such as 1e999 would be stored as null. Each way that takes a user's JSON refuses it. */

import { defineHandler } from 'threadkeeper/plugin';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { assert, suite } from '../support/suite.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('scenario/huge-numbers');
const HUGE = '{"sums":[1,-1e999]}';
const REFUSAL = /the number at \S*sums\.1 is too large: write it as a string/;
const handled: unknown[] = [];
const [clientPort, httpPort] = await findFreePorts(2);
let app: Runtime;
let page = '';

t.before(async () => {
  const use = defineHandler({ name: 'notes', create: () => ({ handle: ({ data }) => void handled.push(data) }) });
  const generator = { use: 'http', options: { port: httpPort } };
  app = await start({
    config: {
      ensemble: { inMemory: true, replicas: 1, clientPort, ui: { port: 0 } },
      pipelines: [{ name: 'notes', topic: 'notes', propagator: 'log', generator, handler: { use, threads: 0 } }],
    },
    log: () => undefined,
    onReady: (ready) => {
      page = ready.page ?? '';
    },
  });
});

t.after(() => app.close());

async function post(url: string, body: string, type = 'application/json'): Promise<string> {
  const headers = { 'content-type': type, 'x-requested-with': 'threadkeeper' };
  const response = await fetch(url, { method: 'POST', headers, body });
  return `${response.status} ${await response.text()}`;
}

async function command(...words: string[]): Promise<string> {
  const { stdout, stderr } = await typeCommand(['events', ...words, '--client-port', `${clientPort}`]);
  return stdout + stderr;
}

const generator = `http://127.0.0.1:${httpPort}/`;
const PUBLISHES: Record<string, (json: string) => Promise<string>> = {
  'the API': (json) => post(`${page}api/runtime.publish`, `{"topic":"notes","calls":[[{"type":"t","data":${json}}]]}`),
  'the http generator': (json) => post(generator, json),
  'the http generator, in lines': (json) => post(generator, json, 'application/x-ndjson'),
  'events produce': (json) => command('produce', 'notes', json),
};

for (const [way, publish] of Object.entries(PUBLISHES))
  t(`${way} refuses it, and takes the largest numbers and a string`, async () => {
    assert.match(await publish(HUGE), REFUSAL);
    await publish('{"sums":[1e308,"1e999"]}');
    await app.catchUp('notes');
    assert.equal(handled.splice(0), [{ sums: [1e308, '1e999'] }]);
  });

t('a state, and the data for a run, are refused too', async () => {
  assert.match(await command('set-state', 'notes', '--key', 'ada', HUGE), REFUSAL);
  assert.match(await command('runs', 'send', 'notes', '--key', 'ada', '--type', 't', '--data', HUGE), REFUSAL);
});

t.run();
