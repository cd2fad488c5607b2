/** Replicas with their roles, pipelines with their rates, and the latest log lines. */

import type { JSX } from 'preact';
import type { Overview, PipelineOutline } from '#runtime/app/requests/process-requests.js';
import { ask } from './api.js';
import { Chart } from './chart.js';
import type { Sample } from './live.js';
import type { ViewProps } from './main.js';
import { linkTo } from './route.js';
import { Action, Badge, Table, When } from './widgets.js';

export function OverviewView({ live }: ViewProps): JSX.Element {
  const { now, past } = live;
  if (now === null) return <p>Asking the process…</p>;
  const { pipelines } = now.pipelines;
  return (
    <>
      <Replicas now={now} />
      <Damage now={now} />
      <h2>Pipelines</h2>
      {pipelines.length === 0 ? <p class="quiet">No pipelines are configured.</p> : <Pipelines now={now} past={past} />}
      <h2>Lately</h2>
      <Log now={now} />
    </>
  );
}

function Replicas({ now }: { readonly now: Overview }): JSX.Element {
  const { replicas } = now;
  const serving = replicas.filter(({ role }) => role.active).length;
  const leader = replicas.find(({ role }) => role.active && role.state === 'leading');
  const newest = Math.max(0, ...replicas.map(({ zxid }) => Number(zxid)));
  return (
    <>
      <p class="lead">
        <Badge tone={serving === replicas.length ? 'good' : serving === 0 ? 'bad' : 'warn'}>
          {serving} of {replicas.length} replicas serve
        </Badge>{' '}
        {leader === undefined ? 'There is no leader.' : `Replica ${leader.id} leads epoch ${leader.role.epoch}.`}
      </p>
      <Table
        caption="Replicas"
        heads={['Replica', 'Role', 'Port', 'Behind', 'Znodes', 'Sessions', 'Connections', 'Watches']}
        numbers={[2, 3, 4, 5, 6, 7]}
        rows={replicas.map((replica) => [
          replica.id,
          <Badge key="role" tone={replica.role.active ? (replica === leader ? 'good' : 'quiet') : 'warn'}>
            {replica.role.active ? replica.role.state : `${replica.role.state}, not serving`}
          </Badge>,
          replica.clientPort ?? '–',
          newest - Number(replica.zxid) < 2 ** 32 ? newest - Number(replica.zxid) : 'an epoch',
          replica.znodeCount.toLocaleString(),
          replica.sessionCount.toLocaleString(),
          replica.connectionCount.toLocaleString(),
          replica.watchCount.toLocaleString(),
        ])}
      />
    </>
  );
}

function Damage({ now: { damaged = [] } }: { readonly now: Overview }): JSX.Element | null {
  if (damaged.length === 0) return null;
  const rows = damaged.flatMap(({ topic, partition, stoppedFor, losses }) => {
    const row = (state: string, cause: string) => [
      <a key="topic" href={linkTo('topics', { topic })}>
        {topic}/{partition}
      </a>,
      <Badge key="state" tone="bad">
        {state}
      </Badge>,
      cause,
    ];
    return [
      ...(stoppedFor === null ? [] : [row('stopped', stoppedFor)]),
      ...losses.map(({ message }) => row('damaged', message)),
    ];
  });
  return (
    <>
      <h2>Damaged partitions</h2>
      <Table caption="Damaged partitions" heads={['Partition', 'State', 'Cause']} rows={rows} />
    </>
  );
}

/** Pipelines in the chart; of more, those that have handled most. */
const CHARTED = 8;
/** Topics with their pipelines; the view of topics has all of them. */
const SHOWN = 50;

function Pipelines({ now, past }: { readonly now: Overview; readonly past: readonly Sample[] }): JSX.Element {
  const topics = [...new Set(now.outlines.map(({ topic }) => topic))];
  const busiest = new Set(now.pipelines.pipelines.toSorted((a, b) => b.handled - a.handled).slice(0, CHARTED));
  const names = now.pipelines.pipelines.filter((pipeline) => busiest.has(pipeline)).map(({ name }) => name);
  const times = past.slice(1).map(({ timeMs }) => timeMs / 1000);
  const rates = names.map((name) => past.slice(1).map((one, index) => rateOf(name, one, past[index])));
  return (
    <>
      <Health now={now} />
      <Chart title="Events handled per second" times={times} names={names} values={rates} />
      <ul class="flows" aria-label="Pipelines by topic">
        {topics.slice(0, SHOWN).map((topic) => (
          <li key={topic}>
            <Flow topic={topic} now={now} past={past} />
          </li>
        ))}
      </ul>
      {topics.length > SHOWN && (
        <p>
          {SHOWN} of <a href={linkTo('topics')}>{topics.length.toLocaleString()} topics</a>
        </p>
      )}
      <Handlers pipelines={now.pipelines.pipelines.filter(({ slots }) => slots > 0)} />
    </>
  );
}

type PipelineStatus = Overview['pipelines']['pipelines'][number];

function Health({ now }: { readonly now: Overview }): JSX.Element {
  const stalled = now.pipelines.pipelines.filter(({ stall }) => stall !== null);
  const names = stalled.slice(0, CHARTED).map(({ name }) => name);
  if (stalled.length > names.length) names.push('…');
  return (
    <p class="lead">
      <Badge tone={stalled.some(needsHelp) ? 'bad' : stalled.length > 0 ? 'warn' : 'good'}>
        {stalled.length === 0 ? 'No pipeline is stalled' : `Not moving: ${names.join(', ')}`}
      </Badge>
    </p>
  );
}

/** The same causes make `/readyz` fail. */
function needsHelp({ stall }: PipelineStatus): boolean {
  return stall?.cause === 'source-failed' || stall?.cause === 'no-room';
}

