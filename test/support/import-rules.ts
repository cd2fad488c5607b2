/**
 * Who may import whom: the architecture as a table, first match wins. A file may import what lies in one of `areas` (path
 * prefixes, or single files), `packages` by name, node: modules where `node` says so, and names in `typesOf` as types only.
 */
import type { ImportStatement } from './source-text.ts';

export interface ImportRule {
  /** Prefix of the importing file's path, or the whole path. */
  readonly from: string;
  readonly areas: readonly string[];
  readonly packages: readonly string[] | 'dependencies';
  readonly typesOf?: readonly string[];
  /** False closes the package's entry points, which are open to other tests and examples. */
  readonly doors?: false;
  readonly node: boolean;
}

/** From the ground up: a room uses itself and the rooms before it, never those after it. core has the first four. */
const ROOMS = ['kit', 'ensemble', 'client', 'events', 'pipelines', 'streams', 'tables', 'app'] as const;
type Room = (typeof ROOMS)[number];
const DOORS = [
  'threadkeeper',
  'threadkeeper/client',
  'threadkeeper/plugin',
  'threadkeeper/streams',
  'threadkeeper/testing',
  'threadkeeper/workflow',
];

function upTo(room: Room, layer: 'core' | 'runtime'): string[] {
  return ROOMS.slice(0, ROOMS.indexOf(room) + 1).map((name) => `${layer}/${name}/`);
}

function core(from: string, ...areas: string[]): ImportRule {
  return { from, areas: [from, ...areas], packages: [], node: false };
}

/** The ensemble's parts know each other in one direction too. */
function ensemble(part: string, ...parts: string[]): ImportRule {
  return core(`core/ensemble/${part}/`, 'core/kit/', ...parts.map((name) => `core/ensemble/${name}/`));
}

/** The plugin API is for those that run plugins. */
function runtime(room: Room): ImportRule {
  const api = ROOMS.indexOf(room) >= ROOMS.indexOf('events') ? ['core/hooks/'] : [];
  const areas = [...upTo(room, 'core'), ...api, ...upTo(room, 'runtime')];
  return { from: `runtime/${room}/`, areas, packages: 'dependencies', node: true };
}

/** The folders of runtime/events, cut by thread and layer: each imports only those before it. */
const EVENT_FOLDERS = ['shared', 'storage', 'broker', 'topics', 'kafka-api', 'move'] as const;

function events(folder: string, below: readonly string[]): ImportRule {
  const room = runtime('events');
  const folders = [...below, folder].map((name) => `runtime/events/${name}/`);
  return { ...room, from: `runtime/events/${folder}/`, areas: [...room.areas.slice(0, -1), ...folders] };
}

/** From the ground up. Give a new folder its place here: until then, no other folder may import it. */
const CORE_EVENT_FOLDERS = `batch-bytes envelope contracts.ts records topics disk groups kafka log move schemas registry
  store labels tenants tasks state entries key-streams results task-requests operators progress scheduling timeline plan time notices reprocess erase tables`.split(
  /\s+/,
);
/** `*` stands for the files that lie directly in the group's folder. */
const PIPELINE_FOLDERS = [
  ...grouped({
    'pipelines/base': 'plugins schemas pipeline-status.ts memory effects topics handler config state',
    'pipelines/event-path':
      'source crashes intake dead-letters commit limiters.ts duplicates.ts timeline-writer.ts event-reports.ts event-hooks.ts driver.ts fates.ts gates.ts executor.ts',
    'pipelines/keys': '* unhandled key-streams',
    'pipelines/tasks': '* tenants requests',
    'pipelines/runs': 'decisions failed-runs.ts keep-times.ts outdated-labels.ts expiry run-engine.ts',
    'pipelines/sink': '*',
    streams: 'tables calls operators loop growth feeders inputs threads worker-side',
    'pipelines/lifecycle': '*',
    'pipelines/operations': 'reload reprocess notices keys time',
  }),
  'streams/backfill',
  'pipelines/operations/maintenance',
];
const APP_FOLDERS = grouped({
  config: 'access zoo-cfg * live',
  data: 'directory backup continuous-backup',
  services: 'signals ensemble taps observers health processes catalog upgrade move',
  calls: 'operations link relay coordination remote plugin-app',
  assembly: 'parts *',
  api: 'requests http page-server sockets',
  start: '* join define-app own-thread',
});
const CLI_FOLDERS = ['base', 'shell', 'config', 'events', 'query', 'steps'];

