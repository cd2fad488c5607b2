/** Warns, once for each topic, of a `priority` that no handler acts on. */

import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import type { PluginLog } from '../../../core/hooks/steps.ts';
import type { CheckedPipeline } from '../base/config/check-pipelines.ts';

export function priorityHints(
  pipelines: () => readonly CheckedPipeline[],
  log: PluginLog,
): (topic: string, events: readonly CloudEvent[]) => void {
  const withPriority = new Set<string>();
  return (topic, events) => {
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
