/** An app that consumes `orders` with slow and failing work, and notes in a file where each event begins, ends and fails. */

import { appendFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { retry } from 'rxjs';
import { defineApp } from 'threadkeeper';
import { seededChance } from '../../runtime/testing/seeded-chance.ts';

const [config = '', file = '', seed = ''] = process.argv.slice(2);
const random = seededChance(Number(seed));
const app = defineApp({ config: JSON.parse(config), log: () => {} });
const options = { group: 'saver', concurrency: 1 + Math.floor(random() * 8) };

async function save(events: readonly { readonly data?: unknown }[]): Promise<void> {
  const note = (what: string): void => appendFileSync(file, `${what} ${events.map(({ data }) => data).join(' ')}\n`);
  note('begin');
  await pause(random() < 0.05 ? 100 : random() * 5);
  const fails = random() < 0.03;
  note(fails ? 'fail' : 'end');
  if (fails) throw new Error('the database is away');
}

const saved$ =
  random() < 0.5
    ? app.consume('orders', options, (event) => save([event]))
    : app.consume('orders', { ...options, batch: { max: 5, ms: 5 } }, save);
saved$.pipe(retry({ delay: 1 })).subscribe();
