/** The clients connected to each replica. */

import type { JSX } from 'preact';
import type { ReplicaConnections } from '#runtime/app/services/ensemble/ensemble.js';
import { Ephemerals, peerText } from './lock.js';
import { useAnswer } from './requests.js';
import { useAddress } from './route.js';
import { Badge, Field, Heading, Pending, Table, When } from './widgets.js';

const SHOWN = 500;

export function SessionsView(): JSX.Element {
  const { answer, problem } = useAnswer<readonly ReplicaConnections[]>('sessions.list', {}, { everyMs: 5000 });
  const [find, setFind] = useAddress('find');
  const all = answer?.flatMap(({ replica, connections }) => connections.map((one) => ({ replica, ...one }))) ?? [];
  const found = all.filter(({ session, peer, ephemerals }) =>
    [session, peer, ...ephemerals].some((text) => text.includes(find)),
  );
  return (
    <>
      <Heading title="Sessions" />
      <Pending answer={answer} problem={problem} />
      <Field label="Session, address or znode" type="search" value={find} onValue={setFind} />
      {answer !== null && (
        <Table
          caption="Connections"
          heads={['Session', 'Client', 'Replica', 'Since', 'Timeout', 'Requests', 'Latency', 'Ephemeral znodes']}
          numbers={[2, 4, 5, 6]}
          rows={found.slice(0, SHOWN).map((one) => [
            <code key="session">{one.session}</code>,
            <>
              {peerText(one.peer)} {one.isSecure && <Badge tone="good">TLS</Badge>}
            </>,
            one.replica,
            <When key="since" ms={one.establishedMs} />,
            `${one.timeoutMs / 1000} s`,
            one.received.toLocaleString(),
            `${one.averageLatencyMs} ms, at most ${one.maxLatencyMs}`,
            <Ephemerals key="ephemerals" paths={one.ephemerals} />,
          ])}
        />
      )}
      {found.length > SHOWN && (
        <p class="quiet">
          The first {SHOWN} of {found.length.toLocaleString()}.
        </p>
      )}
    </>
  );
}
