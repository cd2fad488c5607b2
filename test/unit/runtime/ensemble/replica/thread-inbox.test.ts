import { MessageChannel } from 'node:worker_threads';
import { ThreadInbox } from '../../../../../runtime/ensemble/replica/thread-inbox.ts';
import type { ToReplicaThread } from '../../../../../runtime/ensemble/replica/thread-messages.ts';
import { marked } from '../../../../../runtime/kit/bus/own-messages.ts';
import { eventually } from '../../../../support/eventually.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('replica/thread-inbox');

t('messages are kept in order while nobody listens, and after hold', async () => {
  const { port1, port2 } = new MessageChannel();
  const inbox = new ThreadInbox(port2);
  const send = (count: number): void => {
    for (let index = 0; index < count; index++) port1.postMessage(marked({ type: 'exit' }));
  };
  const heard: string[] = [];
  const hearAs = (name: string, most: number) => (_message: ToReplicaThread) => {
    heard.push(name);
    if (heard.length === most) inbox.hold();
  };
  send(3);
  inbox.listen(hearAs('first', 2));
  await eventually(() => heard.length === 2);
  inbox.listen(hearAs('second', 3));
  await eventually(() => heard.length === 3);
  send(1);
  inbox.listen(hearAs('third', 4));
  await eventually(() => heard.length === 4);
  assert.equal(heard, ['first', 'first', 'second', 'third']);
  inbox.close();
});

t.run();