function grouped(groups: Readonly<Record<string, string>>): string[] {
  return Object.entries(groups).flatMap(([group, names]) => names.split(' ').map((name) => `${group}/${name}`));
}

/** Narrows a folder's rule: each of its parts imports only itself and the parts before it. */
function inOrder(whole: ImportRule, names: readonly string[]): ImportRule[] {
  const parts = names.map((name) => whole.from + name + (/(\.ts|\*)$/.test(name) ? '' : '/'));
  const outside = whole.areas.filter((area) => area !== whole.from);
  return [...parts.map((from, at) => ({ ...whole, from, areas: [...outside, ...parts.slice(0, at + 1)] })), whole];
}

/** A tool uses the app and all below it, but no other tool. */
function tool(name: string): ImportRule {
  const from = `runtime/${name}/`;
  return { ...runtime('app'), from, areas: [...runtime('app').areas, from] };
}

/** Pipelines run over any propagator, so they know nothing of the log. */
const PIPELINES: ImportRule = {
  ...runtime('pipelines'),
  areas: events('store', ['shared', 'registry']).areas,
};
const PIPELINE_RULES = [
  ...inOrder({ ...PIPELINES, from: 'runtime/' }, PIPELINE_FOLDERS).slice(0, -1),
  { ...PIPELINES, areas: [...PIPELINES.areas, 'runtime/pipelines/', 'runtime/streams/'] },
];
const APP_RULES = inOrder(runtime('app'), APP_FOLDERS);

/** Lets one file of the app import more than its folder may. */
function appFile(name: string, ...more: string[]): ImportRule {
  const from = `runtime/app/${name}`;
  const rule = APP_RULES.find((candidate) => isWithin(from, candidate.from)) ?? runtime('app');
  return { ...rule, from, areas: [...rule.areas, ...more] };
}

function pipelinesFile(name: string, ...more: string[]): ImportRule {
  const from = `runtime/${name}`;
  const rule = PIPELINE_RULES.find((candidate) => isWithin(from, candidate.from)) ?? PIPELINES;
  return { ...rule, from, areas: [...rule.areas, ...more] };
}

/** What jobs and workflows share. */
const RUNS = [
  'core/hooks/index.ts',
  'core/hooks/run-host.ts',
  'core/hooks/storable.ts',
  'core/hooks/topic-definition.ts',
  'core/kit/errors.ts',
  'core/kit/given-time.ts',
  'core/kit/lossless-json.ts',
  'core/kit/option-names.ts',
  'core/kit/properties.ts',
  'core/kit/resolve-settings.ts',
  'core/events/entries/run-kind.ts',
  'core/events/entries/run-listing.ts',
  'core/events/envelope/data-copy.ts',
  'core/events/envelope/json-change.ts',
  'core/events/envelope/text-data.ts',
  'plugins/runs/',
];

/** What the operators with state share, and the plugin API does not offer. */
const OF_OPERATORS = [
  'core/events/envelope/parts.ts',
  'core/events/notices/join-sides.ts',
  'core/events/operators/event-clock.ts',
  'core/events/envelope/envelope.ts',
  'core/events/envelope/record-json.ts',
  'core/events/results/set-aside.ts',
  'core/events/operators/moved-entries.ts',
  'core/events/operators/cells.ts',
  'core/events/operators/pinned-clock.ts',
  'core/events/operators/state-store.ts',
  'core/events/operators/cell-rows.ts',
  'core/events/operators/shared-entries.ts',
  'core/events/operators/state-log.ts',
  'core/events/operators/state-values.ts',
  'core/events/operators/time-index.ts',
  'core/events/operators/timed-operator.ts',
  'core/events/plan/differences.ts',
  'core/events/state/kept-values.ts',
  'core/events/time/late-events.ts',
  'core/hooks/keyed-operators.ts',
  'core/hooks/operator.ts',
  'core/hooks/state-definition.ts',
  'core/kit/assert.ts',
  'core/kit/iso-time.ts',
  'core/kit/shared-numbers.ts',
];

