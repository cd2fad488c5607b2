/** The web page's HTTP server and API, as programs use them. */

import { type Runtime, start } from '../../runtime/app/index.ts';
import { assert, suite } from '../support/suite.ts';

const api = suite('scenario/page-api');

const PASSWORD = 'swordfish';
let runtime: Runtime;
let address: string;
const lines: string[] = [];

api.before(async () => {
  runtime = await start({
    config: {
      ensemble: { replicas: 1, clientPort: 0, inMemory: true, ui: { port: 0, password: PASSWORD } },
      znodes: { '/greeting': 'hello' },
      pipelines: [{ name: 'orders', topic: 'orders', propagator: 'log' }],
    },
    log: (_, text) => lines.push(text),
    onReady: ({ page }) => {
      address = page ?? '';
    },
  });
});

api.after(async () => runtime.close());

function ask(path: string, init: RequestInit = {}): Promise<Response> {
  return fetch(new URL(path, address), { ...init, headers: { authorization: `Bearer ${PASSWORD}`, ...init.headers } });
}

function post(name: string, body: string | Buffer): Promise<Response> {
  const login = `Basic ${Buffer.from(`ann:${PASSWORD}`).toString('base64')}`;
  const headers = { authorization: login, 'content-type': 'application/json' };
  return ask(`api/${name}`, { method: 'POST', body, headers });
}

api('describes every request, with its parameters', async () => {
  const { openapi, paths } = (await (await ask('api')).json()) as { openapi: string; paths: Record<string, object> };
  assert.is(openapi, '3.1.0');
  assert.equal(Object.keys(paths['/api/znodes.read'] ?? {}), ['get', 'post']);
  assert.equal(Object.keys(paths['/api/znodes.write'] ?? {}), ['post']);
});

api('reads by GET, changes by POST, and logs who changed what', async () => {
  const params = encodeURIComponent(JSON.stringify({ path: '/greeting' }));
  const read = await (await ask(`api/znodes.read?params=${params}`)).text();
  assert.match(read, /hello/);
  assert.match(await (await ask('api/znodes.read?path=/greeting')).text(), /as JSON in \?params=/);
  const refused = await ask('api/pipelines.pause?params={}');
  assert.is(refused.status, 403);
  const written = await post('znodes.write', JSON.stringify({ path: '/greeting', data: 'good evening', version: 0 }));
  assert.is(written.status, 200, await written.text());
  assert.is((await runtime.client().getData('/greeting')).data?.toString(), 'good evening');
  assert.ok(
    lines.some((line) => /znodes\.write, path \/greeting; by "ann"/.test(line)),
    lines.join('\n'),
  );
});

api('says what is wrong with a request', async () => {
  const stale = await post('znodes.write', JSON.stringify({ path: '/greeting', data: 'late', version: 7 }));
  assert.is(stale.status, 409);
  for (const [name, body, status] of [
    ['znodes.write', '{"path"', 400],
    ['znodes.write', '[]', 400],
    ['znodes.write', '{"path":7}', 400],
    ['events.produce', '{"topic":"orders","events":[{"type":"placed","time":"noon"}]}', 400],
    ['nothing.here', '{}', 404],
  ] as const) {
    const response = await post(name, body);
    assert.is(response.status, status, `${name} ${body}`);
    assert.type(((await response.json()) as { error: string }).error, 'string');
  }
  assert.is((await ask('api', { headers: { authorization: '' } })).status, 401);
});

api('reads parameters in UTF-8 or UTF-16, and refuses other encodings', async () => {
  const client = runtime.client();
  const json = JSON.stringify({ path: '/greeting', data: 'Grüße', version: -1 });
  for (const body of [`\ufeff${json}`, Buffer.from(`\ufeff${json}`, 'utf16le')]) {
    assert.is((await post('znodes.write', body)).status, 200);
    assert.is((await client.getData('/greeting')).data?.toString(), 'Grüße');
  }
  const refused = await post('znodes.write', Buffer.from(json, 'latin1'));
  assert.is(refused.status, 400);
  assert.match(await refused.text(), /expected text in UTF-8/);
});

api('streams as lines, or as server-sent events', async () => {
  const params = encodeURIComponent(JSON.stringify({ path: '/', text: 'greet' }));
  const asLines = await ask(`api/znodes.search?params=${params}`);
  assert.is(asLines.headers.get('content-type'), 'application/x-ndjson');
  assert.match(await asLines.text(), /\n$/);
  const asEvents = await ask(`api/znodes.search?params=${params}`, { headers: { accept: 'text/event-stream' } });
  assert.match(await asEvents.text(), /event: end\ndata: null\n\n$/);
});

api.run();
