/** Counts calls, each as `FACTOR`, with the options in the second argument. `ShopProcess` calls its app. */

import { defineApp } from 'threadkeeper';
import { definePipeline, type Stream } from 'threadkeeper/streams';
import { messageOf } from '../../core/kit/errors.ts';

const factor = Number(process.env.FACTOR);
const keepTotals = (calls: Stream<unknown>) => calls.scan((total) => total + factor, 0).keep();
const handlers = [
  definePipeline('separate', (from) => keepTotals(from('calls'))),
  definePipeline('merging', (from) => keepTotals(from('calls').keyBy((_, { key }) => `${key}`))),
];
const log = (level: string, text: string): void => console.log(`${level} ${text}`);
const app = defineApp({ handlers, signals: false, env: {}, log, ...JSON.parse(process.argv[3] ?? '') });

async function resultOf(call: string, args: unknown[]): Promise<unknown> {
  const result = await Reflect.get(app, call).apply(app, args);
  if (call !== 'states') return call === 'start' ? null : result;
  const states = [];
  for await (const { state } of result) states.push(state);
  return states;
}

process.on('message', ({ id, call, args }: { id: number; call: string; args: unknown[] }) => {
  resultOf(call, args).then(
    (result) => process.send?.({ id, result }),
    (error: unknown) => process.send?.({ id, error: messageOf(error) }),
  );
});
process.on('disconnect', () => process.exit());
process.send?.({ id: 0 });
