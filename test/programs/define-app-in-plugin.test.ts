/** A plugin that calls `defineApp()` under `threadkeeper start` gets the app of that process, which does not become its own guest. */

import { eventually } from '../support/eventually.ts';
import { makePageProject } from '../support/page-files.ts';
import { assert, suite } from '../support/suite.ts';
import { startThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('programs/defineApp in a plugin');

const HANDLER = `import { defineApp } from 'threadkeeper';
  import { defineHandler } from 'threadkeeper/plugin';
  const app = defineApp();
  export default defineHandler({ name: 'read', create: () => ({ handle: async () => ({ reply: await app.get('/word') }) }) });`;

const pluginWith = (body: string): string => `import { defineApp } from 'threadkeeper';
  const ask = async (app) => console.log('reply ' + (await app.request('in', { type: 'ask' }, { timeoutMs: 100_000 })));
  export default { name: 'older', apply({ app: given, hooks }) {
    console.log('applied');
    ${body}
  } };`;

const SUBSCRIBES = `const app = defineApp();
  app.events('in').subscribe({ next: ({ type }) => console.log('event ' + type), complete: () => console.log('complete') });
  hooks.start.tap(() => void ask(app));`;
const SUBSCRIBED = ['applied', 'complete', 'event ask', 'reply tea'];

const CASES = {
  'that subscribes': { inMemory: false, body: SUBSCRIBES, prints: SUBSCRIBED },
  'that stops its app in the hook stop, in memory': {
    inMemory: true,
    body: `${SUBSCRIBES} hooks.stop.tap(() => app.stop());`,
    prints: SUBSCRIBED,
  },
  'that stops its app and starts it again': {
    inMemory: false,
    body: 'const app = defineApp(); app.start().then(() => app.stop()).then(() => app.start()).then(() => ask(app));',
    prints: ['applied', 'reply tea'],
  },
  'on a pool thread alone': { inMemory: false, body: 'void ask(given);', prints: ['applied', 'reply tea'] },
};

for (const [name, { inMemory, body, prints }] of Object.entries(CASES)) {
  t(`a plugin ${name} works, and nothing takes over at SIGTERM`, async () => {
    const rc = {
      ensemble: { replicas: 1, clientPort: 0, inMemory },
      znodes: { '/word': 'tea' },
      plugins: ['./older.mjs'],
      pipelines: [{ name: 'read', topic: 'in', handler: { use: './read.mjs', threads: inMemory ? 0 : 1 } }],
    };
    const files = { '.threadkeeperrc.json': JSON.stringify(rc), 'older.mjs': pluginWith(body), 'read.mjs': HANDLER };
    const project = makePageProject({ text: '', files: new Map(Object.entries(files)) });
    const running = await startThreadkeeper([], { cwd: project.path });
    try {
      await eventually(() => prints.every((line) => line === 'complete' || running.stdout.includes(line)));
      assert.is(await running.signal('SIGTERM'), 0, running.stderr);
      // A guest would apply the plugins once more, to check them.
      assert.equal(running.stdout.match(/^(?!ready).+/gm)?.toSorted(), prints);
      assert.not.match(running.stderr, /taking over|exiting, although|failed/);
      if (body.includes('defineApp')) assert.is(running.stderr.split('apply({ app })').length, 2, running.stderr);
    } finally {
      await running.kill9();
      project.remove();
    }
  });
}

t.run();
