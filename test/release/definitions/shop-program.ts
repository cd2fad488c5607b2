/** Runs the shop with the build in the first argument, and the options in the second. shop-process.ts calls its app. */

import { messageOf } from '../../../core/kit/errors.ts';
import { importEntry } from '../../support/releases.ts';
import { definitionsOf } from './shop.ts';

const [root = '', json = ''] = process.argv.slice(2);
const { names, killsAfter, ...options } = JSON.parse(json);
const { defineApp } = await importEntry<typeof import('threadkeeper')>(root, '.');
let steps = 0;

function log(level: string, text: string): void {
  console.log(`${level} ${text}`);
  if (text.includes('is being converted:') && ++steps > killsAfter) process.kill(process.pid, 'SIGKILL');
}

const app = defineApp({ handlers: await definitionsOf(root, names), signals: false, env: {}, log, ...options });

process.on('message', ({ id, call, args }: { id: number; call: string; args: unknown[] }) => {
  Promise.resolve(Reflect.get(app, call).apply(app, args)).then(
    (result) => process.send?.({ id, result: call === 'start' ? null : result }),
    (error: unknown) => process.send?.({ id, error: messageOf(error) }),
  );
});
process.on('disconnect', () => process.exit());
process.send?.({ id: 0 });
