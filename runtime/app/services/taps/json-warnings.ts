/** Warns, once for each topic and kind of value, when a durable topic without a definition stores data that JSON cannot hold. */

import { jsonLossesIn } from '../../../../core/events/envelope/json-change.ts';
import { withoutText } from '../../../../core/events/envelope/text-data.ts';
import type { Log } from '../../../kit/logger.ts';
import type { Pipelines } from '../../../pipelines/pipelines.ts';

/** So many events of each type are checked, and after them one of each batch: checking all would slow publishing. */
const CHECKED_OF_TYPE = 16;
const TYPES_MAX = 1000;
const ADVICE = 'Convert it first; a topic from defineTopic refuses such values';

type Published = readonly { readonly type: string; readonly data?: unknown }[];

/** A topic in memory keeps its values, and a schema may encode them in its own way. */
export function storesJson(pipelines: Pipelines | null, topic: string): boolean {
  if (pipelines?.schemaOf(topic)?.encodes === true) return false;
  return pipelines?.status().topics.find(({ name }) => name === topic)?.guarantee !== 'at-most-once';
}

/** @param storesJson  whether a topic stores its data as JSON */
export function jsonWarnings(
  log: Log,
  storesJson: (topic: string) => boolean,
): (topic: string, events: Published) => void {
  /** By topic: how many events of each type were checked, and the kinds of values that were found. */
  const topics = new Map<string, { readonly counts: Map<string, number>; readonly found: Set<string> }>();
  return (topic, events) => {
    const seen = topics.get(topic) ?? { counts: new Map<string, number>(), found: new Set<string>() };
    topics.set(topic, seen);
    const { counts, found } = seen;
    let usualType: string | null = null;
    for (const event of events) {
      if (event == null) return; // a remote publish is refused only later
      const { type } = event;
      if (type === usualType) continue;
      const count = counts.get(type) ?? (counts.size < TYPES_MAX ? 0 : CHECKED_OF_TYPE);
      if (count < CHECKED_OF_TYPE) counts.set(type, count + 1);
      else usualType = type;
      if (count === CHECKED_OF_TYPE && event !== events[0]) continue;
      // Data becomes text only if it loses nothing.
      for (const [kind, text] of jsonLossesIn(withoutText(event).data, 'data')) {
        if (found.has(kind) || found.size === TYPES_MAX) continue;
        found.add(kind);
        if (storesJson(topic)) log('warn', `topic ${topic} loses data of its ${type} events: ${text}. ${ADVICE}`);
      }
    }
  };
}
