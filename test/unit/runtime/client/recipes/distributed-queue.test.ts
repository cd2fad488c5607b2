import { OpCode } from '../../../../../core/ensemble/jute/op-code.ts';
import { writeStat } from '../../../../../core/ensemble/jute/stat.ts';
import { Client } from '../../../../../runtime/client/client.ts';
import { DistributedQueue } from '../../../../../runtime/client/recipes/distributed-queue.ts';
import {
  makeStat,
  ScriptedClock,
  ScriptedServers,
  settle,
  type WriteReply,
} from '../../../../support/scripted-servers.ts';
import { assert, suite } from '../../../../support/suite.ts';

const NAME = 'qn-0000000001';
const NO_NODE = -101;

const t = suite('recipes/distributed queue');

async function answerLast(servers: ScriptedServers, op: number, body: WriteReply): Promise<void> {
  await settle();
  const request = servers.last.received.at(-1);
  assert.is(request?.op, op);
  servers.last.reply(request?.xid ?? 0, { body });
  await settle();
}

/** A client whose removal of the only element has been sent and not answered. */
async function startPolling(signal: AbortSignal) {
  const servers = new ScriptedServers();
  const clock = new ScriptedClock();
  const client = new Client('a', { clock, openTransport: servers.openTransport });
  servers.last.accept();
  const polling = new DistributedQueue(client, '/orders').poll({ signal });
  await answerLast(servers, OpCode.getChildren2, (writer) => {
    writer.writeInt(1);
    writer.writeString(NAME);
    writeStat(writer, makeStat());
  });
  await answerLast(servers, OpCode.getData, (writer) => {
    writer.writeBuffer(Buffer.from('order'));
    writeStat(writer, makeStat());
  });
  assert.is(servers.last.received.at(-1)?.op, OpCode.delete);
  return { servers, clock, polling };
}

t('a take that is aborted during the removal still gets its element, which no other client could', async () => {
  const controller = new AbortController();
  const { servers, clock, polling } = await startPolling(controller.signal);
  controller.abort(new Error('enough'));
  servers.last.close();
  await clock.advance(1);
  servers.last.accept();
  await settle();
  const again = servers.last.received.at(-1);
  assert.is(again?.op, OpCode.delete);
  servers.last.reply(again?.xid ?? 0, { error: NO_NODE });
  assert.is((await polling)?.data?.toString(), 'order');
});

t('an element is handed out when the session is lost before it is known whether it was removed', async () => {
  const { servers, clock, polling } = await startPolling(new AbortController().signal);
  servers.last.close();
  await clock.advance(1);
  servers.last.refuseSession();
  assert.is((await polling)?.data?.toString(), 'order');
});

t.run();