/** A definition is one operator that runs others, so it needs more of the engine than they do. */
const OF_STREAMS = [
  'core/events/records/cause.ts',
  'core/events/scheduling/poison.ts',
  'core/events/backfill/',
  'core/events/results/event-edits.ts',
  'core/events/contracts.ts',
  'core/events/results/set-aside.ts',
  'core/hooks/backfill-access.ts',
  'core/hooks/merge-access.ts',
  'core/hooks/operator-host.ts',
  'core/hooks/step-calls.ts',
  'core/hooks/step-error.ts',
  'core/kit/fields.ts',
  'core/kit/given-time.ts',
  'core/kit/option-names.ts',
  'core/kit/plain-data.ts',
  'core/events/state/partial-mark.ts',
  'core/events/envelope/carried-record.ts',
  'core/events/envelope/forwarded-record.ts',
  'core/events/envelope/record-json.ts',
  'core/events/envelope/json-change.ts',
  'core/events/notices/absence.ts',
  'core/events/notices/remarks.ts',
  'core/kit/findings/finding.ts',
  'core/events/plan/step-flow.ts',
  'core/events/time/late-events.ts',
  'core/events/operators/',
  'core/events/plan/outline.ts',
  'core/events/plan/window-results.ts',
  'core/events/plan/step-changes.ts',
  'core/hooks/pipeline-ref.ts',
  'core/hooks/topic-definition.ts',
  'core/kit/iso-time.ts',
  'core/kit/json-text.ts',
  'core/kit/table-names.ts',
  'core/kit/text-cache.ts',
];

