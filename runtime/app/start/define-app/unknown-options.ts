/** The warnings for options that `defineApp` ignores. Data, jobs or the app's thread would otherwise go missing in silence. */

import { nearestName } from '../../../../core/kit/nearest-name.ts';
import { callSites } from '../../../kit/call-sites.ts';
import { type AppOptions, runsPipelines } from './definition.ts';

const KNOWN = Object.keys({
  handlers: true,
  plugins: true,
  config: true,
  log: true,
  pipelines: true,
  remote: true,
  signals: true,
  ownThread: true,
  env: true,
  file: true,
  flags: true,
  cwd: true,
  connectTimeoutMs: true,
  signal: true,
  onReady: true,
  onRunning: true,
} satisfies Record<keyof AppOptions, true>);

const PLACES: readonly (readonly [names: readonly string[], advice: (name: string) => string])[] = [
  [['jobs', 'workflows'], (name) => `list your ${name} in handlers`],
  [['logger'], () => 'pass your logger as log'],
  [
    ['dataDir', 'inMemory', 'replicas', 'ui', 'backup'],
    (name) => `set ensemble.${name} in the rc file, or pass config: { ensemble: { ${name} } }`,
  ],
  [['ensemble', 'topics', 'propagator'], (name) => `set it in the rc file, or pass config: { ${name} }`],
];

export function unknownOptionWarnings(options: object): readonly string[] {
  const unknown = Object.entries(options).filter(([name, value]) => value !== undefined && !KNOWN.includes(name));
  return unknown.map(([name]) => `defineApp ignores the unknown option ${name}: ${adviceFor(name)}`);
}

/** The frames before it are `callSites`, `lostThreadWarnings` and `defineApp`. */
const CALLER_FRAME = 3;

/** An ES module always has `import.meta.url`, so its `undefined` is deliberate. Only `defineApp` itself may call this. */
export function lostThreadWarnings(options: AppOptions): readonly string[] {
  if (!('ownThread' in options) || options.ownThread !== undefined || !runsPipelines(options)) return [];
  if (callSites()[CALLER_FRAME]?.getFileName()?.startsWith('file:')) return [];
  return [
    'ownThread is undefined, so the app runs on the main thread. CommonJS has no import.meta.url: pass __filename, and keep that module out of your bundle. If you want no thread, pass false',
  ];
}

function adviceFor(name: string): string {
  const [, advice] = PLACES.find(([names]) => names.includes(name)) ?? [];
  if (advice !== undefined) return advice(name);
  const near = nearestName(name, KNOWN);
  return near === null ? `it takes ${KNOWN.join(', ')}. Other settings belong in the rc file` : `did you mean ${near}?`;
}
