/** Which modules a reload evaluates again, in a program of its own: Node.js keeps modules until the process ends. */

import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('programs/reload of modules');
const temporary = makeTemporaryDirectory('reload-modules');
t.after(() => temporary.remove());

type Files = Readonly<Record<string, string>>;

interface Deployed {
  /** The handler's reply after the reload. */
  readonly reply: unknown;
  readonly restart?: readonly string[];
  readonly error?: string;
}

const saying = (word: string): string => `export const word = '${word}';`;
const passing = (more = ''): string =>
  `import { word } from './word.mjs'; export { word }; export const state = []; ${more}`;
const once = (name: string): string =>
  `if (globalThis.${name}) throw '${name} is registered'; globalThis.${name} = true;`;
const listening = (name: string): string =>
  `import { createServer } from 'node:net'; createServer().listen('${name}.sock').unref();`;
const rcWith = (handler: string, imports = ''): string => `${imports}
  export default { ensemble: { replicas: 1, clientPort: null, inMemory: true },
    pipelines: [{ name: 'p', topic: 't', handler: { use: ${handler}, threads: 0 } }] };`;
const pluginReplying = (reply: string): string =>
  `{ name: 'h', apply: ({ hooks }) => hooks.handler.for('h').tap(() => ({ create: () => ({ handle: () => ({ reply: ${reply} }) }) })) }`;

/** Starts a program on `rc.mjs`, and applies each deploy. */
async function deploy(files: Files, deploys: readonly Files[], imports = ''): Promise<readonly Deployed[]> {
  const cwd = mkdtempSync(join(temporary.path, 'app-'));
  const main = `${imports}
    import { writeFileSync } from 'node:fs';
    import { start } from '${import.meta.resolve('threadkeeper')}';
    const [runtime, seen] = [await start({ file: 'rc.mjs', log: (_, text) => globalThis.onLog?.(text) }), []];
    for (const files of JSON.parse(process.argv[2])) {
      for (const [name, text] of Object.entries(files)) writeFileSync(name, text);
      const outcome = await runtime.liveConfig.apply().then(({ restart }) => ({ restart }), (error) => ({ error: error.message }));
      seen.push({ reply: await runtime.request('t', { type: 'x' }), ...outcome });
    }
    console.log(JSON.stringify(seen));
    await runtime.close();`;
  const all = { 'word.mjs': saying('one'), ...files, 'main.mjs': main };
  for (const [name, text] of Object.entries(all)) {
    mkdirSync(dirname(join(cwd, name)), { recursive: true });
    writeFileSync(join(cwd, name), text);
  }
  const { stdout } = await promisify(execFile)(process.execPath, ['main.mjs', JSON.stringify(deploys)], { cwd });
  return JSON.parse(stdout);
}

const MODULES = {
  'shared.mjs': passing(),
  'server.mjs': passing(listening('metrics')),
  'counter.mjs': passing(once('counter')),
  'gauge.mjs': passing(once('gauge')),
  'plain.mjs': passing(),
};
const IMPORTS = Object.keys(MODULES)
  .map((file) => `import { word as ${file.slice(0, -4)} } from './${file}';`)
  .join('\n');
const WORDS = "[shared, server, counter, gauge, plain].join(' ')";
const KEPT = [
  'the code of counter.mjs (a second evaluation has failed: counter is registered)',
  'the code of gauge.mjs (a second evaluation has failed: gauge is registered)',
  'the code of server.mjs (it has opened a socket)',
  'the code of shared.mjs (the main program imports it too)',
];

for (const [importer, files] of Object.entries({
  'an rc file': { 'rc.mjs': rcWith(`() => ({ reply: ${WORDS} })`, IMPORTS) },
  'a step': { 'rc.mjs': rcWith("'./h.mjs'"), 'h.mjs': `${IMPORTS} export default ${pluginReplying(WORDS)};` },
})) {
  t(`imports of ${importer} that must not run twice keep their instances, and all others get the edit`, async () => {
    const edits = [saying('two'), saying('two'), 'export const word = ;', saying('three'), saying('one')];
    const seen = await deploy(
      { ...MODULES, ...files },
      edits.map((text) => ({ 'word.mjs': text })),
      "import './shared.mjs';\n// import './plain.mjs';",
    );
    assert.equal(
      seen.map(({ reply, restart }) => [reply, restart?.toSorted()]),
      [
        ['one one one one two', KEPT],
        ['one one one one two', KEPT],
        ['one one one one two', undefined],
        ['one one one one three', KEPT],
        ['one one one one one', []],
      ],
    );
  });
}

