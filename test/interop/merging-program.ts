/** Counts calls with the build in the first argument, and the options in the second. `ShopProcess` calls its app. */

import { messageOf } from '../../core/kit/errors.ts';
import { importEntry } from '../support/releases.ts';

const [root = '', json = ''] = process.argv.slice(2);
const { defineApp } = await importEntry<typeof import('threadkeeper')>(root, '.');
const { definePipeline } = await importEntry<typeof import('threadkeeper/streams')>(root, './streams');

const merging = definePipeline('usage', (from) =>
  from('calls')
    .merge(from('texts'))
    .keyBy(() => 'all')
    .scan((total) => total + 1, 0)
    .keep(),
);
const separate = definePipeline('usage', (from) => from('calls').to('copies'));
const handlers = [process.env.SEPARATE === undefined ? merging : separate];
const log = (level: string, text: string): void => console.log(`${level} ${text}`);
const app = defineApp({ handlers, signals: false, env: {}, log, ...JSON.parse(json) });

process.on('message', ({ id, call, args }: { id: number; call: string; args: unknown[] }) => {
  Promise.resolve(Reflect.get(app, call).apply(app, args)).then(
    (result) => process.send?.({ id, result: call === 'start' ? null : result }),
    (error: unknown) => process.send?.({ id, error: messageOf(error) }),
  );
});
process.on('disconnect', () => process.exit());
process.send?.({ id: 0 });
