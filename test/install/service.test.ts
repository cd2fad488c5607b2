// timeout: 900s
/** examples/service as its README says: installed, compiled, and run in three ways. The fourth is in test/interop/service.test.ts. */

import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { COMPILED, checkService, checkVersion, leadsIn, makeService, withVersion } from '../support/notary-service.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('install/service');

const { project, run, install, start, killAll, remove } = makeService();
t.before(install);
t.after.each(async () => {
  await killAll();
  rmSync(join(project, 'data'), { recursive: true, force: true });
});
t.after(remove);

t('it compiles in strict mode, without a cast', async () => {
  await run('npm', 'run', 'build');
  for (const name of readdirSync(project).filter((one) => one.endsWith('.ts'))) {
    const code = readFileSync(join(project, name), 'utf8').replace(/^(import |\s*\/[/*]).*/gm, '');
    assert.not.match(code, /\sas\s|\bany\b|@ts-|\w!\W/, name);
  }
});

t('it runs as one process, from its TypeScript files', async () => {
  await checkService([await start(['main.ts'])]);
});

t('it runs as a worker and a web process, which outlives the worker', async () => {
  const worker = await start(['main.ts']);
  await eventually(() => worker.polls > 0);
  await checkService([worker, await start(COMPILED, { ROLE: 'web' })]);
});

t('it runs as a remote web process and a worker, which outlives the web process', async () => {
  const [[port], file] = [await findFreePorts(1), join(project, 'worker.json')];
  writeFileSync(file, readFileSync(file, 'utf8').replace('8088', String(port)));
  const env = { WORKER_PASSWORD: 'a secret', THREADKEEPER_CONFIG: 'worker.json' };
  const first = await start(COMPILED, env);
  await eventually(() => first.polls > 0);
  const web = await start(COMPILED, { WORKER_PASSWORD: env.WORKER_PASSWORD, WORKER_URL: `http://127.0.0.1:${port}` });
  // After a deploy of the worker, the web process leads.
  await eventually(async () => (await web.send('GET', '/members')).body.length === 2);
  await first.stop();
  await checkService([web, await start(COMPILED, env)]);
});

t('a version that adds a topic waits beside the old one, and then has the lead and all work', async () => {
  const release = (version: string, more = ''): readonly string[] => {
    for (const name of ['main.ts', 'partner.ts']) cpSync(join(project, name), join(project, version, name));
    const code = withVersion(readFileSync(join(project, 'service.ts'), 'utf8'), version);
    writeFileSync(join(project, version, 'service.ts'), code + more);
    return [`${version}/main.ts`];
  };
  const audits = `app.consume('audits', { group: 'auditors' }, () => console.log('audited')).subscribe();
    routes.post('/audits', async (c) => c.json(await app.publish('audits', { type: 'audit' }) ?? 'stored'));`;
  const rc = JSON.parse(readFileSync(join(project, '.threadkeeperrc.json'), 'utf8'));
  // No session expires during the test, so a lead that a thread has left behind would never pass.
  const ensemble = { minSessionTimeoutMs: 600_000, maxSessionTimeoutMs: 600_000 };
  writeFileSync(join(project, 'v1.json'), JSON.stringify({ ...rc, ensemble }));
  writeFileSync(join(project, 'v2.json'), JSON.stringify({ ...rc, ensemble, topics: { ...rc.topics, audits: {} } }));

  const old = await start(release('v1'), { NODE_ENV: 'production', THREADKEEPER_CONFIG: 'v1.json' });
  await checkVersion(old, 'v1');
  const next = await start(release('v2', audits), { NODE_ENV: 'production', THREADKEEPER_CONFIG: 'v2.json' });
  await eventually(() => /topic audits: .*waiting for the takeover/.test(next.output));
  assert.match(next.output, `an older process (pid ${old.child.pid}) runs hash with different code`);
  assert.equal([leadsIn(old), leadsIn(next)], [['v1 leads: true'], []]);
  await old.stop();
  await checkVersion(next, 'v2');
  assert.equal(leadsIn(old), ['v1 leads: true', 'v1 leads: false']);
  await next.send('POST', '/audits');
  await eventually(() => next.output.includes('audited\n'));
  await next.stop();
});

/**
 * Copies the compiled service. It notes each call of its job, shows its handler's counts, and kills the app's thread when asked.
 * The thread exits without a stop.
 */
function observedRelease(): readonly string[] {
  cpSync(join(project, 'dist'), join(project, 'observed'), { recursive: true });
  const file = join(project, 'observed/service.js');
  const code = readFileSync(file, 'utf8')
    .replace('defineApp({', '$& connectTimeoutMs: 300_000,')
    .replace('const { rounds } =', "appendFileSync('hashed', id + '\\n'); $&");
  const more = `import { appendFileSync } from 'node:fs';
    import { threadId as ownId } from 'node:worker_threads';
    const kills = new BroadcastChannel('kills');
    kills.onmessage = ({ data }) => data === ownId && process.exit(1);
    kills.unref();
    let thread;
    process.on('worker', (started) => (thread = started));
    routes.post('/kill', async (c) => {
      kills.postMessage(thread.threadId);
      return c.json(await new Promise((resolve) => thread.once('exit', resolve)));
    });
    routes.get('/used/:user', async (c) => c.json(await app.stateOf('quota', c.req.param('user'))));`;
  writeFileSync(file, code + more);
  return ['observed/main.js'];
}

t('with ownThread, a kill of that thread loses nothing, and a deploy and a stop also repeat nothing', async () => {
  const [release, env] = [observedRelease(), { NODE_ENV: 'production', OWN_THREAD: '1' }];
  const old = await start(release, env);
  await old.change({ quota: 1_000_000, rounds: 1000 });
  const killed = await old.uploadDuring('killed', () => old.send('POST', '/kill'));
  for (const id of killed) assert.ok((await old.sealOf(id)).seal, id);
  assert.match(old.output, /the app's thread has died.*a new thread runs the app/s);

  const next = await start(release, env);
  const deployed = await next.uploadDuring('deployed', () => old.stopDuringUpload('late/old'));
  await eventually(() => next.polls > 0);
  await next.stopDuringUpload('late/next');

  // Without the option, it reads the same data.
  const last = await start(release);
  const orderly = [...deployed, 'late/old', 'late/next'].sort();
  for (const id of [...killed, ...orderly]) assert.ok((await last.sealOf(id)).seal, id);
  for (const [user, count] of Object.entries({ killed: killed.length, deployed: deployed.length, late: 2 }))
    assert.is((await last.send('GET', `/used/${user}`)).body, count, user);
  await last.stop();
  const output = old.output + next.output + last.output;
  const hashed = readFileSync(join(project, 'hashed'), 'utf8');
  assert.equal(output.match(/(?<=^queued: )(deployed|late)\/.*/gm)?.sort(), orderly);
  assert.equal(hashed.match(/^(deployed|late)\/.*/gm)?.sort(), orderly);
  assert.not.match(next.output + last.output, ' ERROR ');
});

t.run();
