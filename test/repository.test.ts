/**
 * Our habits as a test: what the reviews of this repository would otherwise have to look for by eye. Who may import whom
 * stands in support/import-rules.ts; everything is read from the sources as text.
 */

import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { INTERNAL_CODES, PUBLIC_CODES } from '../core/kit/error-codes.ts';
import { packageUrl } from '../runtime/kit/own-files.ts';
import { ALWAYS, selectTests } from './ci/selection.ts';
import { readDurations } from './support/durations.ts';
import { importProblem } from './support/import-rules.ts';
import { NAMES_THE_PAST, OF_THE_PAST, PAST_OUTSIDE_COMPAT } from './support/past-outside-compat.ts';
import {
  fileExists,
  findCycles,
  listProjectFiles,
  reachableFrom,
  readSources,
  sourceOfCompiled,
} from './support/source-graph.ts';
import { assert, suite } from './support/suite.ts';
import { listTestFiles, MAIN_FEATURES, SOAK } from './support/test-files.ts';

const root = fileURLToPath(packageUrl(''));
const files = listProjectFiles(root);
const sources = readSources(root, files);
const product = [...sources.values()].filter(({ path }) => /^(core|runtime|plugins)\//.test(path));
const core = product.filter(({ path }) => path.startsWith('core/'));

type ExportTarget = string | { readonly [condition: string]: ExportTarget };
const filesOf = (target: ExportTarget): string[] =>
  typeof target === 'string' ? [target] : Object.values(target).flatMap(filesOf);

interface PackageJson {
  readonly bin: Readonly<Record<string, string>>;
  readonly exports: ExportTarget;
  readonly files: readonly string[];
  readonly scripts: Readonly<Record<string, string>>;
  readonly dependencies: Readonly<Record<string, string>>;
  readonly devDependencies: Readonly<Record<string, string>>;
  readonly peerDependencies: Readonly<Record<string, string>>;
}
const packageJson: PackageJson = JSON.parse(read('package.json'));

/** Projects of their own, which the tests in test/install install and test. */
const PROJECTS = [
  'examples/agent/',
  'examples/devices/',
  'examples/next/',
  'examples/shop/',
  'examples/order-workflow/',
  'examples/jobs/',
  'examples/metering/',
  'examples/service/',
  'examples/threadkeeper-plugin-nats-jetstream/',
  'examples/threadkeeper-plugin-redis-streams/',
];
const projectOf = (path: string) => PROJECTS.find((project) => path.startsWith(project));

/** What package.json promises beside the compiled sources of the doors. */
const doors = [...Object.values(packageJson.bin), ...filesOf(packageJson.exports)];
const doorSources = new Set(doors.filter((door) => /dist\/.*\.[jt]s$/.test(door)).map(sourceOfCompiled));
const doorsAreComplete = [...doorSources].every((path) => sources.has(path));

/** Looked for in every text of the project. Written so that this file does not find itself. */
const FORBIDDEN_WORDS = [
  /\bTO[D]O\b/,
  /\bFIX[M]E\b/,
  /\bX[X]X\b/,
  /(^|[\s'"(=])\/wor[k]\//,
  /\/tmp\/t[k]\b/,
  /\bregistry\.[a-z]+js\b/,
  /@ts-(?:ignor[e]|nochec[k]|expect-erro[r])/,
  /eslint-disabl[e]/,
];
const TEXT = /(\.(ts|js|mjs|json|md|txt|yml|yaml|cfg|sh|py)|(^|\/)(\.[\w.]+|LICENSE|run))$/;

/** Looked for in code, where comments and strings are taken out. `Object(x)` is a hidden `any`: use `propertiesOf`. */
const FORBIDDEN_CODE = [/(?<!\.)\bany\b(?!\s*[(:])/, /\bObject\(/, /\bdebugger\b/, /\brequire\(/];
const FORBIDDEN_TEST_CODE = [...FORBIDDEN_CODE, /\.(?:skip|only)\(/];

/** Time, chance, threads, input and output: what the core must be handed instead. `Date.parse` only reads its argument. */
const IMPURE =
  /(?<![\w$.'])(?:Date(?!\.parse\b)|performance|process|console|globalThis|crypto|fetch|require|Atomics|Worker|MessageChannel|setTimeout|setInterval|setImmediate|queueMicrotask|Math\.random)\b(?!\s*[:?]?:)/;
/** What plugins use may name promises, and so may the store's interface; nothing else in core waits for anything. */
const OF_PLUGINS = /^core\/(?:hooks\/|kit\/(?:standard-schema|serial-queue)\.ts|events\/store\/ordered-store\.ts)/;
const ASYNCHRONOUS = /(?<![\w$.])(?:async|await|Promise)\b/;

/** Who reads the machine's time, each with its reason. */
const CLOCKS: Readonly<Record<string, string>> = {
  'runtime/kit/clock.ts': 'the one place for all others',
  'plugins/opentelemetry.ts': 'measures for a system outside, and plugins see no other clock',
  'plugins/runs/repeatable.ts': 'a new key sorts by the time of its caller',
  'plugins/runs/await-result.ts': 'runs in the caller, which has no clock of a pipeline',
  'plugins/handlers/webhook.ts': 'its receiver lives by no virtual clock, and plugins see no other',
};
const MACHINE_TIME = /\bDate\.now\b|\bnew Date\(\)|\bperformance\.now\b|\bhrtime\b/;
/** A pause, a rate or an age by wall time stands still, or is over, when somebody sets the clock. */
const MEASURED_BY_WALL_TIME =
  /(?<!performance\.)\b(?:now|wallMs)\(\) *[-+<>]|(?:[-+<]|(?<!=)>) *(?!performance)(?:[\w#]+\.)*(?:now|wallMs)\(\)/;
/** Who reckons with wall time all the same, each with its reason. */
const CALENDARS: Readonly<Record<string, string>> = {
  'runtime/streams/growth/split-watch.ts': 'other processes, and the next start, read when state was moved or split',
  'runtime/app/services/health/crash-history.ts': 'the crashes of earlier processes',
  'runtime/pipelines/event-path/intake/due-timers.ts': 'a timer is due at a calendar time',
  'runtime/pipelines/tasks/requests/old-requests.ts': 'the time at which a request was sent is stored',
  'runtime/ensemble/replica/replica-time.ts': 'the time of test ensembles, which is made of that of the machine',
  'runtime/app/data/continuous-backup/claim.ts': 'times that an earlier process has stored',
  'runtime/app/data/continuous-backup/credentials.ts': 'the expiry of a token that another machine has issued',
  'runtime/pipelines/base/state/pipeline-store.ts': 'the expiry of notes that an earlier process has stored',
  'plugins/job/attempt.ts': 'the end of a wait that a job asks for is stored',
  'runtime/streams/feeders/probe.ts': 'compares the times of events with the calendar',
  'plugins/generators/cron.ts': 'waits for times of the calendar, and knows when the clock is set',
  'plugins/generators/interval.ts': 'the timestamp of a tick that is a little late',
  'plugins/handlers/file.ts': 'the age of a file that an earlier process has made',
};

const SEARCHES_MESSAGE =
  /(?:\bmessage|\bmessageOf\(\w+\)|\bString\(error\))\??\.(?:includes|startsWith|endsWith|indexOf|match|replace|split)\(|\.(?:test|exec)\((?:[\w.?]*\bmessage(?:Of)?\b|String\(error\))/;
/** The files that may search a message, each with its reason. All others use `code`, so that we can reword our messages. */
const MESSAGE_READERS: Readonly<Record<string, string>> = {
  'core/events/results/redrive.ts': "the user's own filter",
  'core/hooks/context-log.ts': 'groups similar lines, whatever the wording, and fills their placeholders',
  'core/kit/config-problems.ts': "an issue of a Standard Schema or a plugin's field has only a message",
  'core/kit/deep-data.ts': 'errors of V8',
  'core/kit/errors.ts': 'stored dead letters have only the whole message',
  'core/kit/fields.ts': "hides a secret, also in the message of a plugin's field",
  'plugins/propagators/kafka/index.ts': 'errors of Node.js',
  'runtime/app/data/backup/copy.ts': 'replaces a temporary path, whatever the wording',
  'runtime/pipelines/base/handler/handler-pool.ts': 'errors of Node.js and Piscina',
  'runtime/events/registry/parse-schema.ts': 'errors of V8',
  'runtime/events/shared/owner-errors.ts': "Kafka's protocol has no other field for our code",
  'runtime/kit/default-export.ts': 'errors of Node.js',
  'runtime/kit/sql/sql-reader.ts': 'SQLite has one code for all mistakes in a statement',
  'runtime/kit/typescript-modules.ts': 'errors of Node.js',
};

const ASKS_CLASS = /instanceof (?:Range|Type)Error|[[=] ?'?(?:Range|Type)Error\b/;
/** Outside compat/, only these files may ask for `RangeError` or `TypeError`, which hundreds of places throw. By reason. */
const CLASS_READERS = {
  'the public contract of `EventLogAccess` asks only for a class': [
    'plugins/generators/topic-replay/index.ts',
    'plugins/propagators/log.ts',
  ],
  'errors of V8, a browser or a library': [
    'core/ensemble/tree/snapshot-reader.ts',
    'plugins/propagators/kafka/cluster.ts',
    'runtime/ensemble/storage/replay.ts',
    'runtime/ensemble/storage/snapshot-files.ts',
    'runtime/events/registry/parse-schema.ts',
    'runtime/page/api.tsx',
    'runtime/page/event-feed.tsx',
    'runtime/pipelines/base/handler/slot-runner.ts',
    'runtime/pipelines/base/plugins/handler-file.ts',
    'runtime/pipelines/runs/decisions/sweep.ts',
    'runtime/pipelines/runs/expiry/run-deleter.ts',
  ],
  'the call fails either way, and the class only says how to report that': [
    'core/events/kafka/struct-codec.ts',
    'plugins/generators/topic-replay/selection.ts',
    'plugins/runs/repeatable.ts',
    'runtime/app/api/http/api-calls.ts',
    'runtime/app/api/http/api-server.ts',
    'runtime/app/calls/link/messages.ts',
    'runtime/app/calls/operations/local-calls.ts',
    'runtime/events/kafka-api/controller/refusals.ts',
  ],
};
const ASKS_CODE = /(?:hasCode\(.+?, |\bcode [!=]== )'([A-Z][A-Z_]+)'/g;
const FOREIGN_CODE = /^(?:E[A-Z]+$|ERR_|CSV_)/;

const TOP_LEVEL = new Set(
  'ARCHITECTURE.md CHANGELOG.md CONTRIBUTING.md LICENSE README.md biome.json bin core cosmiconfig.json docs examples llms.txt package-lock.json package.json plugins runtime test tsconfig.json'.split(
    ' ',
  ),
);

function read(path: string): string {
  return readFileSync(`${root}/${path}`, 'utf8');
}

/** All problems at once, one a line: a list of one is as readable as a list of thirty. */
function assertNone(problems: readonly string[]): void {
  assert.is(problems.length, 0, `\n      ${problems.join('\n      ')}\n`);
}

function findLines(path: string, text: string, patterns: readonly RegExp[]): string[] {
  return text.split('\n').flatMap((line, index) => {
    const pattern = patterns.find((candidate) => candidate.test(line));
    return pattern === undefined ? [] : [`${path}:${index + 1} matches ${pattern}: ${line.trim().slice(0, 100)}`];
  });
}

const repository = suite('repository');

repository('imports run one way: core <- runtime <- cli; plugins and examples come in by the doors', () => {
  const dependencies = Object.keys({
    ...packageJson.dependencies,
    ...packageJson.devDependencies,
  });
  const runtimeDependencies = Object.keys({ ...packageJson.dependencies, ...packageJson.peerDependencies });
  assertNone(
    [...sources.values()].flatMap(({ path, imports }) => {
      const project = projectOf(path);
      const own =
        project === undefined
          ? runtimeDependencies
          : Object.keys(JSON.parse(read(`${project}package.json`)).dependencies);
      const available = path.startsWith('test/') ? dependencies : own;
      return imports.flatMap((statement) => importProblem(path, statement, available) ?? []);
    }),
  );
});

repository('no source file is more than four folders deep', () => {
  assertNone([...sources.keys()].filter((path) => /^(core|runtime|plugins)(\/[^/]+){5}/.test(path)));
});

repository('relative imports name a source that exists, with its extension', () => {
  assertNone(
    [...sources.values()].flatMap(({ path, imports }) =>
      imports
        .filter(({ target }) => target !== undefined && !sources.has(target))
        .map(({ specifier }) => `${path} imports ${specifier}`),
    ),
  );
});

repository('no import cycles, types included', () => {
  assertNone(findCycles(new Map(product.map((file) => [file.path, file]))).map((cycle) => cycle.join(' -> ')));
});

repository('one file starts worker threads', () => {
  const starters = product.filter(({ text }) => /\bnew Worker\(/.test(text.code));
  assert.equal(
    starters.map(({ path }) => path),
    ['runtime/kit/thread-entry.ts'],
  );
});

repository('uvu is imported by test/support/suite.ts alone', () => {
  const importers = [...sources.values()].filter(({ imports }) =>
    imports.some(({ specifier }) => specifier.startsWith('uvu')),
  );
  assert.equal(
    importers.map(({ path }) => path),
    ['test/support/suite.ts'],
  );
});

repository('the core reads no clock, takes no chance, waits for nothing and touches no machine', () => {
  assertNone(
    core.flatMap(({ path, text }) =>
      findLines(path, text.code, OF_PLUGINS.test(path) ? [IMPURE] : [IMPURE, ASYNCHRONOUS]),
    ),
  );
});

repository('the machine tells its time in one place, and nothing is measured by the wall clock', () => {
  for (const [pattern, allowed] of [
    [MACHINE_TIME, CLOCKS],
    [MEASURED_BY_WALL_TIME, CALENDARS],
  ] as const) {
    const found = product.filter(({ text }) => pattern.test(text.code));
    const others = found.filter(({ path }) => !Object.hasOwn(allowed, path));
    assertNone(others.flatMap(({ path, text }) => findLines(path, text.code, [pattern])));
    assert.is(found.length - others.length, Object.keys(allowed).length, 'who is listed does so');
  }
});

repository('a file of the product opens with what it decides', () => {
  assertNone(
    product.filter(({ raw }) => !/^(#!.*\n)?\/(\*\*|\/ )/.test(raw)).map(({ path }) => `${path} has no header comment`),
  );
});

repository('no open points, silenced checks or places of one machine in any text', () => {
  assertNone(files.filter((path) => TEXT.test(path)).flatMap((path) => findLines(path, read(path), FORBIDDEN_WORDS)));
});

repository('no any, no skipped test and no other word that has no place in our code', () => {
  assertNone(
    [...sources.values()].flatMap(({ path, text }) =>
      findLines(path, text.code, path.endsWith('.test.ts') ? FORBIDDEN_TEST_CODE : FORBIDDEN_CODE),
    ),
  );
});

repository("errors are recognized by isError, because those of Node.js fail instanceof in Jest's sandbox", () => {
  const inNode = product.filter(({ path }) => path !== 'core/kit/errors.ts' && !path.includes('runtime/page/'));
  assertNone(inNode.flatMap(({ path, text }) => findLines(path, text.code, [/\binstanceof Error\b/])));
});

repository('errors are told apart by their codes, and not by their messages', () => {
  const shipped = files.filter((path) => /^(core|runtime|plugins|examples)\/.*\.(tsx?|m?js)$/.test(path));
  const found = shipped.filter((path) => !/\btest[./]/.test(path) && SEARCHES_MESSAGE.test(read(path)));
  assert.equal(found.sort(), Object.keys(MESSAGE_READERS).sort());
});

repository('what knows of earlier releases has a file for that, or is listed with its reason', () => {
  const found = files
    .filter((path) => /^(core|runtime|plugins)\/.*\.tsx?$/.test(path) && !OF_THE_PAST.test(path))
    // A phrase may continue on the comment's next line.
    .filter((path) => NAMES_THE_PAST.test(read(path).replaceAll(/\n *(\*|\/\/)/g, '')));
  const unlisted = found.filter((path) => !PAST_OUTSIDE_COMPAT.includes(path));
  assertNone(unlisted.map((path) => `${path} names the past: see "The past" in ARCHITECTURE.md`));
  const clean = PAST_OUTSIDE_COMPAT.filter((path) => !found.includes(path));
  assertNone(clean.map((path) => `remove ${path} from support/past-outside-compat.ts`));
});

repository('an error chooses a path by a code from the closed list, and not by a class of JavaScript', () => {
  const shipped = files.filter((path) => /^(core|runtime|plugins)\/(?!compat\/).*\.tsx?$/.test(path));
  const others = shipped.filter((path) => !Object.values(CLASS_READERS).flat().includes(path));
  assertNone(others.flatMap((path) => findLines(path, read(path), [ASKS_CLASS])));

  const zooKeepers = read('core/kit/errors.ts').match(/(?<=^ {2})[A-Z_]+(?=: \{)/gm) ?? [];
  const listed = new Set([...PUBLIC_CODES, ...INTERNAL_CODES, ...zooKeepers]);
  const unlisted = (path: string) =>
    Array.from(read(path).matchAll(ASKS_CODE), ([, code = '']) => code)
      .filter((code) => !listed.has(code) && !FOREIGN_CODE.test(code))
      .map((code) => `${path} asks for ${code}: add it to core/kit/error-codes.ts`);
  assertNone(shipped.filter((path) => !path.includes('/kafka')).flatMap(unlisted));
});

repository('every test file is run, by npm test, by a stage of .ci/run or by a soak', () => {
  const names = listTestFiles(root);
  const { chosen } = selectTests({ names, durations: readDurations(root), changed: [], all: true });
  const run = [...chosen.keys(), ...names.filter((name) => name.startsWith(SOAK))].map((name) => `test/${name}`);
  const looksLikeTest = files.filter((path) => /[.-](test|spec)\.[cm]?[jt]sx?$/.test(path));
  // Those of other people's runners are run by a test of ours, each by its name.
  const runners = read('test/programs/examples.test.ts') + read('test/soak/test-runners.test.ts');
  const ofRunners = looksLikeTest.filter((path) => path.startsWith('examples/testing/'));
  assertNone(ofRunners.filter((path) => !runners.includes(path.slice('examples/testing/'.length))));
  // Those of the package to copy are run by its own `npm test`.
  const template = 'examples/threadkeeper-plugin-template/test/';
  assert.match(read('test/programs/plugin-template.test.ts'), /'npm', \['test', .*\], \{ cwd: copy/);
  const shown = looksLikeTest.filter(
    (path) => ofRunners.includes(path) || path.startsWith(template) || projectOf(path) !== undefined,
  );
  assert.equal([...new Set(run)].sort(), looksLikeTest.filter((path) => !shown.includes(path)).sort());
  assertNone(run.filter((path) => !fileExists(root, `dist/${path.replace(/\.ts$/, '.js')}`)));
  const ci = read('.ci/run');
  assert.match(ci, /^tests 'npm test' npm test --ignore-scripts$/m);
  assert.match(ci, /^tests '.*' node dist\/test\/run\.js "\$\{chosen\[@\]\}"$/m);
  assertNone([...ALWAYS, ...MAIN_FEATURES].filter((name) => !names.includes(`${name}.test.ts`)));
});

repository('a unit test lies where its subject does', () => {
  const subjects = new Set(files.map((path) => path.slice(0, path.lastIndexOf('/'))));
  assertNone(
    files
      .filter((path) => /^test\/unit\/.*\.test\.ts$/.test(path))
      .map((path) => path.slice('test/unit/'.length, path.lastIndexOf('/')))
      .filter((folder) => !subjects.has(folder) && !subjects.has(`test/${folder}`))
      .map((folder) => `test/unit/${folder} mirrors no folder`),
  );
});

// Before the last door stands, nothing can be said about what leads where.
if (doorsAreComplete) {
  repository('every file of the product is reached from a door', () => {
    const ofBuild = read('runtime/build/main.mjs').match(/dist\/\S+\.js/g) ?? [];
    const reached = reachableFrom(sources, [
      ...doorSources,
      ...ofBuild.map(sourceOfCompiled),
      'runtime/cli/dispatch.ts',
      'runtime/app/bundled.ts',
    ]);
    assertNone(product.filter(({ path }) => !reached.has(path)).map(({ path }) => `nothing leads to ${path}`));
  });
}

repository('what package.json promises exists after a build', () => {
  const built = doors.filter((door) => !door.includes('dist/') || sources.has(sourceOfCompiled(door)));
  const packed = packageJson.files.filter((path: string) => !path.startsWith('!'));
  assertNone([...built, ...(doorsAreComplete ? packed : [])].filter((path) => !fileExists(root, path)));
});

repository('the lockfile agrees with package.json, pins every version but that of RxJS, and names no host', () => {
  const text = read('package-lock.json');
  assertNone(findLines('package-lock.json', text, [/"resolved"/, /https?:\/\/[^"]*\.tgz/]));
  const locked = JSON.parse(text).packages[''];
  assert.equal(locked.dependencies, packageJson.dependencies);
  assert.equal(locked.devDependencies, packageJson.devDependencies);
  // A project must share our copy of RxJS, or its operators don't compile with our observables.
  const { rxjs, ...pinned } = packageJson.dependencies;
  assert.is(rxjs, '^7.5');
  const versions = Object.entries({ ...pinned, ...packageJson.devDependencies });
  assertNone(versions.filter(([, version]) => !/^\d+\.\d+\.\d+$/.test(version)).map((pair) => pair.join(' ')));
});

repository('ARCHITECTURE.md has at most 4,800 words', () => {
  const words = read('ARCHITECTURE.md').match(/\S+/g)?.length ?? 0;
  assert.ok(words <= 4800, `it has ${words} words: move what concerns one folder to that folder's README.md`);
});

repository('the top level keeps its layout', () => {
  const top = new Set(files.map((path) => path.split('/')[0] ?? ''));
  assertNone([...top].filter((name) => !name.startsWith('.') && !TOP_LEVEL.has(name)));
});

repository.run();
