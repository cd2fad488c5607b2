// timeout: 600s
/**
 * Each observable in each place. One process for each site plays the same story, and its subscribers write what they get to one file:
 *
 *     start ─▶ round 1 ─▶ a reload replaces the handler ─▶ round 2 ─▶ a stop, during which the handler commits 3
 */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { findFreePorts } from '../support/free-ports.ts';
import { openKafkaSite } from '../support/kafka-site.ts';
import { makePageProject } from '../support/page-files.ts';
import { assert, suite } from '../support/suite.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('programs/observables everywhere', { timeoutMs: 180_000 });

interface Row {
  readonly source: string;
  /** Turns an item into the number of its round. Other results are left out. */
  readonly round: string;
  /** Whether a plugin's subscription also gets the commit during the stop. */
  readonly seesLastCommit?: true;
  /** For an observable that a round does not change. */
  readonly only?: readonly string[];
}

const OBSERVABLES: Readonly<Record<string, Row>> = {
  events: { source: "app.events('out')", round: 'item.data', seesLastCommit: true },
  stateOf$: { source: "app.stateOf$('keep', 'ada')", round: 'item', seesLastCommit: true },
  states$: { source: "app.states$('keep')", round: 'item.state', seesLastCommit: true },
  consume: { source: "app.consume('out', { group: who }, ({ data }) => data)", round: 'item' },
  stream: { source: "app.stream('keep', 'ada')", round: 'item.data' },
  get$: { source: "merge(...['1', '2'].map((key) => runsOf(app, job).get$(key)))", round: 'item?.result' },
  changes$: { source: 'runsOf(app, job).changes$', round: 'Number(item.key)' },
  watch: { source: "app.watch('/round')", round: 'Number(item.data)' },
  members: { source: "app.members('/members')", round: 'item.length' },
  leader: { source: "app.leader('/leader-' + who)", round: 'Number(item)', only: ['1'] },
};

interface Site {
  /** Who subscribes beside the plugin. */
  readonly programs?: readonly string[];
  /** Default: `threadkeeper start`, where a plugin plays the story. */
  readonly main?: string;
  readonly isOnKafka?: true;
  /** Why the plugin is applied a second time. */
  readonly restarts?: string;
  /** What may not be seen. */
  readonly mayMiss?: { readonly line: string; readonly because: string };
  /** Why there is neither a reload nor a commit during the stop. */
  readonly isShort?: string;
}

const appWith = (file: string): string => `const { app } = await import('${file}');
  subscribe('program', app);
  await play(app, { reload: async () => (await import('${file}?2')).app.start(), stop: () => app.stop() });`;

const SITES: Readonly<Record<string, Site>> = {
  'under threadkeeper start': {},
  'under threadkeeper start on Kafka': { isOnKafka: true },
  'in an app that owns the data': { programs: ['program'], main: appWith('./app.mjs') },
  'with ownThread': {
    programs: ['program'],
    main: appWith('./threaded.mjs'),
    restarts: "a hot reload replaces the app's thread",
    mayMiss: { line: 'program changes$ 2', because: 'changes$ misses what happens while it reconnects' },
  },
  'under start, with a guest and a remote app': {
    programs: ['owner', 'guest', 'remote'],
    main: `const owner = await start();
      const guest = defineApp();
      const remote = defineApp({ remote: { url: 'http://127.0.0.1:' + rc.ensemble.ui.port, password: rc.ensemble.ui.password } });
      for (const [who, app] of Object.entries({ owner, guest, remote })) subscribe(who, app);
      // A publish waits until the worker knows the subscriptions of its app.
      for (const app of [guest, remote]) await app.publish('out', { type: 'hello' });
      await play(owner, { reload: () => owner.liveConfig.apply({}), leave: [guest, remote], stop: () => owner.stop() });`,
  },
  'in testTopology': {
    main: `const topology = await (await import('threadkeeper/testing')).testTopology(rc);
      for (const round of [1, 2]) await playRound(topology, round, () => topology.advance(100));
      await topology.close();`,
    isShort: 'a topology has no reload, and its close waits for no handler',
  },
};

const SUBSCRIPTIONS = Object.entries(OBSERVABLES).map(
  ([name, { source, round }]) => `follow(who + ' ${name}', ${source}, (item) => ${round});`,
);
const CHANGING = Object.keys(OBSERVABLES).filter((name) => OBSERVABLES[name]?.only === undefined);

