/** The app of page-on-kafka.test.ts, with the options in the second argument. Orders fail until the file `FIXED` exists. */

import { existsSync } from 'node:fs';
import { defineApp } from 'threadkeeper';
import { definePipeline } from 'threadkeeper/streams';
import { defineJob, runsOf } from 'threadkeeper/workflow';
import { messageOf } from '../../core/kit/errors.ts';

const mail = defineJob({ name: 'mail', run: () => 'sent' });
const orders = definePipeline('orders', (from) =>
  from('orders')
    .tap((value) => {
      if (value === 'bad' && !existsSync(process.env.FIXED ?? '')) throw new Error('it is broken');
    })
    .scan((count) => count + 1, 0)
    .keep({ name: 'counts' }),
);
const log = (level: string, text: string): void => console.log(`${level} ${text}`);
const app = defineApp({ handlers: [mail, orders], signals: false, env: {}, log, ...JSON.parse(process.argv[3] ?? '') });

/** `ShopProcess` calls the app's methods. Those with the name `mail` as their first argument go to its handle. */
async function resultOf(call: string, args: unknown[]): Promise<unknown> {
  const [target, rest] = args[0] === 'mail' ? [runsOf(app, mail), args.slice(1)] : [app, args];
  const result = await Reflect.get(target, call).apply(target, rest);
  return call === 'start' ? null : result;
}

process.on('message', ({ id, call, args }: { id: number; call: string; args: unknown[] }) => {
  resultOf(call, args).then(
    (result) => process.send?.({ id, result }),
    (error: unknown) => process.send?.({ id, error: messageOf(error) }),
  );
});
process.on('disconnect', () => process.exit());
process.send?.({ id: 0 });