export const IMPORT_RULES: readonly ImportRule[] = [
  // Decoders and checksums, which are as pure as the rest.
  { ...core('core/kit/encoding-standard.ts'), packages: ['@exodus/bytes'], node: true },
  { ...core('core/kit/crc32.ts'), node: true },
  core('core/kit/'),
  core('core/ensemble/*', 'core/ensemble/'),
  core('runtime/events/*', 'runtime/events/', 'core/events/'),
  ensemble('jute'),
  ensemble('tree', 'jute'),
  ensemble('auth', 'jute'),
  ensemble('zab', 'jute'),
  ensemble('history', 'jute', 'tree'),
  ensemble('server', 'jute', 'tree', 'auth', 'zab', 'history'),
  core('core/client/', ...upTo('client', 'core')),
  ...inOrder(core('core/events/', ...upTo('client', 'core')), CORE_EVENT_FOLDERS),
  {
    from: 'core/hooks/',
    areas: ['core/kit/', 'core/events/', 'core/hooks/'],
    packages: ['tapable'],
    typesOf: ['rxjs'],
    node: false,
  },
  { from: 'runtime/build/', areas: ['core/', 'runtime/'], packages: ['acorn', 'esbuild'], node: true },
  { from: 'test/support/old-builds.ts', areas: ['test/support/made-once.ts'], packages: ['esbuild'], node: true },
  // They call the check that a workflow's definition brings.
  ...['check-runs', 'checked-module'].map((name) => ({
    ...tool('cli'),
    from: `runtime/cli/events/${name}.ts`,
    areas: [...runtime('app').areas, 'runtime/cli/base/', 'runtime/cli/events/', 'plugins/runs/'],
  })),
  ...inOrder(tool('cli'), CLI_FOLDERS),
  tool('testing'),
  tool('page'),
  // These entry points keep the paths that users' scripts name.
  { from: 'runtime/app/cli/main.ts', areas: [], packages: ['#cli'], node: true },
  appFile('testing.ts', 'runtime/testing/'),
  // `events move` creates its Kafka clients as the propagator does.
  {
    ...events('move', EVENT_FOLDERS.slice(0, -1)),
    from: 'runtime/events/move/kafka-topic.ts',
    areas: [...events('move', EVENT_FOLDERS.slice(0, -1)).areas, 'plugins/propagators/kafka/client.ts'],
  },
  ...EVENT_FOLDERS.map((folder, index) => events(folder, EVENT_FOLDERS.slice(0, index))),
  { ...core('core/events/', ...upTo('client', 'core')), from: 'core/compat/' },
  { from: 'plugins/compat/', areas: [...RUNS, ...OF_OPERATORS, 'plugins/'], packages: ['rxjs'], node: true },
  // They make steps of the rc file's operators.
  pipelinesFile('pipelines/base/config/compiled-operators.ts', 'plugins/streams/rc/'),
  pipelinesFile('streams/operators/links.ts', 'plugins/streams/rc/'),
  ...PIPELINE_RULES,
  runtime('tables'),
  events('registry', ['shared']),
  events('store', []),
  // They ask a run's view, and know nothing of how it is stored.
  ...['listed-runs', 'run-requests', 'run-search', 'run-calls', 'run-wake'].map((name) =>
    appFile(`api/requests/${name}.ts`, 'plugins/runs/'),
  ),
  // No definition brings the view of a queue that the code lacks.
  appFile(
    'services/catalog/absent-runs.ts',
    'plugins/runs/',
    'plugins/job/reader.ts',
    'plugins/workflow/reader.ts',
    'plugins/workflow/check/snapshot.ts',
  ),
  // It asks for the keys of a definition's entries before any step exists.
  appFile('services/catalog/join-obstacles.ts', 'plugins/streams/entries.ts', 'plugins/streams/windows/moves.ts'),
  appFile('services/catalog/app-pipelines.ts', 'plugins/workflow/life/expiry.ts'),
  // It starts the app's own thread, which runs another one of it.
  appFile('start/define-app/shared-app.ts', 'runtime/app/start/own-thread/'),
  ...APP_RULES,
  ...(['kit', 'ensemble', 'client'] as const).map(runtime),
  { from: 'plugins/runs/retry-run.ts', areas: [...RUNS, 'plugins/job/phases.ts'], packages: [], node: false },
  { from: 'plugins/runs/', areas: RUNS, packages: ['rxjs'], node: true },
  { from: 'plugins/job/', areas: [...RUNS, 'plugins/job/'], packages: [], node: true },
  {
    from: 'plugins/workflow/index.ts',
    areas: [...RUNS, 'plugins/job/', 'plugins/workflow/'],
    packages: [],
    node: false,
  },
  { from: 'plugins/workflow/', areas: [...RUNS, 'plugins/workflow/'], packages: ['rxjs'], node: true },
  {
    from: 'plugins/opentelemetry.ts',
    areas: ['plugins/opentelemetry-metrics.ts'],
    packages: 'dependencies',
    node: true,
  },
  core('plugins/generators/topic-replay/', 'core/events/time/merge-queue.ts'),
  // It hashes long values, which is as pure as the rest.
  { ...core('plugins/streams/windows/distinct.ts', 'plugins/streams/windows/', 'core/kit/json-text.ts'), node: true },
  { ...core('plugins/streams/steps/twins.ts', 'plugins/streams/', 'core/kit/json-text.ts', ...OF_STREAMS), node: true },
  core('plugins/streams/windows/', ...OF_OPERATORS),
  core('plugins/streams/matching/', ...OF_OPERATORS),
  core('plugins/operators/', 'plugins/streams/windows/', 'plugins/streams/matching/', ...OF_OPERATORS),
  core('plugins/streams/', 'plugins/operators/window.ts', ...OF_OPERATORS, ...OF_STREAMS),
  {
    from: 'plugins/generators/outbox/',
    areas: ['plugins/handlers/sql/connection.ts', 'plugins/handlers/sql/faults.ts'],
    packages: [],
    node: true,
  },
  // An event that is too large gets the same error as in the event log.
  {
    from: 'plugins/propagators/kafka/',
    areas: ['core/hooks/index.ts', 'core/events/envelope/event-size.ts'],
    packages: 'dependencies',
    node: true,
  },
  { from: 'plugins/', areas: ['core/hooks/index.ts'], packages: 'dependencies', node: true },
  { from: 'examples/next/', areas: [], packages: ['@/lib', 'zod'], node: true },
  { from: 'examples/shop/', areas: ['examples/shop/'], packages: 'dependencies', node: true },
  {
    from: 'examples/agent/test/',
    areas: ['examples/agent/'],
    packages: ['eventsource', 'playwright-core', 'zod'],
    node: true,
  },
  { from: 'examples/agent/', areas: ['examples/agent/'], packages: 'dependencies', node: true },
  { from: 'examples/jobs/', areas: ['examples/jobs/'], packages: 'dependencies', node: true },
  { from: 'examples/metering/', areas: ['examples/metering/'], packages: 'dependencies', node: true },
  { from: 'examples/analytics/', areas: ['examples/analytics/'], packages: ['rxjs'], node: true },
  { from: 'examples/flights/', areas: ['examples/flights/'], packages: [], node: true },
  { from: 'examples/pools/', areas: ['examples/pools/'], packages: [], node: true },
  { from: 'examples/service/', areas: ['examples/service/'], packages: 'dependencies', node: true },
  { from: 'examples/order-workflow/', areas: ['examples/order-workflow/'], packages: 'dependencies', node: true },
  { from: 'examples/', areas: [], packages: 'dependencies', node: true },
  { from: 'test/support/', areas: ['core/', 'runtime/', 'test/support/'], packages: ['uvu', 'uvu/assert'], node: true },
  // The auditor shares no code with the product, and the world's app and its callers have only the entry points.
  { from: 'test/world/auditor/', areas: ['test/world/auditor/'], packages: [], doors: false, node: false },
  ...['app', 'work'].map((folder) => ({
    from: `test/world/${folder}/`,
    areas: ['test/world/', 'test/simulation/prng.ts'],
    packages: [],
    node: false,
  })),
  { from: 'test/', areas: ['core/', 'runtime/', 'plugins/', 'test/'], packages: 'dependencies', node: true },
];

