/** `app.page`, as a framework's route calls it. */

import { join } from 'node:path';
import { type App, type AppPageOptions, defineApp, start } from 'threadkeeper';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/app-page');
const directory = makeTemporaryDirectory('app-page');
const ADDRESS = 'https://shop.example/admin/jobs';
const lines: string[] = [];
const opened: { close(): Promise<void> }[] = [];

function optionsIn(folder: string) {
  const ensemble = { replicas: 1, clientPort: null, dataDir: join(directory.path, folder) };
  const config = { ensemble, propagator: 'log', pipelines: [{ name: 'mail', topic: 'mail', handler: () => {} }] };
  return { config, log: (_: string, text: string) => void lines.push(text) };
}

function mount(app: App) {
  opened.push(app);
  const page = app.page({ base: '/admin/jobs/', authorize: async ({ headers }) => headers.get('cookie') === 'admin' });
  const get = (path: string, headers = {}) =>
    page(new Request(new URL(path, ADDRESS), { headers: { cookie: 'admin', ...headers } }));
  const post = (name: string, more = {}, body = '{"pipeline":"mail"}') => {
    const headers = { cookie: 'admin', origin: 'https://shop.example', 'content-type': 'application/json', ...more };
    return page(new Request(`${ADDRESS}/api/${name}`, { method: 'POST', headers, body }));
  };
  return { get, post };
}

t.after.each(async () => {
  for (const one of opened.splice(0).reverse()) await one.close();
  lines.length = 0;
});
t.after(() => directory.remove());

for (const role of ['owner', 'guest']) {
  t(`in the ${role}, it shows the dashboard, streams, and makes a change that is logged`, async () => {
    if (role === 'guest') opened.push(await start(optionsIn(role)));
    const app = defineApp(optionsIn(role));
    const { get, post } = mount(app);
    assert.match(await (await post('dashboard', {}, '{}')).text(), '"name":"mail"');
    const reader = (await post('overview.follow', {}, '{}')).body?.getReader();
    assert.match(Buffer.from((await reader?.read())?.value).toString(), 'replicas');
    await reader?.cancel();
    assert.is((await get('jobs/api/pipelines.pause?params={"pipeline":"mail"}')).status, 403);
    assert.is((await post('pipelines.pause')).status, 200);
    assert.is((await app.statusOf('mail')).state, 'paused');
    assert.match(lines.join('\n'), 'page: pipelines.pause, pipeline mail; by a user of app.page');
    assert.is((await post('status', { host: 'localhost:3000', 'sec-fetch-site': 'same-origin' }, '{}')).status, 200);
    assert.is((await post('status', {}, ' '.repeat(41 << 20))).status, 413);
  });
}

t('its files are found with and without a final slash', async () => {
  const { get } = mount(defineApp(optionsIn('files')));
  for (const address of [ADDRESS, `${ADDRESS}/`]) {
    const response = await get(address);
    assert.match(response.headers.get('content-security-policy') ?? '', "frame-ancestors 'none'");
    const files = [...(await response.text()).matchAll(/"(\.\/[^"]+)"/g)];
    assert.ok(files.length > 10);
    for (const [, path = ''] of files) assert.is((await get(new URL(path, address).href)).status, 200, path);
  }
  assert.match(await (await get('/admin/jobsite')).text(), 'correct the base');
});

t('it needs authorize, and refuses strangers, other origins and forms', async () => {
  const app = defineApp(optionsIn('guards'));
  assert.throws(() => app.page({ base: '/admin' } as AppPageOptions), /needs authorize/);
  const { get, post } = mount(app);
  assert.is((await get(ADDRESS, { cookie: '' })).status, 403);
  const other = { origin: 'https://other.example' };
  for (const headers of [
    { cookie: '' },
    other,
    { ...other, 'x-requested-with': 'threadkeeper' },
    { 'sec-fetch-site': 'same-site' },
  ])
    assert.is((await post('pipelines.pause', headers)).status, 403);
  assert.is((await post('pipelines.pause', { 'content-type': 'text/plain' })).status, 415);
  const toLogin = app.page({ base: '/', authorize: () => Response.redirect('https://shop.example/login', 302) });
  assert.is((await toLogin(new Request(ADDRESS))).status, 302);
});

t.run();
