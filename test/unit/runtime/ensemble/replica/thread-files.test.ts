/** A replica's thread loads from its modules, and from the one file that the build makes of them. */

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { MessageChannel, Worker } from 'node:worker_threads';
import { marked } from '../../../../../runtime/kit/bus/own-messages.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('replica/thread-files');
const FOLDER = new URL('../../../../../runtime/ensemble/replica/', import.meta.url);
const PACKED = '../../../packed/runtime/ensemble/replica/';

for (const file of ['replica-thread.js', `${PACKED}replica-thread.bundled.cjs`]) {
  for (const storage of ['memory', 'files']) {
    t(`${file} loads, with its storage in ${storage}`, async () => {
      const thread = new Worker(new URL(file, FOLDER), { workerData: { storage } });
      // A thread that waits for its replica closes any port that it is sent.
      const { port1, port2 } = new MessageChannel();
      thread.postMessage(marked({ type: 'peer', peer: 1, port: port2 }), [port2]);
      const closed = once(
        port1.on('message', () => {}),
        'close',
      );
      const outcome = await Promise.race([closed.then(() => 'waits'), once(thread, 'exit')]);
      assert.is(outcome, 'waits');
      assert.is(await thread.terminate(), 1);
    });
  }
}

t('the bundle renames no storage error, which takes its name from its class', () => {
  const file = `${PACKED}replica-thread.bundle`;
  const classes = readFileSync(new URL(file, FOLDER), 'utf8').match(/\w+=class .*extends StorageError/g) ?? [];
  assert.ok(classes.length > 0, file);
  for (const text of classes) assert.match(text, /^[A-Za-z]+=class extends/);
});

t.run();