const FILES = {
  seen: '',
  'notes.mjs': `import fs from 'node:fs';
    import { setTimeout as pause } from 'node:timers/promises';
    export const note = (line) => fs.appendFileSync('seen', line + '\\n');
    export const noted = () => fs.readFileSync('seen', 'utf8');
    export async function until(line, { after = 0, wait } = {}) {
      while (!noted().includes(line + '\\n', after)) await Promise.all([pause(20), wait?.()]);
    }`,
  'keep.mjs': `import { defineHandler, fields, number } from 'threadkeeper/plugin';
    import { note, noted, until } from './notes.mjs';
    const handle = (version) => async ({ type, data }) => {
      if (type === 'version') return { reply: version };
      const result = { state: data, events: [{ topic: 'out', event: { type: 'kept', partitionkey: 'ada', data } }] };
      if (data < 3) return { ...result, tasks: { ['write-' + data]: { data } } };
      const after = noted().length;
      note('handling 3');
      // A stop leaves the elections first.
      await until('plugin leader complete', { after });
      return result;
    };
    const create = ({ version }) => ({ handle: handle(version), runTask: ({ data }, { write }) => write(data) });
    export default defineHandler({ name: 'keep', state: true, tasks: true, options: fields({ version: number({}) }), create });`,
  'job.mjs': `import { defineJob } from 'threadkeeper/workflow';
    export default defineJob({ name: 'job', run: ({ data }) => data });`,
  'first.mjs': `import { defineGenerator } from 'threadkeeper/plugin';
    export default defineGenerator({ name: 'first', async *generate() { yield { type: 'first' }; } });`,
  'story.mjs': `import fs from 'node:fs';
    import { merge } from 'rxjs';
    import { runsOf } from 'threadkeeper/workflow';
    import job from './job.mjs';
    import { note, until } from './notes.mjs';
    export const rc = JSON.parse(fs.readFileSync('.threadkeeperrc.json'));
    const subscribers = new Set(['plugin']);
    export function follow(name, source, roundOf) {
      const next = (item) => roundOf(item) > 0 && note(name + ' ' + roundOf(item));
      source.subscribe({ next, error: (error) => note(name + ' ' + error), complete: () => note(name + ' complete') });
    }
    export function subscribe(who, app) {
      subscribers.add(who);
      ${SUBSCRIPTIONS.join('\n')}
    }
    export async function playRound(app, round, wait) {
      await app.publish('in', { type: 'keep', partitionkey: 'ada', data: round });
      await app.set('/round', String(round));
      await runsOf(app, job).start(round, { key: String(round) });
      app.members('/members', { as: round }).subscribe();
      for (const who of subscribers) {
        for (const name of ${JSON.stringify(CHANGING)}) {
          const line = [who, name, round].join(' ');
          if (line !== process.env.MAY_MISS) await until(line, { wait });
        }
        await until(who + ' leader 1', { wait });
      }
    }
    export async function play(app, { reload, leave = [], stop }) {
      await playRound(app, 1);
      await until('plugin first 1');
      rc.pipelines[0].handler.options.version = 2;
      fs.writeFileSync('.threadkeeperrc.json', JSON.stringify(rc));
      await reload();
      while ((await app.request('in', { type: 'version', partitionkey: 'ada' }, { timeoutMs: 100_000 })) !== 2);
      await playRound(app, 2);
      for (const other of leave) await other.stop();
      await app.publish('in', { type: 'keep', partitionkey: 'ada', data: 3 });
      await until('handling 3');
      await stop();
    }`,
  'plugin.mjs': `import { note } from './notes.mjs';
    import { follow, subscribe } from './story.mjs';
    export default { name: 'plugin', apply({ app, hooks }) {
      subscribe('plugin', app);
      follow('plugin first', app.events('first'), () => 1);
      hooks.stop.tap(() => note('hook stop'));
    } };`,
  'player.mjs': `import { play } from './story.mjs';
    const send = (signal) => () => process.kill(process.pid, signal);
    export default { name: 'player', apply: ({ app }) => void play(app, { reload: send('SIGHUP'), stop: send('SIGTERM') }) };`,
  'app.mjs': "export const app = (await import('threadkeeper')).defineApp();",
  'threaded.mjs': "export const app = (await import('threadkeeper')).defineApp({ ownThread: import.meta.url });",
};

