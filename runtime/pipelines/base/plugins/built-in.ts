/** The built-in plugins: ordinary plugins that are loaded by name when a configuration uses them. */

import type { StepKind } from '../../../../core/hooks/plugin-hooks.ts';

const DIRECTORY = new URL('../../../../plugins/', import.meta.url);

const MODULES: Readonly<Record<StepKind, Readonly<Record<string, string>>>> = {
  generator: {
    cron: 'generators/cron.js',
    'file-tail': 'generators/lines/file-tail.js',
    http: 'generators/http/index.js',
    interval: 'generators/interval.js',
    load: 'generators/load.js',
    merge: 'generators/merge.js',
    outbox: 'generators/outbox/index.js',
    replay: 'generators/replay/index.js',
    stdin: 'generators/lines/stdin.js',
    'topic-replay': 'generators/topic-replay/index.js',
    'znode-watch': 'generators/znode-watch/index.js',
  },
  propagator: { kafka: 'propagators/kafka/index.js', log: 'propagators/log.js', memory: 'propagators/memory.js' },
  operator: {
    dedupe: 'operators/dedupe.js',
    filter: 'operators/filter.js',
    join: 'operators/join.js',
    lookup: 'operators/lookup.js',
    map: 'operators/map.js',
    route: 'operators/route.js',
    sample: 'operators/sample.js',
    split: 'operators/split.js',
    tee: 'operators/tee.js',
    window: 'operators/window/index.js',
  },
  handler: {
    file: 'handlers/file.js',
    forward: 'handlers/forward.js',
    log: 'handlers/log.js',
    sql: 'handlers/sql/index.js',
    webhook: 'handlers/webhook.js',
    'znode-aggregate': 'handlers/znode-aggregate.js',
  },
};

/** The URL of the built-in module; null if no built-in plugin has this name. */
export function builtInUrl(kind: StepKind, name: string): string | null {
  const path = Object.hasOwn(MODULES[kind], name) ? MODULES[kind][name] : undefined;
  return path === undefined ? null : new URL(path, DIRECTORY).href;
}

export function builtInNames(kind: StepKind): readonly string[] {
  return Object.keys(MODULES[kind]);
}
