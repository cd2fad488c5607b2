/** What holds for an app's values and sessions with `connect`, on our ensemble and on Apache ZooKeeper. */

import { randomUUID } from 'node:crypto';
import type { ZnodeEffect } from '../../core/events/contracts.ts';
import { defineHandler, defineZnode } from '../../core/hooks/index.ts';
import type { StandardSchema } from '../../core/kit/standard-schema.ts';
import { type AppConfiguration, defineApp } from '../../runtime/app/index.ts';
import { connect } from '../../runtime/client/index.ts';
import { recordPathOf } from '../../runtime/events/shared/values/kept-texts.ts';
import { eventually } from './eventually.ts';
import { findFreePortRun } from './free-ports.ts';
import { assert, type suite } from './suite.ts';
import { makeTemporaryDirectory } from './temporary-directory.ts';
import { runThreadkeeper } from './threadkeeper-process.ts';

function schemaOf(isValid: (value: unknown) => boolean): StandardSchema {
  const validate = (value: unknown) => (isValid(value) ? { value } : { issues: [{ message: 'it is refused' }] });
  return { '~standard': { version: 1, vendor: 'test', validate } };
}

function firstValueFrom<Value>(source: { subscribe(next: (value: Value) => void): unknown }): Promise<Value> {
  return new Promise((resolve) => source.subscribe(resolve));
}

const limit = defineZnode(
  '/limits/orders',
  schemaOf((value) => Number(value) >= 0),
  { default: 1 },
);
const writes = defineHandler({
  name: 'writes',
  create: () => ({ handle: ({ data }) => ({ znodes: [data as ZnodeEffect], reply: true }) }),
});

