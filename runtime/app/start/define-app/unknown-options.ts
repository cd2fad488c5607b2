/** Finds the options that `defineApp` cannot obey. Data, jobs or the app's thread would otherwise go missing in silence. */

import { checkOptionNames } from '../../../../core/kit/option-names.ts';
import { callSites } from '../../../kit/call-sites.ts';
import { type AppOptions, runsPipelines } from './definition.ts';

const KNOWN = Object.keys({
  handlers: true,
  tables: true,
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
  [['jobs', 'workflows'], (name) => `List your ${name} in handlers`],
  [['logger'], () => 'Pass your logger as log'],
  [
    ['dataDir', 'inMemory', 'replicas', 'ui', 'backup'],
    (name) => `Set ensemble.${name} in the rc file, or pass config: { ensemble: { ${name} } }`,
  ],
  [['ensemble', 'topics', 'propagator'], (name) => `Set it in the rc file, or pass config: { ${name} }`],
];

/** @throws TypeError for an unknown option, with its right place */
export function checkAppOptions(options: object): void {
  checkOptionNames('defineApp', options, KNOWN, (name) => PLACES.find(([names]) => names.includes(name))?.[1](name));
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
