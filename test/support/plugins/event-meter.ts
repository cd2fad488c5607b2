/**
 * Reports each handled batch to the measuring code on the main thread.
 */

import type { CloudEvent, Plugin } from 'threadkeeper/plugin';

export const meter: { onHandled: (events: readonly CloudEvent[]) => void } = { onHandled: () => undefined };

const plugin: Plugin = {
  name: 'event-meter',
  apply: ({ hooks }) => hooks.handled.tap((events) => meter.onHandled(events)),
};

export default plugin;