for (const [kind, files] of Object.entries({
  'by path': { 'rc.mjs': rcWith("'./h.mjs'"), 'h.mjs': `export default ${pluginReplying('word')};` },
  'as a plugin': {
    'rc.mjs': rcWith('h', "import h from './h.mjs';"),
    'h.mjs': `export default ${pluginReplying('word')};`,
  },
  'as a function': {
    'rc.mjs': rcWith('h', "import h from './h.mjs';"),
    'h.mjs': 'export default () => ({ reply: word });',
  },
})) {
  t(`a step ${kind} gets the edit, with its imports, although the main program imports it too`, async () => {
    const step = `import { word } from './plain.mjs'; ${files['h.mjs']}`;
    const all = { ...files, 'h.mjs': step, 'plain.mjs': passing() };
    const seen = await deploy(all, [{ 'word.mjs': saying('two') }], "import './h.mjs';");
    assert.equal(seen, [{ reply: 'two', restart: [] }]);
  });
}

t('a module keeps its instance if its server listens in a later callback, and its helper does not', async () => {
  const files = {
    'serve.mjs': `import { createServer } from 'node:net'; ${passing()}
      export const serve = (name) => new Promise((done) => setTimeout(() => createServer().listen(name, done).unref(), 50));`,
    'late.mjs': `import { serve } from './serve.mjs'; ${passing()} export const ready = Promise.resolve('late.sock').then(serve);`,
    'rc.mjs': rcWith("'./h.mjs'"),
    'h.mjs': `import { word as late, ready } from './late.mjs'; import { word as helper } from './serve.mjs';
      export default ${pluginReplying("(await ready, late + ' ' + helper)").replace('handle: ', 'handle: async ')};`,
  };
  assert.equal(await deploy(files, [{}, { 'word.mjs': saying('two') }]), [
    { reply: 'one one', restart: [] },
    { reply: 'one two', restart: ['the code of late.mjs (it has opened a socket)'] },
  ]);
});

for (const [how, loading] of Object.entries({
  'by a subpath import': "import '#shared';",
  'through a linked package':
    "import { symlinkSync } from 'node:fs'; symlinkSync('..', 'node_modules/shop'); await import('shop/shared.mjs');",
  'with a dynamic import': "await import('./shared.mjs');",
})) {
  t(`a module keeps its instance if the main program imports it ${how}`, async () => {
    const files = {
      'package.json': JSON.stringify({ imports: { '#shared': './shared.mjs' } }),
      'shared.mjs': passing(),
      'rc.mjs': rcWith('() => ({ reply: word })', "import { word } from './shared.mjs';"),
    };
    const imports = `import { mkdirSync } from 'node:fs'; mkdirSync('node_modules'); ${loading}`;
    assert.equal(await deploy(files, [{ 'word.mjs': saying('two') }], imports), [{ reply: 'one', restart: [KEPT[3]] }]);
  });
}

const CHECK = "if (word.startsWith('bad')) throw new RangeError('a bad word');";
const checkedStep = (check: string): Files => ({
  'rc.mjs': rcWith("'./h.mjs'"),
  'check.mjs': passing(check),
  'h.mjs': `import './check.mjs'; import { word } from './word.mjs'; export default ${pluginReplying('word')};`,
});
const wordFiles = (word: string): Files => ({ 'word.mjs': saying(word), 'word.cjs': `exports.word = '${word}';` });

for (const [kind, files] of Object.entries<Files>({
  'an import of a step': checkedStep(CHECK),
  'a module that cannot run twice either': checkedStep(
    `${CHECK} globalThis.runs ??= 0; if (globalThis.runs++) throw new Error('this is run ' + globalThis.runs);`,
  ),
  'a CommonJS module': {
    'rc.mjs': rcWith("'./h.cjs'"),
    'check.cjs': `const { word } = require('./word.cjs'); ${CHECK}`,
    'h.cjs': `require('./check.cjs'); module.exports = ${pluginReplying("require('./word.cjs').word")};`,
  },
  'a step that the rc file imports': {
    'rc.mjs': rcWith('h', "import h from './h.mjs';"),
    'h.mjs': `${passing(CHECK)} export default () => ({ reply: word });`,
  },
  'an import of the second of two steps': {
    ...checkedStep(CHECK),
    'rc.mjs': rcWith("'./h.mjs'").replace(
      'pipelines: [',
      "pipelines: [{ name: 'first', topic: 'other', handler: { use: './g.mjs', threads: 0 } }, ",
    ),
    'g.mjs': `${passing()} export default ${pluginReplying('word').replaceAll("'h'", "'g'")};`,
  },
})) {
  t(`a reload is refused each time that ${kind} throws because of the edit`, async () => {
    const seen = await deploy(
      { ...wordFiles('one'), ...files },
      ['bad', 'two', 'bad', 'bad too', 'three'].map(wordFiles),
    );
    assert.equal(
      seen.map(({ reply, error }) => `${reply}${error?.includes('a bad word') ? ' refused' : ''}`),
      ['one refused', 'two', 'two refused', 'two refused', 'three'],
    );
  });
}

