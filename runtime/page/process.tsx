/** The replicas with their roles, and the latest log lines. */

import type { JSX } from 'preact';
import type { Overview } from '#runtime/app/api/requests/process-requests.js';
import type { RuntimeStatus } from '#runtime/app/assembly/runtime.js';
import { useAnswer } from './requests.js';
import { useAddress, type ViewProps } from './route.js';
import { Badge, Field, Heading, Pending, Table, When } from './widgets.js';

export function ReplicasView({ dashboard }: ViewProps): JSX.Element {
  const { answer, problem } = useAnswer<RuntimeStatus>('status', {}, { everyMs: 2000 });
  const { serving = 0, total = 0 } = dashboard?.replicas ?? {};
  const tone = serving === total ? 'good' : serving === 0 ? 'bad' : 'warn';
  const { connection, backup } = answer ?? {};
  return (
    <>
      <Heading
        title="Replicas"
        badge={
          total > 0 && (
            <Badge tone={tone}>
              {serving} of {total} serving
            </Badge>
          )
        }
      />
      <Pending answer={answer} problem={problem} />
      {connection !== undefined && (
        <p>
          This process uses the external ensemble at <code>{connection.connectString}</code>.{' '}
          {connection.server === null ? 'It is not connected.' : `It is connected to ${connection.server}.`}
        </p>
      )}
      {backup !== undefined && (
        <p>
          Backup in <code>{backup.to}</code>:{' '}
          {backup.safeAtMs === null
            ? 'no safe moment yet.'
            : `the newest safe moment is ${(backup.ageMs / 1000).toFixed(1)} s old.`}
        </p>
      )}
      {answer !== null && connection === undefined && <Replicas replicas={answer.replicas} />}
    </>
  );
}

function Replicas({ replicas }: Pick<RuntimeStatus, 'replicas'>): JSX.Element {
  const newest = Math.max(0, ...replicas.map(({ zxid }) => Number(zxid)));
  return (
    <Table
      caption="Replicas"
      heads={[
        'Replica',
        'Role',
        'Epoch',
        'Client port',
        'Kafka port',
        'Behind',
        'Znodes',
        'Sessions',
        'Connections',
        'Watches',
      ]}
      numbers={[2, 3, 4, 5, 6, 7, 8, 9]}
      rows={replicas.map(({ role, ...replica }) => [
        replica.id,
        <Badge key="role" tone={role.active ? (role.state === 'leading' ? 'good' : 'quiet') : 'warn'}>
          {role.active ? role.state : `${role.state}, not serving`}
        </Badge>,
        role.epoch,
        replica.clientPort ?? '–',
        replica.kafkaPort ?? '–',
        newest - Number(replica.zxid) < 2 ** 32 ? newest - Number(replica.zxid) : 'an epoch',
        replica.znodeCount.toLocaleString(),
        replica.sessionCount.toLocaleString(),
        replica.connectionCount.toLocaleString(),
        replica.watchCount.toLocaleString(),
      ])}
    />
  );
}

export function LogView(): JSX.Element {
  const { answer, problem } = useAnswer<Overview>('overview', {}, { everyMs: 2000 });
  const [filter, setFilter] = useAddress('filter');
  const lines = answer?.log.filter(({ source, text }) =>
    `${source} ${text}`.toLowerCase().includes(filter.toLowerCase()),
  );
  return (
    <>
      <Heading title="Log" />
      <Pending answer={answer} problem={problem} />
      <Field label="Filter" type="search" value={filter} onValue={setFilter} />
      {lines !== undefined && (
        <Table
          caption="The latest log lines"
          heads={['Time', 'Source', 'Message']}
          empty="No log lines."
          rows={lines
            .toReversed()
            .map(({ timeMs, source, level, text }) => [
              <When key="time" ms={timeMs} />,
              source,
              level === 'info' ? text : <span class={level === 'warn' ? 'warning' : 'problem'}>{text}</span>,
            ])}
        />
      )}
    </>
  );
}
