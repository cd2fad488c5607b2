/** Warns, once for each topic, of attributes that job queues act on, and that have no effect here. */

import { type CloudEvent, DELAY_HINT } from '../../../core/events/envelope/envelope.ts';
import type { PluginLog } from '../../../core/hooks/steps.ts';
import type { CheckedPipeline } from '../base/config/check-pipelines.ts';

export function attributeHints(
  pipelines: () => readonly CheckedPipeline[],
  log: PluginLog,
): (topic: string, events: readonly CloudEvent[]) => void {
  const [withDelay, withPriority] = [new Set<string>(), new Set<string>()];
  return (topic, events) => {
    if (!withDelay.has(topic) && events.some((event) => event.delay !== undefined && event.notbefore === undefined)) {
      withDelay.add(topic);
      log.warn(`an event of topic ${topic} has the attribute delay, which delays nothing: ${DELAY_HINT}`);
    }
    if (withPriority.has(topic) || events.every((event) => event.priority === undefined)) return;
    const readers = pipelines()
      .map(({ config }) => config)
      .filter((config) => config.topic === topic);
    const names = readers.filter(({ handler }) => handler !== null).map(({ name }) => name);
    if (names.length === 0 || readers.some(({ handling }) => handling.priorities)) return;
    withPriority.add(topic);
    log.warn(
      `an event of topic ${topic} has a priority, which has no effect: set priorities: true for the handler of ${names.join(' or ')}`,
    );
  };
}
