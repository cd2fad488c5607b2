/** The built-in plugins: ordinary plugins that are loaded by name when a configuration uses them. */

import type { StepKind } from '../../../../core/hooks/plugin-hooks.ts';
import { moduleUrl } from '../../../kit/own-files.ts';

const MODULES: Readonly<Record<StepKind, Readonly<Record<string, `${string}.ts`>>>> = {
  generator: {
    cron: 'generators/cron.ts',
    'file-tail': 'generators/lines/file-tail.ts',
    http: 'generators/http/index.ts',
    interval: 'generators/interval.ts',
    load: 'generators/load.ts',
    merge: 'generators/merge.ts',
    outbox: 'generators/outbox/index.ts',
    replay: 'generators/replay/index.ts',
    stdin: 'generators/lines/stdin.ts',
    'topic-replay': 'generators/topic-replay/index.ts',
    'znode-watch': 'generators/znode-watch/index.ts',
  },
  propagator: { kafka: 'propagators/kafka/index.ts', log: 'propagators/log.ts', memory: 'propagators/memory.ts' },
  operator: {
    dedupe: 'operators/dedupe.ts',
    filter: 'operators/filter.ts',
    groupBy: 'operators/group-by.ts',
    join: 'operators/join.ts',
    keep: 'operators/keep.ts',
    keyBy: 'operators/key-by.ts',
    lookup: 'operators/lookup.ts',
    map: 'operators/map.ts',
    route: 'operators/route.ts',
    sample: 'operators/sample.ts',
    split: 'operators/split.ts',
    tee: 'operators/tee.ts',
    window: 'operators/window.ts',
  },
  handler: {
    file: 'handlers/file.ts',
    forward: 'handlers/forward.ts',
    log: 'handlers/log.ts',
    sql: 'handlers/sql/index.ts',
    webhook: 'handlers/webhook.ts',
    'znode-aggregate': 'handlers/znode-aggregate.ts',
  },
};

/** The URL of the built-in module; null if no built-in plugin has this name. */
export function builtInUrl(kind: StepKind, name: string): string | null {
  const path = Object.hasOwn(MODULES[kind], name) ? MODULES[kind][name] : undefined;
  return path === undefined ? null : moduleUrl(`../../../../plugins/${path}`, import.meta.url).href;
}

export function builtInNames(kind: StepKind): readonly string[] {
  return Object.keys(MODULES[kind]);
}
