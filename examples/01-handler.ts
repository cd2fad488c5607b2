/**
 * A handler keeps each customer's cart, and sets a timer. An observable delivers the reminders for idle carts.
 *
 * Run it: node dist/examples/01-handler.js
 */

import { take } from 'rxjs';
import { defineApp } from 'threadkeeper';
import { defineHandler } from 'threadkeeper/plugin';

const carts = defineHandler({
  name: 'carts',
  state: true, // one value for each key
  create: () => ({
    // What a handler returns is stored exactly once, in one transaction.
    handle: (_event, { state = 0 }) => ({ state: Number(state) + 1, timers: { idle: { afterMs: 200 } } }),
    onTimer: ({ key }, { state }) => ({
      state: null,
      events: [{ topic: 'reminders', event: { type: 'reminder', data: `${key} left ${state} in the cart` } }],
    }),
  }),
});

// Without `config`, an app reads your rc file and keeps its data in ./data.
const app = defineApp({ handlers: [carts], config: { ensemble: { inMemory: true }, topics: { reminders: {} } } });

const reminders$ = app.events('reminders').pipe(take(2));
const printed = reminders$.forEach(({ data }) => {
  console.log(data);
});

await app.publish('carts', [
  { type: 'added', partitionkey: 'ada' },
  { type: 'added', partitionkey: 'bob' },
  { type: 'added', partitionkey: 'ada' },
]);

await printed;
await app.stop();