for (const [kind, files] of Object.entries<Files>({
  'ES modules': {
    'index.mjs': "export * from './inner.mjs'; export { bus } from './bus.cjs';",
    'inner.mjs': "import { word } from './word.mjs'; export { word };",
  },
  CommonJS: {
    'index.mjs': "export { default } from './inner.cjs';",
    'inner.cjs': "const { bus } = require('./bus.cjs'); module.exports = { bus, ...require('./word.cjs') };",
  },
})) {
  t(
    `an edit passes index modules of ${kind} that the main program imports, and their other exports stay shared`,
    async () => {
      const step = `import * as index from './index.mjs'; const { word, bus } = index.default ?? index;
      export default ${pluginReplying("word + ' ' + bus.join()")};`;
      const all = {
        ...files,
        ...wordFiles('one'),
        'bus.cjs': 'exports.bus = [];',
        'rc.mjs': rcWith("'./h.mjs'"),
        'h.mjs': step,
      };
      const main = "import * as index from './index.mjs'; (index.default ?? index).bus.push('shared');";
      assert.equal(await deploy(all, [wordFiles('two')], main), [{ reply: 'two shared', restart: [] }]);
    },
  );
}

for (const [when, waiting] of Object.entries({
  'a timer': 'setTimeout(serve, 200)',
  'reading a file': "require('node:fs/promises').readFile(__filename).then(() => setTimeout(serve, 200))",
  'some turns of an interval':
    'let turns = 0; const timer = setInterval(() => ++turns === 3 && (clearInterval(timer), serve()), 70)',
  'a promise of the main program': 'globalThis.opened.then(serve)',
})) {
  t(`a module keeps its instance if a package starts its server after ${when}`, async () => {
    const files = {
      'node_modules/metrics/index.js': `exports.expose = () => new Promise((done) => {
        const serve = () => require('node:net').createServer().listen('metrics.sock', done).unref(); ${waiting}; });`,
      'slow.mjs': 'await new Promise(setImmediate);',
      'late.mjs': `import './slow.mjs'; import { expose } from 'metrics'; ${passing()} export const ready = expose();`,
      'rc.mjs': rcWith("'./h.mjs'"),
      'h.mjs': `import { ready } from './late.mjs'; import { word } from './word.mjs';
        export default ${pluginReplying('(setTimeout(globalThis.open, 200), await ready, word)').replace('handle: ', 'handle: async ')};`,
    };
    const main = 'globalThis.opened = new Promise((open) => { globalThis.open = open; });';
    assert.equal(await deploy(files, [{}, { 'word.mjs': saying('two') }], main), [
      { reply: 'one', restart: [] },
      { reply: 'two', restart: ['the code of late.mjs (it has opened a socket)'] },
    ]);
  });
}

t('promises are no longer tracked once the work of a top level has ended', async () => {
  // Only a tracked promise gives its callbacks an async id.
  const files = {
    'rc.mjs': rcWith("'./h.mjs'"),
    'busy.mjs': `import { readFile } from 'node:fs/promises'; ${passing()}
      export const done = readFile('word.mjs').then(() => new Promise((end) => setTimeout(end, 20)));`,
    'h.mjs': `import { executionAsyncId } from 'node:async_hooks'; import { done } from './busy.mjs';
      setInterval(() => {}, 1000).unref();
      async function untracked() {
        await done;
        for (let turn = 0; turn < 300; turn += 1) {
          await new Promise((end) => setTimeout(end, 20));
          if (executionAsyncId() === 0) return true;
        }
        return false;
      }
      export default ${pluginReplying('await untracked()').replace('handle: ', 'handle: async ')};`,
  };
  assert.equal(await deploy(files, [{}]), [{ reply: true, restart: [] }]);
});

const PROMISES = 'for (let turn = 0; turn < 100_000; turn += 1) await turn;';