/** The ensemble and the event log. Other code imports only their entry files, which lie directly in `ENTRY_FOLDERS`. */
const SEALED = [
  'core/ensemble/',
  'runtime/ensemble/',
  'core/events/kafka/',
  'core/events/log/',
  ...EVENT_FOLDERS.slice(1).map((folder) => `runtime/events/${folder}/`),
];
const ENTRY_FOLDERS = ['core/ensemble/*', 'runtime/ensemble/*', 'runtime/events/*'];
/** The clients speak their protocols, the event log runs on the replicas, and the build bundles those. */
const INSIDERS = [
  ...SEALED,
  'core/client/',
  'core/compat/',
  'runtime/client/',
  'runtime/events/',
  'runtime/build/',
  'test/',
];

function breaksSeal(from: string, target: string): boolean {
  const isIn = (path: string, areas: readonly string[]): boolean => areas.some((area) => isWithin(path, area));
  return isIn(target, SEALED) && !isIn(target, ENTRY_FOLDERS) && !isIn(from, INSIDERS);
}

/** Why this import is against the rules; undefined where it is not. */
export function importProblem(
  from: string,
  { specifier, typeOnly, target }: ImportStatement & { readonly target: string | undefined },
  dependencies: readonly string[],
): string | undefined {
  const rule = IMPORT_RULES.find((candidate) => isWithin(from, candidate.from));
  if (rule === undefined) return `${from} has no rule`;
  const problem = `${from} may not import ${specifier}`;
  if (target !== undefined) {
    if (breaksSeal(from, target)) return `${problem}: use an entry file of the ensemble or the event log`;
    const layer = layerServedBy(target);
    if (layer !== undefined && [from, ...rule.areas].some((area) => area.startsWith(layer))) return undefined;
    return rule.areas.some((area) => isWithin(target, area)) || isSamePlugin(from, target) ? undefined : problem;
  }
  if (specifier.startsWith('node:')) return rule.node ? undefined : problem;
  if (typeOnly && rule.typesOf?.includes(specifier)) return undefined;
  if (specifier === 'threadkeeper' || specifier.startsWith('threadkeeper/')) {
    if (from.startsWith('plugins/')) return specifier === 'threadkeeper/plugin' ? undefined : problem;
    return /^(examples|test)\//.test(from) && rule.doors !== false && DOORS.includes(specifier) ? undefined : problem;
  }
  const known = rule.packages === 'dependencies' ? dependencies : rule.packages;
  return known.includes(packageOf(specifier)) ? undefined : problem;
}

/** A file in compat/ belongs to the layer that it translates for. Any file that may import a part of that layer may import it. */
function layerServedBy(path: string): string | undefined {
  const [top, folder, layer] = path.split('/');
  if (folder !== 'compat') return undefined;
  if (top === 'plugins') return layer === 'job' || layer === 'workflow' ? 'plugins/runs/' : `plugins/${layer}/`;
  return 'core/events/';
}

/** `ajv/dist/2020.js` is of package ajv, `@a/b/c` of @a/b. */
function packageOf(specifier: string): string {
  return specifier.split('/', specifier.startsWith('@') ? 2 : 1).join('/');
}

/** `core/` is everything below it, `core/*` the files directly in it, and anything else one file. */
function isWithin(target: string, area: string): boolean {
  if (area.endsWith('/*')) return target.replace(/[^/]+$/, '*') === area;
  return area.endsWith('/') ? target.startsWith(area) : target === area;
}

/** A plugin is one file, or a folder of its own: plugins/<kind>/<name>.ts or plugins/<kind>/<name>/. */
function isSamePlugin(from: string, target: string): boolean {
  const folder = /^plugins\/[^/]+\/[^/]+\//.exec(from)?.[0];
  return folder !== undefined && target.startsWith(folder);
}
