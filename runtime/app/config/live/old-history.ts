/**
 * The history of configurations, as earlier releases have left it. They stored URLs, headers and declared secrets there.
 *
 * Data from before the catalog has only that history, which names its pipelines too. It is read until the catalog's own znode has
 * data, which is set after the last of those entries.
 */

import { type CatalogEntry, changeCatalog, type WantedPipeline } from '../../../../core/events/plan/catalog.ts';
import { fieldOf, handlerPipelineOf } from '../../../../core/events/plan/config-shape.ts';
import { shown } from '../../../../core/events/plan/redaction.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { EventZnodes } from '../../../events/shared/event-znodes.ts';
import { jsonIn } from '../../../events/shared/znodes.ts';
import { APPLIED_PATH, HISTORY_PATH } from './config-history.ts';

/** The data of a znode as it may be shown. A start removes the secrets from the entries, but their past versions keep them. */
export function shownZnodeData(path: string, data: Buffer): Buffer {
  if (path !== APPLIED_PATH && !path.startsWith(`${HISTORY_PATH}/`)) return data;
  try {
    const entry = JSON.parse(data.toString());
    return Buffer.from(JSON.stringify({ ...entry, config: shown(entry.config) }));
  } catch {
    // It is not an entry.
    return data;
  }
}

/** Each pipeline as the last configuration that had it. */
export async function fromHistory(znodes: Pick<EventZnodes, 'read' | 'children'>): Promise<readonly CatalogEntry[]> {
  const latest = new Map<string, WantedPipeline>();
  const numbers = (await znodes.children(HISTORY_PATH)).map(Number).filter(Number.isInteger);
  for (const number of numbers.sort((a, b) => a - b)) {
    const data = (await znodes.read(`${HISTORY_PATH}/${number}`))?.data;
    for (const pipeline of pipelinesIn(data)) latest.set(pipeline.name, pipeline);
  }
  return changeCatalog([], [...latest.values()]).changes.map(({ after }) => after);
}

/** Such entries have only the long form. What is not understood is left out: the history reports its own damage. */
export function pipelinesIn(data: Uint8Array | undefined): readonly WantedPipeline[] {
  const at = (value: unknown, ...path: readonly string[]): unknown => path.reduce(fieldOf, value);
  const written = Object.values(propertiesOf(at(jsonIn(data ?? null), 'config', 'pipelines')));
  const propagatorOf = (topic: unknown): unknown =>
    written.map((one) => (at(one, 'topic') === topic ? at(one, 'propagator', 'use') : undefined)).find(Boolean);
  return written.flatMap((one): WantedPipeline[] => {
    const [name, topic] = [at(one, 'name'), at(one, 'topic')];
    if (typeof name !== 'string' || typeof topic !== 'string' || `${name}${topic}`.includes('$')) return [];
    const propagator = String(propagatorOf(topic) ?? 'memory');
    const dead = at(one, 'handler', 'deadLetter', 'topic') ?? at(one, 'handling', 'deadLetter', 'topic');
    const letters =
      typeof dead === 'string' ? { topic: dead, propagator: String(propagatorOf(dead) ?? propagator) } : null;
    const hasOperators = at(one, 'operators', '0') !== undefined;
    const isReader = hasOperators || (at(one, 'handler') ?? null) !== null;
    const whole = {
      name,
      topic,
      propagator,
      letters,
      isReader,
      key: '',
      formerly: null,
      splitFrom: null,
      partitions: null,
    };
    const part = handlerPipelineOf(name);
    return hasOperators && at(one, 'handler', 'order') === 'key'
      ? [whole, { ...whole, name: part, topic: part }]
      : [whole];
  });
}