/** Stalled pipelines come first, so that they are among those shown. */
function Handlers({ pipelines }: { readonly pipelines: readonly PipelineStatus[] }): JSX.Element | null {
  if (pipelines.length === 0) return null;
  const shown = pipelines.toSorted((a, b) => Number(b.stall !== null) - Number(a.stall !== null)).slice(0, SHOWN);
  return (
    <Table
      caption="Handlers"
      heads={['Pipeline', 'Running', 'Retrying', 'Delayed', 'Stored', 'Keys', 'Timers', 'Oldest', 'Calls', 'Per call']}
      numbers={[1, 2, 3, 4, 5, 6, 7, 8, 9]}
      rows={shown.map((one) => [
        one.name,
        `${one.running} of ${one.slots}`,
        ...[one.retrying, one.delayed, one.stored, one.keys, one.timers].map((value) => value.toLocaleString()),
        duration(one.oldestMs),
        one.calls.toLocaleString(),
        duration(one.handlerMs),
      ])}
    />
  );
}

function duration(ms: number | null): string {
  if (ms === null) return '–';
  const [value, unit] = ms < 1000 ? [ms, 'ms'] : ms < 120_000 ? [ms / 1000, 's'] : [ms / 60_000, 'min'];
  return `${value.toLocaleString(undefined, { maximumSignificantDigits: 3 })} ${unit}`;
}

/** A topic with its generators and pipelines. */
function Flow({ topic, now, past }: { topic: string; now: Overview; past: readonly Sample[] }): JSX.Element {
  const outlines = now.outlines.filter((outline) => outline.topic === topic);
  const sources = outlines.flatMap(({ name, generator }) => (generator === null ? [] : [{ name, generator }]));
  return (
    <div class="flow">
      <ul class="sources" aria-label={`Sources of ${topic}`}>
        {sources.map(({ name, generator }) => (
          <li key={name}>
            <Source name={name} generator={generator} now={now} />
          </li>
        ))}
      </ul>
      <a class="topic" href={linkTo('topics', { topic })}>
        {topic}
      </a>
      <ul class="sinks" aria-label={`Readers of ${topic}`}>
        {outlines.map((outline) => (
          <li key={outline.name}>
            <Sink outline={outline} now={now} rate={rateOf(outline.name, past.at(-1), past.at(-2))} />
          </li>
        ))}
      </ul>
    </div>
  );
}

function Source({ name, generator, now }: { name: string; generator: string; now: Overview }): JSX.Element {
  const found = now.pipelines.pipelines.find((pipeline) => pipeline.name === name);
  const state = found?.generator ?? '';
  const isWell = state === 'running' || state === 'ended';
  return (
    <>
      <b>{generator}</b> <span class="quiet">{found?.generated.toLocaleString()} generated</span>{' '}
      {!isWell && <Badge tone="warn">{state}</Badge>}
      {found?.generatorProblem && <p class="problem">{found.generatorProblem}</p>}
    </>
  );
}

function Sink({ outline, now, rate }: { outline: PipelineOutline; now: Overview; rate: number }): JSX.Element {
  const { name, operators, handler, to } = outline;
  const found = now.pipelines.pipelines.find((pipeline) => pipeline.name === name);
  const steps = [...operators, ...(handler === null ? [] : [handler]), ...(to === null ? [] : [`topic ${to}`])];
  const isPaused = found?.state !== 'running';
  const lag = now.lags[name] ?? null;
  return (
    <>
      <b>{name}</b> <span class="quiet">{steps.join(' → ')}</span>{' '}
      {isPaused && <Badge tone="warn">{found?.state}</Badge>}
      {found?.stall && (
        <p class="problem">
          <Badge tone={needsHelp(found) ? 'bad' : 'warn'}>{found.stall.cause}</Badge> {found.stall.detail}
        </p>
      )}
      <p class="figures">
        {Math.round(rate).toLocaleString()} a second, {lag === null ? 'lag unknown' : `${lag.toLocaleString()} waiting`}
        {count(found?.retried, 'retried')}
        {count(found?.parked, 'parked')}
        {Object.entries<number>(found?.discarded ?? {}).map(([cause, events]) => count(events, `discarded (${cause})`))}
        {found !== undefined && found.deadLetters > 0 && (
          <>
            , <a href={linkTo('letters', { pipeline: name })}>{found.deadLetters.toLocaleString()} dead letters</a>
          </>
        )}
      </p>
      <Action act={() => ask(isPaused ? 'pipelines.resume' : 'pipelines.pause', { pipeline: name })}>
        {isPaused ? 'Resume' : 'Pause'}
        <span class="hidden"> {name}</span>
      </Action>
    </>
  );
}

function count(value: number | undefined, what: string): string {
  return value === undefined || value === 0 ? '' : `, ${value.toLocaleString()} ${what}`;
}

/** Events per second that a pipeline handled between two updates. */
function rateOf(name: string, now: Sample | undefined, before: Sample | undefined): number {
  if (now === undefined || before === undefined || now.timeMs <= before.timeMs) return 0;
  const handled = (now.handled[name] ?? 0) - (before.handled[name] ?? 0);
  return Math.max(0, (handled * 1000) / (now.timeMs - before.timeMs));
}

function Log({ now }: { readonly now: Overview }): JSX.Element {
  return (
    <Table
      caption="The last lines of the log"
      heads={['Time', 'Who', 'What']}
      empty="Nothing was logged."
      rows={now.log
        .toReversed()
        .map(({ timeMs, source, level, text }) => [
          <When key="time" ms={timeMs} />,
          source,
          level === 'info' ? text : <span class={level === 'warn' ? 'warning' : 'problem'}>{text}</span>,
        ])}
    />
  );
}