/** @param servers  they look for unused containers often, and grant sessions of 4 to 40 seconds */
export function storedValueTests(t: ReturnType<typeof suite>, servers: () => string): void {
  const ended: (() => unknown)[] = [];
  t.after.each(async () => {
    for (const end of ended.splice(0).reverse()) await end();
  });

  async function open(settings: AppConfiguration['ensemble'] = {}) {
    const address = `${servers()}/${randomUUID()}`;
    const directory = makeTemporaryDirectory('stored-values');
    const port = await findFreePortRun(1);
    const url = `http://127.0.0.1:${port}`;
    const lines: string[] = [];
    const config = { propagator: 'memory', ensemble: { connect: address, ui: { port }, ...settings } };
    const log = (_: string, line: string): void => void lines.push(line);
    const app = defineApp({ handlers: [writes], config, cwd: directory.path, log, signals: false });
    ended.push(directory.remove, () => app.stop());
    await app.start();
    const client = await connect(address);
    ended.push(() => client.close());
    const handler = (data: ZnodeEffect) => app.request('writes', { type: 'write', data });
    async function page(name: string, params: object): Promise<void> {
      const request = { method: 'POST', headers: { 'content-type': 'application/json' } };
      const response = await fetch(`${url}/api/znodes.${name}`, {
        ...request,
        body: JSON.stringify({ version: -1, ...params }),
      });
      assert.is(response.status, 200, await response.text());
    }
    async function shell(...args: string[]): Promise<void> {
      const { exitCode, stderr } = await runThreadkeeper(['cli', '-server', address, ...args], { cwd: directory.path });
      assert.is(exitCode, 0, stderr);
    }
    /** Each check for containers removes one level. */
    async function untilContainersAreGone(): Promise<void> {
      await app.lock('/unused/a/b/c', () => {});
      await eventually(async () => (await app.get('/unused')) === null);
    }
    return { app, client, lines, handler, page, shell, untilContainersAreGone };
  }

  t('a value outlives the lock, election or group that has created its path', async () => {
    const { app, client, handler, untilContainersAreGone } = await open();
    await app.lock('/held/lock', () => app.set('/held/lock', () => 'kept'));
    await app.lock('/parent/of/lock', () => app.set('/parent', 'kept'));
    await app.lock('/handled', () => handler({ type: 'put', path: '/handled', data: 'kept' }));
    await app.lock('/released', () => {});
    await app.set('/released', 'kept');
    await client.create('/begun', null, { mode: 'container' });
    await app.set('/begun', 'kept');
    await app.lock('/begun', () => {});
    const taking = app.leader('/leader').subscribe();
    taking.add(app.members('/group', { as: 'me' }).subscribe());
    for (const path of ['/leader', '/group']) {
      await eventually(async () => (await client.exists(path))?.numChildren === 1);
      await app.set(path, 'kept');
    }
    assert.is((await firstValueFrom(app.members('/group'))).length, 1);
    taking.unsubscribe();
    await untilContainersAreGone();
    for (const path of ['/held/lock', '/parent', '/handled', '/released', '/begun', '/leader', '/group'])
      assert.is(await app.get(path), 'kept', path);
    assert.is(await app.lock('/held/lock', () => 'free', { timeoutMs: 0 }), 'free');

    await app.set('/held', 'kept');
    await handler({ type: 'delete', path: '/held/lock' });
    await untilContainersAreGone();
    assert.equal([await app.get('/held'), await app.get('/held/lock')], ['kept', null]);
  });

  t('a folder of values gets no further child with a value of its own', async () => {
    const { app, client } = await open();
    await app.set('/folder/inner/value', '1');
    await app.set('/folder', '2');
    assert.equal((await client.getChildren('/folder')).children, ['inner']);
  });

  t('a reader that has never seen the last good value gets it, and writes nothing', async () => {
    const { app, client } = await open();
    await app.set(limit, 5);
    const record = await client.exists(recordPathOf(limit.path));
    assert.is(record?.mzxid, (await client.exists(limit.path))?.mzxid);
    await client.setData(limit.path, '6,');
    assert.equal([await app.get(limit), await firstValueFrom(app.watch(limit))], [5, 5]);
    assert.equal(await client.exists(recordPathOf(limit.path)), record);
    for (let wrong = -1; wrong > -10; wrong--) await app.set(limit.path, String(wrong));
    assert.is(await app.get(limit), 5);
    await app.set(limit.path, '7');
    for (let typo = 0; typo < 10; typo++) await app.set(limit.path, `${typo},`);
    assert.is(await app.get(limit), 7);
  });

  t('handlers, the page and the shell keep the text that they replace, and clear it when they delete', async () => {
    const { app, client, handler, page, shell } = await open();
    const { path } = limit;
    const ways = [
      [() => handler({ type: 'put', path, data: '{' }), () => handler({ type: 'delete', path })],
      [() => page('write', { path, data: '{' }), () => page('delete', { path: '/limits', recursive: true })],
      [() => shell('set', path, '{'), () => shell('delete', path)],
    ] as const;
    for (const [mistype, remove] of ways) {
      await app.set(path, '8');
      await mistype();
      assert.equal([await app.get(path), await app.get(limit)], ['{', 8]);
      await remove();
      assert.equal([await client.exists(path), await client.exists(recordPathOf(path))], [null, null]);
    }
  });

  t("the newer of a seen and a kept text counts, and neither after another client's deletion", async () => {
    const { app, client } = await open();
    const afterTypo = () => client.setData(limit.path, '{').then(() => app.get(limit));
    await app.set(limit, 2);
    await client.setData(limit.path, '3');
    assert.equal([await app.get(limit), await afterTypo()], [3, 3]);
    await app.set(limit, 4);
    assert.is(await afterTypo(), 4);
    await client.delete(limit.path);
    await client.create(limit.path, '{');
    assert.is(await app.get(limit), 1);
    await app.set(limit.path, '[');
    assert.is(await app.get(limit), 1);
  });

  t('a value that fills a request is stored and kept', async () => {
    const { app, client } = await open();
    const large = defineZnode(
      '/large',
      schemaOf((value) => typeof value === 'string'),
    );
    for (const letter of 'ab') await app.set(large, letter.repeat(1_000_000));
    await client.setData(large.path, '{');
    assert.ok((await app.get(large)) === 'b'.repeat(1_000_000));
  });

  t('a text that an ACL hides is not copied to where everybody can read it', async () => {
    const { app, client, lines } = await open();
    await app.set(limit, 2);
    await client.setAcl(limit.path, [{ scheme: 'ip', id: '127.0.0.1', perms: 31 }]);
    await app.set(limit, 3);
    assert.equal([await app.get(limit), await client.exists(recordPathOf(limit.path))], [3, null]);
    assert.match(lines.join('\n'), 'znode /limits/orders keeps no last good value: its ACL hides it');
  });

  t('with a login, only the app reads the kept texts, and a shell without it still writes', async () => {
    const { app, client, shell } = await open({ connectAuth: { digest: 'app:pw' } });
    await app.set(limit, 2);
    await assert.rejects(client.getData(recordPathOf(limit.path)), /the ACL does not permit/);
    await shell('set', limit.path, '{');
    assert.equal([await app.get(limit.path), await app.get(limit)], ['{', 2]);
  });

  t('the bounds of session timeouts apply, and the log says if the servers overrule them', async () => {
    const seen = [];
    for (const bounds of [
      { maxSessionTimeoutMs: 9000 },
      { minSessionTimeoutMs: 35_000 },
      { maxSessionTimeoutMs: 3500 },
    ]) {
      const { app, lines } = await open(bounds);
      const client = await app.client();
      await client.connected();
      seen.push(`${client.sessionTimeoutMs} ${lines.some((line) => line.includes('grants sessions of'))}`);
    }
    assert.equal(seen, ['9000 false', '35000 false', '4000 true']);
  });
}