async function rcOf({ main }: Site) {
  const [port] = await findFreePorts(1);
  const keep = { use: './keep.mjs', threads: 0, options: { version: 1 }, stopTimeoutMs: 60_000 };
  return {
    ensemble: { replicas: 1, clientPort: 0, ui: { port, password: 'a password for the test' } },
    plugins: ['./plugin.mjs', ...(main === undefined ? ['./player.mjs'] : [])],
    propagator: { use: 'log', options: { partitions: 1 } },
    topics: { out: {} },
    pipelines: [
      { name: 'keep', topic: 'in', handler: keep },
      { name: 'job', topic: 'job', handler: { use: './job.mjs', threads: 0 } },
      { name: 'first', topic: 'first', generator: './first.mjs' },
    ],
  };
}

/** @returns what the subscribers have noted */
async function play(site: Site): Promise<string> {
  const kafka = site.isOnKafka ? await openKafkaSite(1) : null;
  const rc = JSON.stringify({ ...(await rcOf(site)), ...kafka?.optionsOf('worker').config });
  const main = `import { defineApp, start } from 'threadkeeper';
    import { play, playRound, rc, subscribe } from './story.mjs';
    ${site.main}`;
  const files = new Map(Object.entries({ ...FILES, '.threadkeeperrc.json': rc, 'main.mjs': main }));
  const project = makePageProject({ text: '', files });
  try {
    const [cwd, env] = [project.path, { MAY_MISS: site.mayMiss?.line ?? '' }];
    const { exitCode, stderr } = await runThreadkeeper(['start'], { cwd, env, ...(site.main && { main: 'main.mjs' }) });
    const seen = readFileSync(join(cwd, 'seen'), 'utf8');
    assert.is(exitCode, 0, stderr + seen);
    return seen;
  } finally {
    project.remove();
    await kafka?.close();
  }
}

function itemsOf(seen: string, subscription: string): string[] {
  return seen
    .split('\n')
    .flatMap((line) => (line.startsWith(`${subscription} `) ? line.slice(subscription.length + 1) : []));
}

function checkPlugin(seen: string, { restarts, isShort }: Site): void {
  const lives = seen.split('hook stop\n');
  assert.not.match(lives.pop() ?? '', /^plugin /m, 'nothing follows the hook stop');
  assert.is(lives.length, restarts ? 2 : 1);
  assert.equal(itemsOf(lives[0] ?? '', 'plugin first'), ['1', 'complete']);
  for (const [name, { only, seesLastCommit }] of Object.entries(OBSERVABLES)) {
    for (const life of lives) assert.is(itemsOf(life, `plugin ${name}`).at(-1), 'complete', name);
    const rounds = seesLastCommit && !isShort ? ['1', '2', '3'] : ['1', '2'];
    const items = itemsOf(seen, `plugin ${name}`).filter((item) => item !== 'complete');
    assert.equal(mayRepeat(name, restarts) ? [...new Set(items)] : items, only ?? rounds, `plugin ${name}`);
  }
}

function checkProgram(seen: string, who: string, { restarts, mayMiss }: Site): void {
  for (const [name, { only = ['1', '2'] }] of Object.entries(OBSERVABLES)) {
    // Only a plugin is promised the commits of a stop.
    const isPromised = (item: string): boolean => item !== '3' && `${who} ${name} ${item}` !== mayMiss?.line;
    const items = itemsOf(seen, `${who} ${name}`).filter(isPromised);
    const expected = [...only, 'complete'].filter(isPromised);
    assert.equal(mayRepeat(name, restarts) ? [...new Set(items)] : items, expected, `${who} ${name}`);
  }
}

/** Members leave one by one at the stop. After a restart, an observable of a value begins with that value again. */
function mayRepeat(name: string, restarts: Site['restarts']): boolean {
  return name === 'members' || (restarts !== undefined && !['events', 'consume', 'changes$'].includes(name));
}

for (const [place, site] of Object.entries(SITES)) {
  t(`${place}, each observable emits each round, and completes at the stop`, async () => {
    const seen = await play(site);
    checkPlugin(seen, site);
    for (const who of site.programs ?? []) checkProgram(seen, who, site);
  });
}

t.run();
