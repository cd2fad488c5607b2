/** Warns, once for each topic, when a durable topic without a definition stores data that JSON cannot hold. */

import { jsonChangeIn } from '../../core/events/envelope/json-change.ts';
import type { Log } from '../kit/logger.ts';

/** So many events of each type are checked, and after them one of each batch: checking all would slow publishing. */
const CHECKED_OF_TYPE = 16;
const TYPES_MAX = 1000;

type Published = readonly { readonly type: string; readonly data?: unknown }[];

/** @param storesJson  whether a topic stores its data as JSON */
export function jsonWarnings(
  log: Log,
  storesJson: (topic: string) => boolean,
): (topic: string, events: Published) => void {
  /** How many events of each type were checked, by topic. Null once there is nothing more to warn about. */
  const checked = new Map<string, Map<string, number> | null>();
  return (topic, events) => {
    if (!checked.has(topic)) checked.set(topic, new Map());
    const counts = checked.get(topic);
    if (counts === null || counts === undefined) return;
    let usualType: string | null = null;
    for (const event of events) {
      if (event == null) return; // a remote publish is refused only later
      const { type } = event;
      if (type === usualType) continue;
      const count = counts.get(type) ?? (counts.size < TYPES_MAX ? 0 : CHECKED_OF_TYPE);
      if (count < CHECKED_OF_TYPE) counts.set(type, count + 1);
      else usualType = type;
      if (count === CHECKED_OF_TYPE && event !== events[0]) continue;
      const change = jsonChangeIn(event.data, 'data');
      if (change?.isLoss !== true) continue;
      checked.set(topic, null);
      const advice = 'Convert it first; a topic from defineTopic refuses such values';
      if (storesJson(topic)) log('warn', `topic ${topic} loses data of its ${type} events: ${change.text}. ${advice}`);
      return;
    }
  };
}
