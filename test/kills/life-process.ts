/** The application of faults/life.test.ts: a runtime that its parent configures, feeds, asks and kills. */

import { type Configuration, type EventInit, type Runtime, start } from 'threadkeeper';
import { messageOf } from '../../core/kit/errors.ts';
import { scanTopic } from '../../runtime/events/topics/consume/topic-scan.ts';

let runtime: Runtime;

const CALLS = {
  async start(config: Configuration, pipelines: boolean) {
    runtime = await start({ config, pipelines, log: () => {} });
  },
  stop: () => runtime.stop(),
  apply: async (content: Configuration) => void (await runtime.liveConfig.apply({ content })),
  publish: (topic: string, events: readonly EventInit[]) => runtime.publish(topic, events),
  forget: (pipeline: string) => runtime.forget(pipeline),
  grow: async (topic: string, partitions: number) => await (await runtime.eventLog()).growTopic(topic, partitions),
  async read(topic: string) {
    const { partitions } = await (await runtime.eventLog()).openTopic(topic);
    const found: unknown[] = [];
    for await (const events of scanTopic(partitions, new AbortController().signal))
      found.push(...events.map(({ data }) => data));
    return found;
  },
};

export type LifeCalls = typeof CALLS;

process.on('message', ({ id, name, args }: { id: number; name: keyof LifeCalls; args: unknown[] }) => {
  Promise.resolve()
    .then(() => Reflect.apply(CALLS[name], undefined, args))
    .then(
      (value) => process.send?.({ id, value }),
      (error: unknown) => process.send?.({ id, error: messageOf(error) }),
    );
});
process.on('disconnect', () => process.exit());