for (const [kind, [top, call]] of Object.entries({
  'an interval that lasts': ['setInterval(() => {}, 1000).unref(); export const wasTracked = false;', PROMISES],
  'many promises in a top level': [`${PROMISES} export const wasTracked = await isTracked();`, ''],
})) {
  t(`the look for a late server ends despite ${kind}`, async () => {
    // Only tracked promises give each of their callbacks a new async id.
    const hooks = `import { executionAsyncId as id } from 'node:async_hooks';
      const isTracked = async () => (await 0, id()) !== (await 0, id());`;
    const files = {
      'rc.mjs': rcWith("'./h.mjs'"),
      'busy.mjs': `${hooks} ${passing(top)}`,
      'h.mjs': `${hooks} import { wasTracked } from './busy.mjs';
        async function tracked() { ${call} return wasTracked || (await isTracked()); }
        export default ${pluginReplying('await tracked()').replace('handle: ', 'handle: async ')};`,
    };
    assert.equal(await deploy(files, [{}]), [{ reply: false, restart: [] }]);
  });
}

const SERVE =
  "import { createServer } from 'node:net'; const serve = (done) => createServer().listen('late.sock', done).unref();";

t("a late server in a step's own module asks for a restart, and the process lives on", async () => {
  const files = {
    'rc.mjs': rcWith("'./h.mjs'"),
    'h.mjs': `${SERVE} ${passing()}
      const started = () => new Promise((done) => { globalThis.onLog = (text) => /EADDRINUSE/.test(text) && done(text); serve(done); });
      export default ${pluginReplying("word + ' ' + await started()").replace('handle: ', 'handle: async ')};`,
  };
  const [, after] = await deploy(files, [{}, { 'word.mjs': saying('two') }]);
  assert.match(String(after?.reply), /^two .*cannot start again after a reload.*restart the process/);
});

t('a reload is refused if an edited module waits for a late server whose port is taken', async () => {
  const serving = (word: string) => `${SERVE} await new Promise((done) => setTimeout(serve, 1, done)); ${saying(word)}`;
  const files = {
    'rc.mjs': rcWith("'./h.mjs'"),
    'word.mjs': serving('one'),
    'h.mjs': `${passing()} export default ${pluginReplying('word')};`,
  };
  const [refused, fixed] = await deploy(files, [{ 'word.mjs': serving('two') }, { 'word.mjs': saying('three') }]);
  assert.match(refused?.error ?? '', /EADDRINUSE.*restart the process/);
  assert.equal([refused?.reply, fixed?.reply], ['one', 'three']);
});

t('an index module keeps its instance if the main program has added to its exports', async () => {
  const files = {
    ...wordFiles('one'),
    'rc.mjs': rcWith("'./h.cjs'"),
    'services.cjs': "module.exports = { words: require('./word.cjs') };",
    'h.cjs': `module.exports = ${pluginReplying("require('./services.cjs').db")};`,
  };
  const main = "import services from './services.cjs'; services.db = 'connected';";
  assert.equal(await deploy(files, [wordFiles('two')], main), [
    { reply: 'connected', restart: ['the code of services.cjs (the main program imports it too)'] },
  ]);
});

t('an edit that throws fails the reload, and edited servers keep their ports', async () => {
  const servers = (word: string) => ({
    'a.mjs': listening('a') + saying(word),
    'b.mjs': listening('b') + saying(word),
  });
  const imports = "import { word as a } from './a.mjs'; import { word as b } from './b.mjs'; import './word.mjs';";
  const [thrown, moved] = await deploy({ ...servers('one'), 'rc.mjs': rcWith('() => ({ reply: a + b })', imports) }, [
    { 'word.mjs': "throw new Error('a typo');" },
    { 'word.mjs': '', ...servers('two') },
  ]);
  assert.match(thrown?.error ?? '', 'a typo');
  assert.is(moved?.reply, 'oneone');
  assert.match(moved?.restart?.toSorted().join() ?? '', /^the code of a\.mjs .*EADDRINUSE.*b\.mjs .*EADDRINUSE/);
});

t('CommonJS gets the edits of an ES module that it requires or imports', async () => {
  const required = "require('./plain.mjs').word";
  const files = {
    'plain.mjs': passing(),
    'rc.mjs': rcWith("'./h.cjs'"),
    'h.cjs': `async function handle() {
        const lazy = (await import('./word.mjs')).word;
        return { reply: ${required} + ' ' + lazy };
      }
      module.exports = { name: 'h', apply: ({ hooks }) => hooks.handler.for('h').tap(() => ({ create: () => ({ handle }) })) };`,
  };
  const seen = await deploy(files, [{}, { 'word.mjs': saying('two') }, { 'word.mjs': saying('three') }]);
  assert.equal(
    seen.map(({ reply }) => reply),
    ['one one', 'two two', 'three three'],
  );
});

t.run();
